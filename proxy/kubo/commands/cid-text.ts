/** Writes CIDs in the base that the client asked for with the options `cid-base` and `upgrade-cidv0-in-output`. */
import type { MultibaseEncoder } from 'multiformats/bases/interface'
import { bases } from 'multiformats/basics'
import { CID } from 'multiformats/cid'
import type { Cid } from '../../../src/types.ts'

/** By name, and by prefix: Kubo takes both. */
const encoders = new Map<string, MultibaseEncoder<string>>(
  Object.values(bases).flatMap(({ name, prefix, encoder }) => [name, prefix].map(key => [key, encoder] as const))
)

export function isBaseName(name: string): boolean {
  return encoders.has(name)
}

/** @param base a name that {@link isBaseName} accepts, or `null` to keep the CID as it is. A CID of version 0 becomes version 1. */
export function cidText(cid: Cid, base: string | null): string {
  const encoder = base === null ? undefined : encoders.get(base)
  return encoder === undefined ? cid : CID.parse(cid).toV1().toString(encoder)
}
