/** Options and filters as the query string of ipfs-cluster. `proxy/rest/options` reads them, with the parsers here that the CLI shares. */

import { invalid } from '../../errors.ts'
import { formatTime, lastMs } from '../../text/time.ts'
import { type ImportOptions, type PinFilter, type PinOptions, type PinType, type Status, statuses } from '../../types.ts'
import type { Consistency } from '../call-options.ts'
import { pinTypes } from './pins.ts'

/** A parsed query string. Repeated keys have a list of values. */
export type Query = Readonly<Record<string, string | readonly string[] | undefined>>

/** A query string. Lists are joined by commas. Options that are missing, `false` or empty are left out, which means the same to a peer. */
export function queryOf(
  options: Readonly<Record<string, string | number | boolean | readonly string[] | null | undefined>>
): URLSearchParams {
  const query = new URLSearchParams()
  for (const [key, value] of Object.entries(options)) if (value != null && value !== false && `${value}` !== '') query.set(key, `${value}`)
  return query
}

export function timeText(ms: number | null | undefined): string | undefined {
  return ms == null ? undefined : formatTime(ms)
}

export function durationText(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : `${Math.round(ms)}ms`
}

/**
 * The options of a pin, as `proxy/options/pin-options.ts` reads them.
 * @throws ClusterError `invalid` for metadata with an empty key, which the query string cannot express
 */
export function writePinOptions(options: PinOptions): URLSearchParams {
  const { replicationMin, replicationMax, name, mode, userAllocations, expireAt, expireInMs, pinUpdate, origins, metadata } = options
  if (expireAt && !(expireAt <= lastMs)) throw invalid('expire-at is after the year 9999: leave it out for a pin that stays')
  const query = queryOf({
    'replication-min': replicationMin || undefined,
    'replication-max': replicationMax || undefined,
    name,
    mode,
    'user-allocations': userAllocations,
    'expire-at': timeText(expireAt),
    'expire-in': expireAt == null && durationText(expireInMs),
    'pin-update': pinUpdate,
    origins
  })
  for (const [key, value] of Object.entries(metadata ?? {})) {
    if (key === '') throw invalid('a metadata entry needs a key')
    query.set(`meta-${key}`, value)
  }
  return query
}

export function writeImportOptions({ existing, setsFactors, replicationMin, replicationMax, isFilling }: ImportOptions): URLSearchParams {
  return queryOf({
    existing: existing === 'keep' && setsFactors ? 'factors' : existing,
    fill: isFilling,
    'replication-min': replicationMin || undefined,
    'replication-max': replicationMax || undefined
  })
}

/**
 * Reads names of statuses, with commas between them; `error` and `queued` stand for several. Unknown names are ignored if another one is known.
 * @returns `undefined` for all statuses
 * @throws ClusterError `invalid` if no name is known
 */
export function statusFilter(text: string): readonly Status[] | undefined {
  const names = commaList(text.replaceAll(' ', ''))
  if (names.length === 0) return undefined
  const wanted = statuses.filter(status => names.includes(status) || names.some(name => composites[name]?.includes(status)))
  if (wanted.every(status => status === 'undefined')) {
    const allStatusNames = [...statuses.filter(status => status !== 'undefined'), ...Object.keys(composites)]
    throw invalid(`invalid filter value: expected some of ${allStatusNames.join(', ')}`)
  }
  return wanted
}

const composites: Readonly<Record<string, readonly Status[]>> = {
  error: ['cluster_error', 'pin_error', 'unpin_error'],
  queued: ['pin_queued', 'unpin_queued']
}

/** As {@link statusFilter}, for pin types. `all` is also a name. */
export function pinTypeFilter(text: string): readonly PinType[] | undefined {
  const names = commaList(text.replaceAll(' ', ''))
  if (names.length === 0 || names.includes('all')) return undefined
  const wanted = pinTypes.filter(type => names.includes(type))
  if (wanted.length === 0) throw invalid(`invalid filter value: expected some of all, ${pinTypes.join(', ')}`)
  return wanted
}

/** The non-empty items of a comma-separated list. */
export function commaList(text: string): readonly string[] {
  return text.split(',').filter(part => part !== '')
}

/** The filter of lists of pins. Only the key `filter` exists in ipfs-cluster. */
export function writePinFilter({ types, owner, name, namePrefix, after, before, order, limit }: PinFilter): URLSearchParams {
  const times = { after: timeText(after), before: timeText(before) }
  return queryOf({ filter: types, owner, name, 'name-prefix': namePrefix, ...times, order, limit })
}

/** @param header the value of `X-Flotilla-Consistency`, used if the query has none @throws ClusterError `invalid` */
export function readConsistency(query: Query, header: string | readonly string[] | undefined): Consistency {
  const asked = first(query, 'consistency') || first({ header }, 'header')
  if (asked === '' || asked === 'local') return 'local'
  if (asked !== 'linearizable') throw invalid('consistency invalid: expected local or linearizable')
  return asked
}

/** The first value of `key`; empty if it is missing. */
export function first(query: Query, key: string): string {
  const value = query[key]
  return (typeof value === 'string' ? value : value?.[0]) ?? ''
}
