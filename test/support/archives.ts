/** CAR files for the tests of uploads. */
import { encode } from 'cborg'
import { cborLink } from '../../src/blocks/car.ts'
import { framed } from '../../src/blocks/sections.ts'
import type { Cid } from '../../src/types.ts'

/** The header of an archive, without blocks. */
export function archiveOf(...roots: readonly Cid[]): Buffer<ArrayBuffer> {
  return Buffer.from(framed(encode({ roots: roots.map(cborLink), version: 1 })))
}
