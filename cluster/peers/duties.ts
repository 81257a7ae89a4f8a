/** The scheduling state that operators set for a member: cordoned, drained, in maintenance, or none. It is agreed, and placement obeys it. */
import type { Signed } from '../../src/api/call-options.ts'
import { invalid } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { nameOf } from '../../src/text/name-lists.ts'
import type { MachineDuty, PeerId } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { EmitEvent } from '../events/events.ts'
import type { DeadlineTime } from '../reports/cluster-time.ts'
import { decodeResult, encodeOperation } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'

export interface MachineDutiesParts {
  readonly consensus: Pick<Consensus, 'propose' | 'members'>
  readonly pinset: Pick<Pinset, 'machines'>
  readonly time: DeadlineTime
  readonly emit: EmitEvent
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
}

const meanings: Readonly<Record<MachineDuty, string>> = {
  full: 'takes new pins again: an operator has changed it',
  cordoned: 'gets no new pins, because an operator has cordoned it',
  drained: 'gives its pins to others, because an operator has drained it',
  maintenance: 'was put into maintenance by an operator: its pins are not copied to others meanwhile'
}

/** The longest maintenance. A peer that is away for longer should be drained. */
const maintenanceMsMax = 30 * 86_400_000

export class MachineDuties {
  readonly #parts: MachineDutiesParts

  constructor(parts: MachineDutiesParts) {
    this.#parts = parts
  }

  of(peer: PeerId): MachineDuty {
    const machine = this.#parts.pinset.machines.get(peer)
    if (machine === undefined) return 'full'
    const isOver = machine.until !== null && machine.until <= this.#parts.time.passedMs()
    return isOver ? 'full' : machine.duty
  }

  /** Gives `peer` the duty of the member that it replaces, unless it has one. An operator has set that for the machine. */
  async inherit(peer: PeerId, { from, signal }: { readonly from: PeerId } & Abortable): Promise<void> {
    const { consensus, pinset } = this.#parts
    const machine = pinset.machines.get(from)
    if (machine === undefined || pinset.machines.has(peer)) return
    await consensus.propose(encodeOperation({ type: 'machine', change: { peer, machine } }), { signal })
    // Otherwise the duty would be inherited again after an operator has ended it.
    await consensus.propose(encodeOperation({ type: 'machine', change: { peer: from, machine: null } }), { signal })
  }

  /** @throws ClusterError `invalid`, `no_leader` */
  async set(peer: PeerId, duty: MachineDuty, { forMs, author, signal }: { forMs?: number | undefined } & Signed = {}): Promise<void> {
    const { consensus, pinset, time, emit, requireState } = this.#parts
    requireState()
    if (!consensus.members.some(({ id }) => id === peer))
      throw invalid(`${peer} is not a member of this cluster: "flotilla peers ls" lists the members`)
    if (duty === 'maintenance' && !(forMs !== undefined && forMs > 0 && forMs <= maintenanceMsMax))
      throw invalid('maintenance needs a time of up to 30 days, such as --for 2h')
    if (duty !== 'maintenance' && forMs !== undefined) throw invalid(`only maintenance ends by itself: leave out the time`)
    if (duty === 'full' && !pinset.machines.has(peer)) return
    await time.awaitClocks({ signal })
    const until = duty === 'maintenance' ? Math.round(time.latestMs() + (forMs ?? 0)) : null
    const change = { peer, machine: duty === 'full' ? null : { duty, until } }
    const { result } = await consensus.propose(encodeOperation({ type: 'machine', change }), { signal })
    decodeResult(result)
    emit('duty changed', `${nameOf(consensus.members, peer)} ${meanings[duty]}`, { author })
  }
}
