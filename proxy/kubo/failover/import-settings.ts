/**
 * The settings by which a Kubo turns files into CIDs. For another Kubo to do the same, most of them become options of the call. Those of
 * {@link Layout} have no option, so they are compared.
 *
 * @see https://github.com/ipfs/kubo/blob/master/docs/config.md#import
 */
import { z } from 'zod'
import type { LeafFormat } from '../../../src/blocks/leaves.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { importDefaults, parseKuboSize } from '../../../src/kubo/import-settings.ts'
import { parseKuboFlag } from '../commands/call.ts'
import { changedQuery, readQuery } from '../http/target.ts'
import type { Upstream } from '../http/upstream.ts'

export const importSettings = z.object({
  CidVersion: z.number().nullish(),
  HashFunction: z.string().nullish(),
  UnixFSChunker: z.string().nullish(),
  UnixFSRawLeaves: z.boolean().nullish(),
  UnixFSDAGLayout: z.string().nullish(),
  UnixFSFileMaxLinks: z.number().nullish(),
  UnixFSDirectoryMaxLinks: z.number().nullish(),
  UnixFSHAMTDirectoryMaxFanout: z.number().nullish(),
  UnixFSHAMTDirectorySizeThreshold: z.union([z.string(), z.number()]).nullish(),
  UnixFSHAMTDirectorySizeEstimation: z.string().nullish(),
  UnixFSPBNodeFieldOrder: z.string().nullish()
})
export type ImportSettings = z.infer<typeof importSettings>

/** When a folder is sharded, and how a node is encoded. */
export const layout = z.object({ thresholdBytes: z.number(), estimation: z.string(), fieldOrder: z.string() })
export type Layout = z.infer<typeof layout>

const config = z.object({
  Import: importSettings.nullish(),
  Internal: z.object({ UnixFSShardingSizeThreshold: z.string().nullish() }).nullish()
})

/** Upper bounds for what a folder's node has besides names and CIDs. */
const overheadBytes = { folder: 64, link: 24 }
/** Bounds the memory of {@link unshardedFolders}. */
const foldersMax = 100_000

/** @returns `null` if Kubo does not reveal them @throws ClusterError `kubo_unreachable` */
export async function readImportSettings(kubo: Pick<Upstream, 'json'>, signal: AbortSignal): Promise<ImportSettings | null> {
  const shown = await kubo.json('config/show', { signal }).catch(error => (isFault(error, 'kubo_error') ? null : Promise.reject(error)))
  const { data } = config.safeParse(shown)
  if (data === undefined) return null
  // Kubo still accepts the former name of this setting.
  const threshold = data.Import?.UnixFSHAMTDirectorySizeThreshold ?? data.Internal?.UnixFSShardingSizeThreshold
  return { ...data.Import, UnixFSHAMTDirectorySizeThreshold: threshold }
}

/** The query of `add`, `block/put` or `dag/put`, with an option for everything that it leaves to the settings. */
export function withImportOptions(command: string, query: string, settings: ImportSettings): string {
  const values = readQuery(query)
  const text = (name: string): string | undefined => values.get(name)?.[0] || undefined
  const flag = (name: string): boolean | undefined => parseKuboFlag(values.get(name)?.[0])
  const hashOption = command === 'block/put' ? 'mhtype' : 'hash'
  const hash = text(hashOption) ?? settings.HashFunction ?? importDefaults.HashFunction
  if (command !== 'add') return changedQuery(query, [hashOption], [[hashOption, hash]])
  const version = text('cid-version') ?? settings.CidVersion ?? (hash.toLowerCase() === 'sha2-256' ? 0 : 1)
  const options = {
    hash,
    'cid-version': version,
    'raw-leaves': text('raw-leaves') ?? flag('raw-leaves') ?? settings.UnixFSRawLeaves ?? (Number(version) > 0 && !storesMetadata(values)),
    chunker: text('chunker') ?? text('s') ?? settings.UnixFSChunker ?? importDefaults.UnixFSChunker,
    trickle: text('trickle') ?? text('t') ?? flag('trickle') ?? flag('t') ?? settings.UnixFSDAGLayout === 'trickle',
    'max-file-links': text('max-file-links') ?? settings.UnixFSFileMaxLinks ?? importDefaults.UnixFSFileMaxLinks,
    'max-directory-links': text('max-directory-links') ?? settings.UnixFSDirectoryMaxLinks ?? importDefaults.UnixFSDirectoryMaxLinks,
    'max-hamt-fanout': text('max-hamt-fanout') ?? settings.UnixFSHAMTDirectoryMaxFanout ?? importDefaults.UnixFSHAMTDirectoryMaxFanout
  }
  const added = Object.entries(options).map(([name, value]) => [name, String(value)] as const)
  return changedQuery(query, [...Object.keys(options), 's', 't'], added)
}

