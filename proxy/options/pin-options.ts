/** The options of a pin, with the names of ipfs-cluster. An empty or zero value means the default of the configuration. */

import { z } from 'zod'
import { commaList } from '../../src/api/json/options.ts'
import { withoutBom } from '../../src/api/json/values.ts'
import { invalid } from '../../src/errors.ts'
import { parseCid, parseDuration, parseMultiaddr, tryPeerId } from '../../src/text/codec.ts'
import { parseTime } from '../../src/text/time.ts'
import type { Multiaddr, PeerId, PinOptions } from '../../src/types.ts'
import { list, oneOf, option, parsed, text } from './kinds.ts'
import { lazy, type OutputOf } from './lazy-schema.ts'

const configuredDefault = "the configuration's"

/** The options under their names in the query. {@link pinOptionsOf} converts them to `PinOptions`. */
export const pinOptions = lazy(() =>
  z.object({
    name: text().meta({ description: 'text', absent: 'no name' }),
    replication: copies().meta({ description: 'number of copies: sets both of the next two', absent: configuredDefault }),
    'replication-min': copies().meta({
      description: 'number of copies below which the cluster chooses new holders; -1 for every peer',
      absent: configuredDefault,
      unless: 'replication',
      otherNames: ['replication_factor_min']
    }),
    'replication-max': copies().meta({
      description: 'number of copies if there are enough peers; -1 for every peer',
      absent: configuredDefault,
      unless: 'replication',
      otherNames: ['replication_factor_max']
    }),
    'expire-in': parsed(parseDuration)
      .transform(requireOneSecond)
      .meta({
        description: 'time until the pin expires, such as `48h30m`',
        absent: 'never',
        unless: 'expire-at',
        examples: ['48h30m']
      }),
    'expire-at': option(parseTimestamp).meta({
      description: 'when the pin expires, such as `2027-05-11T10:17:41Z`',
      absent: 'never',
      otherNames: ['expire_at'],
      format: 'date-time'
    }),
    // ipfs-cluster reads an unknown mode as recursive, and clients may rely on it.
    mode: option(text => (text.toLowerCase() === 'direct' ? ('direct' as const) : undefined), {
      type: 'string',
      enum: ['recursive', 'direct']
    }).meta({ description: '`recursive`, or `direct` for the one block alone', absent: '`recursive`' }),
    metadata: z.custom<Readonly<Record<string, string>>>().optional().meta({ description: 'text, kept with the pin', prefix: 'meta-' }),
    'user-allocations': parsed(peerIds).meta({
      description: 'comma-separated peer ids: the holders, if they have space; an existing pin moves to them',
      absent: 'peers with free space, or the present holders',
      otherNames: ['allocations', 'user_allocations']
    }),
    origins: list(origin).meta({ description: 'addresses with `/p2p/ID`, comma-separated: nodes that have the content' }),
    'pin-update': parsed(parseCid).meta({
      description: 'CID of a pin whose options are taken over; Kubo fetches only what differs',
      otherNames: ['pin_update']
    }),
    // Older clients send this key with every pin. Its value is checked and ignored.
    'shard-size': parsed(bytes, { type: 'integer', minimum: 0 }).meta({ otherNames: ['shard_size'] })
  })
)

export function pinOptionsOf(asked: OutputOf<typeof pinOptions>): PinOptions {
  const { name, mode, replication, metadata, origins } = asked
  const [replicationMin, replicationMax] = [replication ?? asked['replication-min'], replication ?? asked['replication-max']]
  const [expireAt, expireInMs, userAllocations] = [asked['expire-at'], asked['expire-in'], asked['user-allocations']]
  return {
    ...(name && withoutBom(name) !== '' && { name: withoutBom(name) }),
    ...(mode && { mode }),
    ...(replicationMin !== undefined && { replicationMin }),
    ...(replicationMax !== undefined && { replicationMax }),
    ...(userAllocations && { userAllocations }),
    ...(typeof expireAt === 'number' && { expireAt }),
    ...(expireInMs !== undefined && { expireInMs }),
    ...(metadata && { metadata }),
    ...(asked['pin-update'] && { pinUpdate: asked['pin-update'] }),
    ...(origins && { origins })
  }
}

/** A replication factor: -1 is every peer, and 0 means the default. */
export function copies() {
  const read = (text: string) => {
    if (!/^[+-]?\d{1,9}$/.test(text)) throw invalid('expected a whole number, -1 for every peer')
    return Number(text) || undefined
  }
  return parsed(read, { type: 'integer', minimum: -1, maximum: 999_999_999 })
}

function bytes(text: string): number {
  if (!/^\d*$/.test(text)) throw invalid('expected a number of bytes')
  return Number(text)
}

/** @returns `null` for Go's zero time, which means never */
function parseTimestamp(text: string): number | null {
  const ms = parseTime(text)
  if (ms === undefined) throw invalid('expire-at cannot be parsed: expected a time like 2026-05-11T10:17:41Z')
  return ms
}

function requireOneSecond(ms: number | undefined): number | undefined {
  if (ms !== undefined && ms < 1_000) throw invalid('expire-in duration too short: expected at least 1s')
  return ms
}

/** Preferred peers. Invalid ids are ignored beside valid ones, as are peers that cannot take the pin. */
function peerIds(text: string): readonly PeerId[] | undefined {
  const given = commaList(text)
  const ids = given.map(tryPeerId).filter(id => id !== undefined)
  if (given.length > 0 && ids.length === 0) throw invalid('expected ids of peers, not their names')
  return ids.length === 0 ? undefined : ids
}

function origin(text: string): Multiaddr {
  const address = parseMultiaddr(text)
  const parts = address.split('/')
  const peer = parts[parts.indexOf('p2p') + 1]
  if (!parts.includes('p2p') || peer === undefined || tryPeerId(peer) === undefined)
    throw invalid('expected each address to end with /p2p/<peer id>')
  return address
}

/** The options of the calls that may meet a request which their caller has already. */
export const repeatedPinOptions = lazy(() =>
  pinOptions().extend({
    existing: oneOf(['replace', 'keep']).meta({
      description: '`keep`: if the caller has pinned the content already, its name, copies and expiry stay as they are',
      absent: '`replace`',
      isOurs: true
    })
  })
)
