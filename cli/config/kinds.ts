/**
 * The types of configuration values. Each parses JSON and the text of a variable, and describes the valid values. Validation is as strict
 * as the code that later uses the value, so an accepted value cannot fail there.
 */

import { validateHeaderName, validateHeaderValue } from 'node:http'
import { isIP } from 'node:net'
import { tryParse } from '../../src/errors.ts'
import { type AccessRule, authorizationOf, Secret, withoutLogin } from '../../src/secret.ts'
import { socketAddressOf } from '../../src/text/address.ts'
import { formatDuration, parseBoolean, parseDuration, tryPeerId } from '../../src/text/codec.ts'
import { isRecord, isTexts } from '../../src/text/json-types.ts'
import { isNetwork } from '../../src/text/networks.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { withoutQuotes } from './environment.ts'

export interface Kind<T> {
  /** Description of valid values, for errors and the reference page. It completes the sentence "expected …". */
  readonly expected: string
  /** @returns `undefined` if the value is invalid */
  fromJson(value: unknown): T | undefined
  /** @param text as `textIn` in `environment.ts` returns it: not empty, and without quotes around the whole */
  fromText(text: string): T | undefined
  toJson(value: T): unknown
  /** Whether an empty text in the file means the default, as in ipfs-cluster. For other types it is a value. */
  readonly keepsOnEmptyText?: boolean
  /** Describes an invalid value in an error, in place of the value itself, which may be a secret. */
  show?(value: unknown): string
  /** Completes the sentence "<key> has …" for a valid value that probably does not do what its author wanted. Secrets are not in it. */
  doubt?(value: T): string | undefined
  /** Whether the value controls access, so that an empty variable deserves a warning. */
  readonly isForAccess?: boolean
  /**
   * The value that an empty variable sets. Without this method it counts as unset, so that a secret is not cleared by mistake.
   * `undefined` refuses it: an operator who sets the variable for passwords expects the port to be protected.
   */
  emptied?(): T | undefined
}

