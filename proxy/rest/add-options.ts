/** Options of `POST /add`: the command for Kubo, and the options of the pin. Names and defaults are those of ipfs-cluster. */

import { z } from 'zod'
import { type ReturnLevel, returnLevels } from '../../src/api/copy-levels.ts'
import type { PinCall } from '../../src/api/core.ts'
import { addedFileJson } from '../../src/api/json/add.ts'
import type { Query } from '../../src/api/json/options.ts'
import { stagingKey } from '../../src/api/names.ts'
import { invalid } from '../../src/errors.ts'
import { parseBoolean, parsePeerId } from '../../src/text/codec.ts'
import type { PeerId, PinOptions } from '../../src/types.ts'
import { count, option, parsed, text } from '../options/kinds.ts'
import { lazy, type OutputOf } from '../options/lazy-schema.ts'
import { pinOptionsOf, repeatedPinOptions } from '../options/pin-options.ts'
import { readOptions, refuseDryRun, refuseNearMisses } from '../options/read-options.ts'
import type { RouteDescription } from './route.ts'

export interface AddOptions {
  readonly command: 'add' | 'dag/import'
  /** The query for Kubo. */
  readonly kubo: URLSearchParams
  /** `null` stores the content without a pin. */
  readonly pin: (PinOptions & Pick<PinCall, 'staging' | 'existing'>) | null
  /** The body is a delta against this version of a name. */
  readonly base?: { readonly label: string; readonly number: number }
  /** The member that is asked first for the blocks of another delta. */
  readonly holder: PeerId | undefined
  /** Kubo's own settings decide what the query leaves open. */
  readonly usesImportSettings: boolean
  readonly isNamedAfterFiles: boolean
  readonly hasPipeline: boolean
  readonly isWrapped: boolean
  /** Sends a line for each file when it is stored, instead of one array at the end. */
  readonly isStream: boolean
  /** `undefined` leaves the level to `ClusterApi.follow`. */
  readonly wait: ReturnLevel | undefined
  /** The client wants lines with the progress of the copies. */
  readonly showsCopies: boolean
}

const addOptions = lazy(() =>
  repeatedPinOptions().extend({
    'wrap-with-directory': goBoolean().meta({
      description: '`true`: wraps everything in a folder, and pins only that',
      absent: 'each file and folder is a pin'
    }),
    format: enumeration('format', ['unixfs', 'car']).meta({
      description: '`car`: the file is a CAR archive, and its roots are pinned',
      absent: '`unixfs`'
    }),
    'cid-version': z.enum(['0', '1']).optional().meta({ description: 'as for `ipfs add`, like the next five', absent: '0' }),
    hash: text().meta({ description: 'the hash function', absent: '`sha2-256`', examples: ['sha2-256'] }),
    'raw-leaves': goBoolean().meta({ description: '`true`: stores file data in raw blocks', absent: '`true` for version 1' }),
    chunker: parsed(chunker).meta({ description: 'how files are cut into blocks', absent: '`size-262144`', examples: ['size-262144'] }),
    layout: enumeration('layout', ['balanced', 'trickle']).meta({ description: '`balanced` or `trickle`', absent: '`balanced`' }),
    'import-settings': goBoolean().meta({
      description: "`true`: Kubo's `Import` settings take the place of these five defaults, as for `ipfs add`",
      isOurs: true
    }),
    'file-names': goBoolean().meta({ description: '`true`: without `name`, each pin is named after its file or folder', isOurs: true }),
    'delta-peer': parsed(parsePeerId).meta({
      description: 'for a delta: the id of the member that is asked first for its blocks, see `POST /add/leaves`',
      absent: 'this peer',
      isOurs: true
    }),
    pipeline: goBoolean().meta({
      description: '`false`: no holder gets blocks while the upload arrives, which saves time if the holders have most of them',
      absent: '`true`',
      isOurs: true
    }),
    nocopy: goBoolean().meta({ description: '`true`: Kubo refers to the files instead of copying them' }),
    'no-pin': goBoolean().meta({ description: '`true`: store the content without a pin' }),
    progress: goBoolean().meta({ description: '`true`: also lines with the number of received bytes of each file' }),
    'stream-channels': goBoolean().meta({ description: '`false`: one list at the end', absent: 'a stream' }),
    wait: enumeration('wait', returnLevels).meta({
      description: 'when the roots are answered: `committed` waits for no copy, and `min`, `available` and `all` are as at the IPFS proxy',
      absent: '`min`, or `available` if `flotilla.pin_wait` says so',
      isOurs: true
    }),
    'copy-progress': goBoolean().meta({ description: '`true`: also lines with the progress of the copies, twice a second', isOurs: true }),
    shard: goBoolean().meta({ description: '`true` is refused: content is not split over peers' }),
    staging: text().meta({
      description:
        '16 random hexadecimal digits: the pin is a temporary request, until `POST /names/set` makes it a version; only roots are answered',
      examples: ['0123456789abcdef'],
      isOurs: true
    }),
    'staging-name': text().meta({ description: 'with `staging`: the label of that name', isOurs: true }),
    'staging-keep': count().meta({
      description: 'with `staging`: how many versions that name will keep. The copies are then those of this call alone',
      absent: 'the name keeps its settings',
      isOurs: true
    }),
    'staging-base': count().meta({
      description: 'with `staging`: the body is a delta against the version with this number, see `GET /names/files`',
      isOurs: true
    }),
    // These change nothing here, but wrong values are refused. Content always comes to this peer first, as `local` demands.
    local: goBoolean(),
    recursive: goBoolean(),
    hidden: goBoolean(),
    // The client of nft.storage sends this, and its users cannot correct the name. ipfs-cluster ignores it too.
    'no-copy': text()
  })
)

