/** Checks a change of the agreed settings, and applies it to the stored ones. */
import type { ConfigEdit } from '../../../src/api/config.ts'
import { invalid } from '../../../src/errors.ts'
import { areValidFactors, expectedFactors, isNameOfKey, type PolicyKey, type PolicyKeys, unknownKey } from '../../../src/policy.ts'
import type { StoredConfig } from './config-table.ts'

export interface KeyChange {
  readonly path: string
  /** The canonical text of the value. `undefined` unsets the key. */
  readonly text: string | undefined
  /** A sentence about a valid value that probably does not do what its author wanted. */
  readonly doubt?: string | undefined
}

/** @throws ClusterError `invalid` */
export function keyChangesOf({ set = {}, unset = [] }: ConfigEdit, keys: PolicyKeys, stored: StoredConfig): readonly KeyChange[] {
  // A key that a later version has set can be unset here too.
  const pathOf = (name: string): string => Object.keys(stored).find(path => isNameOfKey(name, path)) ?? keyNamed(name, keys).path
  const changes: readonly KeyChange[] = [
    ...Object.entries(set).map(([name, text]) => checkedValue(keyNamed(name, keys), text)),
    ...unset.map(name => ({ path: pathOf(name), text: undefined }))
  ]
  if (changes.length === 0) throw invalid('nothing to change: give a key to set or to unset')
  const repeated = changes.find(({ path }, at) => changes.findIndex(other => other.path === path) !== at)
  if (repeated !== undefined) throw invalid(`${repeated.path} is given twice: give each key once`)
  return changes
}

/** @throws ClusterError `invalid` if the values do not fit together */
export function withChanges(before: StoredConfig, changes: readonly KeyChange[], keys: PolicyKeys): StoredConfig {
  const after = { ...before }
  for (const { path, text } of changes) {
    if (text === undefined) delete after[path]
    else after[path] = text
  }
  requireValidFactors(after, keys)
  return after
}

export function describeChange({ path, text }: KeyChange, before: StoredConfig): string {
  const was = before[path] === undefined ? '' : ` (it was ${before[path]})`
  return `${path} was ${text === undefined ? 'unset' : `set to ${text}`}${was}`
}

function keyNamed(name: string, keys: PolicyKeys): PolicyKey<unknown> {
  const all = Object.values<PolicyKey<unknown>>(keys)
  const key = all.find(({ path }) => isNameOfKey(name, path))
  if (key === undefined) throw unknownKey(name)
  return key
}

function checkedValue({ path, kind, toText }: PolicyKey<unknown>, text: string): KeyChange {
  if (text.trim() === '') throw invalid(`${path} has no value, expected ${kind.expected}. "flotilla config unset" removes a key`)
  const value = kind.fromText(text)
  if (value === undefined) throw invalid(`${path} is ${JSON.stringify(text.slice(0, 100))}, expected ${kind.expected}`)
  const doubt = kind.doubt?.(value)
  return { path, text: toText(value), doubt: doubt && `${path} has ${doubt}.` }
}

function requireValidFactors(stored: StoredConfig, { replicationMin: least, replicationMax: most }: PolicyKeys): void {
  const [min, max] = [stored[least.path], stored[most.path]]
  if (min === undefined && max === undefined) return
  if (min === undefined || max === undefined)
    throw invalid(`give both ${least.path} and ${most.path}: one alone might not fit the other in the file of some peer`)
  if (!areValidFactors(Number(min), Number(max)))
    throw invalid(`${least.path} would be ${min} and ${most.path} ${max}, expected ${expectedFactors}`)
}
