/**
 * Tokens: secrets with limited rights, which all ports of all peers accept. A program sends one in the header `Authorization: Bearer …`, or as
 * the password of Basic authentication with any user name.
 */

import { invalid, tryParse } from '../errors.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import type { Secret } from '../secret.ts'
import type { Signed } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, doc, serverOnly } from './descriptions.ts'
import { type Codec, type Field, field, object, optional } from './json/fields.ts'
import { secretText } from './json/secret.ts'
import { choice, count, flag, list, nullable, orEmpty, text, texts, time } from './json/values.ts'
import * as param from './params.ts'
import { type Right, rights } from './rights.ts'

export interface TokenOptions {
  /** Default: `pin`. */
  readonly may?: Right | undefined
  /** The client sees and changes only pins whose names begin with this prefix. Empty, the default: all pins. */
  readonly prefix?: string | undefined
  /** Validity in milliseconds. Default: until the token is removed. */
  readonly forMs?: number | undefined
  /** Quota on the number of pins under the prefix. A call with this token that would exceed it is refused. */
  readonly pinsMax?: number | undefined
  /** Quota on the bytes of these pins, as far as their sizes are known. Uploads end at it, pinned or not. */
  readonly bytesMax?: number | undefined
  /** The most copies that a request of this token gets. */
  readonly copiesMax?: number | undefined
}

/** A change of a token. What is absent stays as it is, and `null` lifts a limit. Existing pins are not affected. */
export interface TokenEdit {
  readonly may?: Right | undefined
  /** Validity in milliseconds from now, also for a token that has expired. `null`: until the token is removed. */
  readonly forMs?: number | null | undefined
  readonly pinsMax?: number | null | undefined
  readonly bytesMax?: number | null | undefined
  readonly copiesMax?: number | null | undefined
  /** Ends the previous secret now, before its grace period is over. */
  readonly endsGrace?: boolean | undefined
}

export interface RotateOptions {
  /** The previous secret stays valid for this many milliseconds, at most 30 days. Default: it ends at once. */
  readonly graceMs?: number | undefined
}

/** The limits of a token, and what is used of them. Times are Unix milliseconds. */
export interface TokenAllowance {
  /** `null`: it does not expire. */
  readonly expireAt: number | null
  /** `null`: no limit. */
  readonly pinsMax: number | null
  readonly bytesMax: number | null
  readonly copiesMax?: number | null
  /** Pins whose names begin with the prefix, and their known bytes. `null` for a token without a prefix. */
  readonly pins: number | null
  readonly bytes: number | null
  /** Those of the pins whose size is not known yet, and is therefore missing in `bytes`. */
  readonly unsizedPins?: number | null
  /** Until then the secret before the last rotation is valid too. `null`: only the present secret is. */
  readonly graceUntil?: number | null
}

/** A token without its secret. */
export interface ListedToken extends TokenAllowance {
  readonly name: string
  readonly may: Right
  readonly prefix: string
  readonly createdAt: number
  /** The user or the token that made it; empty if the port needed neither. */
  readonly createdBy: string
  readonly isExpired: boolean
  /** Approximate time of the last use that the reachable peers have seen since they started. `null` if there was none. */
  readonly lastUsedAt: number | null
  /** The token has ended, and the removal of its pins is running or was interrupted. */
  readonly isRemoving?: boolean
  /** Who else can see and remove its pins, or whose pins it can, as sentences. Absent if there are none. */
  readonly warnings?: readonly string[]
  /** Information that is no cause for concern, as sentences. Absent if there is none. */
  readonly notes?: readonly string[]
}

/** A new token with its secret, which only its creator receives. */
export interface MadeToken extends ListedToken {
  readonly token: Secret<string>
}

/** The result of revoking a token. */
export interface RemovedToken {
  /** Names of members that did not confirm it. They accept the token until they reach the others again. */
  readonly unconfirmed: readonly string[]
}

/** A token after a change. Members that did not confirm the change follow once they reach the others again. */
export interface ChangedToken extends ListedToken, RemovedToken {}

/** A token with its new secret. */
export interface RotatedToken extends MadeToken, RemovedToken {}

/** Progress of the removal of a token together with its pins. */
export interface CustomerRemoval extends RemovedToken {
  readonly prefix: string
  /** Pins under the prefix when the call began, including those that are left out. */
  readonly pins: number
  /** Pins whose requests this call has moved into the trash. */
  readonly removed: number
  /** Pins with requests that stay, because they belong to a token with a longer prefix. */
  readonly leftOut: number
  /** When the token ended, in Unix milliseconds. */
  readonly since: number
  /** Set with `done`: when the last pin was removed. Restoring the trash under the prefix from `since` to this time brings the pins back. */
  readonly until?: number | undefined
  readonly done: boolean
}

/** What the caller may do. A token also gets its limits. */
export interface CallerRights extends Partial<TokenAllowance> {
  /** The user, or the name of the token; empty if the port needs neither. */
  readonly name: string
  readonly may: Right
  /** The caller sees and changes only pins whose names begin with this prefix. Empty: all pins. */
  readonly prefix: string
}

