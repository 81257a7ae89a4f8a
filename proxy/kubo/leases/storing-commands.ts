/** What a call that passes to Kubo may leave there without a pin. Blocks that a read has fetched do not count: they can be fetched again. */
import { commandIn, readUpload } from '../commands/read-call.ts'
import { readQuery, splitTarget } from '../http/target.ts'

/**
 * - `named`: blocks below the CIDs in its answer.
 * - `changes mfs`: it writes into MFS. Its answer may name CIDs too.
 * - `shows mfs`: nothing, but its answer may name CIDs in MFS.
 * - `unknown`: anything.
 */
export type Storing = 'named' | 'changes mfs' | 'shows mfs' | 'unknown'

/** An entry stands for its subcommands too, so those that have to do with blocks are listed one by one. */
const storeNothing: ReadonlySet<string> = new Set([
  ...['bitswap', 'bootstrap', 'cat', 'cid', 'commands', 'config', 'dht', 'diag', 'dns', 'get', 'id', 'key', 'log', 'ls', 'mount'],
  ...['multibase', 'name', 'p2p', 'ping', 'provide', 'pubsub', 'refs', 'resolve', 'routing', 'shutdown', 'stats', 'swarm', 'version'],
  ...['block/get', 'block/rm', 'block/stat', 'dag/export', 'dag/get', 'dag/resolve', 'dag/stat', 'files/read'],
  ...['filestore/dups', 'filestore/ls', 'filestore/verify', 'object/data', 'object/diff', 'object/get', 'object/links', 'object/stat'],
  ...['pin/add', 'pin/ls', 'pin/remote', 'pin/rm', 'pin/update', 'pin/verify'],
  ...['repo/gc', 'repo/ls', 'repo/stat', 'repo/verify', 'repo/version']
])
const changeMfs = ['chcid', 'chmod', 'cp', 'mkdir', 'mv', 'rm', 'touch', 'write'].map(name => `files/${name}`)
const known: ReadonlyMap<string, Storing> = new Map([
  ...['add', 'block/put', 'dag/put', 'object/new', 'object/patch', 'object/put'].map(name => [name, 'named'] as const),
  ...changeMfs.map(name => [name, 'changes mfs'] as const),
  ...['files/flush', 'files/ls', 'files/stat'].map(name => [name, 'shows mfs'] as const)
])

/** @param path of the request, decoded @returns `undefined` if the call stores nothing */
export function storingOf(target: string, path: string): Storing | undefined {
  if (!path.startsWith('/api/v0/')) return undefined
  const [first = '', second = ''] = path.slice('/api/v0/'.length).split('/', 2)
  const names = [first, `${first}/${second}`]
  if (names.some(name => storeNothing.has(name))) return undefined
  const isOnlyHashed = commandIn(path)?.name === 'add' && readUpload(target) === undefined
  if (isOnlyHashed) return undefined
  if (first === 'add' && addsToMfs(splitTarget(target).query)) return 'changes mfs'
  return names.map(name => known.get(name)).find(storing => storing !== undefined) ?? 'unknown'
}

export function addsToMfs(query: string): boolean {
  return readQuery(query).has('to-files')
}
