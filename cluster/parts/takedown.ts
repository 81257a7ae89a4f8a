/** Builds the calls for deny rules, and the workers that enforce the rules on this peer. */
import { join } from 'node:path'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Rules } from '../content/deny/rules.ts'
import { SavedBlock } from '../content/deny/saved-block.ts'
import { Takedown } from '../content/deny/takedown.ts'
import type { BlockIndexParts } from './block-index.ts'
import type { CopiesParts } from './copies.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'
import type { PinsParts } from './pins.ts'

export type TakedownParts = ReturnType<typeof buildTakedown>

export function buildTakedown(
  { clock, settings, store, pinset, network: rpc, agreed, ipfs, emit, later }: Core,
  { peers, pins, copies, blocks }: { peers: PeersParts; pins: PinsParts; copies: CopiesParts; blocks: BlockIndexParts }
) {
  const { consensus, requireState } = agreed
  const { kubo, records, tracker, desired } = ipfs
  const { features, nowMs, roster } = peers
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
    features,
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