/** Each token begins with this text, so that people and programs recognise it. */
export const tokenStart = 'flotilla_'

/** A leading hyphen is refused, because the CLI would read the name as an option. @throws ClusterError `invalid` */
export function requireTokenName(name: string): void {
  if (!/^[\w@][\w.@-]{0,63}$/.test(name))
    throw invalid(
      `a token cannot have the name "${name}": expected 1 to 64 letters, digits, "@", "_", dots and hyphens, beginning with one of the first four`
    )
}

/** The token in an `Authorization` header. `undefined` if there is none: then the header may have a password, or a secret of Kubo. */
export function tokenIn(authorization: string | undefined): string | undefined {
  const [, scheme = '', given = ''] = /^(basic|bearer) +(\S+)$/i.exec(authorization ?? '') ?? []
  const text = scheme.toLowerCase() === 'basic' ? passwordIn(given) : given
  return text.startsWith(tokenStart) ? text : undefined
}

function passwordIn(credentials: string): string {
  const text = tryParse(() => atob(credentials)) ?? ''
  return text.slice(text.indexOf(':') + 1)
}

/** The name of a pin created by a token with this prefix. Most tools do not know the prefix, so it is prepended if missing. */
export function underPrefix(prefix: string, name: string): string {
  return name.startsWith(prefix) ? name : `${prefix}${name}`
}

export interface CustomersApi {
  /**
   * Makes a token with limited rights, valid at all ports of all peers.
   * @param name unique among the tokens of the cluster
   * @throws ClusterError `refused` if the name is taken; `invalid`, `no_leader`,
   *   `not_ready`
   */
  addToken(name: string, options?: TokenOptions & Signed): Promise<MadeToken>

  /** All tokens by name, without their secrets. @throws ClusterError `no_leader`, `not_ready` */
  tokens(options?: Abortable): Promise<readonly ListedToken[]>

  /** @throws ClusterError `refused` if there is no such token; `no_leader`, `not_ready` */
  token(name: string, options?: Abortable): Promise<ListedToken>

  /**
   * Changes the right, the expiry or the limits of a token in one step. They apply from its next call on, also on open connections. Returns
   * when the reachable members have confirmed it.
   * @throws ClusterError `refused` if there is no such token, or it is being removed; `invalid`, `no_leader`, `not_ready`
   */
  changeToken(name: string, options: TokenEdit & Signed): Promise<ChangedToken>

  /** Gives a token a new secret, and ends the previous one, also in open feeds. @throws ClusterError as {@link changeToken} */
  rotateToken(name: string, options?: RotateOptions & Signed): Promise<RotatedToken>

  /**
   * Revokes a token with a prefix, and then moves its requests into the trash. Those of other owners stay, also under a longer prefix.
   * Yields progress; the last item has `done`. If the call is interrupted, the token stays listed, and a repeated call continues.
   *
   * @param options.isTrial a dry run: only checks whether it is possible, and counts the pins
   * @throws ClusterError `refused` if there is no such token, or another one has the same prefix; `no_leader`, `not_ready`
   */
  removeCustomer(name: string, options?: { readonly isTrial?: boolean | undefined } & Signed): AsyncIterable<CustomerRemoval>

  /**
   * Revokes a token on all peers. Returns when the reachable members have confirmed it. Its pins stay.
   * @throws ClusterError `refused` if there is no such token; `no_leader`, `not_ready`
   */
  removeToken(name: string, options?: Signed): Promise<RemovedToken>
}

// ---- JSON ----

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
component(tokenJson, 'Token', 'A token, without its secret.', {
  may: 'what the client may do; each right includes those before it',
  prefix: 'the prefix of the names of its pins; empty: all pins',
  created_by: 'the user or the token that made it',
  expire_at: 'empty: it does not expire',
  pins: 'pins under the prefix',
  bytes: 'bytes of these pins, as far as they are known',
  max_copies: 'most copies of each new pin',
  unsized_pins: 'those of the pins whose size is not known yet',
  grace_until: 'when the previous secret expires; empty if none is valid',
  removing: 'the token has ended, and the removal of its pins is running or was interrupted',
  warnings: 'who else can see and remove its pins, or whose pins it can, in sentences',
  notes: 'remarks that need no action',
  last_used: 'approximate; empty if unused since the reachable peers started'
})

/** Contains the secret, so it is only for the caller that created the token. */
export const newTokenJson = object<MadeToken>({ ...tokenJson.fields, token: field('token', secretText) })
component(newTokenJson, 'MadeToken', 'A new token.', { token: 'the secret, which no other answer has' })

export const removedTokenJson = object<RemovedToken>({ unconfirmed: field('unconfirmed', texts) })
component(removedTokenJson, 'RemovedToken', 'What became of a token that was removed.', {
  unconfirmed: 'members that did not confirm it, and may accept the token until they reach the others'
})

