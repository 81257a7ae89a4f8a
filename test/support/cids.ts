/** CIDs for tests. */
import { createHash } from 'node:crypto'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import { Recent } from '../../src/runtime/recent.ts'
import { cidOf } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'

const seeds = new Recent<Cid, number | string>(10_000)

/** A CID that carries its content, so that every Kubo can pin it at once. */
export function inline(text: string): Cid {
  return cidOf(CID.create(1, 0x55, create(0, new TextEncoder().encode(text))))
}

/** A CID of content that does not exist. The same seed always gives the same CID. */
export function testCid(seed: number | string): Cid {
  const digest = createHash('sha256').update(String(seed)).digest()
  const cid = cidOf(CID.createV1(0x55, create(0x12, digest)))
  seeds.set(cid, seed)
  return cid
}

/** The bytes that have this hash, if it is one of the latest results of {@link testCid}. */
export function bytesOfTestCid(cid: Cid): Uint8Array | undefined {
  const seed = seeds.get(cid)
  return seed === undefined ? undefined : Buffer.from(String(seed))
}
