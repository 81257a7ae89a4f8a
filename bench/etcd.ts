/**
 * `npm run bench -- etcd`: pins a second by 64 clients of one peer that agrees by etcd, beside plain puts of 64 clients into the same three members of etcd. They take
 * turns, and the ratio is the median of the rounds' ratios. There are no Kubos: pins are agreed, and wait.
 *
 * Environment: ANCHORS, a folder with `etcdload`; CLIENTS (default 64); SECONDS a turn (default 5); ROUNDS (default 5).
 */
import { execFile } from 'node:child_process'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { bin } from '../test/support/command.ts'
import { Daemons } from '../test/support/daemons.ts'
import { EtcdServers } from '../test/support/etcd.ts'
import { cpuMs, median, settled } from './processes.ts'
import { pins } from './systems.ts'

const clients = Number(process.env.CLIENTS ?? 64)
const seconds = Number(process.env.SECONDS ?? 5)
const rounds = Number(process.env.ROUNDS ?? 5)
/** Until then, the engine of a daemon compiles what is hot. */
const warmSeconds = 20
const load = join(process.env.ANCHORS ?? join(homedir(), '.cache/flotilla-anchors'), 'etcdload')

await using servers = await EtcdServers.start({ members: 3 })
await using daemons = await Daemons.open({ peers: 1, command: [bin, 'daemon'] })
const leading = servers.endpoints[await servers.leader()] ?? ''
const peer = await daemons.start(0, {
  CLUSTER_ETCD_ENDPOINTS: servers.endpoints.join(),
  // There is no Kubo.
  CLUSTER_IPFSHTTP_NODEMULTIADDRESS: '/ip4/127.0.0.1/tcp/9'
})
await peer.process.logs('ready')
const pids = [peer.process.pid, ...servers.pids]
const url = `http://127.0.0.1:${/\/tcp\/(\d+)/.exec(peer.rest)?.[1]}`

const ratios: number[] = []
console.log('warming up …')
await pins('etcd', url, { clients, seconds: warmSeconds })
for (let round = 1; round <= rounds; round++) {
  await settled(pids, 10_000)
  const words = ['--ep', new URL(leading).host, '--clients', String(clients), '--seconds', String(seconds)]
  const puts = Number(/: (\d+)\/s/.exec((await promisify(execFile)(load, words)).stdout)?.[1])
  await settled(pids, 10_000)
  const before = pids.map(pid => cpuMs([pid]))
  const { perSecond, done } = await pins('etcd', url, { clients, seconds })
  const [own = 0, ...members] = pids.map((pid, at) => ((cpuMs([pid]) - (before[at] ?? 0)) / done).toFixed(2))
  ratios.push(perSecond / puts)
  console.log(
    `round ${round}: ${puts} puts/s, ${perSecond} pins/s, ratio ${(perSecond / puts).toFixed(2)}; ` +
      `processor time of a pin: peer ${own} ms, etcd ${members.join(' ')} ms`
  )
}
console.log(
  `pins by ${clients} clients reach ${median(ratios).toFixed(2)} of the puts of etcd (${ratios.map(one => one.toFixed(2)).join(' ')})`
)
