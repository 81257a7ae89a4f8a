/** Tokens as JSON of the REST API. */
import type { CallerRights, ChangedToken, CustomerRemoval, ListedToken, MadeToken, RemovedToken, RotatedToken } from '../customers.ts'
import { rights } from '../rights.ts'
import { type Codec, type Field, field, object, optional } from './fields.ts'
import { secretText } from './secret.ts'
import { choice, count, flag, nullable, orEmpty, text, texts, time } from './values.ts'

/** A field that can be `null`, which is not the same as being absent. */
function ifPresent<T>(name: string, codec: Codec<T | null>): Field<T | null | undefined> {
  return {
    name,
    read: json => (json === undefined ? undefined : codec.read(json, name)),
    write: value => (value === undefined ? undefined : codec.write(value)),
    schema: tools => codec.schema(tools).optional()
  }
}

const laterAllowance = {
  copiesMax: ifPresent('max_copies', nullable(count)),
  unsizedPins: ifPresent('unsized_pins', nullable(count)),
  graceUntil: ifPresent('grace_until', orEmpty(time))
}

export const tokenJson = object<ListedToken>({
  name: field('name', text),
  may: field('may', choice(rights, 'read')),
  prefix: field('prefix', text),
  createdAt: field('created', time),
  createdBy: field('created_by', text),
  expireAt: field('expire_at', orEmpty(time)),
  isExpired: field('expired', flag),
  pinsMax: field('max_pins', nullable(count)),
  bytesMax: field('max_bytes', nullable(count)),
  pins: field('pins', nullable(count)),
  bytes: field('bytes', nullable(count)),
  lastUsedAt: field('last_used', orEmpty(time)),
  ...laterAllowance,
  isRemoving: optional('removing', flag),
  warnings: optional('warnings', texts),
  notes: optional('notes', texts)
})

/** Contains the secret, so it is only for the caller that created the token. */
export const newTokenJson = object<MadeToken>({ ...tokenJson.fields, token: field('token', secretText) })

export const removedTokenJson = object<RemovedToken>({ unconfirmed: field('unconfirmed', texts) })

export const changedTokenJson = object<ChangedToken>({ ...tokenJson.fields, ...removedTokenJson.fields })

export const rotatedTokenJson = object<RotatedToken>({ ...newTokenJson.fields, ...removedTokenJson.fields })

export const customerRemovalJson = object<CustomerRemoval>({
  prefix: field('prefix', text),
  pins: field('pins', count),
  removed: field('removed', count),
  leftOut: field('left_out', count),
  since: field('since', time),
  until: optional('until', time),
  ...removedTokenJson.fields,
  done: field('done', flag)
})

export const callerJson = object<CallerRights>({
  name: field('name', text),
  may: field('may', choice(rights, 'read')),
  prefix: field('prefix', text),
  expireAt: ifPresent('expire_at', orEmpty(time)),
  pinsMax: ifPresent('max_pins', nullable(count)),
  bytesMax: ifPresent('max_bytes', nullable(count)),
  pins: ifPresent('pins', nullable(count)),
  bytes: ifPresent('bytes', nullable(count)),
  ...laterAllowance
})
