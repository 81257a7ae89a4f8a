/**
 * The agreed tokens. Only the hash of each secret is stored, so reading the state does not reveal it.
 *
 * Pin quotas are enforced by compare-and-set. The proposer counts the pins of the prefix, and names the last pin that was agreed under its
 * quota. If another one was agreed meanwhile, the operation does nothing, and the proposer counts again.
 */
import { hash as hashOf } from 'node:crypto'
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { type Right, rights } from '../../../src/api/rights.ts'
import { key, prefixRange } from '../store/keys.ts'
import type { Rows, WriteOp } from '../store/store.ts'

export interface AgreedToken {
  readonly name: string
  /** SHA-256 of the token, 64 hexadecimal digits. */
  readonly hash: string
  readonly may: Right
  readonly prefix: string
  /** Unix milliseconds of cluster time; `null`: never. */
  readonly expireAt: number | null
  readonly pinsMax: number | null
  readonly bytesMax: number | null
  readonly createdAt: number
  readonly createdBy: string
  readonly copiesMax?: number | undefined
  /** The secret before the last rotation, and the end of its grace period. */
  readonly previous?: { readonly hash: string; readonly until: number } | undefined
}

/** The hash of a token whose pins are being removed. No secret has it. */
export const removingHash = '0'.repeat(64)

export type TokenChange =
  { readonly verb: 'add'; readonly token: AgreedToken } | { readonly verb: 'remove'; readonly name: string } | TokenSwap

/** Compare-and-set of one token. Only this change can carry `copiesMax` and `previous`. */
export interface TokenSwap {
  readonly verb: 'swap'
  readonly name: string
  /** {@link digestOf} the token as the proposer has seen it. `null`: there must be none. */
  readonly basedOn: string | null
  /** `null` removes it. */
  readonly token: AgreedToken | null
}

/** The precondition of a pin under a quota. */
export interface Quota {
  readonly prefix: string
  /** Log index of the last pin that was agreed under the quota of this prefix; 0: none. */
  readonly lastPin: number
}

export interface Tokens {
  readonly byName: ReadonlyMap<string, AgreedToken>
  /** By prefix, see {@link lastPinOf}. They are spread over several maps, because each pin under a quota copies one. */
  readonly lastPins: readonly ReadonlyMap<string, number>[]
}

const lastPinMaps = 32

export const noTokens: Tokens = { byName: new Map(), lastPins: Array.from({ length: lastPinMaps }, () => new Map()) }

interface TokensStep {
  readonly tokens: Tokens
  readonly writes: readonly WriteOp[]
  /** `false`: nothing was changed, because the name is taken, there is no such token, or it has been changed meanwhile. */
  readonly isDone: boolean
}

export const tokenPrefix = 'b/'
const lastPinPrefix = 'e/'
const textMax = 200
const text = z.string().max(textMax)
const whole = z.int().nonnegative()
const hashBytes = z.custom<Uint8Array>(value => value instanceof Uint8Array && value.length === 32)
const shape = z.tuple([
  text.min(1),
  hashBytes,
  z
    .int()
    .min(0)
    .max(rights.length - 1),
  text,
  whole.nullable(),
  whole.nullable(),
  whole.nullable(),
  whole,
  text
])
const firstFields = 9
/** STORED(0.2.0): its rows lack these fields. They are written only if one of them is set, so that all other rows keep their bytes. */
const laterShape = z.tuple([whole.min(1).nullable(), z.tuple([hashBytes, whole]).nullable()])
const swapShape = z.tuple([text.min(1), hashBytes.nullable(), z.unknown()])

export function changedTokens(before: Tokens, change: TokenChange): TokensStep {
  const name = nameIn(change)
  if (!isApplicable(change, before.byName.get(name))) return { tokens: before, writes: [], isDone: false }
  const byName = new Map(before.byName)
  if (change.verb === 'remove' || change.token === null) byName.delete(name)
  else byName.set(name, change.token)
  const tokens = { ...before, byName }
  const { key, value } = tokenRow(name, tokens)
  return { tokens, writes: [value === null ? { type: 'delete', key } : { type: 'put', key, value }], isDone: true }
}

function isApplicable(change: TokenChange, present: AgreedToken | undefined): boolean {
  if (change.verb === 'swap') return change.basedOn === (present ? digestOf(present) : null)
  return (change.verb === 'add') === (present === undefined)
}

export function nameIn(change: TokenChange): string {
  return change.verb === 'add' ? change.token.name : change.name
}

/** The SHA-256 of the token's row. */
export function digestOf(token: AgreedToken): string {
  return hashOf('sha256', encode(fieldsOf(token)))
}

/** Records a pin that was agreed under a quota. */
export function pinnedUnder(before: Tokens, prefix: string, index: number): Omit<TokensStep, 'isDone'> {
  const at = mapOf(prefix)
  return {
    tokens: { ...before, lastPins: before.lastPins.with(at, new Map(before.lastPins[at]).set(prefix, index)) },
    writes: [{ type: 'put', key: rowOf(lastPinPrefix, prefix), value: encode(index) }]
  }
}

/** See {@link Quota}. */
export function lastPinOf({ lastPins }: Tokens, prefix: string): number {
  return lastPins[mapOf(prefix)]?.get(prefix) ?? 0
}

