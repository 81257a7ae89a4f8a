/**
 * What a token may call through the IPFS proxy. This is an allowlist, so a command or option of a newer Kubo is refused until it has been
 * reviewed. Only a token that may administer has access to all of Kubo.
 */
import type { Caller } from '../../../src/api/cluster-api.ts'
import { allows } from '../../../src/api/rights.ts'
import { isAtLeast, recommendedKubo } from '../../../src/kubo/versions.ts'
import { tryPath } from '../../../src/text/ipfs-path.ts'
import { parseKuboFlag } from '../commands/call.ts'
import { isClusterOption } from '../commands/cluster-options.ts'
import { commandIn } from '../commands/read-call.ts'
import { table } from '../commands/table.ts'
import type { RequestHead } from '../http/head.ts'
import { isOfApi, readQuery, splitTarget } from '../http/target.ts'

/** Options that every command has. The `ipfs` program also sends those that are only for itself, such as `api`. */
const common = [
  ...['arg', 'encoding', 'enc', 'stream-channels', 'timeout', 'offline', 'local', 'L', 'cid-base', 'upgrade-cidv0-in-output', 'help', 'h'],
  ...['api', 'api-auth', 'repo-dir', 'config-file', 'config', 'c', 'debug', 'D', 'flotilla-wait']
]

/** Options that libraries send although the command does not have them. Kubo ignores them. */
const ignored: Readonly<Record<string, readonly string[]>> = {
  // kubo-rpc-client and ipfs-http-client put all of their own options into the query.
  '*': ['headers', 'verbose', 'preload'],
  add: ['block-write-concurrency', 'file-import-concurrency', 'enable-sharding-experiment', 'shard-split-threshold'],
  'block/get': ['path', 'local-resolve'],
  'block/put': ['version'],
  'dag/resolve': ['path'],
  // From go-ipfs-api.
  get: ['create'],
  id: ['peer-id'],
  // `format` and `input-enc` come from py-ipfs-http-client.
  'dag/put': ['version', 'format', 'input-enc'],
  // From Kubo's own client for Go.
  ls: ['resolve-size']
}

/** Commands that pass to Kubo and only read content whose CID or path the client knows, with their options. */
export const readable: Readonly<Record<string, readonly string[]>> = {
  cat: ['offset', 'o', 'length', 'l', 'progress', 'p'],
  get: ['output', 'o', 'archive', 'a', 'compress', 'C', 'compression-level', 'l', 'progress', 'p'],
  ls: ['headers', 'v', 'resolve-type', 'size', 'stream', 's', 'long', 'l', 'human', 'H', 'sort-size', 'S'],
  refs: ['format', 'edges', 'e', 'unique', 'u', 'recursive', 'r', 'max-depth'],
  resolve: ['recursive', 'r', 'dht-record-count', 'dhtrc', 'dht-timeout', 'dhtt'],
  'name/resolve': ['recursive', 'r', 'nocache', 'n', 'stream', 's', 'dht-record-count', 'dhtrc', 'dht-timeout', 'dhtt'],
  'block/get': [],
  'block/stat': [],
  'dag/get': ['output-codec'],
  'dag/export': ['progress', 'p', 'local-only'],
  'dag/resolve': [],
  'dag/stat': ['progress', 'p'],
  'files/stat': ['format', 'hash', 'size'],
  id: ['format', 'f', 'peerid-base'],
  version: ['number', 'n', 'commit', 'repo', 'all'],
  commands: ['flags', 'f']
}

/**
 * Why a token may not make this request.
 * @param path decoded; `undefined` if it cannot be decoded
 * @param kuboVersion `null` if it is not known
 * @returns `undefined` if it may
 */
export function tokenRefusal(
  { author, may, prefix }: Pick<Caller, 'author' | 'may' | 'prefix'>,
  head: RequestHead,
  path: string | undefined,
  kuboVersion: string | null
) {
  if (may === 'administer') return undefined
  const refused = `the token ${author.name} does not allow`
  if (head.method !== 'POST' || path === undefined || !isOfApi(head.target)) return `${refused} this request`
  const name = path.slice('/api/v0/'.length)
  const known = commandIn(path)
  // Such a secret has no prefix and no quota, so it is not for a customer.
  const wayIn = prefix === '' ? `: use a secret that flotilla.door_access allows ${path}, as in docs/applications.md` : ''
  if (known !== undefined) {
    const { command } = known
    if (!allows(may, command.right) || (prefix !== '' && !command.isAllowedWithPrefix))
      return `${refused} ${known.name}${command.right === 'administer' ? wayIn : ''}`
    if (command.arguments !== 'files') return undefined
  } else if (!Object.hasOwn(readable, name) || readsMfs(name, head.target)) return `${refused} ${name}${wayIn}`
  const option = unlistedOption(known?.name ?? name, head.target)
  if (option !== undefined) return `${refused} the option ${option}${wayIn}`
  const harm = prefix === '' ? undefined : harmToOthers(name, head.target, kuboVersion)
  return harm && `${refused} ${harm}`
}

/** `files/stat` looks in MFS for every argument that is no IPFS path. Before Kubo 0.43 that includes those below `/ipld/` and `/ipns/`. */
export function readsMfs(name: string, target: string): boolean {
  if (name !== 'files/stat') return false
  const [path = '', ...others] = readQuery(splitTarget(target).query).get('arg') ?? []
  return others.length > 0 || tryPath(path, { bare: 'none' })?.namespace !== 'ipfs'
}

/** The part of a customer's request that could harm the other customers, with the reason. */
function harmToOthers(name: string, target: string, kuboVersion: string | null): string | undefined {
  if (name === 'dag/export' && isAtLeast(kuboVersion, recommendedKubo) === false)
    return `dag/export, which can crash a Kubo before ${recommendedKubo}: ask the operator to upgrade it, or ask a gateway for ?format=car`
  const bigBlockFlags = readQuery(splitTarget(target).query).get('allow-big-block') ?? []
  if (bigBlockFlags.some(value => parseKuboFlag(value) !== false))
    return 'the option allow-big-block, because other nodes cannot fetch such a block: add the data as a file'
  return undefined
}

/**
 * The first option of a request that is not known to be harmless.
 * @param name an upload of the table, or one of {@link readable}
 */
export function unlistedOption(name: string, target: string): string | undefined {
  const command = table[name]
  const upload = command?.arguments === 'files' ? command : undefined
  const lists = [common, readable[name], upload && Object.keys(upload.options), upload?.kuboOptions, ignored['*'], ignored[name]]
  for (const [option, values] of readQuery(splitTarget(target).query)) {
    if (name === 'add' && isClusterOption(option)) continue
    const isOff = upload?.offFlags?.includes(option) && values.every(value => parseKuboFlag(value) === false)
    if (!isOff && !lists.some(list => list?.includes(option))) return option
  }
  return undefined
}
