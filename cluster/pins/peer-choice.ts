/**
 * Decides which request of a pin carries a choice of peers. `src/pin-requests.ts` stores the choices, and says which one is in force.
 * It is pure, like `request-edits.ts`.
 */
import { choiceInForce, isCustomerChoice, type PeerChoice, type PinRequest, requestsOf } from '../../src/pin-requests.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import type { Edit, PinEdit, PrefixOf } from './request-edits.ts'

export interface ChoiceContext {
  /** The members that the call names. `undefined` if it makes no choice. */
  readonly named: readonly PeerId[] | undefined
  /** The prefix of the caller. `undefined` for an operator. */
  readonly customer: string | undefined
  readonly before: Pin | undefined
  /** See {@link inheritedChoice}. */
  readonly inherited: PeerChoice | undefined
  readonly prefixOf: PrefixOf
}

/** @returns the requests after a pin call, and whether the peers that the call names were accepted */
export function withChoice(
  { requests, request, mayPlace }: PinEdit,
  { named, customer, before, inherited, prefixOf }: ChoiceContext
): { readonly requests: readonly PinRequest[]; readonly isAccepted: boolean } {
  const others = requests.filter(one => one !== request)
  // An inherited choice must not move a pin that exists already.
  const mayInherit = before === undefined || others.some(({ choice }) => choice?.peers.join() === inherited?.peers.join())
  const kept = [...others, { ...request, choice: request.choice ?? (mayInherit ? inherited : undefined) }]
  const overridesOperator = customer !== undefined && kept.some(({ choice }) => choice?.by === '')
  if (named === undefined || !mayPlace || overridesOperator) return { requests: kept, isAccepted: false }

  const by = customer ?? (prefixOf(request.name) === undefined ? undefined : '')
  const choice = named.length > 0 ? { peers: named, by } : undefined
  // A customer's choice waits for the end of an operator's. Any other earlier choice is replaced.
  const rest = others.map(one => (customer === undefined && isCustomerChoice(one.choice) ? one : { ...one, choice: undefined }))
  return { requests: [...rest, { ...request, choice }], isAccepted: true }
}

/** The choice that a new version takes over from the previous one: its owner's or an operator's, and never that of another customer. */
export function inheritedChoice(previous: Pin, { name }: PinRequest, prefixOf: PrefixOf): PeerChoice | undefined {
  const owner = prefixOf(name)
  const heritable = requestsOf(previous).flatMap((request): PinRequest[] => {
    const { choice } = request
    const prefix = prefixOf(request.name)
    if (prefix === owner) return [request]
    const isOfOperator = choice !== undefined && (choice.by ?? prefix ?? '') === ''
    // The operator has not placed this owner's request, so the owner may choose again.
    return isOfOperator ? [{ ...request, choice: { peers: choice.peers } }] : []
  })
  return choiceInForce(heritable, previous)
}

/** The requests that stay. If an operator has placed the pin through a customer's request that goes, the first of them takes that choice. */
export function keepingOperatorChoice({ requests, removed }: Edit): readonly PinRequest[] {
  const choice = removed.find(one => one.choice?.by === '')?.choice
  const hasOther = requests.some(one => one.choice !== undefined && !isCustomerChoice(one.choice))
  return choice === undefined || hasOther ? requests : requests.map((one, at) => (at === 0 ? { ...one, choice } : one))
}
