/**
 * The settings of Kubo that decide which CID a file gets.
 *
 * @see https://github.com/ipfs/kubo/blob/master/docs/config.md#import
 */
import { settingOf } from './recommended-settings.ts'
import { isAtLeast } from './versions.ts'

export type ImportValue = string | number | boolean
/** Values by their full keys. A key that is not set is absent. */
export type ImportValues = Readonly<Record<string, ImportValue>>

/** Kubo's defaults, which are the same in all supported versions. Other settings can change those of the CID version and of raw leaves. */
export const importDefaults = {
  CidVersion: 0,
  HashFunction: 'sha2-256',
  UnixFSChunker: 'size-262144',
  UnixFSRawLeaves: false,
  UnixFSFileMaxLinks: 174,
  UnixFSDirectoryMaxLinks: 0,
  UnixFSHAMTDirectoryMaxFanout: 256,
  UnixFSHAMTDirectorySizeThreshold: '256KiB',
  UnixFSHAMTDirectorySizeEstimation: 'links',
  UnixFSDAGLayout: 'balanced',
  UnixFSPBNodeFieldOrder: 'links-first'
} as const

export const rawLeavesKey = 'Import.UnixFSRawLeaves'
/** The former name of the threshold. Kubo still accepts it, but does not start if both are set. */
const formerThresholdKey = 'Internal.UnixFSShardingSizeThreshold'

/** The first version that knows each key. Earlier ones ignore it. */
const firstVersions: Readonly<Record<string, string>> = {
  [formerThresholdKey]: '0.11.0',
  'Import.CidVersion': '0.29.0',
  'Import.HashFunction': '0.29.0',
  'Import.UnixFSChunker': '0.29.0',
  [rawLeavesKey]: '0.29.0',
  'Import.UnixFSFileMaxLinks': '0.35.0',
  'Import.UnixFSDirectoryMaxLinks': '0.35.0',
  'Import.UnixFSHAMTDirectoryMaxFanout': '0.35.0',
  'Import.UnixFSHAMTDirectorySizeThreshold': '0.35.0',
  'Import.UnixFSHAMTDirectorySizeEstimation': '0.40.0',
  'Import.UnixFSDAGLayout': '0.40.0',
  'Import.UnixFSPBNodeFieldOrder': '0.43.1'
} satisfies Record<`Import.${keyof typeof importDefaults}` | typeof formerThresholdKey, string>

export const importKeys: readonly string[] = Object.keys(firstVersions)

/** A Kubo that does not tell its version is taken for a recent one. */
export function knowsImportKey(version: string | null, key: string): boolean {
  return isAtLeast(version, firstVersions[key] ?? '') !== false
}

/** What a configuration sets, as far as a Kubo of this version knows the keys. */
export function importValuesIn(config: object, version: string | null): ImportValues {
  const values: Record<string, ImportValue> = {}
  for (const key of importKeys) {
    const value = knowsImportKey(version, key) ? settingOf(config, key) : undefined
    if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') values[key] = value
  }
  return values
}

/** The value of every `Import` key for an upload without options, in one spelling. */
export function effectiveImportValues(values: ImportValues): ImportValues {
  const hash = String(values['Import.HashFunction'] ?? importDefaults.HashFunction).toLowerCase()
  const version = values['Import.CidVersion'] ?? (hash === importDefaults.HashFunction ? importDefaults.CidVersion : 1)
  const threshold = values['Import.UnixFSHAMTDirectorySizeThreshold'] ?? values[formerThresholdKey]
  return {
    ...Object.fromEntries(Object.entries(importDefaults).map(([name, value]) => [`Import.${name}`, values[`Import.${name}`] ?? value])),
    'Import.HashFunction': hash,
    'Import.CidVersion': version,
    [rawLeavesKey]: values[rawLeavesKey] ?? version !== 0,
    'Import.UnixFSHAMTDirectorySizeThreshold': parseKuboSize(String(threshold ?? importDefaults.UnixFSHAMTDirectorySizeThreshold))
  }
}

/** A size as Kubo reads it, such as `256KiB` or `1 MB`. Kubo does not start with any other text. */
export function parseKuboSize(size: string): number {
  const [, digits = '0', prefix = '', binary] = /^([\d.]+)\s*(?:([kmgtpe])(i)?)?/.exec(size.toLowerCase().replaceAll(',', '')) ?? []
  return Math.floor(Number(digits) * (binary ? 1_024 : 1_000) ** ' kmgtpe'.indexOf(prefix))
}
