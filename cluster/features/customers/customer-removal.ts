/**
 * Removes a token together with its pins. The token ends first, so that nothing is added meanwhile. Then its requests go into the trash, and
 * its row is removed last. So an interrupted removal shows in the list of tokens, and the same call finishes it, on any peer.
 */

import type { Signed } from '../../../src/api/call-options.ts'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import type { CustomerRemoval } from '../../../src/api/customers.ts'
import { ClusterError, refused } from '../../../src/errors.ts'
import { ownRequests, requestId, requestsOf } from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { ChangeOutcome, Cid, WishedChange } from '../../../src/types.ts'
import type { Consensus } from '../../consensus/consensus.ts'
import type { EmitEvent } from '../../events/events.ts'
import type { Owners } from '../../pins/owners.ts'
import type { Pinset } from '../../state/pinset.ts'
import { type AgreedToken, digestOf, removingHash } from '../../state/tables/tokens.ts'
import type { Tokens } from './tokens.ts'

export interface CustomerRemovalParts {
  readonly tokens: Pick<Tokens, 'beginRemoval' | 'endRemoval' | 'allowanceOf'>
  readonly consensus: Pick<Consensus, 'readBarrier'>
  readonly pinset: Pick<Pinset, 'get' | 'under' | 'tokens'>
  readonly owners: Pick<Owners, 'prefixOf'>
  readonly changePins: ClusterApi['changePins']
  /** Removes the names under a prefix, whose current versions cannot be unpinned. @returns the CIDs that they had pinned */
  readonly removeNames: (prefix: string, options: Signed) => Promise<readonly Cid[]>
  /** Cluster time, in whole Unix milliseconds. */
  readonly nowMs: () => number
  readonly emit: EmitEvent
}

/** Pins that are read and removed at a time. It fills all the log entries that a batch has in flight. */
const stepMax = 2_000
/** A pass that removes something is followed by another, for calls that were under way when the token ended. */
const passesMax = 10

/** @throws ClusterError `refused`, `older_peers`, `conflict`, `no_leader`, `not_ready`, and the fault of a pin that cannot be removed */
export async function* removeCustomer(
  parts: CustomerRemovalParts,
  name: string,
  { isTrial = false, author, signal }: { readonly isTrial?: boolean | undefined } & Signed = {}
): AsyncIterable<CustomerRemoval> {
  const { tokens, consensus, pinset, nowMs, emit } = parts
  const check = (token: AgreedToken) => requireSoleOwner(token, pinset)
  const { token, unconfirmed } = await tokens.beginRemoval(name, { check, isTrial, author, signal })
  const { prefix } = token
  const since = (token.hash === removingHash ? token.expireAt : null) ?? nowMs()
  const progress = { prefix, pins: (await tokens.allowanceOf(token)).pins ?? 0, removed: 0, leftOut: 0, since, unconfirmed, done: isTrial }
  yield { ...progress }
  if (isTrial) return
  // Cluster time may step back a little, so the latest is kept.
  let until = Math.max(since, nowMs())
  for (let pass = 1, found = -1; found !== 0; pass++) {
    if (pass > passesMax) throw stopped(name, { code: 'conflict' }, `new pins keep appearing under ${prefix}`)
    await consensus.readBarrier({ signal })
    const versions = new Set(await parts.removeNames(prefix, { author, signal }))
    found = versions.size
    progress.removed += found
    if (found > 0) until = Math.max(until, nowMs())
    progress.leftOut = 0
    for await (const entries of batches(pinset.under(prefix), stepMax)) {
      const step = await removeSome(parts, token, { cids: [...new Set(entries.map(({ cid }) => cid))], counted: versions, author, signal })
      if (step.found > 0) until = Math.max(until, nowMs())
      found += step.found
      progress.removed += step.removed
      progress.leftOut += step.leftOut
      yield { ...progress }
    }
  }
  await tokens.endRemoval(token, { signal })
  const where = `in the trash under ${prefix}, from ${formatTime(since)} to ${formatTime(until)}`
  const text = `the token ${name} was removed with ${progress.removed} of its pins, which are ${where}`
  emit('customer removed', text, { author })
  yield { ...progress, until, done: true }
}

async function removeSome(
  { pinset, owners, changePins }: CustomerRemovalParts,
  token: AgreedToken,
  { cids, counted, author, signal }: { readonly cids: readonly Cid[]; readonly counted: ReadonlySet<Cid | null> } & Signed
): Promise<{ readonly found: number; readonly removed: number; readonly leftOut: number }> {
  const { name, prefix } = token
  const pins = (await Promise.all(cids.map(cid => pinset.get(cid)))).filter(pin => pin !== undefined)
  const present = pinset.tokens.byName.get(name)
  if (present === undefined || digestOf(present) !== digestOf(token))
    throw refused(`another call has removed the token ${name} meanwhile: "flotilla pin ls --name-prefix" shows whether pins remain`)
  requireSoleOwner(token, pinset)
  // Removing all requests under the prefix at once would also take those that a token with a longer prefix adds meanwhile.
  const hasInner = pinset.tokens.byName.values().some(other => other.prefix !== prefix && other.prefix.startsWith(prefix))
  const changes: WishedChange[] = []
  let leftOut = 0
  for (const pin of pins) {
    const { cid } = pin
    const under = ownRequests(requestsOf(pin), prefix)
    const own = under.filter(request => owners.prefixOf(request.name) === prefix)
    if (own.length < under.length) leftOut++
    if (hasInner) for (const request of own) changes.push({ cid, options: null, request: requestId(request) })
    else if (own.length > 0) changes.push({ cid, options: null })
  }
  const removed = new Set<Cid | null>()
  let failure: ChangeOutcome | undefined
  const scope = { name, prefix, pinsMax: null, bytesMax: null }
  for await (const outcome of changePins(streamOf(changes), { scope, owner: name, author, signal })) {
    if (outcome.isDone) removed.add(outcome.cid)
    else if (outcome.fault !== 'not_pinned') failure ??= outcome
  }
  if (failure !== undefined) throw stopped(name, { code: 'refused' }, `${failure.cid} was not removed (${failure.error})`)
  return { found: changes.length, removed: removed.difference(counted).size, leftOut }
}

async function* streamOf<Item>(items: readonly Item[]): AsyncIterable<Item> {
  yield* items
}

/** @throws ClusterError `refused` */
function requireSoleOwner({ name, prefix }: AgreedToken, { tokens }: Pick<Pinset, 'tokens'>): void {
  if (prefix === '') throw refused(`the token ${name} has no prefix, so it owns no pins: "flotilla token rm ${name}" ends it`)
  const other = tokens.byName.values().find(one => one.prefix === prefix && one.name !== name)
  if (other === undefined) return
  throw refused(
    `the pins under ${prefix} also belong to the token ${other.name}: ` +
      `"flotilla token rm ${other.name}" first to remove the customer, or "flotilla token rm ${name}" to end only this token`
  )
}

function stopped(name: string, fault: { readonly code: 'conflict' | 'refused' }, reason: string): ClusterError {
  return new ClusterError(fault, `the token ${name} has ended, but ${reason}: "flotilla token rm ${name} --with-pins" continues`)
}
