/** The settings that `flotilla config` can set for the whole cluster. `cli/daemon/policy-settings.ts` gives each its key of `service.json`. */
import { type ClusterError, invalid } from './errors.ts'
import type { Secret } from './secret.ts'

export interface Policy {
  readonly replicationMin: number
  readonly replicationMax: number
  readonly isRepinningDisabled: boolean
  readonly allocateBy: readonly string[]
  readonly spreadsOlderPins: boolean
  readonly autoBalance: boolean | 'if-new'
  readonly isTokenRequired: boolean
  readonly admission: 'secret' | 'invitation'
  readonly demotesSilentVoters: boolean
  readonly pinWait: 'committed' | 'min' | 'available' | 'all'
  readonly repinDelayMs: number
  readonly unpinDelayMs: number
  readonly scrubIntervalMs: number
}

/** The values that are set for the cluster now. Each wins over the file of a peer. */
export type AgreedPolicy = () => Partial<Policy>

/** What a peer's own configuration says about policy and logins. */
export interface PolicySettings {
  readonly keys: PolicyKeys
  /** These keys are read only at the start, so they cannot be set for the cluster. Members still compare them. */
  readonly comparedKeys: readonly PolicyKey<unknown>[]
  /** All logins of each open port as one text, or `null` if it has none. */
  readonly logins: Readonly<Partial<Record<'rest' | 'pinning' | 'gateway' | 'proxy', Secret<string> | null>>>
  /** The login that the REST API asks of a caller without a token, apart from `require_token`. */
  readonly restLogin: 'none' | 'password' | 'impossible'
}

export type PolicyKeys = { readonly [Name in keyof Policy]: PolicyKey<Policy[Name]> }

export interface PolicyKey<T> {
  readonly path: string
  /** The checks of `service.json`, see `cli/config/kinds.ts`. */
  readonly kind: { readonly expected: string; fromText(text: string): T | undefined; doubt?(value: T): string | undefined }
  toText(value: T): string
  readonly default: T
  /** The value that applies on this peer while none is agreed. */
  readonly own: T
  readonly source: 'variable' | 'file' | 'default'
}

export const expectedFactors = 'both -1, or a minimum of 1 or more with a maximum that is -1 or not below it'

export function areValidFactors(min: number, max: number): boolean {
  return min === -1 ? max === -1 : min >= 1 && (max === -1 || min <= max)
}

/** Tags in `allocate_by`. Free space is always used, and other metrics never. */
export function tagsIn(metrics: readonly string[]): readonly string[] {
  return metrics.flatMap(metric => (metric.startsWith('tag:') ? [metric.slice('tag:'.length)] : []))
}

/** A key may be given with its section or without it. */
export function isNameOfKey(name: string, path: string): boolean {
  return path === name || path.endsWith(`.${name}`)
}

export function unknownKey(name: string): ClusterError {
  const advice = '"flotilla config ls" lists those, and the others belong in service.json'
  return invalid(`${JSON.stringify(name.slice(0, 100))} is not a key that can be set for the whole cluster: ${advice}`)
}