/** How Kubo cuts the files of an `add` with this query. `undefined` if that is unknown, or takes more than cutting and SHA-256. */
export async function readLeafFormat(kubo: Pick<Upstream, 'json'>, query: string, signal: AbortSignal): Promise<LeafFormat | undefined> {
  const settings = await readImportSettings(kubo, signal)
  if (settings === null) return undefined
  const options = readQuery(withImportOptions('add', query, settings))
  const text = (name: string): string | undefined => options.get(name)?.[0]
  const chunkBytes = Number(/^size-(\d+)$/.exec(text('chunker') ?? '')?.[1])
  // Tiny chunks would cost a hash and a lookup for every few bytes, and Kubo refuses larger ones.
  const isUsualSize = chunkBytes >= 16 << 10 && chunkBytes <= 2 << 20
  if (!isUsualSize || text('hash')?.toLowerCase() !== 'sha2-256' || parseKuboFlag(text('nocopy'))) return undefined
  if (parseKuboFlag(text('raw-leaves'))) return { chunkBytes, kind: 'raw' }
  if (parseKuboFlag(text('trickle'))) return { chunkBytes, kind: 'trickle' }
  return { chunkBytes, kind: 'balanced', ...(storesMetadata(options) && { hasMetadata: true }) }
}

/** Whether an `add` stores the mode or the time of its files. */
function storesMetadata(options: ReturnType<typeof readQuery>): boolean {
  return ['mode', 'mtime'].some(name => parseKuboFlag(options.get(`preserve-${name}`)?.[0]) || Number(options.get(name)?.[0] ?? 0) !== 0)
}

export function layoutOf(settings: ImportSettings): Layout {
  return {
    thresholdBytes: parseKuboSize(String(settings.UnixFSHAMTDirectorySizeThreshold ?? importDefaults.UnixFSHAMTDirectorySizeThreshold)),
    estimation: settings.UnixFSHAMTDirectorySizeEstimation ?? importDefaults.UnixFSHAMTDirectorySizeEstimation,
    fieldOrder: settings.UnixFSPBNodeFieldOrder ?? importDefaults.UnixFSPBNodeFieldOrder
  }
}

/**
 * Two Kubos that shard folders by different rules still agree on those below both thresholds.
 * @returns a check for each entry that `add` names. It throws ClusterError `kubo_unreachable` once a folder may reach `thresholdBytes`
 */
export function unshardedFolders(thresholdBytes: number): (path: string, cid: string) => void {
  const sizes = new Map<string, number>()
  return (path, cid) => {
    const nameAt = path.lastIndexOf('/') + 1
    const folder = path.slice(0, nameAt)
    const bytes = (sizes.get(folder) ?? overheadBytes.folder) + Buffer.byteLength(path.slice(nameAt)) + cid.length + overheadBytes.link
    sizes.set(folder, bytes)
    if (bytes < thresholdBytes && sizes.size <= foldersMax) return
    const message =
      'the Kubo of this peer does not answer, and those of the other members could give a folder of this size another CID: try again later, or give all Kubos the same Import settings'
    throw new ClusterError({ code: 'kubo_unreachable' }, message)
  }
}
