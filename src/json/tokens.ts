/** Tokens as JSON of the REST API. */
import { type CallerRights, type ListedToken, type MadeToken, type RemovedToken, rights } from '../tokens.ts'
import { field, object } from './fields.ts'
import { secretText } from './secret.ts'
import { choice, count, flag, nullable, orEmpty, text, texts, time } from './values.ts'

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
  lastUsedAt: field('last_used', orEmpty(time))
})

/** Contains the secret, so it is only for the caller that created the token. */
export const newTokenJson = object<MadeToken>({ ...tokenJson.fields, token: field('token', secretText) })

export const removedTokenJson = object<RemovedToken>({ unconfirmed: field('unconfirmed', texts) })

export const callerJson = object<CallerRights>({
  name: field('name', text),
  may: field('may', choice(rights, 'read')),
  prefix: field('prefix', text)
})
