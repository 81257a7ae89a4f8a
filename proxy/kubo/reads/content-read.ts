/** Finds the calls that can make Kubo fetch blocks only to read them, and says which of them a holder may answer. */
import { soleCidOf, tryPath } from '../../../src/text/ipfs-path.ts'
import { parseKuboFlag, timeoutMsOf } from '../commands/call.ts'
import { hasBody, type RequestHead } from '../http/head.ts'
import { readQuery, splitTarget } from '../http/target.ts'

/**
 * How another Kubo continues an answer.
 * - `offset`: it is asked for the rest.
 * - `bytes`: it gives the same bytes, and those that the client has are skipped.
 * - `entries`: it gives a TAR archive with the same entries, but other times.
 * - `none`: its answer may differ throughout.
 */
export type Continuation = 'offset' | 'bytes' | 'entries' | 'none'

export interface ContentRead {
  readonly command: string
  /** Empty if some are in the body. A path in MFS is escaped, so that it cannot be read as an IPFS path. */
  readonly paths: readonly string[]
  /** The answer depends only on the content, so it is the same from any Kubo. */
  readonly isForAnyKubo: boolean
  /** With the option `offline`, Kubo fetches nothing but the folders on the way to a path. */
  readonly canBeOffline: boolean
  /** The client has forbidden Kubo to fetch. */
  readonly isOffline: boolean
  readonly continuation: Continuation
  /** The client's `timeout`; `null` if it has set none, or one that Kubo refuses. */
  readonly timeoutMs: number | null
}

/** The answers of these depend only on the content. */
export const relayedReads: readonly string[] = [
  'cat',
  'get',
  'ls',
  'block/get',
  'dag/get',
  'dag/export',
  'dag/stat',
  'dag/resolve',
  'resolve'
]
/** Programs use these to have this Kubo fetch content, or to learn whether it has some. */
const forThisKubo = ['refs', 'block/stat']
/** These belong to this Kubo too, and ignore `offline`. */
const ofMfs = ['files/read', 'files/cp', 'files/ls', 'files/stat']
const commands = new Set([...relayedReads, ...forThisKubo, ...ofMfs, 'object/diff'])
export const offlineOptions: readonly string[] = ['offline', 'local', 'L']

/**
 * @param path of the request, decoded
 * @returns `undefined` if the request makes Kubo fetch nothing for a read
 */
export function contentReadOf(head: RequestHead, path: string): ContentRead | undefined {
  const name = path.slice('/api/v0/'.length)
  // The last part of the path may be the first argument.
  const slash = name.lastIndexOf('/')
  const [command, ...inPath] = commands.has(name) ? [name] : [name.slice(0, Math.max(0, slash)), name.slice(slash + 1)]
  if (!path.startsWith('/api/v0/') || !commands.has(command) || name === 'refs/local') return undefined
  const query = readQuery(splitTarget(head.target).query)
  const args = hasBody(head) ? [] : [...inPath, ...(query.get('arg') ?? [])]
  const paths = args.map((arg, at) => (isInMfs(command, arg, at) ? `mfs:${encodeURIComponent(arg)}` : arg))
  const canBeOffline = !ofMfs.includes(command)
  const isOffline = hasFlag(query, [...offlineOptions, 'local-only'])
  const fetchesOnlyFolders = (isOffline && canBeOffline) || command.endsWith('resolve')
  if (fetchesOnlyFolders && paths.length > 0 && paths.every(path => soleCidOf(path) !== undefined)) return undefined
  const isForAnyKubo = relayedReads.includes(command) && !isOffline
  const timeoutMs = timeoutMsOf(head)
  return { command, paths, isForAnyKubo, canBeOffline, isOffline, continuation: continuationOf(command, query), timeoutMs }
}

type Query = ReadonlyMap<string, readonly string[]>

function continuationOf(command: string, query: Query): Continuation {
  switch (command) {
    case 'cat':
      return ['offset', 'o', 'length', 'l'].some(option => query.has(option)) ? 'bytes' : 'offset'
    case 'get':
      // The times of the entries change all compressed bytes after them, and the checksum.
      return hasFlag(query, ['compress', 'C']) ? 'none' : 'entries'
    case 'ls':
      // The entries of a sharded folder come as its blocks arrive. Without `stream` they are sorted.
      return hasFlag(query, ['stream', 's']) ? 'none' : 'bytes'
    case 'block/get':
    case 'dag/export':
    case 'dag/get':
    case 'dag/resolve':
    case 'dag/stat':
    case 'resolve':
      return 'bytes'
    default:
      return 'none'
  }
}

function hasFlag(query: Query, names: readonly string[]): boolean {
  return names.some(name => query.get(name)?.some(value => parseKuboFlag(value) !== false))
}

/** Of the commands for MFS, only `files/cp` and `files/stat` take an IPFS path, as their first argument. */
function isInMfs(command: string, arg: string, at: number): boolean {
  const takesIpfsPath = at === 0 && (command === 'files/cp' || command === 'files/stat')
  return ofMfs.includes(command) && !(takesIpfsPath && tryPath(arg, { bare: 'none' }) !== undefined)
}