/** The separator between two multiaddresses. It must be followed by a slash, because the path of a Unix socket may have spaces. */
const beforeSlash = /[\s,;]+(?=["']?\/)/

/** Node's timers have 32 bits, and a longer delay would fire at once. */
const longestMs = 2 ** 31 - 1

export const text: Kind<string> = {
  expected: 'text',
  fromJson: value => (typeof value === 'string' ? value : undefined),
  fromText: value => value.trim(),
  toJson: value => value,
  emptied: () => ''
}

export const flag: Kind<boolean> = {
  expected: 'true or false',
  fromJson: value => (typeof value === 'boolean' ? value : undefined),
  fromText: value => parseBoolean(value.trim().toLowerCase()),
  toJson: value => value
}

/** A value of `kind`, or `word` in its place. */
export function orWord<T extends boolean | number, const Word extends string>(kind: Kind<T>, word: Word): Kind<T | Word> {
  const isWord = (value: unknown): value is Word => value === word
  return {
    expected: `${kind.expected}, or ${word}`,
    fromJson: value => (isWord(value) ? word : kind.fromJson(value)),
    fromText: value => (isWord(value.trim().toLowerCase()) ? word : kind.fromText(value)),
    toJson: value => (isWord(value) ? word : kind.toJson(value)),
    doubt: value => (isWord(value) ? undefined : kind.doubt?.(value)),
    keepsOnEmptyText: kind.keepsOnEmptyText ?? false
  }
}

interface Range {
  readonly least?: number
  /** A range with an upper limit must have a lower one too. */
  readonly most?: number
}

export function integer(range: Range = {}): Kind<number> {
  return numeric('a whole number', Number.isSafeInteger, range)
}

export function decimal(range: Range): Kind<number> {
  return numeric('a number', Number.isFinite, range)
}

/** Reads durations as Go writes them, and days and weeks. @returns a type in milliseconds, by default at most what a timer takes */
export function duration({ leastMs = 0, mostMs = longestMs }: { leastMs?: number; mostMs?: number } = {}): Kind<number> {
  const parse = (value: unknown) => {
    const ms = typeof value === 'string' ? tryParse(() => parseDuration(value)) : undefined
    // Timers take whole milliseconds.
    return ms !== undefined && ms >= leastMs ? Math.min(Math.ceil(ms), mostMs) : undefined
  }
  const least = leastMs > 0 ? `, ${formatDuration(leastMs)} or more` : ''
  return {
    expected: `a duration such as 30s or 1h30m${least}`,
    fromJson: parse,
    fromText: value => parse(value.trim()),
    toJson: formatDuration,
    doubt: ms => (ms === mostMs ? `a longer duration than the limit, and counts as ${Math.floor(mostMs / 86_400_000)} days` : undefined),
    keepsOnEmptyText: true
  }
}

export function choice<const T extends string>(...values: readonly T[]): Kind<T> {
  const parse = (value: unknown) => values.find(known => known === value)
  return {
    expected: `one of ${values.join(', ')}`,
    fromJson: parse,
    fromText: value => parse(value.trim().toLowerCase()),
    toJson: value => value,
    keepsOnEmptyText: true
  }
}

/** Texts without blanks, such as the names of HTTP headers. */
export const texts: Kind<readonly string[]> = bracketed(list('a list of texts', item => item.trim()))
/** HTTP methods. */
export const methods: Kind<readonly string[]> = bracketed(list('a list of texts', item => item.trim().toUpperCase()))
export const peerIds: Kind<readonly PeerId[]> = bracketed(list('a list of peer ids such as 12D3Koo…', tryPeerId))

/** Names of headers that are written into another header. */
export const headerNames: Kind<readonly string[]> = bracketed(
  list('a list of names of HTTP headers', item => (isSendable('-', item) ? item.trim() : undefined))
)

/** Names of this machine. A URL or a name with a port counts as its name. */
export const hostNames: Kind<readonly string[]> = bracketed(
  list('a list of texts', item =>
    item
      .trim()
      .replace(/^https?:\/\/([^/]+).*$/i, '$1')
      .replace(/^([^:]+):\d+$/, '$1')
  )
)

/** Origins of web pages. Browsers send them without a slash at the end. */
export const origins: Kind<readonly string[]> = {
  ...bracketed(list('a list of texts', item => item.trim().replace(/^(\w[\w+.-]*:\/\/[^/]+)\/$/, '$1'))),
  doubt: values => {
    const wrong = values.find(value => !/^(\*|null|\w[\w+.-]*:\/\/[^/\s]+)$/.test(value))
    return wrong === undefined ? undefined : `${shown(wrong)}, which no page has as its origin: expected text like https://app.example.com`
  }
}

export const networks: Kind<readonly string[]> = bracketed(
  list('a list of IP addresses, ranges such as 10.1.0.0/16, and the words loopback and private', item => {
    const network = item.trim().toLowerCase()
    return isNetwork(network) ? network : undefined
  })
)

/** Scheme, host and port; or empty. */
export const publicOrigin: Kind<string> = {
  expected: 'an address without a path, such as https://ipfs.example.net, or ""',
  fromJson: value => {
    if (value === '' || typeof value !== 'string') return value === '' ? value : undefined
    const url = URL.parse(value)
    return url !== null && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/` ? url.origin : undefined
  },
  fromText: value => publicOrigin.fromJson(value.trim()),
  toJson: value => value,
  emptied: () => ''
}

/** Metrics and tags, whose names may have blanks. */
export const placements: Kind<readonly string[]> = {
  ...bracketed(
    list('a list of texts', item => item.trim(), {
      between: /\s*[,\r\n]\s*|[\s;]+(?=["']?(?:tag:|(?:freespace|reposize|pinqueue|numpin)\b))/
    })
  ),
  doubt: values => {
    const wrong = values.find(value => !/^(tag:.+|freespace|reposize|pinqueue|numpin)$/.test(value))
    return wrong === undefined ? undefined : `${shown(wrong)}, which has no effect: a tag is written like tag:region`
  }
}

/**
 * Addresses between peers. Other transports (QUIC, WebSocket) are accepted and ignored, because generated files of ipfs-cluster contain
 * them.
 */
export const peerAddresses: Kind<readonly Multiaddr[]> = list(
  'an address such as /ip4/0.0.0.0/tcp/9096, or a list of them',
  item => (isPeerAddress(item) ? (item as Multiaddr) : undefined),
  { between: beforeSlash }
)

/** Addresses of other peers. */
export const addressesOfPeers: Kind<readonly Multiaddr[]> = bracketed(peerAddresses)

export const httpAddresses: Kind<readonly Multiaddr[]> = {
  ...list('an address such as /ip4/127.0.0.1/tcp/9094 or /unix/run/flotilla.sock, or a list of them', httpAddressOf, {
    between: beforeSlash
  }),
  keepsOnEmptyText: true
}

export const httpAddress: Kind<Multiaddr> = {
  expected: 'one address such as /ip4/127.0.0.1/tcp/5001',
  fromJson: value => (typeof value === 'string' ? httpAddressOf(value) : undefined),
  fromText: value => httpAddressOf(value.trim()),
  toJson: value => value,
  keepsOnEmptyText: true
}

/** The shared secret of a cluster: 32 bytes, or `null` for a network without a secret. */
export const secret: Kind<Secret<Uint8Array> | null> = {
  expected: '32 bytes as 64 hexadecimal digits ("openssl rand -hex 32" makes some), or "" for an open network (as a variable: null)',
  fromJson: value => (typeof value === 'string' ? secretOf(value) : undefined),
  fromText: value => (isNull(value) ? null : secretOf(value.trim())),
  toJson: value => (value === null ? '' : Buffer.from(value.reveal()).toString('hex')),
  isForAccess: true,
  show: value =>
    typeof value !== 'string'
      ? 'not text'
      : /^([0-9a-f]{2})*$/i.test(value)
        ? `${value.length / 2} bytes long`
        : `${value.length} characters that are not all pairs of hexadecimal digits`
}

/** Passwords by user; `null` allows calls without a password. */
export const credentials: Kind<Secret<Readonly<Record<string, string>>> | null> = {
  expected:
    'null, or an object of user names and passwords with at least one of them (as a variable: user:password,user2:password2, or one user a line; as JSON if a password has a comma)',
  fromJson: value => (value === null ? null : credentialsOf(Object.entries(isRecord(value) ? value : {}))),
  fromText: value => (isNull(value) ? null : looksLikeJson(value) ? credentials.fromJson(parsed(value)) : credentialsOf(usersIn(value))),
  toJson: value => value?.reveal() ?? null,
  emptied: () => undefined,
  show: () => 'something else',
  doubt: value => {
    const passwords = Object.values(value?.reveal() ?? {})
    if (passwords.some(password => password === '')) return 'a user without a password, who cannot log in'
    if (passwords.some(password => /^(\$(apr1|2[abxy]|[156])\$|\{SHA\})/.test(password)))
      return 'a password that looks like a line of htpasswd: expected the password itself'
    if (passwords.some(password => password !== password.trim())) return 'a password with a blank at its end, which belongs to it'
    if (passwords.some(password => /^(["']).*\1$/s.test(password))) return 'a password in quotes, which belong to it'
    if (passwords.some(password => /[;\s][\w.@-]+:./.test(password)))
      return 'a password that looks like several users: expected a comma or a line end between them'
    return undefined
  }
}

/** The secret that a peer sends to its Kubo. */
export const authorization = optionalSecret('text that an HTTP header can have, or null', authorizationIn)
/** The URL of a webhook. Any part of it may be a secret. */
export const webhook = optionalSecret('an address that begins with https:// or http://, or null', webhookIn)
export const password: Kind<Secret<string> | null> = {
  ...optionalSecret('text, or null', value => new Secret(value)),
  // Files of secrets often end in a line break.
  fromText: value => (isNull(value) ? null : new Secret(value.replace(/\r?\n$/, '')))
}

/** Addresses of the members of etcd. Without a scheme it is http. */
export const endpoints: Kind<readonly string[]> = bracketed(
  list('a list of addresses such as https://10.0.0.1:2379', item => {
    const text = /^https?:\/\//i.test(item.trim()) ? item.trim() : `http://${item.trim()}`
    const url = URL.canParse(text) ? new URL(text) : undefined
    const isPlain =
      url !== undefined && url.hostname !== '' && url.username === '' && url.password === '' && url.pathname === '/' && url.search === ''
    return isPlain ? url.origin : undefined
  })
)

/** Secrets with the paths that each of them can use, as in `API.Authorizations` of Kubo; `null` leaves access to Kubo. */
export const accessRules: Kind<Secret<Readonly<Record<string, AccessRule>>> | null> = {
  expected: 'null, or an object of names, each with {"AuthSecret": "bearer:…" or "basic:user:password", "AllowedPaths": ["/api/v0/…"]}',
  fromJson: value => (value === null ? null : accessRulesOf(value)),
  fromText: value => accessRules.fromJson(parsed(value)),
  toJson: value =>
    value === null
      ? null
      : Object.fromEntries(
          Object.entries(value.reveal()).map(([name, { secret, paths }]) => [name, { AuthSecret: secret, AllowedPaths: paths }])
        ),
  isForAccess: true,
  show: () => 'something else'
}

type Headers = Readonly<Record<string, readonly string[]>>

/** HTTP headers with their values. */
export const headers: Kind<Headers> = {
  expected: 'an object of header names, each with a list of values (as a variable: name:value,name2:value2)',
  fromJson: value => (isHeaders(value) && flawOf(value) === undefined ? value : undefined),
  fromText: value => headers.fromJson(headersIn(value)),
  toJson: value => value,
  emptied: () => ({}),
  show: value => {
    const found = typeof value === 'string' ? headersIn(value) : value
    return (isHeaders(found) ? flawOf(found) : undefined) ?? 'something else'
  }
}

export const textMap: Kind<Readonly<Record<string, string>>> = {
  expected: 'an object of names and texts (as a variable: name:text,name2:text2)',
  fromJson: value => (isRecord(value) ? recordOf(Object.entries(value)) : undefined),
  fromText: value => {
    if (looksLikeJson(value)) return textMap.fromJson(parsed(value))
    const pairs = pairsIn(value.split(/\s*[,\r\n]\s*|\s*;\s*(?=[\w.-]+:)/))
    return recordOf(pairs.map(([name, text]) => [name, text && withoutQuotes(text).trim()]))
  },
  toJson: value => value,
  emptied: () => ({})
}

/** A secret text, or `null` for none. */
function optionalSecret(expected: string, parse: (text: string) => Secret<string> | undefined): Kind<Secret<string> | null> {
  return {
    expected,
    fromJson: value => (value === null || value === '' ? null : typeof value === 'string' ? parse(value) : undefined),
    fromText: value => (isNull(value) ? null : parse(value)),
    toJson: value => value?.reveal() ?? null,
    show: () => 'something else'
  }
}

/** Accepts only lists in brackets in the file, as ipfs-cluster does for these keys. */
function bracketed<T>(kind: Kind<readonly T[]>): Kind<readonly T[]> {
  return { ...kind, toJson: value => value, emptied: () => [] }
}

/**
 * A list. A single item can be written without brackets, as ipfs-cluster does.
 * @param between what separates the items of a variable; only what no item can contain
 */
function list<T extends string>(
  expected: string,
  parse: (item: string) => T | undefined,
  { between = /[\s,;]+/ }: { between?: RegExp } = {}
): Kind<readonly T[]> {
  const items = (values: readonly unknown[]) => {
    const parsed = values.map(item => (typeof item === 'string' ? parse(item) : undefined))
    return parsed.every(item => item !== undefined) ? parsed : undefined
  }
  const fromJson = (value: unknown) => {
    if (value === null || (value === '' && parse(value) === undefined)) return []
    return items(Array.isArray(value) ? value : [value])
  }
  return {
    expected,
    fromJson,
    fromText: value => {
      if (looksLikeJson(value)) return fromJson(parsed(value))
      const texts = value.replace(/^[\s,;]+|[\s,;]+$/g, '').split(between)
      return items(texts.map(withoutQuotes).filter(item => item !== ''))
    },
    toJson: ([only, ...others]) => (only !== undefined && others.length === 0 ? only : only === undefined ? [] : [only, ...others])
  }
}

function numeric(noun: string, isOfKind: (value: number) => boolean, { least = -Infinity, most = Infinity }: Range): Kind<number> {
  const range = most < Infinity ? ` from ${least} to ${most}` : least > -Infinity ? `, ${least} or more` : ''
  const fits = (value: number): boolean => isOfKind(value) && value >= least && value <= most
  return {
    expected: `${noun}${range}`,
    fromJson: value => (typeof value === 'number' && fits(value) ? value : undefined),
    fromText: value => (/^\s*[+-]?\d+(\.\d+)?\s*$/.test(value) && fits(Number(value)) ? Number(value) : undefined),
    toJson: value => value
  }
}

function httpAddressOf(value: string): Multiaddr | undefined {
  const address = tryParse(() => socketAddressOf(value))
  const isUsable = address !== undefined && ('path' in address || isIP(address.host) !== 0 || isHostName(address.host))
  return isUsable ? (value as Multiaddr) : undefined
}

/** Whether libp2p can read the address. What comes after the port names a transport, or the peer. */
function isPeerAddress(value: string): boolean {
  const [empty, kind = '', host = '', transport = '', port = '', ...rest] = value.split('/')
  if (empty !== '' || value.endsWith('/')) return false
  if (kind === 'dnsaddr') return isHostName(host)
  const isHost = kind === 'ip4' ? isIP(host) === 4 : kind === 'ip6' ? isIP(host) === 6 : /^dns[46]?$/.test(kind) && isHostName(host)
  const isPort = /^(tcp|udp)$/.test(transport) && /^\d{1,5}$/.test(port) && Number(port) <= 65_535
  return isHost && isPort && transports.test(rest.map(part => `/${part}`).join('')) && idsIn(rest).every(id => tryPeerId(id) !== undefined)
}

/** The protocols that may follow a port. libp2p refuses an address with any other. */
const transports = /^(\/(ws|wss|tls|https?|noise|quic(-v1)?|webtransport|webrtc(-direct)?|p2p-circuit|(certhash|sni|p2p|ipfs)\/[^/]+))*$/

function idsIn(parts: readonly string[]): readonly string[] {
  return parts.filter((_, index) => /^(p2p|ipfs)$/.test(parts[index - 1] ?? ''))
}

function isHostName(text: string): boolean {
  return /^[^\s,;:"'@]+$/.test(text)
}

function secretOf(value: string): Secret<Uint8Array> | null | undefined {
  if (value === '') return null
  return /^[0-9a-f]{64}$/i.test(value) ? new Secret(new Uint8Array(Buffer.from(value, 'hex'))) : undefined
}

function credentialsOf(pairs: readonly (readonly [string, unknown])[]): Secret<Readonly<Record<string, string>>> | undefined {
  const record = recordOf(pairs)
  return record === undefined || pairs.length === 0 || Object.hasOwn(record, '') ? undefined : new Secret(record)
}

function recordOf(pairs: readonly (readonly [string, unknown])[]): Readonly<Record<string, string>> | undefined {
  return pairs.every(isTextPair) ? Object.fromEntries(pairs) : undefined
}

/** Needs at least one rule, each with a secret and a path, because an empty rule is a mistake. */
function accessRulesOf(value: unknown): Secret<Readonly<Record<string, AccessRule>>> | undefined {
  if (!isRecord(value)) return undefined
  const rules: [string, AccessRule][] = []
  for (const [name, rule] of Object.entries(value)) {
    if (!isRecord(rule) || Object.keys(rule).some(key => key !== 'AuthSecret' && key !== 'AllowedPaths')) return undefined
    const { AuthSecret: secret, AllowedPaths: paths } = rule
    if (typeof secret !== 'string' || !/^(?:bearer:.|basic:.*:|(?:Bearer|Basic) .)/s.test(secret)) return undefined
    if (!isTexts(paths) || !paths.some(path => path !== '')) return undefined
    rules.push([name, { secret, paths: paths.filter(path => path !== '') }])
  }
  return rules.length === 0 ? undefined : new Secret(Object.fromEntries(rules))
}

/** Variables can also contain lists and objects as JSON. */
function looksLikeJson(value: string): boolean {
  return /^\s*[[{]/.test(value)
}

/** @returns `undefined`, which no type accepts, if the text is not JSON */
function parsed(value: string): unknown {
  return tryParse(() => JSON.parse(value))
}

/** Splits each item at its first colon. An item without a colon has no value, which no type accepts. */
function pairsIn(items: readonly string[]): readonly (readonly [string, string | undefined])[] {
  const used = items.map(item => withoutQuotes(item.trimStart())).filter(item => item.trim() !== '')
  return used.map(item => {
    const colon = item.indexOf(':')
    return colon === -1 ? [item, undefined] : [item.slice(0, colon).trim(), item.slice(colon + 1)]
  })
}

/**
 * Users with their passwords, separated by commas or line breaks. A password keeps its spaces, quotes and semicolons. With one user per line
 * it also keeps its commas, unless they could separate users: such text is ambiguous, and refused.
 */
function usersIn(text: string): readonly (readonly [string, string | undefined])[] {
  const lines = text.split(/[\r\n]+/).filter(line => line.trim() !== '')
  if (lines.length > 1 && lines.some(line => /,(\s*$|.*:)/.test(line))) return []
  const users = pairsIn(lines.length > 1 ? lines : text.split(','))
  // A quote at the beginning is left over from quotes around several parts.
  return users.some(([name]) => /^["']/.test(name)) ? [] : users
}

/** In a variable, a comma begins the next header only if a name and a colon follow: values may contain commas. */
function headersIn(text: string): unknown {
  if (looksLikeJson(text)) return parsed(text)
  const found: Record<string, string[]> = {}
  for (const [name, value] of pairsIn(text.split(/[\r\n]+|,(?=\s*[\w!#$%&'*+.^`|~-]+:(?!\/\/))/))) {
    if (value === undefined) return undefined
    found[name] = [...(Object.hasOwn(found, name) ? (found[name] ?? []) : []), value.trim()]
  }
  return found
}

function isHeaders(value: unknown): value is Headers {
  return isRecord(value) && Object.values(value).every(isTexts)
}

/** Headers that the server writes for each answer. */
const ownHeaders = /^(content-length|transfer-encoding|trailer)$/i

/** Why Node would refuse one of the headers, or why it would corrupt responses. Header values are never quoted: they may be secrets. */
function flawOf(headers: Headers): string | undefined {
  for (const [name, values] of Object.entries(headers)) {
    if (!passes(() => validateHeaderName(name))) return `unusable, as ${shown(name)} has a sign that no name of a header may have`
    if (ownHeaders.test(name)) return `unusable, as ${name} belongs to each answer`
    if (!values.every(value => isSendable(name, value)))
      return `unusable, as the value of ${name} has a sign that HTTP cannot send, such as a letter beyond Latin-1`
  }
  return undefined
}

/** The header that carries the secret must be one that Node can send. */
function authorizationIn(text: string): Secret<string> | undefined {
  return isSendable('Authorization', authorizationOf(text)) ? new Secret(text) : undefined
}

function webhookIn(text: string): Secret<string> | undefined {
  const address = text.trim()
  const url = /^https?:\/\//i.test(address) ? tryParse(() => new URL(address)) : undefined
  // The login is sent in a header, as its own text.
  const isUsable = url !== undefined && passes(() => decodeURIComponent(`${url.username}${url.password}`))
  return isUsable ? new Secret(address) : undefined
}

function isSendable(header: string, value: string): boolean {
  return passes(() => validateHeaderValue(header, value))
}

/** `null` clears a value, because an empty variable counts as unset. */
function isNull(text: string): boolean {
  return text.trim() === 'null'
}

function isTextPair(pair: readonly [string, unknown]): pair is readonly [string, string] {
  return typeof pair[1] === 'string'
}

function passes(check: () => unknown): boolean {
  return tryParse(() => check() ?? true) !== undefined
}

/** A text in an error, at most 80 characters of it, and without the logins of addresses. */
export function shown(value: unknown): string {
  const hidden = (_key: string, item: unknown) => (typeof item === 'string' ? withoutLogin(item) : item)
  // Fails if lists or objects are nested ten thousand times.
  const text = tryParse(() => JSON.stringify(value, hidden) ?? 'nothing') ?? 'nested too deeply'
  return text.length <= 80 ? text : `${text.slice(0, 80)}…`
}
