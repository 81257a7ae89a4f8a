/** A page of pins as JSON, and its query as a query string. */
import type { PinQuery, PinsPage, ShownPin } from '../../types.ts'
import { type Codec, describedObject, field, object, optional } from './fields.ts'
import { queryOf, timeText } from './options.ts'
import { copiesJson, pinFields, pinFromJson, pinToJson } from './pins.ts'
import { count, flag, integer, list, nullable, number, text, texts } from './values.ts'

const observedJson = object<Pick<ShownPin, 'size' | 'copies' | 'owners' | 'ownerCount'>>({
  size: field('size', nullable({ ...number, schema: ({ z }) => z.number().min(0) })),
  copies: field('peer_map', copiesJson),
  owners: optional('owners', texts),
  ownerCount: optional('owner_count', count)
})

export const pinWithCopiesJson: Codec<ShownPin> = {
  ...describedObject([...pinFields, ...Object.values(observedJson.fields)]),
  read: (json, name) => ({ ...pinFromJson(json), ...observedJson.read(json, name) }),
  write: pin => ({ ...pinToJson(pin), ...observedJson.write(pin) })
}

/** Echoes the filters that older peers ignore, so that a client can distinguish its unfiltered page from a filtered one. */
export const pinsPageJson = object<PinsPage & Partial<Readonly<Record<'shortage' | 'cid' | 'owner', string | undefined>>>>({
  pins: field('pins', list(pinWithCopiesJson)),
  total: field('total', { ...integer, schema: count.schema }),
  isTotalExact: field('total_is_exact', flag),
  next: field('next', nullable(text)),
  shortage: optional('shortage', text),
  cid: optional('cid', text),
  owner: optional('owner', text)
})

export function writePinQuery(query: PinQuery): URLSearchParams {
  const { owner, search, metadata, peer, status, shortage, cid, after, before, order, limit, cursor } = query
  const rest = queryOf({ peer, status, shortage, cid, after: timeText(after), before: timeText(before), order, limit, cursor })
  const entries = Object.entries(metadata ?? {}).map(([key, value]): [string, string] => [`meta-${key}`, value])
  return new URLSearchParams([...queryOf({ owner, search }), ...entries, ...rest])
}
