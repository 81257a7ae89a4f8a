/** Builds the workers that enforce the agreed deny rules on this peer, and tells them what has changed. Without rules they sleep. */

import type { Worker } from '../../../src/runtime/worker.ts'
import type { Cid } from '../../../src/types.ts'
import type { Pinset } from '../../state/pinset.ts'
import { keyText } from '../../state/store/keys.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import type { LocalBlockIndex } from '../block-index/block-index.ts'
import { BlockRemover, type BlockRemoverParts } from './block-remover.ts'
import type { Denials } from './denials.ts'
import { blockKey, denyTable } from './deny-table.ts'
import { Keepers, type KeepersParts } from './keepers.ts'
import { Leftovers, type LeftoversParts } from './leftovers.ts'
import { PinTakedown, type PinTakedownParts } from './pin-takedown.ts'
import { Purger, type PurgerParts } from './purger.ts'
import { StuckPins, type StuckPinsParts } from './stuck-pins.ts'

export type TakedownParts = PinTakedownParts &
  KeepersParts &
  BlockRemoverParts &
  Omit<StuckPinsParts, 'takedown'> &
  Omit<LeftoversParts, 'keepers' | 'remover' | 'onProgress'> &
  Omit<PurgerParts, 'takedown' | 'keepers' | 'remover' | 'leftovers'> & {
    readonly pinset: Pick<Pinset, 'onChange' | 'onTrashChange' | 'onTableChange' | 'onReplaced'>
    readonly index: Pick<LocalBlockIndex, 'need' | 'onIndexed'>
    readonly tracker: Pick<KuboTracker, 'onEveryChange'>
    readonly denials: Pick<Denials, 'onRefused'>
  }

export class Takedown {
  readonly purger: Purger
  readonly leftovers: Leftovers
  readonly workers: readonly Worker[]
  readonly #parts: TakedownParts
  readonly #pins: PinTakedown
  readonly #stuck: StuckPins
  /** The subscriptions of {@link watchPins} are held while there are rules. */
  #watching: Disposable | undefined

  constructor(parts: TakedownParts) {
    this.#parts = parts
    const takedown = new PinTakedown(parts)
    const keepers = new Keepers(parts)
    const remover = new BlockRemover(parts)
    const leftovers = new Leftovers({ ...parts, keepers, remover, onProgress: rule => this.purger.request(rule) })
    this.purger = new Purger({ ...parts, takedown, keepers, remover, leftovers })
    this.#pins = takedown
    this.leftovers = leftovers
    this.#stuck = new StuckPins({ ...parts, takedown })
    this.workers = [takedown.worker, this.#stuck.worker, this.purger.worker, leftovers.worker]
  }

  start(): Disposable {
    const { pinset, denials } = this.#parts
    const subscriptions = new DisposableStack()
    subscriptions.defer(() => this.#watching?.[Symbol.dispose]())
    subscriptions.use(pinset.onReplaced(() => this.#requestAll()))
    subscriptions.use(
      pinset.onTableChange(denyTable, changes => {
        this.#onRules()
        for (const { key } of changes) this.#request(key)
      })
    )
    subscriptions.use(denials.onRefused(({ cid }) => this.purger.request(blockKey(cid))))
    this.#requestAll()
    return subscriptions
  }

  /** Takes blocks that another member has found below a denied one. */
  async onList(rule: string, cids: readonly Cid[]): Promise<void> {
    await this.leftovers.add(rule, cids)
    this.leftovers.wake()
    this.purger.request(rule)
  }

  #request(key: string): void {
    this.#pins.request(key, 'urgent')
    this.purger.request(key)
  }

  #requestAll(): void {
    this.leftovers.onPinned()
    this.#onRules()
    for (const key of this.#parts.pinset.table(denyTable).keys()) this.#pins.request(key, 'routine')
    this.purger.request()
  }

  #onRules(): void {
    const { pinset } = this.#parts
    this.#stuck.onRules()
    if (pinset.table(denyTable).size > 0) this.#watching ??= this.watchPins()
    else {
      this.#watching?.[Symbol.dispose]()
      this.#watching = undefined
    }
  }

  /** Keeps the index current, and looks for denied blocks in new pins. */
  watchPins(): Disposable {
    const { pinset, index, tracker } = this.#parts
    const subscriptions = new DisposableStack()
    const onBlock = (key: string) => pinset.table(denyTable).has(key) && this.#request(key)
    subscriptions.use(index.need())
    // Changes were not counted while there was no rule.
    this.leftovers.onPinned()
    subscriptions.use(
      index.onIndexed((_, multihashes) => {
        for (const multihash of multihashes) onBlock(keyText(multihash))
      })
    )
    // A pin may have been proposed just before its rule.
    subscriptions.use(
      pinset.onChange(changes => {
        for (const { cid, after } of changes) if (after) onBlock(blockKey(cid))
        if (changes.some(({ after }) => after)) this.leftovers.onPinned()
      })
    )
    // Another peer may have found the block first, while this Kubo was fetching it for the same pin.
    subscriptions.use(
      pinset.onTrashChange(changes => {
        for (const { after } of changes) if (after?.deniedCid) this.purger.request(blockKey(after.deniedCid))
      })
    )
    subscriptions.use(tracker.onEveryChange(() => this.#stuck.onOperation()))
    return subscriptions
  }
}
