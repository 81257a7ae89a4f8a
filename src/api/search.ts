/** The search for pins, page by page. */

import type { PinQuery, PinsPage, ShownPin } from '../types.ts'
import type { ListOptions, Scoped } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, describeFields } from './descriptions.ts'
import { type Codec, describedObject, field, object, optional } from './json/fields.ts'
import { queryOf, timeText } from './json/options.ts'
import { copiesJson, pinFields, pinFromJson, pinToJson } from './json/pins.ts'
import { count, flag, integer, list, nullable, number, text, texts } from './json/values.ts'

export interface SearchApi {
  /**
   * One page of the matching pins. A pin that does not change during the paging appears exactly once, whatever happens to others. The call
   * waits at most a second for an unresponsive peer.
   *
   * @throws ClusterError `invalid`; `not_ready`
   */
  findPins(query?: PinQuery & Scoped & ListOptions): Promise<PinsPage>
}

// ---- JSON ----

const observedJson = object<Pick<ShownPin, 'size' | 'copies' | 'owners' | 'ownerCount'>>({
  size: field('size', nullable({ ...number, schema: ({ z }) => z.number().min(0) })),
  copies: field('peer_map', copiesJson),
  owners: optional('owners', texts),
  ownerCount: optional('owner_count', count)
})

const pinWithCopiesJson: Codec<ShownPin> = {
  ...describedObject([...pinFields, ...Object.values(observedJson.fields)]),
  read: (json, name) => ({ ...pinFromJson(json), ...observedJson.read(json, name) }),
  write: pin => ({ ...pinToJson(pin), ...observedJson.write(pin) })
}
describeFields(pinWithCopiesJson, {
  size: 'bytes that a holder has measured, or until then those that the root states; `null` if no holder knows',
  peer_map: 'the status of each copy, by the id of its peer',
  owners: 'the first three owners of the pin; empty text stands for callers without a name; not for a token with a prefix',
  owner_count: 'the number of all its owners'
})

export const pinsPageJson = object<PinsPage>({
  pins: field('pins', list(pinWithCopiesJson)),
  total: field('total', { ...integer, schema: count.schema }),
  isTotalExact: field('total_is_exact', flag),
  next: field('next', nullable(text))
})

/** The page as a peer sends it. It repeats four of the filters, without which the client of 0.8.0 refuses a filtered page. */
export const sentPinsPageJson = object<
  PinsPage & Pick<PinQuery, 'isWeakest'> & Partial<Readonly<Record<'shortage' | 'cid' | 'owner', string | undefined>>>
>({
  ...pinsPageJson.fields,
  shortage: optional('shortage', text),
  isWeakest: optional('weakest', flag),
  cid: optional('cid', text),
  owner: optional('owner', text)
})
component(sentPinsPageJson, 'PinsPage', 'A part of the pins that match, as a table shows them.', {
  total: 'number of all pins that match, on all pages',
  total_is_exact: '`false`: there are at least `total`',
  next: 'the `cursor` of the next page; `null` on the last page',
  shortage: 'repeats the option',
  weakest: 'repeats the option',
  cid: 'repeats the option',
  owner: 'repeats the option'
})

export function writePinQuery(query: PinQuery): URLSearchParams {
  const { owner, search, metadata, peer, status, shortage, isWeakest: weakest, cid, after, before, order, limit, cursor } = query
  const rest = queryOf({ peer, status, shortage, weakest, cid, after: timeText(after), before: timeText(before), order, limit, cursor })
  const entries = Object.entries(metadata ?? {}).map(([key, value]): [string, string] => [`meta-${key}`, value])
  return new URLSearchParams([...queryOf({ owner, search }), ...entries, ...rest])
}

// ---- calls ----

export const searchCalls: Declarations<SearchApi> = {
  findPins: { route: null, optionsAt: 0, right: 'read', customers: 'filtered' }
}
