/** Reads what clients send: a pin as JSON, and a filter as a query. Each error is one sentence that names the field. */

import type { Query } from '../../src/api/json/options.ts'
import { invalid, messageOf, tryParse } from '../../src/errors.ts'
import type { PinRequest } from '../../src/pin-requests.ts'
import { parseCid, parseMultiaddr } from '../../src/text/codec.ts'
import { isRecord, isTexts } from '../../src/text/json-types.ts'
import { type Moment, parseMoment } from '../../src/text/moment.ts'
import { firstNearMiss } from '../../src/text/near-miss.ts'
import type { Cid } from '../../src/types.ts'
import { byReach } from './addresses.ts'
import { storedMoment } from './created.ts'

const states = ['queued', 'pinning', 'pinned', 'failed'] as const
export type State = (typeof states)[number]

export interface WantedPin extends Pick<PinRequest, 'name' | 'origins' | 'meta'> {
  readonly cid: Cid
}

const nameMax = 255
/** Further addresses are dropped. Kubo sends all that it has. */
const originsMax = 20
const metaMax = 1_000

/** @throws ClusterError `invalid` */
export function readPin(body: unknown): WantedPin {
  const fields = tryParse((): unknown => JSON.parse(String(body ?? '')))
  if (!isRecord(fields)) throw invalid('the body is no pin: expected a JSON object such as {"cid":"bafybei…"}')
  const { cid, name = '', origins = [], meta = {} } = withoutNulls(fields)
  refuseNearMiss(Object.keys(withoutNulls(fields)), ['cid', 'name', 'origins', 'meta'])
  if (typeof cid !== 'string') throw invalid('the pin has no cid: expected text such as bafybei…')
  if (typeof name !== 'string' || [...name].length > nameMax) throw invalid(`name invalid: expected text of ${nameMax} characters at most`)
  if (!isTexts(origins)) {
    throw invalid('origins invalid: expected a list of addresses such as /ip4/203.0.113.1/tcp/4001/p2p/12D3Koo…')
  }
  return {
    cid: named('cid', () => parseCid(cid)),
    name,
    origins: byReach([...new Set(origins.map(origin => named('origins', () => parseMultiaddr(origin))))]).slice(0, originsMax),
    meta: metaOf(meta)
  }
}

export interface ListFilter {
  readonly cids: readonly Cid[] | undefined
  readonly name: string | undefined
  readonly match: Match
  /** `undefined` for all states. */
  readonly states: ReadonlySet<State> | undefined
  readonly before: Moment | undefined
  /** The decimals of a second that `before` has. A `Date` of JavaScript keeps 3 of the 9 in `created`. */
  readonly beforeDecimals: number
  readonly after: Moment | undefined
  readonly limit: number
  readonly meta: Readonly<Record<string, string>>
}

export const nameMatchers = {
  exact: (name: string, wanted: string) => name === wanted,
  iexact: (name: string, wanted: string) => name.toLowerCase() === wanted.toLowerCase(),
  partial: (name: string, wanted: string) => name.includes(wanted),
  ipartial: (name: string, wanted: string) => name.toLowerCase().includes(wanted.toLowerCase())
} as const
type Match = keyof typeof nameMatchers

const limitMax = 1_000
const defaultLimit = 10

/** @throws ClusterError `invalid` */
export function readFilter(query: Query): ListFilter {
  const given = Object.keys(query).filter(key => textsIn(query, key).length > 0)
  refuseNearMiss(given, ['cid', 'name', 'match', 'status', 'before', 'after', 'limit', 'meta'])
  const [match = 'exact'] = listIn(query, 'match')
  if (!Object.hasOwn(nameMatchers, match)) throw invalid(`match invalid: expected ${Object.keys(nameMatchers).join(', ')}`)
  const wanted = listIn(query, 'status')
  const unknownState = wanted.find(state => !states.some(known => known === state))
  if (unknownState !== undefined) throw invalid(`status invalid: expected some of ${states.join(', ')}`)
  const [limit = String(defaultLimit)] = textsIn(query, 'limit')
  if (!/^\d{1,4}$/.test(limit) || Number(limit) < 1 || Number(limit) > limitMax) {
    throw invalid(`limit invalid: expected a number from 1 to ${limitMax}`)
  }
  const cids = listIn(query, 'cid').map(text => named('cid', () => parseCid(text)))
  const [meta] = textsIn(query, 'meta')
  return {
    cids: cids.length === 0 ? undefined : [...new Set(cids)],
    name: textsIn(query, 'name')[0],
    match: match as Match,
    states: wanted.length === 0 || states.every(state => wanted.includes(state)) ? undefined : new Set(wanted as State[]),
    before: momentIn(query, 'before'),
    beforeDecimals: /[.,](\d+)/.exec(textsIn(query, 'before')[0] ?? '')?.[1]?.length ?? 0,
    after: momentIn(query, 'after'),
    limit: Number(limit),
    meta: meta === undefined ? {} : metaOf(tryParse((): unknown => JSON.parse(meta)))
  }
}

function refuseNearMiss(given: readonly string[], known: readonly string[]): void {
  const miss = firstNearMiss(given, known)
  if (miss !== undefined) throw invalid(`${miss.name} is unknown: did you mean ${miss.meant}?`)
}

function momentIn(query: Query, key: string): Moment | undefined {
  const [text] = textsIn(query, key)
  // A plus in a query means a space. Some clients do not escape the one in a time zone.
  const moment = text === undefined ? undefined : parseMoment(text.replace(' ', '+'))
  if (text !== undefined && moment === undefined) throw invalid(`${key} invalid: expected a time such as 2026-05-11T10:17:41Z`)
  return moment && storedMoment(moment)
}

/** Several values may be separated by commas, or sent by repeating the key. The specification has one form, and Kubo's client uses the other. */
function listIn(query: Query, key: string): readonly string[] {
  return textsIn(query, key)
    .flatMap(text => text.split(','))
    .filter(text => text !== '')
}

function textsIn(query: Query, key: string): readonly string[] {
  return [query[key] ?? []].flat().filter(text => text !== '')
}

function metaOf(value: unknown): Readonly<Record<string, string>> {
  const isMeta = isRecord(value) && Object.keys(value).length <= metaMax && Object.values(value).every(text => typeof text === 'string')
  if (!isMeta) throw invalid(`meta invalid: expected a JSON object with ${metaMax} texts at most, such as {"app":"1"}`)
  return value as Readonly<Record<string, string>>
}

/** Go encodes an empty list as null. */
function withoutNulls(fields: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null))
}

function named<T>(key: string, parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    throw invalid(`${key} invalid: ${messageOf(error)}`)
  }
}
