/** One call of a command: its arguments and options, parsed as Kubo parses them, with Kubo's error messages. */
import { tryParse } from '../../../src/errors.ts'
import { parseGoDuration } from '../../../src/text/codec.ts'
import type { RequestHead } from '../http/head.ts'
import { readQuery, splitTarget } from '../http/target.ts'
import { type CidBase, isBaseName } from './cid-text.ts'

/** Encodings of the answer that the proxy can write. Kubo refuses all others. */
export type Format = 'json' | 'text' | 'xml'

type Kind = 'flag' | 'text'
/** By long name; the short names follow the kind. */
export type Options = Readonly<Record<string, readonly [kind: Kind, ...shortNames: string[]]>>

export interface Call {
  /** The command as the table names it, such as `pin/add`. */
  readonly name: string
  /** Arguments from the path and then from the query. A body may hold more. */
  readonly args: readonly string[]
  /** The path and the query as they were sent, without the question mark. */
  readonly path: string
  readonly query: string
  readonly format: Format
  /** Base of CIDs in the answer; `null` if each keeps its own. */
  readonly cidBase: CidBase | null
  /** `null` if the client set no limit. */
  readonly timeoutMs: number | null
  readonly isOffline: boolean
  /** The value of an option under its long name, or `fallback` if the call does not have it. */
  flag(name: string, fallback: boolean): boolean
  text(name: string): string | undefined
}

/** Options that every command has. */
const commonOptions: Options = {
  encoding: ['text', 'enc'],
  'stream-channels': ['flag'],
  timeout: ['text'],
  offline: ['flag'],
  local: ['flag', 'L'],
  'cid-base': ['text'],
  'upgrade-cidv0-in-output': ['flag'],
  debug: ['flag', 'D'],
  help: ['flag'],
  h: ['flag'],
  // Kubo ignores options that it does not know, so a client may send this one to any Kubo.
  'flotilla-wait': ['text']
}

/** Every name of every option, long and short, with its long name and its kind. */
export type OptionNames = ReadonlyMap<string, { readonly long: string; readonly isFlag: boolean }>

/** @param options those of one command; the common ones are added */
export function optionNames(options: Options): OptionNames {
  const names = Object.entries({ ...commonOptions, ...options }).flatMap(([long, [kind, ...shorts]]) =>
    [long, ...shorts].map(name => [name, { long, isFlag: kind === 'flag' }] as const)
  )
  return new Map(names)
}

/** Prefix of one error message. Kubo checks the encoding last, after it has set the `Server` header. */
export const invalidEncoding = 'invalid encoding: '

type Route = Pick<Call, 'name' | 'args' | 'path' | 'query'>

/** @returns the reason if an option cannot be read */
export function callOf(route: Route, values: ReadonlyMap<string, readonly string[]>, names: OptionNames): Call | string {
  const options = readOptions(values, names)
  if (typeof options === 'string') return options
  const format = formatOf(options.get('encoding'))
  if (format === undefined) return `${invalidEncoding}${options.get('encoding')}`
  const timeoutMs = timeoutOf(options.get('timeout'))
  if (timeoutMs === undefined) return `invalid timeout: ${options.get('timeout')}`
  const flag = (name: string, fallback: boolean) => parseKuboFlag(options.get(name)) ?? fallback
  const cidBase = cidBaseOf(options.get('cid-base'), parseKuboFlag(options.get('upgrade-cidv0-in-output')))
  if (cidBase !== null && !isBaseName(cidBase.name)) return `unsupported multibase encoding: ${cidBase.name}`
  return {
    ...route,
    format,
    cidBase,
    timeoutMs,
    isOffline: flag('offline', false) || flag('local', false),
    flag,
    text: name => options.get(name)
  }
}

/** Values by long name, or the reason why they cannot be read. */
function readOptions(values: ReadonlyMap<string, readonly string[]>, names: OptionNames): ReadonlyMap<string, string> | string {
  const read = new Map<string, string>()
  for (const [name, given] of values) {
    const option = names.get(name)
    const [value] = given
    if (option === undefined || value === undefined) continue
    const { long, isFlag } = option
    if (isFlag && given.length === 1 && parseKuboFlag(value) === undefined)
      return `could not convert value "${value}" to type "bool" (for option "-${long}")`
    // Of a long and a short name that disagree, Kubo takes one at random.
    const other = read.get(long)
    const isConsistent = other === undefined || (isFlag ? parseKuboFlag(other) === parseKuboFlag(value) : other === value)
    const all = isConsistent ? given : [other, ...given]
    if (all.length > 1) return `expected key ${long} to have only a single value, received [${all.join(' ')}]`
    read.set(long, value)
  }
  return read
}

/** A flag without a value is on. `undefined` if Kubo cannot read the value. */
export function parseKuboFlag(value: string | undefined): boolean | undefined {
  if (value === undefined) return undefined
  if (/^(|1|t|true)$/i.test(value)) return true
  return /^(0|f|false)$/i.test(value) ? false : undefined
}

function formatOf(encoding = 'json'): Format | undefined {
  if (encoding === 'textnl') return 'text'
  return encoding === 'json' || encoding === 'text' || encoding === 'xml' ? encoding : undefined
}

/** `undefined` if Kubo cannot read it: Kubo then answers without running the command. */
function timeoutOf(timeout: string | undefined): number | null | undefined {
  return timeout === undefined ? null : tryParse(() => Math.max(0, parseGoDuration(timeout)))
}

/** As Kubo's `GetCidEncoder`. */
function cidBaseOf(name: string | undefined, upgrades: boolean | undefined): CidBase | null {
  if (name === undefined || name === '') return upgrades ? { name: 'base32', upgrades } : null
  return { name, upgrades: upgrades ?? (name !== 'base58btc' && name !== 'z') }
}

/** The `timeout` of a request that passes to a Kubo. `null` if it has none, or one that Kubo will refuse. */
export function timeoutMsOf({ target }: RequestHead): number | null {
  return timeoutOf(readQuery(splitTarget(target).query).get('timeout')?.[0]) ?? null
}

/** Kubo's message when a `timeout` is over. */
export const deadlineExceeded = 'context deadline exceeded'
