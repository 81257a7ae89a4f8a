/** The end of some runs, on the repaired cluster: content that is fetched slowly enough to be prefetched, first without faults, then with. */
import { ClusterError } from '../../src/errors.ts'
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import { prefetched } from './content.ts'
import type { Faults } from './faults.ts'
import type { Fault } from './plan.ts'
import type { World } from './world.ts'

const everywhere = { replicationMin: -1, replicationMax: -1 }
const kinds: readonly Fault[] = [
  ...['kill peer', 'stop peer', 'cut', 'slow link', 'kill kubo', 'freeze kubo', 'slow kubo', 'unknown errors', 'full disk'],
  ...['lose block', 'collect by hand', 'collect by hand']
] as const

export async function runPrefetches(world: World, random: Random, run: { faults: Faults; converge: () => Promise<void> }): Promise<void> {
  const { log, clock, invariants } = world
  const members = world.members.filter(({ id }) => log.isMember(id))
  const source = random.any(members)
  const peer = source?.peer
  if (!source || !peer) return
  world.note(`prefetches from ${source.id}`)
  const others = world.kubos.filter(kubo => kubo !== source.kubo)
  const blocksIn = (content: Block) => others.flatMap(kubo => blocksOf(content).filter(block => kubo.canRead(block))).length
  const pin = (content: Block, mode: 'recursive' | 'direct' = 'recursive') => {
    source.kubo.add(content, null)
    return peer.pin(content.cid, { ...everywhere, mode })
  }
  /** Unpins content as soon as its prefetch has begun. No block may come afterwards. */
  const interrupt = async (content: Block, hasBegun: () => boolean) => {
    await pin(content)
    const isInTime = await world.until(hasBegun, { limitMs: 20_000, everyMs: 50 })
    await invariants.whileUnpinning(content.cid, peer.unpin(content.cid))
    await clock.sleep(500)
    const before = blocksIn(content)
    await clock.sleep(5_000)
    if (blocksIn(content) > before) world.fail('only wanted blocks are fetched', `blocks of ${content.cid} have come after its unpin`)
    if (isInTime) world.count(`unpins during the prefetch of a ${content.name === 'tree' ? 'tree' : 'chain'}`)
  }
  const { tree, chain, largeBlocks, backlog } = prefetched
  try {
    for (const kubo of others) kubo.blockMs = 1_500
    await interrupt(tree, () => others.some(({ lists }) => lists.values().some(({ links }) => links.length > 100)))
    // Members have sent overdue blocks of the tree. For 30 s they would be asked for every block, and a dial would not show a stream.
    await clock.sleep(30_000)
    for (const kubo of world.kubos) kubo.blockMs = random.pick([40, 100])
    const { dials } = source
    source.latencyMs = 1_500
    await interrupt(chain, () => source.dials > dials)

    source.latencyMs = 150
    for (const content of [tree, chain, largeBlocks]) await pin(content)
    await Promise.all(backlog.map((content, at) => pin(content, at % 2 === 0 ? 'direct' : 'recursive')))
  } catch (error) {
    if (!(error instanceof ClusterError)) throw error
    world.note(`failed: prefetches: ${error.message}`)
  }
  for (let left = 4; left > 0; left--) {
    await clock.sleep(random.between(1, 1_500))
    const [member = source, content = tree] = [random.any([source, ...members]), random.any([tree, chain, largeBlocks])]
    run.faults.cause(random.any(kinds) ?? 'cut', { member, content, random })
  }
  await clock.sleep(random.between(1, 15_000))
  await run.faults.repair()
  source.latencyMs = 0
  await run.converge()
  const leaf = backlog.flatMap(({ cid, links }) => (log.pins.get(cid)?.mode === 'direct' ? links : [])).find(leaf => blocksIn(leaf) > 0)
  if (leaf) world.fail('only wanted blocks are fetched', `${leaf.cid} lies below a direct pin`)
}