/** Describes `POST /add`, which `add.ts` serves. */
export const uploadRoute: RouteDescription = {
  method: 'POST',
  path: '/add',
  right: 'pin',
  id: 'add',
  summary: 'adds files and pins them',
  query: addOptions as () => z.ZodObject,
  body: {
    type: 'multipart/form-data',
    description: 'the files',
    schema: () => z.object({ file: z.string().meta({ format: 'binary', contentMediaType: 'application/octet-stream' }) })
  },
  answers: addedFileJson,
  isStream: true,
  headers: { 'X-Chunked-Output': 'marks a stream' },
  errors: { 404: 'the pin in `pin-update` does not exist', 409: 'fewer peers than `replication-min` can take the pin' }
}

/** @throws ClusterError `invalid` with one sentence that names the parameter */
export function readAddOptions(query: Query): AddOptions {
  refuseDryRun(addOptions(), query)
  refuseNearMisses(addOptions(), query)
  const given = readOptions(addOptions(), query)
  const { mode: _, pinUpdate: _source, ...pin } = pinOptionsOf(given)
  if (given.shard) {
    throw invalid('parameter shard invalid: this cluster does not split content over peers, leave it out to have all of it on each')
  }
  const isWrapped = given['wrap-with-directory'] ?? false
  const isPinned = !given['no-pin']
  const common = {
    pin: isPinned ? { ...pin, ...(given.existing && { existing: given.existing }), ...stagingOf(given) } : null,
    ...baseOf(given),
    holder: given['delta-peer'],
    usesImportSettings: given['import-settings'] ?? false,
    isNamedAfterFiles: given['file-names'] ?? false,
    hasPipeline: given.pipeline ?? true,
    isWrapped,
    isStream: given['stream-channels'] ?? true,
    // A deploy waits when it sets the name.
    wait: given.staging === undefined ? given.wait : 'committed',
    showsCopies: given['copy-progress'] ?? false
  }
  const unixfs = common.usesImportSettings ? givenUnixfsOptions(given) : unixfsOptions(given)
  if (given.format === 'car') {
    if (isWrapped) throw invalid('cannot wrap a CAR file upload: leave out wrap-with-directory')
    return { ...common, command: 'dag/import', kubo: new URLSearchParams({ 'pin-roots': 'false', stats: 'true' }) }
  }
  const kubo = new URLSearchParams({ ...unixfs, 'wrap-with-directory': String(isWrapped), pin: 'false' })
  return { ...common, command: 'add', kubo }
}

function baseOf({ 'staging-name': label, 'staging-base': number }: OutputOf<typeof addOptions>): Pick<AddOptions, 'base'> {
  if (number === undefined) return {}
  if (label === undefined) throw invalid('parameter staging-base needs staging and staging-name: give all three')
  return { base: { label, number } }
}

function stagingOf({ staging: id, 'staging-name': label, 'staging-keep': keep }: OutputOf<typeof addOptions>): Pick<PinCall, 'staging'> {
  if (id === undefined && label === undefined) return {}
  if (id === undefined || label === undefined) throw invalid('the parameters staging and staging-name belong together: give both')
  // Refuses a wrong id before the upload.
  stagingKey(id)
  return { staging: { label, id, ...(keep !== undefined && { keep }) } }
}

/**
 * Sets every option that changes a CID, because Kubo's defaults depend on its `Import` settings. A Kubo ignores options that it does not know,
 * and one that lacks the limits of links has these values built in.
 */
function unixfsOptions(given: OutputOf<typeof addOptions>): Record<string, string> {
  const { hash = 'sha2-256', nocopy: isNotCopied = false } = given
  const isDefaultHash = hash === 'sha2-256'
  const version = given['cid-version'] ?? (isDefaultHash ? '0' : '1')
  if (version === '0' && !isDefaultHash)
    throw invalid(`parameter hash invalid: CIDs of version 0 have sha2-256 only, ask for cid-version=1`)
  return {
    chunker: given.chunker ?? 'size-262144',
    hash,
    'cid-version': version,
    'raw-leaves': String(given['raw-leaves'] ?? (version === '1' || isNotCopied)),
    trickle: String(given.layout === 'trickle'),
    'max-file-links': '174',
    'max-directory-links': '0',
    'max-hamt-fanout': '256',
    progress: String(given.progress ?? false),
    nocopy: String(isNotCopied)
  }
}

function givenUnixfsOptions(given: OutputOf<typeof addOptions>): Record<string, string> {
  const isGiven = (name: string): boolean => (name === 'trickle' ? given.layout : (given as Record<string, unknown>)[name]) !== undefined
  return Object.fromEntries(Object.entries(unixfsOptions(given)).filter(([name]) => name === 'progress' || isGiven(name)))
}

function chunker(text: string): string {
  if (/^(default|size-[1-9]\d*|rabin(-\d+){0,3}|buzhash)$/.test(text)) return text
  throw invalid('expected size-<bytes>, rabin, rabin-<average>, rabin-<min>-<average>-<max> or buzhash')
}

/** An enumeration, with the error message of ipfs-cluster. */
function enumeration<const Value extends string>(name: string, known: readonly Value[]) {
  const read = (text: string) => {
    const found = known.find(value => value === text)
    if (found === undefined) throw invalid(`${name} parameter is invalid: expected ${known.join(' or ')}`)
    return found
  }
  return option(read, { type: 'string', enum: [...known] })
}

/** Parsed as by Go's `strconv.ParseBool`. */
function goBoolean() {
  const read = (text: string) => {
    const value = parseBoolean(text)
    if (value === undefined) throw invalid('expected true or false')
    return value
  }
  return parsed(read, { type: 'boolean' })
}