export const changedTokenJson = object<ChangedToken>({ ...tokenJson.fields, ...removedTokenJson.fields })
component(changedTokenJson, 'ChangedToken', 'A token after a change.')

export const rotatedTokenJson = object<RotatedToken>({ ...newTokenJson.fields, ...removedTokenJson.fields })
component(rotatedTokenJson, 'RotatedToken', 'A token with its new secret.')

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
component(customerRemovalJson, 'CustomerRemoval', 'Progress of the removal of a token with its pins.', {
  pins: 'pins under the prefix when the call began',
  removed: 'pins whose requests this call has moved into the trash',
  left_out: 'pins with requests that stay, because they belong to a token with a longer prefix',
  since: 'when the token ended',
  until:
    'only with `done`: when the last pin was removed. Restoring the trash under the prefix from `since` to this time brings the pins back'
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
component(callerJson, 'Caller', 'What the caller may do. Only a token has limits and usage, as in Token.', {
  name: 'the user, or the name of the token; empty if the port needs neither',
  prefix: 'the prefix of the names of its pins; empty: all pins'
})

// ---- calls ----

const tokenName = param.path('name', String)

/** A missing name is passed on as an empty one, so that the cluster answers with the rules for names. */
const newTokenName: param.QueryParam<string> = {
  ...param.text('name', doc('name of the token: up to 64 letters, digits, `.`, `@`, `-` and `_`', { isRequired: true })),
  fallback: ''
}

const parseLimit = serverOnly((given: string): number => {
  if (!/^\d{1,16}$/.test(given)) throw invalid('expected a number, or "unlimited"')
  return Number(given)
})
const limitFormat = param.nullAs('unlimited', { read: parseLimit })

export const customersCalls: Declarations<CustomersApi> = {
  tokens: {
    route: 'GET /tokens',
    doc: doc('lists the tokens, without their secrets', { id: 'tokens' }),
    right: 'administer',
    customers: 'refused',
    returns: list(tokenJson)
  },
  addToken: {
    route: 'POST /tokens',
    doc: doc('makes a token', {
      id: 'add_token',
      errors: { 409: 'there is a token with this name' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [newTokenName],
    options: {
      may: param.oneOf('may', rights, doc('what the token allows', { absent: '`pin`' })),
      prefix: param.text('prefix', doc('its owner sees and changes only pins whose names begin with it', { absent: 'all pins' })),
      forMs: param.duration('for', doc('validity, such as `720h`', { absent: 'until it is removed' })),
      pinsMax: param.count('max-pins', doc('most pins under the prefix')),
      bytesMax: param.count('max-bytes', doc('most bytes of these pins')),
      copiesMax: param.count('max-copies', doc('most copies of each pin'))
    },
    returns: newTokenJson
  },
  token: {
    route: 'GET /tokens/:name',
    doc: doc('shows a token, without its secret', { id: 'get_token', errors: { 409: 'there is no such token' } }),
    right: 'administer',
    customers: 'refused',
    args: [tokenName],
    returns: tokenJson
  },
  changeToken: {
    route: 'POST /tokens/:name',
    doc: doc('changes the right, the expiry or the limits of a token', {
      id: 'change_token',
      errors: { 409: 'there is no such token, or it is being removed' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [tokenName],
    options: {
      may: param.oneOf('may', rights, doc('what the token allows', { absent: 'unchanged' })),
      forMs: param.query(
        'for',
        param.nullAs('unlimited', param.durationFormat),
        doc('validity from now on, such as `720h`, or `unlimited`', { absent: 'unchanged' })
      ),
      pinsMax: param.query('max-pins', limitFormat, doc('most pins under the prefix, or `unlimited`', { absent: 'unchanged' })),
      bytesMax: param.query('max-bytes', limitFormat, doc('most bytes of these pins, or `unlimited`', { absent: 'unchanged' })),
      copiesMax: param.query('max-copies', limitFormat, doc('most copies of each new pin, or `unlimited`', { absent: 'unchanged' })),
      endsGrace: param.flag('end-grace', doc('`true` ends the previous secret before its grace period is over'))
    },
    isStrict: true,
    returns: changedTokenJson
  },
  rotateToken: {
    route: 'POST /tokens/:name/rotate',
    doc: doc('gives a token a new secret', {
      id: 'rotate_token',
      errors: { 409: 'there is no such token, or it is being removed' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [tokenName],
    options: {
      graceMs: param.duration('grace', doc('how long the previous secret stays valid, such as `1h`', { absent: 'it ends at once' }))
    },
    isStrict: true,
    returns: rotatedTokenJson
  },
  removeToken: {
    route: 'DELETE /tokens/:name',
    doc: doc('revokes a token on all peers', { id: 'remove_token', errors: { 409: 'there is no such token' } }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [tokenName],
    returns: removedTokenJson
  },
  removeCustomer: { route: null, optionsAt: 1, right: 'administer', customers: 'refused', isSigned: true }
}
