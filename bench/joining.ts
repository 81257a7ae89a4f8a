/**
 * `npm run bench -- joining`: peers join a cluster one after the other, with Raft up to nine, and with three members of etcd up to thirty. For each size:
 * the longest time from the start of a process until a client of that peer has pinned something, the memory of a peer, and its processor time at rest
 * and while pins change. There are no Kubos: pins are agreed, and wait.
 *
 * Environment: RAFT (default 3,9) and ETCD (default 3,10,20,30), the sizes; SECONDS of each measurement (default 5); PINS a second (default 20).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import Table from 'cli-table3'
import { testCid } from '../test/support/cids.ts'
import { type Daemon, Daemons } from '../test/support/daemons.ts'
import { EtcdServers } from '../test/support/etcd.ts'
import { installPackage } from '../test/support/package.ts'
import { until } from '../test/support/until.ts'
import { cpuMs, median, memoryMiB, settled } from './processes.ts'

const engines = { raft: process.env.RAFT ?? '3,9', etcd: process.env.ETCD ?? '3,10,20,30' }
const seconds = Number(process.env.SECONDS ?? 5)
const pinsPerSecond = Number(process.env.PINS ?? 20)
const settleMs = 20_000
/** Where a Kubo might be, and is not. */
const nobody = '/ip4/127.0.0.1/tcp/9'

/** Processor time of one peer, in milliseconds a second. */
async function costOf(peers: readonly Daemon[], work: () => Promise<unknown>): Promise<number> {
  const pids = peers.map(({ process }) => process.pid)
  const [before, beganMs] = [cpuMs(pids), performance.now()]
  await work()
  return ((cpuMs(pids) - before) * 1_000) / (performance.now() - beganMs) / pids.length
}

/** Pins at a steady rate, through one peer after the other. */
async function change(peers: readonly Daemon[], tag: string): Promise<void> {
  const pins: Promise<unknown>[] = []
  const beganMs = performance.now()
  for (let number = 0; number < seconds * pinsPerSecond; number++) {
    await sleep(Math.max(0, beganMs + (number * 1_000) / pinsPerSecond - performance.now()))
    const { client } = peers[number % peers.length] as Daemon
    pins.push(client.pin(testCid(`${tag} ${number}`)))
  }
  await Promise.all(pins)
}

await using installed = await installPackage()
const table = new Table({
  head: [
    'engine',
    'peers',
    'longest join, ms',
    'median join, ms',
    'MiB a peer',
    'most MiB',
    'CPU ms/s a peer at rest',
    `at ${pinsPerSecond} pins/s`
  ],
  style: { head: [], border: [] }
})
for (const [engine, text] of Object.entries(engines)) {
  const sizes = text.split(',').map(Number)
  await using servers = engine === 'etcd' ? await EtcdServers.start({ members: 3 }) : undefined
  await using daemons = await Daemons.open({ peers: Math.max(...sizes), command: [installed.program, 'daemon'] })
  const variables = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: nobody, ...(servers && { CLUSTER_ETCD_ENDPOINTS: servers.endpoints.join() }) }
  const peers: Daemon[] = []
  for (const size of sizes) {
    const joinMs: number[] = []
    while (peers.length < size) {
      const number = peers.length
      const beganMs = performance.now()
      const peer = await daemons.start(number, variables)
      await until(`peer ${number} pins`, () => peer.client.pin(testCid(`${engine} joins ${number}`)).catch(() => undefined), 60_000)
      joinMs.push(performance.now() - beganMs)
      peers.push(peer)
    }
    const pids = peers.map(({ process }) => process.pid)
    await settled(pids, settleMs)
    const restMs = await costOf(peers, () => sleep(seconds * 1_000))
    const busyMs = await costOf(peers, () => change(peers, `${engine} ${size}`))
    const memory = pids.map(pid => memoryMiB(pid))
    const figures = [Math.max(...joinMs), median(joinMs), median(memory), Math.max(...memory), restMs, busyMs]
    table.push([engine, size, ...figures.map(figure => figure.toFixed(figure < 100 ? 1 : 0))])
    console.log(`${engine}, ${size} peers: ${figures.map(figure => figure.toFixed(1)).join(' ')}`)
  }
}
console.log(table.toString())
