/**
 * Has abandoned fragments (`space/fragments.ts`) removed while pins need their space. They go block by block, like those below a denied
 * one, because a garbage collection would also take the unpinned content of others.
 *
 * Kubo walks all its pins for each block, and makes no pin meanwhile. So this is done only while that walk is short. Otherwise an event
 * asks the operator for a collection.
 */
import { ClusterError } from '../../../src/errors.ts'
import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { EmitEvent } from '../../events/events.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import type { Fragments } from '../../space/fragments.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import { fragmentsList, type Leftovers } from './leftovers.ts'

export interface FragmentRemoverParts {
  /** Of this peer. */
  readonly name: string
  readonly fragments: Pick<Fragments, 'needed' | 'isSpaceNeeded' | 'bytes' | 'areAnyAbandoned' | 'giveUp'>
  readonly leftovers: Pick<Leftovers, 'add' | 'remainIn' | 'wake'>
  readonly blocks: Pick<LocalBlocks, 'walksPinsWithin'>
  readonly tracker: Pick<KuboTracker, 'operations' | 'recover'>
  /** Keeps current what `leftovers` needs to know of pins, until the result is disposed of. */
  readonly watchPins: () => Disposable
  readonly emit: EmitEvent
}

/** After each round, the pins that did not fit are tried again, which shows whether more space is needed. */
const roundBlocks = 1_000
const walkMsMax = 2_000
const pollMs = 1_000
const idleMs = 86_400_000

export class FragmentRemover {
  readonly worker: Worker
  readonly #parts: FragmentRemoverParts
  /** It is held during a round. */
  #watching: Disposable | undefined
  #hasAskedOperator = false

  constructor(parts: FragmentRemoverParts) {
    this.#parts = parts
    this.worker = {
      name: 'removal of fragments',
      intervalMs: idleMs,
      // A walk that times out holds up pins too, so a long pause follows it.
      dutyCycle: 0.03,
      wakeup: parts.fragments.needed,
      work: (signal): Promise<Pause | undefined> =>
        this.#work(signal).catch(error => (error instanceof ClusterError ? pollMs : Promise.reject(error))),
      tearDown: () => this.#endRound()
    }
  }

  async #work(signal: AbortSignal): Promise<Pause | undefined> {
    const { leftovers, watchPins } = this.#parts
    const wasRemoving = this.#watching !== undefined
    if (!(await leftovers.remainIn(fragmentsList))) {
      if (wasRemoving) await this.#retryPins()
      if (!(await this.#beginRound(signal))) return void this.#endRound()
    }
    this.#watching ??= watchPins()
    if (!wasRemoving) leftovers.wake()
    return pollMs
  }

  /** @returns whether there are blocks to remove */
  async #beginRound(signal: AbortSignal): Promise<boolean> {
    const { name, fragments, leftovers, blocks, emit } = this.#parts
    this.#hasAskedOperator &&= fragments.bytes > 0
    if (!fragments.isSpaceNeeded || !(await fragments.areAnyAbandoned())) return false
    const cause = `the Kubo of ${name} needs space, and has up to ${formatSize(fragments.bytes)} of uploads that did not become copies there`
    if (!(await blocks.walksPinsWithin(walkMsMax, { signal }))) {
      if (!this.#hasAskedOperator) emit('fragments kept', `${cause}: "flotilla ipfs gc" removes them`)
      this.#hasAskedOperator = true
      return false
    }
    await fragments.giveUp(roundBlocks, cids => leftovers.add(fragmentsList, cids))
    if (this.#watching === undefined) emit('fragments removed', `${cause}: these are being removed`)
    else leftovers.wake()
    return true
  }

  #endRound(): void {
    this.#watching?.[Symbol.dispose]()
    this.#watching = undefined
  }

  async #retryPins(): Promise<void> {
    const { tracker } = this.#parts
    for (const [cid, { errorCode }] of [...tracker.operations()]) if (errorCode === 'disk_full') await tracker.recover({ cid })
  }
}
