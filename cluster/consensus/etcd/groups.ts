/** Plans of several changes that go into one transaction of etcd, as long as they fit and do not touch the same rows. */
import type { Guard, Plan } from '../../state/state-machine.ts'
import { keyText } from '../../state/store/keys.ts'
import type { WriteOp } from '../../state/store/store.ts'
import type { Keys } from './keys.ts'
import type { Comparison, Step } from './messages.ts'
import type { Change } from './pending-changes.ts'

/** Operations and comparisons in one transaction. The default of etcd (`--max-txn-ops`). */
const stepsMax = 128
/** The slot and the head are in every transaction. */
const ownSteps = 2
/** Well below `--max-request-bytes`, which is 1.5 MiB. A larger change goes alone. */
const bytesMax = 512 << 10

export class Group {
  readonly changes: Change[] = []
  readonly plans: Plan[] = []
  readonly #keys = new Set<string>()
  #comparisons = 0
  #steps = 0
  #bytes = 0
  #isFull = false

  /** @returns whether it fits, and was added */
  add(change: Change, plan: Plan): boolean {
    const { guards, writes } = plan
    const names = new Set([...guards, ...writes].map(({ key }) => keyText(key)))
    const bytes = writes.reduce((sum, write) => sum + write.key.length + (write.type === 'put' ? write.value.length : 0), 0)
    const fits = () =>
      this.#comparisons + guards.length <= stepsMax - ownSteps &&
      this.#steps + writes.length <= stepsMax - ownSteps &&
      (this.changes.length === 0 || this.#bytes + bytes <= bytesMax)
    if (!fits()) {
      this.#isFull = this.changes.length > 0
      return false
    }
    // etcd refuses a key that is written twice. And a write of one change could invalidate what another one has read.
    if ([...names].some(name => this.#keys.has(name))) return false
    for (const name of names) this.#keys.add(name)
    this.#comparisons += guards.length
    this.#steps += writes.length
    this.#bytes += bytes
    this.changes.push(change)
    this.plans.push(plan)
    this.#isFull = !fits()
    return true
  }

  /** Whether another plan like the last one would not fit. A plan that is left out has to be made again, which slows down an import. */
  get isFull(): boolean {
    return this.#isFull
  }
}

export function comparisonsOf(guards: readonly Guard[], keys: Keys): readonly Comparison[] {
  return guards.map((guard): Comparison => {
    const key = keys.row(guard.key)
    if ('changedAt' in guard) return { key, changedAt: guard.changedAt }
    return guard.value === null ? { key, changedAt: 0 } : { key, value: guard.value }
  })
}

export function stepsOf(writes: readonly WriteOp[], keys: Keys): readonly Step[] {
  return writes.map((write): Step => ({ ...write, key: keys.row(write.key) }))
}
