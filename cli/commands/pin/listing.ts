/** The options and the query that `flotilla ls` and `flotilla pin ls` share. */
import type { Argv } from 'yargs'
import type { Json } from '../../../src/api/json/fields.ts'
import { pinToJson } from '../../../src/api/json/pins.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid } from '../../../src/errors.ts'
import type { Pin, PinFilter, PinQuery } from '../../../src/types.ts'
import { parseMetadata, parsePastTime, pastTimeFormats } from '../../option-values.ts'
import { foundPins } from '../../pin-pages.ts'
import { largestMax, largestOf, type SizedPin, withSizes } from './sizes.ts'

export interface Listing extends PinFilter, Pick<PinQuery, 'search' | 'metadata'> {
  readonly largest?: number | undefined
}

type ListArguments = Omit<Listing, 'metadata' | 'after' | 'before'> &
  Record<'since' | 'until', string | undefined> & { readonly meta: readonly string[] | undefined }

export function withListOptions<T>(parser: Argv<T>) {
  return parser
    .option('search', { type: 'string', describe: 'Only pins with this text anywhere in their names; case-insensitive' })
    .option('name', { type: 'string', describe: 'Only pins with exactly this name' })
    .option('name-prefix', { type: 'string', alias: 'prefix', describe: 'Only pins whose names begin with this text, sorted by name' })
    .conflicts('search', ['name', 'name-prefix'])
    .option('meta', { type: 'string', array: true, nargs: 1, describe: 'Only pins with this metadata, as key=value; can be repeated' })
    .option('owner', { type: 'string', describe: 'Only pins under the prefix of this token' })
    .option('since', { type: 'string', alias: 'after', describe: `Only pins added at this time or later: ${pastTimeFormats}` })
    .option('until', { type: 'string', alias: 'before', describe: 'Only pins added at this time or earlier; the same formats as --since' })
    .option('order', { choices: ['oldest', 'newest'] as const, describe: 'Sort by the time at which the pins were added' })
    .option('limit', { type: 'number', describe: 'Maximum number of pins to list' })
    .option('largest', { type: 'number', describe: 'Only this many pins, the largest first; asks for the size of every pin' })
    .conflicts('largest', ['order', 'limit'])
}

/** @throws ClusterError `invalid` */
export function listingOf({ owner, name, namePrefix, search, meta, since, until, order, limit, largest }: ListArguments): Listing {
  if (limit !== undefined && !(Number.isInteger(limit) && limit >= 0)) throw invalid('--limit takes a number of pins')
  if (largest !== undefined && !(Number.isInteger(largest) && largest >= 1 && largest <= largestMax))
    throw invalid(`--largest takes a number of pins from 1 to ${largestMax}`)
  // An empty name mostly comes from an unset variable in a script. Listing all pins would be a wrong answer.
  if (name === '') throw invalid('--name is empty: expected the name of a pin, or no --name to list all pins')
  if (owner === '') throw invalid('--owner is empty: expected the name of a token with a prefix')
  if (search === '') throw invalid('--search is empty: leave it out to list all pins')
  if (namePrefix === '') throw invalid('--name-prefix is empty: leave it out to list all pins')
  return {
    ...{ owner, name, namePrefix, search, order, limit, largest },
    metadata: meta && parseMetadata(meta),
    after: since === undefined ? undefined : parsePastTime('--since', since, 'start'),
    before: until === undefined ? undefined : parsePastTime('--until', until, 'end')
  }
}

/** The pins come as they arrive, because there may be millions. */
export async function* listedPins(
  client: FlotillaClient,
  { largest, ...listing }: Listing,
  { hasSizes }: { readonly hasSizes: boolean }
): AsyncIterable<SizedPin> {
  const pins = matchingPins(client, listing)
  if (largest === undefined) yield* hasSizes ? withSizes(client, pins) : pins
  else yield* await largestOf(withSizes(client, pins), largest)
}

export function sizedPinJson(pin: SizedPin): Json {
  return pin.size === undefined ? pinToJson(pin) : { ...pinToJson(pin), size: pin.size }
}

function matchingPins(client: FlotillaClient, { search, metadata, ...filter }: Listing): AsyncIterable<Pin> {
  if (search === undefined && metadata === undefined) return client.allocations(filter)
  if ((filter.name ?? filter.namePrefix) !== undefined) return withMetadata(client, filter, metadata ?? {})
  const { owner, after, before, order, limit } = filter
  return searchResults(client, { owner, search, metadata, after, before, order, limit })
}

async function* searchResults(client: FlotillaClient, query: PinQuery): AsyncIterable<Pin> {
  for await (const { size: _, ...pin } of foundPins(client, query)) yield pin
}

/** The search of a peer takes no exact name, and its list by name takes no metadata. */
async function* withMetadata(client: FlotillaClient, { limit, ...filter }: PinFilter, metadata: Pin['metadata']): AsyncIterable<Pin> {
  let left = limit ?? Number.POSITIVE_INFINITY
  for await (const pin of client.allocations(filter)) {
    if (left === 0) return
    if (!Object.entries(metadata).every(([key, value]) => pin.metadata[key] === value)) continue
    left--
    yield pin
  }
}
