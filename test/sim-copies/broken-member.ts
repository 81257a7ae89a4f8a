/** The end of some runs: one Kubo loses its content and goes on answering, but never makes a copy again. Nothing knows its error. */
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import type { Clients } from './clients.ts'
import { lateFiles } from './content.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

/** A probe finds the broken disk. The other fault shows only in the pins that fail. */
const brokenCommands = {
  'broken disk': ['pin/add', 'block/put', 'dag/import', 'dag/stat', 'dag/get', 'refs'],
  'broken pinner': ['pin/add']
}
const repairMs = 10 * 60_000

export async function runBrokenMember(
  world: World,
  random: Random,
  fault: keyof typeof brokenCommands,
  { clients, converge }: { readonly clients: Clients; readonly converge: () => Promise<void> }
): Promise<void> {
  const { log, clock, invariants } = world
  const members = world.members.filter(({ id }) => log.isMember(id))
  const broken = random.any(members.filter(one => !members.some(other => other !== one && other.kubo === one.kubo))) as Member
  const healthy = [...new Set(members.map(({ kubo }) => kubo))].filter(kubo => kubo !== broken.kubo)
  if (healthy.length < 2) return
  const pin = async (contents: readonly Block[], { isPlacedByHand = false, isProvided = true } = {}) => {
    for (const content of contents) {
      if (isProvided) world.provider.add(content, null)
      const options = { replicationMin: 2, replicationMax: 2, userAllocations: [broken.id], isPlacedByHand }
      await clients.untilDone(peer => peer.pin(content.cid, options))
    }
    return contents
  }
  const unused = [...lateFiles]
  // Earlier faults must have left the reports, or the pins would avoid the member.
  await clock.sleep(65_000)
  const old = await pin(unused.splice(0, 8))
  const byHand = await pin(unused.splice(0, 1), { isPlacedByHand: true })
  await converge()
  const dead = await pin(unused.splice(0, 1), { isProvided: false })
  await clock.sleep(5_000)

  world.note(`${fault}: ${broken.id}`)
  world.count(fault)
  const brokenMs = world.agenda.now
  broken.server.brokenCommands = brokenCommands[fault]
  broken.kubo.change(({ blocks, pins }) => {
    blocks.clear()
    if (fault === 'broken pinner') pins.clear()
  })
  const movable = [...old, ...(await pin(unused.splice(0, 4)))]
  // This stands for the daily check of all blocks.
  await clients.recoverAll()
  const copiesOf = (content: Block) =>
    healthy.filter(kubo => kubo.pins.has(content.cid) && blocksOf(content).every(one => kubo.canRead(one)))
  const findShort = () => [...movable, ...byHand].find(content => copiesOf(content).length < 2)
  if (!(await world.until(() => findShort() === undefined, { limitMs: repairMs, everyMs: 2_000 })))
    return world.fail('copies leave a broken member', `${findShort()?.cid} has fewer than two copies`)

  await clock.sleep(3 * 60_000)
  for (const { cid } of await pin(unused))
    if (log.pins.get(cid)?.allocations.includes(broken.id))
      world.fail('a broken member is named, and gets no new pins', `it has got ${cid}`)
  await broken.stop()
  await broken.start()
  await clock.sleep(15_000)
  const named = (await broken.peer?.overview())?.problems.filter(text => text.includes('fails to store pins')) ?? []
  if (named.length !== 1 || !named[0]?.startsWith(broken.id)) world.fail('a broken member is named, and gets no new pins', named.join())

  // A new pin leaves a Kubo that cannot write before anything is known of its content.
  const movesMax = new Map((fault === 'broken disk' ? [] : dead).map(({ cid }) => [cid, 0]))
  for (const { cid } of log.pins.values()) {
    const isNew = [...movable.slice(old.length), ...unused].some(content => content.cid === cid)
    const moves = invariants.changesOf(cid, brokenMs) - Number(isNew)
    if (moves > (movesMax.get(cid) ?? 1)) world.fail('copies move a bounded number of times', `${cid} has moved ${moves} times`)
  }
}
