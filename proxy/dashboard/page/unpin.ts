/** Removes requests, and offers Undo if the trash has taken them. */

import type { TrashedRequest } from '../../../src/api/trash.ts'
import { ClusterError, isFault, messageOf, refused } from '../../../src/errors.ts'
import { plural, sanitize } from '../../../src/status/format.ts'
import type { OwnedRequest, Pin } from '../../../src/types.ts'
import { asSentence, toast, tryChange } from './components.ts'
import { live } from './live.ts'
import { describeOwners, ownersAmong, requestsIn } from './owners.ts'
import { describePins, forEachPin } from './pin-changes.ts'
import { RestoreTally } from './restore-tally.ts'

export interface UnpinOptions {
  /** Only the requests of this token. */
  readonly owner?: string | undefined
  /** Only this request. */
  readonly request?: OwnedRequest
  /** Every request that the user sees. Without any of these options, only the user's own. */
  readonly isAll?: boolean
  /** With `isAll`: the owners that the page has shown. A pin that has got another one since stays. */
  readonly shownOwners?: readonly string[] | undefined
}

export async function unpin(pins: readonly Pin[], options: UnpinOptions = {}): Promise<void> {
  const { owner, request } = options
  /** Each with only its removed requests. */
  const removed: Pin[] = []
  let failure = ''
  await tryChange(
    () => forEachPin(pins, async pin => removed.push(await unpinOne(pin, options))),
    text => (failure = text)
  )
  const shared = owner === undefined && request === undefined ? removed.filter(({ requestsLeft }) => requestsLeft) : []
  if (removed.length === 0) return toast(failure, undefined, { isLasting: true })
  const what = `${describePins(removed)} ${removed.length === 1 ? 'is' : 'are'} unpinned${owner ? ` for ${sanitize(owner, 60)}` : ''}.`
  const rest = failure && ` ${plural(pins.length - removed.length, 'pin is', 'pins are')} not: ${failure}`
  const kept = shared.length > 0 ? ` ${plural(shared.length, 'pin stays', 'pins stay')} for other requests.` : ''
  const text = `${request ? `The request ${sanitize(request.name, 60) || 'without a name'} is removed.` : what}${kept}${rest}`
  await offerUndo(removed, { text, isLasting: failure !== '' })
}

async function unpinOne(pin: Pin, { owner, request, isAll, shownOwners }: UnpinOptions): Promise<Pin> {
  const { client } = live
  const { cid } = pin
  // A row that a search has found shows only the requests that match.
  if (!isAll && (owner ?? request) === undefined && pin.matched?.includes('base') === false)
    throw refused('nothing was removed: the search has found only requests of others')
  if (!isAll || live.isRestricted) return client.unpin(cid, { owner, request: request?.id, isAll })
  try {
    return await client.unpin(cid, { isAll, version: pin.version || undefined })
  } catch (error) {
    if (!isFault(error, 'conflict')) throw error
  }
  // The version also changes with the options and the holders, which are no reason to stop.
  const latest = await client.allocation(cid)
  const added = (await live.client.requests(latest.cid)).filter(one => !shownOwners?.includes(one.owner))
  if (added.length === 0) return client.unpin(cid, { isAll, version: latest.version })
  const affected = describeOwners(ownersAmong(added))
  throw new ClusterError({ code: 'conflict' }, `the pin has changed meanwhile, and stays. Unpinning it would also affect ${affected}`)
}

interface Offer {
  readonly text: string
  readonly isLasting: boolean
}

async function offerUndo(removed: readonly Pin[], { text, isLasting }: Offer): Promise<void> {
  const requests = removed.flatMap(requestsIn)
  let entries: readonly string[]
  try {
    entries = await entriesOf(requests)
  } catch (error) {
    const reason = asSentence(messageOf(error))
    return toast(`${text} Undo needs the trash, which cannot be read: ${reason}`, undefined, { isLasting: true })
  }
  if (entries.length === requests.length) return toast(text, () => void undo(entries), { isLasting })
  // Somebody has emptied the trash, or has restored from it, since the removal.
  toast(`${text} The trash has ${entries.length} of ${plural(requests.length, 'request')}, so there is no Undo.`, undefined, {
    isLasting: true
  })
}

/**
 * The latest entry of each of these requests in the trash, which may also have earlier or concurrent removals of the same CIDs. Ids are not
 * compared, because a customer sees another id in a pin than in the trash.
 */
async function entriesOf(requests: readonly OwnedRequest[]): Promise<readonly string[]> {
  const identityOf = ({ cid, createdAt, name }: OwnedRequest) => `${cid} ${createdAt} ${name}`
  const missing = Map.groupBy(requests, identityOf)
  const cids = [...new Set(requests.map(({ cid }) => cid))]
  const entries: string[] = []
  // With this limit the peer usually stops at the top of the trash.
  const limit = requests.length
  for (let cursor: string | undefined; entries.length < limit;) {
    const page: TrashedRequest[] = await Array.fromAsync(live.client.trash({ cids, limit, cursor, consistency: 'linearizable' }))
    for (const one of page) if (missing.get(identityOf(one))?.pop()) entries.push(one.entry)
    if (page.length < limit) break
    cursor = page.at(-1)?.entry
  }
  return entries
}

async function undo(entries: readonly string[]): Promise<void> {
  const tally = new RestoreTally()
  let failure = ''
  toast('Restoring…', undefined, { isLasting: true })
  const restore = async () => {
    for await (const outcome of live.client.restoreTrash({ entries })) tally.add(outcome)
  }
  await tryChange(restore, text => (failure = `${text} The Trash page has the rest.`))
  const lacking = entries.length - tally.total
  const isWhole = tally.restored === entries.length
  const sentences = [
    isWhole && entries.length === 1
      ? 'It is restored.'
      : `${isWhole ? 'All' : `${tally.restored} of`} ${plural(entries.length, 'request')} restored.`,
    ...tally.sentences(),
    failure || (lacking > 0 && `${plural(lacking, 'request was', 'requests were')} no longer in the trash.`)
  ]
  toast(sentences.filter(Boolean).join(' '), undefined, { isLasting: !isWhole || !tally.isFlawless })
}
