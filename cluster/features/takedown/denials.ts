/** Refuses pins of content that was taken down, for all ports. */

import { type DenyRule, takenDown } from '../../../src/api/takedown.ts'
import type { ClusterError } from '../../../src/errors.ts'
import { Listeners } from '../../../src/runtime/listeners.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { DenialHook } from '../../pins/pin-hooks.ts'
import type { Pinset } from '../../state/pinset.ts'
import { denyRuleAgainst, denyRuleOf, denyTable } from './deny-table.ts'

export class Denials implements DenialHook {
  readonly keepRemainder: DenialHook['keepRemainder']
  readonly #pinset: Pick<Pinset, 'table' | 'trash'>
  readonly #listeners = new Listeners<[rule: DenyRule]>()

  constructor(pinset: Pick<Pinset, 'table' | 'trash'>, keepRemainder: DenialHook['keepRemainder']) {
    this.keepRemainder = keepRemainder
    this.#pinset = pinset
  }

  get hasRules(): boolean {
    return this.#pinset.table(denyTable).size > 0
  }

  isDenied(block: Cid): boolean {
    return denyRuleOf(this.#pinset, block) !== undefined
  }

  async takedownOf(pin: Pick<Pin, 'cid' | 'mode'>): Promise<ClusterError | undefined> {
    const rule = await denyRuleAgainst(this.#pinset, pin)
    return rule && takenDown(pin.cid, rule.cid)
  }

  /**
   * Why `pin` is not allowed; `undefined` if nothing is known against it.
   * @param contained a block that the pin is known to contain
   */
  async refusalOf(pin: Pick<Pin, 'cid' | 'mode'>, contained?: Cid): Promise<ClusterError | undefined> {
    const rule = (contained && denyRuleOf(this.#pinset, contained)) ?? (await denyRuleAgainst(this.#pinset, pin))
    if (rule === undefined) return undefined
    this.#listeners.notify(rule)
    return takenDown(pin.cid, rule.cid)
  }

  /** @throws ClusterError `refused`, see {@link refusalOf} */
  async requireAllowed(pin: Pick<Pin, 'cid' | 'mode'>, contained?: Cid): Promise<void> {
    const refusal = await this.refusalOf(pin, contained)
    if (refusal !== undefined) throw refusal
  }

  /** Calls `listener` with the rule of each refusal: an upload has left its blocks in Kubo. The listener must neither throw nor wait. */
  onRefused(listener: (rule: DenyRule) => void): Disposable {
    return this.#listeners.add(listener)
  }
}
