/** The options by which all `flotilla trash` commands select requests. */
import type { Argv } from 'yargs'
import type { OfOwner } from '../../../src/api/call-options.ts'
import { underPrefix } from '../../../src/api/customers.ts'
import { hasFilter, type TrashedRequest, type TrashFilter } from '../../../src/api/trash.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid, isFault, refused } from '../../../src/errors.ts'
import { type Listed, type ListOptions, listedInFile } from '../../../src/pin-files/pin-files.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { typedCid } from '../../../src/text/typed-cid.ts'
import { inputItems } from '../../input-items.ts'
import { parsePastTime, pastTimeFormats } from '../../option-values.ts'
import { formatUtc } from '../../output.ts'
import { isName } from '../../pin-names.ts'

export type Filter = TrashFilter & Pick<OfOwner, 'owner'>

export interface Selection extends AsyncDisposable {
  /** One for each call: a long list takes several. Can be read more than once. */
  readonly filters: AsyncIterable<Filter>
  readonly isList: boolean
  readonly isAll: boolean
}

type TextOptions = 'namePrefix' | 'owner' | 'removedBy' | 'since' | 'until'
type SelectionArguments = Readonly<Record<TextOptions, string | undefined> & Record<'cids' | 'entry', readonly string[] | undefined>>

/** Which of the removed pins with one name are meant: `latest` is the one that was removed last, and `only` refuses several. */
type Versions = 'all' | 'latest' | 'only'

const namedMax = 10_000
const choicesMax = 5
/** CIDs or entries in one call. Each call reads the whole trash. */
const listedMax = 100_000

export function withFilters<T>(parser: Argv<T>) {
  const text = { type: 'string', nargs: 1 } as const
  return parser
    .positional('cids', {
      type: 'string',
      array: true,
      describe: 'Only requests with these names or CIDs; - reads CIDs, or the entries that "trash ls --json" prints, from stdin'
    })
    .option('entry', { ...text, array: true, describe: 'Only this entry of "trash ls --long"; can be repeated' })
    .option('name-prefix', { ...text, alias: 'prefix', describe: 'Only requests whose names begin with this text' })
    .option('owner', { ...text, describe: 'Only requests under the prefix of this token' })
    .option('removed-by', {
      ...text,
      alias: 'by',
      describe: 'Only what this user or token has removed; "" for callers without a login, and for expiry'
    })
    .option('since', { ...text, alias: 'after', describe: `Only removals at this time or later: ${pastTimeFormats}` })
    .option('until', { ...text, alias: 'before', describe: 'Only removals at this time or earlier; the same formats as --since' })
}

/** Options of the commands that change the trash. */
export function withExplicitFilters<T>(parser: Argv<T>) {
  return withFilters(parser)
    .option('all', { type: 'boolean', default: false, describe: 'Instead of a filter: every request in the trash' })
    .option('dry-run', { type: 'boolean', default: false, describe: 'List the selected requests, and change nothing' })
}

/** @throws ClusterError `invalid`, `refused` */
export async function selectionOf(client: FlotillaClient, given: SelectionArguments, versions: Versions): Promise<Selection> {
  const { cids = [], entry, namePrefix, owner, removedBy, since, until } = given
  // An empty value mostly comes from an unset variable in a script.
  const empty = Object.entries({ 'name-prefix': namePrefix, owner }).find(([, value]) => value === '')
  if (empty !== undefined) throw invalid(`--${empty[0]} is empty: give it a value, or leave it out`)
  if (entry !== undefined && cids.length > 0) throw invalid('give either CIDs or --entry, not both')
  const filter: Filter = {
    entries: entry,
    namePrefix,
    owner,
    removedBy,
    since: since === undefined ? undefined : parsePastTime('--since', since, 'start'),
    until: until === undefined ? undefined : parsePastTime('--until', until, 'end')
  }
  if ((filter.since ?? -Infinity) > (filter.until ?? Infinity)) throw invalid(`--since ${since} is later than --until ${until}`)
  const named: string[] = []
  for (const name of cids.filter(isNamed)) named.push(...(await entriesNamed(client, name, filter, versions)))
  const others = cids.filter(text => !isNamed(text))
  const input = await inputItems<Listed>(others, { parseArgument: text => ({ cid: typedCid(text) }), parseList })
  async function* filters(): AsyncGenerator<Filter, void, undefined> {
    if (cids.length === 0) yield filter
    if (named.length > 0) yield { ...filter, entries: named }
    for await (const batch of batches(input.items, listedMax)) {
      if (owner === undefined && namePrefix === undefined && batch.some(({ matched, entry }) => matched && entry === undefined))
        throw invalid('the list names only some requests of its pins, and the trash may have others: add --owner or --name-prefix')
      const entries = batch.flatMap(({ entry }) => entry ?? [])
      const bare = batch.flatMap(({ cid, entry }) => (entry === undefined ? cid : []))
      if (entries.length > 0) yield { ...filter, entries }
      if (bare.length > 0) yield { ...filter, cids: bare }
    }
  }
  return {
    filters: { [Symbol.asyncIterator]: filters },
    isList: input.isList,
    isAll: cids.length === 0 && !hasFilter(filter),
    [Symbol.asyncDispose]: () => input[Symbol.asyncDispose]()
  }
}

/** @throws ClusterError `invalid` */
export function requireExplicit({ isAll }: Selection, { all }: { readonly all: boolean }): void {
  if (isAll && !all) throw invalid('which requests? Give CIDs, a filter such as --by or --since, or --all')
  if (all && !isAll) throw invalid('give either a filter or --all, not both')
}

function isNamed(argument: string): boolean {
  return argument !== '-' && isName(argument)
}

async function entriesNamed(client: FlotillaClient, text: string, filter: Filter, versions: Versions): Promise<readonly string[]> {
  const name = underPrefix((await client.caller()).prefix, text)
  const found: TrashedRequest[] = []
  for await (const request of client.trash({ ...filter, namePrefix: name })) {
    if (request.name === name) found.push(request)
    if (found.length === { all: namedMax, latest: 1, only: choicesMax }[versions]) break
  }
  if (found.length === 0) throw invalid(`"${text}" is not a CID, and no pin in the trash has this name`)
  if (versions !== 'only' || found.length === 1) return found.map(({ entry }) => entry)
  const choices = found.map(({ entry, createdAt }) => `--entry ${entry} (added ${formatUtc(createdAt)})`)
  throw refused(`several pins in the trash are named "${text}", so nothing was done: choose ${choices.join(', ')}`)
}

async function* parseList(bytes: AsyncIterable<Uint8Array>, options?: ListOptions): AsyncIterable<Listed> {
  try {
    yield* listedInFile(bytes, options)
  } catch (error) {
    throw isFault(error, 'invalid') ? invalid(`${error.message} (of the trash, take "flotilla trash ls --json")`, error) : error
  }
}