function mapOf(prefix: string): number {
  let hash = 0
  for (let at = 0; at < prefix.length; at++) hash = (hash * 7 + prefix.charCodeAt(at)) % lastPinMaps
  return hash
}

/** The tokens after rows that etcd has committed, if each records a pin under a quota. Otherwise `undefined`: all must be read again. */
export function withLastPinRows(before: Tokens, writes: readonly WriteOp[]): Tokens | undefined {
  let tokens = before
  for (const write of writes) {
    const row = Buffer.from(write.key).toString()
    if (write.type !== 'put' || !row.startsWith(lastPinPrefix)) return undefined
    tokens = pinnedUnder(tokens, row.slice(lastPinPrefix.length), whole.parse(decode(write.value))).tokens
  }
  return tokens
}

/** The row of a token, and what it holds; `null`: there is none. */
export function tokenRow(name: string, { byName }: Tokens): { readonly key: Uint8Array; readonly value: Uint8Array | null } {
  const token = byName.get(name)
  return { key: rowOf(tokenPrefix, name), value: token ? encode(fieldsOf(token)) : null }
}

/** As {@link tokenRow}, for the last pin under a quota. */
export function lastPinRow(prefix: string, tokens: Tokens): { readonly key: Uint8Array; readonly value: Uint8Array | null } {
  const index = tokens.lastPins[mapOf(prefix)]?.get(prefix)
  return { key: rowOf(lastPinPrefix, prefix), value: index === undefined ? null : encode(index) }
}

/** @throws Error for a damaged row */
export async function readTokens(rows: Pick<Rows, 'rows'>): Promise<Tokens> {
  const byName = new Map<string, AgreedToken>()
  for await (const [, value] of rows.rows(prefixRange(tokenPrefix))) {
    const token = tokenOf(decode(value))
    if (token === undefined) throw new Error('the row of a token is damaged')
    byName.set(token.name, token)
  }
  let tokens: Tokens = { ...noTokens, byName }
  for await (const [key, value] of rows.rows(prefixRange(lastPinPrefix)))
    tokens = withLastPinRows(tokens, [{ type: 'put', key, value }]) ?? tokens
  return tokens
}

function rowOf(prefix: string, name: string): Uint8Array {
  return key(prefix, Buffer.from(name))
}

/** Encodes a change as the fields that follow the type of an operation. */
export function fieldsOfToken(change: TokenChange): readonly unknown[] {
  if (change.verb !== 'swap') return change.verb === 'add' ? fieldsOf(change.token) : [change.name]
  const { name, basedOn, token } = change
  return [name, basedOn === null ? null : Buffer.from(basedOn, 'hex'), token && fieldsOf(token)]
}

/** The inverse of `fieldsOfToken` for `add` and `remove`; `undefined` if the fields are invalid. */
export function tokenOfFields(fields: readonly unknown[]): TokenChange | undefined {
  if (fields.length === 1) {
    const name = text.min(1).safeParse(fields[0])
    return name.success ? { verb: 'remove', name: name.data } : undefined
  }
  const token = fields.length === firstFields ? tokenOf(fields) : undefined
  return token && { verb: 'add', token }
}

/** The same for `swap`. */
export function swapOfFields(fields: readonly unknown[]): TokenSwap | undefined {
  const read = swapShape.safeParse(fields)
  if (!read.success) return undefined
  const [name, basedOn, row] = read.data
  const token = row === null ? null : tokenOf(row)
  if (token === undefined || (token !== null && token.name !== name)) return undefined
  return { verb: 'swap', name, basedOn: basedOn?.toHex() ?? null, token }
}

export function isQuota({ prefix, lastPin }: { readonly prefix: unknown; readonly lastPin: unknown }): boolean {
  return text.safeParse(prefix).success && whole.safeParse(lastPin).success
}

function fieldsOf(token: AgreedToken): readonly unknown[] {
  const { name, hash, may, prefix, expireAt, pinsMax, bytesMax, createdAt, createdBy, copiesMax, previous } = token
  const first = [name, Buffer.from(hash, 'hex'), rights.indexOf(may), prefix, expireAt, pinsMax, bytesMax, createdAt, createdBy]
  if (copiesMax === undefined && previous === undefined) return first
  return [...first, copiesMax ?? null, previous ? [Buffer.from(previous.hash, 'hex'), previous.until] : null]
}

function tokenOf(fields: unknown): AgreedToken | undefined {
  if (!Array.isArray(fields)) return undefined
  const first = shape.safeParse(fields.slice(0, firstFields))
  const later = laterShape.safeParse(fields.length === firstFields ? [null, null] : fields.slice(firstFields))
  if (!first.success || !later.success) return undefined
  const [name, hash, right, prefix, expireAt, pinsMax, bytesMax, createdAt, createdBy] = first.data
  const [copiesMax, previous] = later.data
  const may = rights[right]
  if (may === undefined) return undefined
  return {
    name,
    hash: hash.toHex(),
    may,
    prefix,
    expireAt,
    pinsMax,
    bytesMax,
    createdAt,
    createdBy,
    ...(copiesMax !== null && { copiesMax }),
    ...(previous !== null && { previous: { hash: previous[0].toHex(), until: previous[1] } })
  }
}
