/**
 * What many pins cost with etcd: their import, a newcomer, and a peer that comes back after a compaction. Both read all pins while a client of another peer
 * goes on pinning. Three members of etcd with their default quota. There are no Kubos: pins are agreed, and wait.
 *
 *     npm run bench -- etcd-catching-up 1000000
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { testCid } from '../test/support/cids.ts'
import { bin } from '../test/support/command.ts'
import { type Daemon, Daemons } from '../test/support/daemons.ts'
import { EtcdServers } from '../test/support/etcd.ts'
import { examplePin } from '../test/support/pins.ts'
import { until } from '../test/support/until.ts'
import { cpuMs, memoryMiB } from './processes.ts'

const count = Number(process.argv[2] ?? 1_000_000)
const patienceMs = 900_000
const secondsSince = (ms: number) => ((performance.now() - ms) / 1_000).toFixed(0)

await using servers = await EtcdServers.start({ members: 3 })
await using daemons = await Daemons.open({ peers: 2, command: [bin, 'daemon'] })
const variables = { CLUSTER_ETCD_ENDPOINTS: servers.endpoints.join(), CLUSTER_IPFSHTTP_NODEMULTIADDRESS: '/ip4/127.0.0.1/tcp/9' }
const first = await daemons.start(0, variables)
await first.process.logs('ready')

async function etcdStatus(): Promise<{ readonly dbSize: number; readonly header: { readonly revision: number } }> {
  return JSON.parse(await servers.ctl('endpoint', 'status', '-w', 'json'))[0].Status
}

const importMs = performance.now()
const pins = async function* () {
  for (let number = 0; number < count; number++) {
    if (number > 0 && number % 250_000 === 0) console.log(`${number} pins are sent`)
    yield { ...examplePin, cid: testCid(`many ${number}`), name: `books/volume-${number}.pdf` }
  }
}
for await (const _ of first.client.importPins(pins()));
console.log(
  `${count} pins are imported in ${secondsSince(importMs)} s. The peer has ${memoryMiB(first.process.pid)} MiB; a member of etcd ` +
    `${Math.max(...servers.pids.map(pid => memoryMiB(pid)))} MiB, and ${((await etcdStatus()).dbSize / 1e6).toFixed(0)} MB on disk`
)

let pinned = 0
async function catchUp(title: string): Promise<Daemon> {
  const last = await first.client.pin(testCid(`meanwhile ${pinned++}`))
  const [beganMs, cpuBefore] = [performance.now(), cpuMs(servers.pids)]
  const peer = await daemons.start(1, variables)
  let [isDone, longestMs] = [false, 0]
  const write = async () => {
    while (!isDone) {
      const askedMs = performance.now()
      await first.client.pin(testCid(`meanwhile ${pinned++}`))
      longestMs = Math.max(longestMs, performance.now() - askedMs)
      await sleep(200)
    }
  }
  const read = until(title, () => peer.client.allocation(last.cid).catch(() => undefined), patienceMs).finally(() => {
    isDone = true
  })
  await Promise.all([write(), read])
  console.log(
    `${title} has all pins after ${secondsSince(beganMs)} s, with ${memoryMiB(peer.process.pid, 'VmHWM')} MiB at most. That took etcd ` +
      `${((cpuMs(servers.pids) - cpuBefore) / 1_000).toFixed(0)} s of processor time; the longest pin meanwhile took ${longestMs.toFixed(0)} ms`
  )
  const { pins } = await first.client.overview()
  await until(`it counts ${pins} pins`, async () => (await peer.client.overview()).pins === pins)
  return peer
}

await (await catchUp('a newcomer')).process.kill()
for (let number = 0; number < 3; number++) await first.client.unpin(testCid(`many ${number}`))
await servers.ctl('compact', '--physical', '--command-timeout=5m', String((await etcdStatus()).header.revision))
await catchUp('a peer that has missed a compaction')
