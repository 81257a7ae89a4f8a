/** Keeps callers from removing the pin request of the version that a name serves. */
import { currentVersion } from '../../../src/api/names.ts'
import { ClusterError, refused } from '../../../src/errors.ts'
import { isVersion, type PinRequest } from '../../../src/pin-requests.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { VersionHook } from '../../pins/pin-hooks.ts'
import type { Pinset } from '../../state/pinset.ts'
import { nameTable, versionKey } from './name-table.ts'

export function versionHook(pinset: Pick<Pinset, 'table' | 'index'>): VersionHook {
  return {
    requireNotServed(pin, removed) {
      const served = removed.find(request => isServed(pinset, pin, request))
      if (served) throw stillServed(served)
    },
    isListed: (before, request) => isListed(pinset, before, request)
  }
}

/** Whether a request is that of the version which a name serves. */
function isServed(pinset: Pick<Pinset, 'table' | 'index'>, pin: Pin, { key, name: label }: PinRequest): boolean {
  if (!isVersion({ key })) return false
  requireApplied(pin, pinset.index)
  const name = pinset.table(nameTable).byLabel(label)
  const current = name && currentVersion(name)
  return current?.cid === pin.cid && versionKey(label, current.number) === key
}

/**
 * Whether a name has the version of a request. The trash and imports also bring back requests of versions that were dropped.
 * @param pin as the caller has read it
 */
function isListed(
  pinset: Pick<Pinset, 'table' | 'index'>,
  pin: Pin | undefined,
  { cid, key }: { readonly cid: Cid; readonly key: string }
): boolean {
  if (pin !== undefined) requireApplied(pin, pinset.index)
  return Iterator.from(pinset.table(nameTable).all()).some(({ label, versions }) =>
    versions.some(one => one.cid === cid && versionKey(label, one.number) === key)
  )
}

/** A read can see a batch in the store just before the names in memory have it, and that batch may have changed a name. */
function requireApplied({ cid, version }: Pin, index: number): void {
  if (version > index) throw new ClusterError({ code: 'conflict' }, `pin ${cid} has been changed meanwhile`)
}

function stillServed({ name }: PinRequest): ClusterError {
  return refused(`this pin is the current version of the name ${name}: deploy another, roll back, or "flotilla name rm" it`)
}
