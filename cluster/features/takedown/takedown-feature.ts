/** Takedown: deny rules, which keep content from being pinned or served, and the workers that remove it from this Kubo. */
import { join } from 'node:path'
import type { TakedownApi } from '../../../src/api/takedown.ts'
import type { DenialHook } from '../../pins/pin-hooks.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { BlockIndexFeature } from '../block-index/block-index-feature.ts'
import type { TrashFeature } from '../trash/trash-feature.ts'
import { Denials } from './denials.ts'
import { FragmentRemover } from './fragment-remover.ts'
import { ListSharing } from './list-sharing.ts'
import { storeRemainder } from './local-remainder.ts'
import { Remainders } from './remainders.ts'
import { Rules } from './rules.ts'
import { SavedBlock } from './saved-block.ts'
import { Takedown } from './takedown.ts'
import { takedownSection, unfinishedTakedown } from './takedown-problems.ts'

export interface TakedownFeature extends Feature<TakedownApi> {
  readonly hook: DenialHook
  readonly rules: Rules
}

interface Needs {
  readonly blockIndex: BlockIndexFeature
  readonly trash: TrashFeature
}

export function buildTakedown(core: Core, { blockIndex: { index, search }, trash: { trash, delayMs } }: Needs): TakedownFeature {
  const { settings, pinset, copies, health, emit } = core
  const { kubo, records, tracker, oldVersions, isRecorded } = core.ipfs
  const { nowMs, roster } = core.peers
  const remainders = new Remainders({
    ...core,
    tracker,
    isRecorded,
    delayMs,
    time: core.peers.time,
    store: (root, isDenied, { signal }) => storeRemainder(kubo, root, { isDenied, signal })
  })
  const denials = new Denials(pinset, (root, options) => remainders.keep(root, options))
  const members = () => roster.peers
  const blocks = kubo.localBlocks
  const sharing: ListSharing = new ListSharing({
    ...core,
    blocks,
    members,
    isReceiving: () => core.pipelines.receiver.isBusy,
    onList: (rule, cids) => takedown.onList(rule, cids)
  })
  const takedown = new Takedown({
    ...core,
    trash,
    denials,
    remainders,
    kubo,
    records,
    tracker,
    index,
    blocks,
    pinLock: kubo.pinLock,
    share: (rule, cids) => sharing.add(rule, cids),
    saved: new SavedBlock(kubo.blocks, join(settings.dataFolder, 'removed-block')),
    keepAwaited: options => copies.collection.keepAwaited(options),
    onFound: root => oldVersions.markDenied(root),
    onChange: () => health.reporter.schedule()
  })
  const { purger, leftovers } = takedown
  const { fragments } = core.admission
  const watchPins = () => takedown.watchPins()
  const fragmentRemover = new FragmentRemover({ name: settings.name, fragments, leftovers, blocks, tracker, watchPins, emit })
  const holdMs = () => Math.round(delayMs())
  const rules = new Rules({ ...core, members, search, purger, sharing, holdMs, nowMs })
  return {
    rules,
    api: {
      previewDeny: (cid, options) => rules.preview(cid, options),
      deny: (cid, options) => rules.add(cid, options),
      denyRules: options => rules.list(options),
      removeDenyRule: (cid, options) => rules.remove(cid, options)
    },
    hook: denials,
    health: {
      sections: [takedownSection.from(() => purger.reportSection)],
      problems: ({ answering, checkEach }) => checkEach(answering, unfinishedTakedown)
    },
    async start(subscriptions) {
      await sharing.start()
      rules.start()
      remainders.start(subscriptions)
      subscriptions.use(takedown.start())
    },
    workers: [...takedown.workers, sharing.worker, fragmentRemover.worker]
  }
}
