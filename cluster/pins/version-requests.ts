/** The pin requests of names: one for each kept version, and temporary ones for uploads. Both are named after the label. */
import { createHash } from 'node:crypto'
import { currentVersion } from '../../src/content/versioned-names.ts'
import { ClusterError, refused } from '../../src/errors.ts'
import { type PinRequest, versionKeyPrefix } from '../../src/pin-requests.ts'
import type { Pin } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Edit } from './request-edits.ts'

/** Derived, so that the pins of an export fit the names of a backup. */
export function versionKey(label: string, number: number): string {
  return `${versionKeyPrefix}${number}-${createHash('sha256').update(label).digest('hex').slice(0, 16)}`
}

/** Whether a request is that of the version which a name serves. */
export function isServed(
  { names, index }: Pick<Pinset, 'names' | 'index'>,
  { cid, version }: Pin,
  { key, name: label }: PinRequest
): boolean {
  if (!key.startsWith(versionKeyPrefix)) return false
  // A read can see a batch in the store just before the names in memory have it, and that batch may have made this version current.
  if (version > index) throw new ClusterError({ code: 'conflict' }, `pin ${cid} has been changed meanwhile`)
  const name = names.byLabel(label)
  const current = name && currentVersion(name)
  return current?.cid === cid && versionKey(label, current.number) === key
}

/**
 * A removal without the requests of current versions, so that a script which unpins its own request still succeeds.
 * @throws ClusterError `refused` if it has no others
 */
export function sparing(edit: Edit, isSpared: (request: PinRequest) => boolean): Edit {
  const spared = edit.removed.filter(isSpared)
  if (spared[0] === undefined) return edit
  if (spared.length === edit.removed.length) throw stillServed(spared[0])
  return { requests: [...edit.requests, ...spared], removed: edit.removed.filter(request => !spared.includes(request)) }
}

export function stillServed({ name }: PinRequest): ClusterError {
  return refused(`this pin is the current version of the name ${name}: deploy another, roll back, or "flotilla name rm" it`)
}
