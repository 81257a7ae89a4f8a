/** Writes CIDs in the base that the client asked for with the options `cid-base` and `upgrade-cidv0-in-output`. */
import type { MultibaseEncoder } from 'multiformats/bases/interface'
import { bases } from 'multiformats/basics'
import { CID } from 'multiformats/cid'
import type { Cid } from '../../../src/types.ts'

export interface CidBase {
  /** A name that {@link isBaseName} accepts. */
  readonly name: string
  /** Whether a CID of version 0 becomes version 1. Otherwise it stays as it is, because it has only one base. */
  readonly upgrades: boolean
}

/** By name, and by prefix: Kubo takes both. */
const encoders = new Map<string, MultibaseEncoder<string>>(
  Object.values(bases).flatMap(({ name, prefix, encoder }) => [name, prefix].map(key => [key, encoder] as const))
)

export function isBaseName(name: string): boolean {
  return encoders.has(name)
}

/** @param base `null` keeps the CID as it is */
export function cidText(cid: Cid, base: CidBase | null): string {
  const encoder = base === null ? undefined : encoders.get(base.name)
  if (encoder === undefined) return cid
  const parsed = CID.parse(cid)
  return parsed.version === 0 && !base?.upgrades ? cid : parsed.toV1().toString(encoder)
}
