/** Options of the commands that create or change a name. */
import type { Argv } from 'yargs'
import { defaultKeep, type NameSettings, parseDomain, versionTextMax } from '../../../src/api/names.ts'
import { invalid } from '../../../src/errors.ts'
import { soleNameOf } from '../../../src/text/ipfs-path.ts'
import { pinOptionsOf } from '../pin/options.ts'

interface SettingsArguments {
  readonly domain?: readonly string[] | undefined
  readonly keep?: number | undefined
  readonly replicationMin?: number | undefined
  readonly replicationMax?: number | undefined
}

export const nameArgument = { type: 'string', demandOption: true, describe: 'Label of the name, such as books' } as const

export const messageOption = { type: 'string', alias: 'm', describe: 'A note for the history; only its first line is kept' } as const

export function withNameFlags<T>(parser: Argv<T>) {
  return parser
    .option('domain', { type: 'string', array: true, nargs: 1, describe: 'Serve it under this domain too; can be repeated' })
    .option('keep', { type: 'number', describe: `Number of versions to keep pinned (initially ${defaultKeep})` })
    .option('replication-min', { type: 'number', alias: 'rmin', describe: 'Minimum number of copies of new versions; -1 means every peer' })
    .option('replication-max', { type: 'number', alias: 'rmax', describe: 'Maximum number of copies of new versions; -1 means every peer' })
}

/** @throws ClusterError `invalid` */
export function settingsOf({ domain, keep, replicationMin, replicationMax }: SettingsArguments): NameSettings {
  pinOptionsOf({ replicationMin, replicationMax })
  return { domains: domainsOf(domain), keep: wholeNumber('--keep', keep), replicationMin, replicationMax }
}

/** @throws ClusterError `invalid` */
export function domainsOf(texts: readonly string[] | undefined): readonly string[] | undefined {
  return texts?.flatMap(text => text.split(',')).map(text => parseDomain(text.trim()))
}

/** @throws ClusterError `invalid` */
export function wholeNumber(option: string, value: number | undefined): number | undefined {
  if (value !== undefined && !(Number.isSafeInteger(value) && value >= 0)) throw invalid(`${option} takes a whole number, such as 5`)
  return value
}

/** An empty label mostly comes from an unset variable. @throws ClusterError `invalid` */
export function labelOf(text: string): string {
  const label = soleNameOf(text.trim()) ?? text.trim()
  if (label === '') throw invalid('the name is empty: expected a label such as books')
  return label
}

/** Scripts pass whole commit messages, which must not fail a deploy. */
export function versionMessageOf(text = ''): string {
  const [first = ''] = text.trim().split(/[\r\n]/, 1)
  const line = first.toWellFormed().replace(/\p{Cc}/gu, ' ')
  if (Buffer.byteLength(line) <= versionTextMax) return line
  const { read } = new TextEncoder().encodeInto(line, new Uint8Array(versionTextMax - Buffer.byteLength('…')))
  return `${line.slice(0, read)}…`
}
