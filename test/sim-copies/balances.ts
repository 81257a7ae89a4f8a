/** The end of some runs, on the repaired cluster: one or two disks get all small pins, and a balance runs under faults. */
import { ClusterError } from '../../src/errors.ts'
import { isPlacedByHand } from '../../src/pin-requests.ts'
import type { Random } from '../sim/random.ts'
import type { Block } from '../support/kubo-model/blocks.ts'
import type { Clients } from './clients.ts'
import { files, smallFiles } from './content.ts'
import type { Faults } from './faults.ts'
import type { Fault } from './plan.ts'
import type { World } from './world.ts'

const kinds: readonly Fault[] = [
  ...['kill peer', 'kill peer', 'kill peer in a call', 'stop peer', 'cut', 'lag', 'kill kubo', 'kill kubo', 'freeze kubo'],
  ...['unknown errors', 'full disk', 'lose block', 'collect by hand', 'collect by hand']
] as const
/** Until every peer has reported its free space. */
const reportsMs = 35_000
const endMs = 5 * 60_000

interface Run {
  readonly clients: Clients
  readonly faults: Faults
  readonly converge: () => Promise<void>
}

export async function runBalance(world: World, random: Random, { clients, faults, converge }: Run): Promise<void> {
  const { log, clock, invariants, kubos } = world
  const members = world.members.filter(({ id }) => log.isMember(id))
  const contents = [...files, ...smallFiles]
  const drawn = [random.any(members), random.any(members)].flatMap(member => member ?? [])
  const userAllocations = [...new Map(drawn.map(({ kubo, id }) => [kubo, id])).values()]
  const copies = userAllocations.length
  world.note(`balance from ${userAllocations.join()}`)
  for (const content of contents) {
    world.provider.add(content, null)
    const options = { replicationMin: copies, replicationMax: copies, userAllocations, isPlacedByHand: false }
    await clients.untilDone(peer => peer.pin(content.cid, options))
  }
  await converge()
  // From now on a copy that is removed too early is lost.
  world.provider.blocks.clear()
  for (const member of members) faults.cause('collect by hand', { member, content: files[0] as Block, random })
  await world.until(() => kubos.every(({ isCollecting }) => !isCollecting), { limitMs: endMs, everyMs: 500 })
  const capacities = kubos.map(({ storageMaxBytes }) => storageMaxBytes)
  for (const kubo of kubos) Object.assign(kubo, { storageMaxBytes: 60_000, blockMs: random.pick([100, 400]) })
  await clock.sleep(reportsMs)

  const isStarted = await clients.untilDone(peer => peer.startBalance({ includesOlder: true }).then(Boolean, ifRefused))
  /** The members that are fetching the copy of a move. */
  const takers = () =>
    members.filter(({ id, kubo }) => log.pins.values().some(pin => pin.allocations.includes(id) && !kubo.pins.has(pin.cid)))
  invariants.balancingSinceMs = world.agenda.now
  for (let left = random.between(2, 6); isStarted && left > 0; left--) {
    await clock.sleep(random.between(1, 2_500))
    await world.until(() => takers().length > 0, { limitMs: 5_000, everyMs: 50 })
    const member = random.any(random.pick([members, members.filter(({ id }) => id === log.leader), takers(), takers()]))
    const step = member && { member, content: random.any(contents) as Block, random }
    if (step && random.chance(0.7)) faults.cause(random.any(kinds) ?? 'cut', step)
    else if (step) clients.call(random.pick(['collect all', 'collect all', 'list', 'unpin', 'stop balance']), step)
  }
  await clock.sleep(random.between(1, random.pick([5_000, 5_000, 45_000])))
  await faults.repair()
  const mayHaveBeenLost = world.agenda.now - (invariants.balancingSinceMs ?? 0) >= world.plan.repinDelayMs
  await clients.finish()
  const status = () => clients.untilDone(peer => peer.balance())
  const hasEnded = async () => {
    faults.provideLostContent()
    return (await status())?.endedAt !== null
  }
  if (!(await world.until(hasEnded, { limitMs: endMs, everyMs: 2_000 })))
    world.fail('a balance ends, and leaves no move half done', `${(await status())?.text}`)
  invariants.balancingSinceMs = null
  world.count(`balances that ended ${(await status())?.state ?? 'before they began'}`)
  for (const [at, kubo] of kubos.entries()) kubo.storageMaxBytes = capacities[at] ?? 0
  await converge()
  const surplus = () => [...log.pins.values()].filter(({ allocations, replicationMax }) => allocations.length > Math.max(0, replicationMax))
  // A lost holder that was chosen, or whose space is needed, stays beside its replacement until it has been back for `repin_delay`.
  if (mayHaveBeenLost || surplus().every(isPlacedByHand))
    await world.until(() => surplus().length === 0, { limitMs: world.plan.repinDelayMs + reportsMs, everyMs: 2_000 })
  const [doubled] = surplus()
  if (doubled) world.fail('a balance ends, and leaves no move half done', `${doubled.cid} has the holders ${doubled.allocations.join()}`)
}

/** Held copies and manual pins may have left the disks even. */
export function ifRefused(error: unknown): false {
  if (error instanceof ClusterError && error.fault.code === 'refused') return false
  throw error
}
