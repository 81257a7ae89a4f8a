/** A peer gets the whole state because the log no longer has what it lacks: real daemons and stores. */
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { inline } from '../support/cids.ts'
import { bin } from '../support/command.ts'
import { DaemonWorld } from '../support/daemon-world.ts'
import { isLongRun } from '../support/long-run.ts'
import { until } from '../support/until.ts'

// Covers: cluster/consensus, cluster/state

const logEntries = isLongRun ? 500 : 40
const pinsPerTest = isLongRun ? 10_000 : 120
/** With it, the pins of one test fill several chunks. */
const metadata = { filler: 'x'.repeat(isLongRun ? 1 : 4_000) }
const clients = 8
let world: DaemonWorld
let pins = 0

before(async () => {
  world = await DaemonWorld.open({ spare: ['kubo-3'], variables: { CLUSTER_RAFT_TRAILINGLOGS: `${logEntries}` } })
})
after(() => world[Symbol.asyncDispose]())

const pin = () => world.pinEverywhere(0, inline(`snapshot ${pins++}`), { metadata })

/** Concurrent pins can share an entry, whose index is their version. */
async function outgrowLog(): Promise<void> {
  const entries = new Set<number>()
  for (let made = 0; made < pinsPerTest || entries.size < 3 * logEntries; made += clients)
    for (const { version } of await Promise.all(Array.from({ length: clients }, pin))) entries.add(version)
}

// Evidence for: RS34
test('pins that arrive inside a state go to the Kubo of that peer at once, as none of them comes to its tracker one by one', async () => {
  const [{ process }, id] = [world.peer(2), await world.idOf(2)]
  process.signal('SIGSTOP')
  // Until then its sockets would buffer the entries, from whichever peer leads.
  for (const { client } of world.peers.slice(0, 2))
    await until('it is given up', async () => (await client.overview()).peers.find(peer => peer.id === id)?.role === 'unreachable')
  await outgrowLog()

  process.signal('SIGCONT')

  await process.logs('state installed')
  const cids = Array.from({ length: pins }, (_, number) => inline(`snapshot ${number}`))
  await until('its Kubo has them all', () => cids.every(cid => world.kubos[2]?.pins.has(cid)), 60_000)
})

test('a fourth peer is killed while the state comes in, goes on where it was, and serves all pins; writes go on', async () => {
  await outgrowLog()
  const joinTwice = async () => {
    const command = [process.execPath, '--import', import.meta.resolve('../support/kill-at-log.ts'), bin, 'daemon'] as const
    const killed = await world.launch(3, { command, variables: { KILL_AT_LOG: 'state is coming in' } })
    await until('it is killed after the first chunk', () => !killed.process.isRunning, 60_000)
    const fourth = await world.launch(3)
    for (const message of ['part of a state is here', 'state installed', 'ready']) await fourth.process.logs(message)
  }
  let isOver = false
  const write = async () => {
    while (!isOver) await Promise.all([pin(), sleep(isLongRun ? 0 : 100)])
  }

  await Promise.all([joinTwice().finally(() => (isOver = true)), write()])

  const listOf = async (number: number) => (await world.placements(number)).join()
  await until('it has every pin', async () => (await listOf(3).catch(() => undefined)) === (await listOf(0)), 60_000)
})
