/** Finds the calls that can make Kubo fetch blocks only to read them, and says which of them a holder may answer. */
import { tryCid } from '../../../src/text/codec.ts'
import { parseKuboFlag } from '../commands/call.ts'
import { hasBody, type RequestHead } from '../http/head.ts'
import { readQuery, splitTarget } from '../http/target.ts'

export interface ContentRead {
  readonly command: string
  /** Empty if some are in the body. */
  readonly paths: readonly string[]
  /** The answer depends only on the content, so it is the same from any Kubo. */
  readonly isForAnyKubo: boolean
  /** With the option `offline`, Kubo fetches nothing but the folders on the way to a path. */
  readonly canBeOffline: boolean
  /** The client has forbidden Kubo to fetch. */
  readonly isOffline: boolean
}

const forAnyKubo = ['cat', 'get', 'ls', 'block/get', 'dag/get', 'dag/export', 'dag/stat', 'dag/resolve', 'resolve']
/** Programs use these to have this Kubo fetch content, or to learn whether it has some. */
const forThisKubo = ['refs', 'block/stat']
/** These belong to this Kubo too, and ignore `offline`. */
const ofMfs = ['files/read', 'files/cp', 'files/ls', 'files/stat']
const commands = new Set([...forAnyKubo, ...forThisKubo, ...ofMfs, 'object/diff'])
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
  const paths = hasBody(head) ? [] : [...inPath, ...(query.get('arg') ?? [])]
  const canBeOffline = !ofMfs.includes(command)
  const isOffline = [...offlineOptions, 'local-only'].some(option => query.get(option)?.some(value => parseKuboFlag(value) !== false))
  const fetchesOnlyFolders = (isOffline && canBeOffline) || command.endsWith('resolve')
  if (fetchesOnlyFolders && paths.length > 0 && paths.every(isRoot)) return undefined
  return { command, paths, isForAnyKubo: forAnyKubo.includes(command) && !isOffline, canBeOffline, isOffline }
}

function isRoot(path: string): boolean {
  return tryCid(path.replace(/^\/ip(fs|ld)\//, '')) !== undefined
}
