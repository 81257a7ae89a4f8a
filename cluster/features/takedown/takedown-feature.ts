/** Builds the calls for deny rules, and the workers that enforce the rules on this peer. */
import { join } from 'node:path'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { CopiesParts } from '../../parts/copies.ts'
import type { Core } from '../../parts/core.ts'
import type { PeersParts } from '../../parts/peers.ts'
import type { PinsParts } from '../../parts/pins.ts'
import type { BlockIndexParts } from '../block-index/block-index-feature.ts'
import { Rules } from './rules.ts'
import { SavedBlock } from './saved-block.ts'
import { Takedown } from './takedown.ts'

export type TakedownParts = ReturnType<typeof buildTakedown>

export function buildTakedown(
  { clock, settings, store, pinset, network: rpc, agreed, ipfs, emit, later }: Core,
  { peers, pins, copies, blocks }: { peers: PeersParts; pins: PinsParts; copies: CopiesParts; blocks: BlockIndexParts }
) {
  const { consensus, requireState } = agreed
  const { kubo, records, tracker, desired } = ipfs
  const { capabilities, nowMs, roster } = peers
  const takedown = new Takedown({
    ...pins,
    ...{ pinset, store, kubo, records, tracker, emit, clock },
    index: blocks.index,
    blocks: kubo.localBlocks,
    saved: new SavedBlock(kubo.blocks, join(settings.dataFolder, 'removed-block')),
    readBarrier: (options: Abortable) => consensus.readBarrier(options),
    keepAwaited: options => copies.collection.keepAwaited(options),
    onFound: root => desired.forgetSuccessor(root),
    onChange: () => later.parts.reporter.schedule()
  })
  const { purger, workers } = takedown
  const members = () => roster.peers
  const rules = new Rules({
    rpc,
    consensus,
    pinset,
    capabilities,
    members,
    search: blocks.search,
    owners: pins.owners,
    purger,
    requireState,
    nowMs,
    emit
  })
  return {
    rules,
    purger,
    workers,
    start() {
      rules.start()
      ipfs.subscriptions.use(takedown.start())
    }
  }
}
