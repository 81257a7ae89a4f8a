/** Decides what an import makes of a pin that exists. It is pure, and docs/reference/pins.md has the main rules. */
import { isDeepStrictEqual } from 'node:util'
import { importedFields } from '../../src/pin-files/stated-fields.ts'
import { isPlacedByHand, type PinRequest, placedMarkOf, requestsOf, withRequests } from '../../src/pin-requests.ts'
import type { ImportOptions, Pin, PinField } from '../../src/types.ts'
import { merged, type PrefixOf } from './request-edits.ts'

/** `factors` is `keep`, except for the replication factors. */
export type ExistingRule = NonNullable<ImportOptions['existing']> | 'factors'

interface ImportRules {
  readonly existing: ExistingRule
  readonly prefixOf: PrefixOf
}

export interface ImportedPin {
  readonly pin: Pin
  /** The pin only gains requests. */
  readonly isExtended?: boolean
  /** The line states only some fields, and its expiry was not taken, because the present one is later. */
  readonly keepsExpiry?: boolean
}

/** The existing pin with the requests of the imported one. `undefined` if it stays as it is. The holders are still to be chosen. */
export function importedPin(before: Pin, { unstated = [], ...given }: Pin, rules: ImportRules): ImportedPin | undefined {
  const existing = unstated.length === importedFields.length ? 'keep' : rules.existing
  const replaces = existing === 'replace' || existing === 'replace-all'
  const isPartial = unstated.length > 0
  const isSharded = before.type !== 'pin'
  if (isSharded || given.type !== 'pin') {
    if (!replaces) return undefined
    if (!isPartial || (given.type !== 'pin' && given.type !== before.type)) return { pin: given }
  }
  const { prefixOf } = rules
  // The depth and the factors of a shard follow from its place among the others.
  const kept: readonly PinField[] = isSharded ? [...unstated, 'mode', 'replication'] : unstated
  const present = requestsOf(before)
  let keepsExpiry = false
  const resolve = (old: PinRequest, added: PinRequest): PinRequest => {
    const request = chosenRequest(old, added, { existing, prefixOf, kept })
    keepsExpiry ||= replaces && isPartial && added.key === '' && !kept.includes('expireAt') && request.expireAt !== added.expireAt
    // The present holders stay, so the choice of them does.
    return request === old || old.choice === undefined ? request : { ...request, choice: old.choice }
  }
  const requests = merged(present, requestsOf(given), { prefixOf, resolve })
  const hasNewRequests = requests.length > present.length
  if (!hasNewRequests && requests.every((request, at) => request === present[at])) return undefined
  // A request may have been replaced by an equal one, or have given up the place of the base request.
  const contentOf = (request?: PinRequest) => ({ ...request, key: '', isPlain: true })
  const isExtended = hasNewRequests && present.every((old, at) => isDeepStrictEqual(contentOf(old), contentOf(requests[at])))
  // A new request gets the depth that it needs, and no request loses the depth that it has.
  const isDeepEnough = before.mode === 'recursive' || given.mode === 'direct'
  const asksForMode = !isSharded && (hasNewRequests || (replaces && !kept.includes('mode')))
  const keepsMode = !asksForMode || (isDeepEnough && requests.length > 1)
  const basis: Pin = {
    ...(isPartial || keepsMode ? before : given),
    ...(!keepsMode && { mode: given.mode, maxDepth: given.maxDepth }),
    ...(isPartial && replaces && !kept.includes('pinUpdate') && { pinUpdate: given.pinUpdate }),
    allocations: given.allocations,
    metadata: placedMarkOf(isPlacedByHand(before) ? before : given)
  }
  return { pin: withRequests(basis, requests, isSharded ? before : undefined), isExtended, keepsExpiry }
}

/** Chooses between a present request and the imported one that would take its place. @param kept the fields that the line leaves alone */
function chosenRequest(
  old: PinRequest,
  added: PinRequest,
  { existing, prefixOf, kept }: ImportRules & { readonly kept: readonly PinField[] }
): PinRequest {
  if (existing === 'keep') return old
  if (existing === 'factors') {
    const { replicationMin, replicationMax } = added
    return replicationMin === old.replicationMin && replicationMax === old.replicationMax ? old : { ...old, replicationMin, replicationMax }
  }
  // The other requests of a line are in its metadata, each with all its fields but the factors.
  const own = added.key === '' ? kept : kept.filter(field => field === 'replication')
  const request = own.length === 0 ? added : withKept(added, old, own)
  if (existing === 'replace-all') return request
  // An old backup must not undo what the owner of a token or a client of the pinning service has changed since. A backup has times.
  const isOwned = old.key !== '' || prefixOf(old.name) !== undefined
  return isOwned && !own.includes('timestamp') && old.created >= added.created ? old : endingNoEarlier(request, old)
}

function withKept(added: PinRequest, old: PinRequest, kept: readonly PinField[]): PinRequest {
  const sourceOf = (field: PinField): PinRequest => (kept.includes(field) ? old : added)
  const { expireAt: _, ...permanent } = { ...old, ...added }
  const { expireAt } = sourceOf('expireAt')
  const { replicationMin, replicationMax } = sourceOf('replication')
  return {
    ...permanent,
    user: added.user || old.user,
    name: sourceOf('name').name,
    created: sourceOf('timestamp').created,
    meta: sourceOf('metadata').meta,
    origins: sourceOf('origins').origins,
    replicationMin,
    replicationMax,
    ...(expireAt !== undefined && { expireAt })
  }
}

/** Keeps the later expiry. The imported file is older: the request may have been renewed or made permanent since. */
function endingNoEarlier(added: PinRequest, { expireAt }: PinRequest): PinRequest {
  const { expireAt: end, ...permanent } = added
  return end === undefined || expireAt === undefined ? permanent : { ...added, expireAt: Math.max(end, expireAt) }
}
