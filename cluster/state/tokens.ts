/**
 * The agreed tokens. Only the hash of each secret is stored, so reading the state does not reveal it.
 *
 * Pin quotas are enforced by compare-and-set. The proposer counts the pins of the prefix, and names the last pin that was agreed under its
 * quota. If another one was agreed meanwhile, the operation does nothing, and the proposer counts again.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { type Right, rights } from '../../src/tokens.ts'
import { key, prefixRange } from './keys.ts'
import type { Rows, WriteOp } from './store.ts'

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
}

export type TokenChange =
  | { readonly verb: 'add'; readonly token: AgreedToken }
  /** Also the way to replace a token: remove it, and add another with the same name. */
  | { readonly verb: 'remove'; readonly name: string }

/** The precondition of a pin under a quota. */
export interface Quota {
  readonly prefix: string
  /** Log index of the last pin that was agreed under the quota of this prefix; 0: none. */
  readonly lastPin: number
}

export interface Tokens {
  readonly byName: ReadonlyMap<string, AgreedToken>
  /** By prefix, see {@link Quota}. */
  readonly lastPins: ReadonlyMap<string, number>
}

export const noTokens: Tokens = { byName: new Map(), lastPins: new Map() }

interface TokensStep {
  readonly tokens: Tokens
  readonly writes: readonly WriteOp[]
  /** `false`: nothing was changed, because the name is taken, or there is no such token. */
  readonly isDone: boolean
}

const tokenPrefix = 'b/'
const lastPinPrefix = 'e/'
const textMax = 200
const text = z.string().max(textMax)
const whole = z.int().nonnegative()
const shape = z.tuple([
  text.min(1),
  z.custom<Uint8Array>(value => value instanceof Uint8Array && value.length === 32),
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

export function changedTokens(before: Tokens, change: TokenChange): TokensStep {
  const byName = new Map(before.byName)
  if (change.verb === 'add') {
    const { token } = change
    if (byName.has(token.name)) return { tokens: before, writes: [], isDone: false }
    byName.set(token.name, token)
    return {
      tokens: { ...before, byName },
      writes: [{ type: 'put', key: rowOf(tokenPrefix, token.name), value: encode(fieldsOf(token)) }],
      isDone: true
    }
  }
  const isDone = byName.delete(change.name)
  const writes: WriteOp[] = isDone ? [{ type: 'delete', key: rowOf(tokenPrefix, change.name) }] : []
  return { tokens: isDone ? { ...before, byName } : before, writes, isDone }
}

/** Records a pin that was agreed under a quota. */
export function pinnedUnder(before: Tokens, prefix: string, index: number): Omit<TokensStep, 'isDone'> {
  return {
    tokens: { ...before, lastPins: new Map(before.lastPins).set(prefix, index) },
    writes: [{ type: 'put', key: rowOf(lastPinPrefix, prefix), value: encode(index) }]
  }
}

/** The row of a token, and what it holds; `null`: there is none. */
export function tokenRow(name: string, { byName }: Tokens): { readonly key: Uint8Array; readonly value: Uint8Array | null } {
  const token = byName.get(name)
  return { key: rowOf(tokenPrefix, name), value: token ? encode(fieldsOf(token)) : null }
}

/** As {@link tokenRow}, for the last pin under a quota. */
export function lastPinRow(prefix: string, { lastPins }: Tokens): { readonly key: Uint8Array; readonly value: Uint8Array | null } {
  const index = lastPins.get(prefix)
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
  const lastPins = new Map<string, number>()
  for await (const [row, value] of rows.rows(prefixRange(lastPinPrefix)))
    lastPins.set(Buffer.from(row.subarray(lastPinPrefix.length)).toString(), whole.parse(decode(value)))
  return { byName, lastPins }
}

function rowOf(prefix: string, name: string): Uint8Array {
  return key(prefix, Buffer.from(name))
}

/** Encodes a change as the fields that follow the type of an operation. */
export function fieldsOfToken(change: TokenChange): readonly unknown[] {
  return change.verb === 'add' ? fieldsOf(change.token) : [change.name]
}

/** The inverse of `fieldsOfToken`; `undefined` if the fields are invalid. */
export function tokenOfFields(fields: readonly unknown[]): TokenChange | undefined {
  if (fields.length === 1) {
    const name = text.min(1).safeParse(fields[0])
    return name.success ? { verb: 'remove', name: name.data } : undefined
  }
  const token = tokenOf(fields)
  return token && { verb: 'add', token }
}

export function isQuota({ prefix, lastPin }: { readonly prefix: unknown; readonly lastPin: unknown }): boolean {
  return text.safeParse(prefix).success && whole.safeParse(lastPin).success
}

function fieldsOf(token: AgreedToken): readonly unknown[] {
  const { name, hash, may, prefix, expireAt, pinsMax, bytesMax, createdAt, createdBy } = token
  return [name, Buffer.from(hash, 'hex'), rights.indexOf(may), prefix, expireAt, pinsMax, bytesMax, createdAt, createdBy]
}

function tokenOf(fields: unknown): AgreedToken | undefined {
  const read = shape.safeParse(fields)
  if (!read.success) return undefined
  const [name, hash, right, prefix, expireAt, pinsMax, bytesMax, createdAt, createdBy] = read.data
  const may = rights[right]
  return may && { name, hash: Buffer.from(hash).toString('hex'), may, prefix, expireAt, pinsMax, bytesMax, createdAt, createdBy }
}
