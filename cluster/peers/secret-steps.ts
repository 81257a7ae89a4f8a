/**
 * The state machine of one peer's secrets during a rotation. All members complete a step before the next one begins. So any two members
 * always share a secret, even if one of them stops, restarts, or gets the same step twice.
 *
 * ```
 * old  --accept-->  old, and the new one is accepted  --use-->  new, and the old one is accepted  --end-->  new
 * ```
 */
import { ClusterError } from '../../src/errors.ts'

/** The secrets, each of 32 bytes. At least one of `next` and `previous` is `null`. */
export interface NetworkSecrets {
  /** The secret that this peer uses if it dials another one. */
  readonly current: Uint8Array
  /** Also accepted: the secret that will replace `current`. */
  readonly next: Uint8Array | null
  /** Also accepted: the secret that `current` has replaced. */
  readonly previous: Uint8Array | null
}

/** The steps in their order. A peer that gets a later step also takes those before it, because it may have joined in between. */
export const stepNames = ['accept', 'use', 'end'] as const

export interface Step {
  readonly name: (typeof stepNames)[number]
  /** The secret that the peer used before the rotation. If it uses another one now, the step is stale and is refused. */
  readonly from: Uint8Array
  readonly to: Uint8Array
  /** Some member already uses `to`, so all have to accept it. */
  readonly isDecided: boolean
}

/**
 * @returns the secrets after `step`; `present` itself if the step was applied before
 * @throws ClusterError `conflict` if another rotation is in progress or has completed
 */
export function after(present: NetworkSecrets, step: Step): NetworkSecrets {
  const { name, to } = step
  const accepted = accepting(present, step)
  if (name === 'accept') return accepted
  const used = isSame(accepted.current, to) ? accepted : { current: to, next: null, previous: accepted.current }
  return name === 'use' || used.previous === null ? used : { ...used, previous: null }
}

function accepting(present: NetworkSecrets, { from, to, isDecided }: Step): NetworkSecrets {
  const { current, next, previous } = present
  if (isSame(current, to) || isSame(next, to)) return present
  // If two rotations start at the same time, the one with the greater secret wins. Without this rule, each could win on some peers.
  const isWeaker = !isDecided && next !== null && Buffer.compare(next, to) > 0
  if (previous !== null || !isSame(current, from) || isWeaker)
    throw new ClusterError({ code: 'conflict' }, 'another replacement of the secret is under way')
  return { current, next: to, previous }
}

/** The new secret of a pending rotation, or `undefined` if there is none. @param members the secrets that each member knows */
export function pendingRotation(members: readonly NetworkSecrets[]): Pick<Step, 'to' | 'isDecided'> | undefined {
  const used = members.find(({ previous }) => previous !== null)
  if (used !== undefined) return { to: used.current, isDecided: true }
  const strongest = members
    .flatMap(({ next }) => next ?? [])
    .toSorted(Buffer.compare)
    .at(-1)
  return strongest && { to: strongest, isDecided: false }
}

export function isSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return one !== null && other !== null && Buffer.compare(one, other) === 0
}

/** All secrets that are known, `current` first. */
export function allOf({ current, next, previous }: NetworkSecrets): readonly Uint8Array[] {
  return [current, next, previous].filter(secret => secret !== null)
}
