/**
 * Reads and writes CARs of version 1. `@ipld/car` neither limits the length of a section nor hashes, so it gets only sections that
 * `sections.ts` has cut out, and the caller verifies the blocks.
 *
 * @see https://ipld.io/specs/transport/car/carv1/
 */
import { bytesReader, readHeader } from '@ipld/car/decoder'
import { encode, Tagged } from 'cborg'
import { invalid } from '../errors.ts'
import { cidBytes } from '../text/codec.ts'
import type { Cid } from '../types.ts'
import { emptyCid } from './cids.ts'
import { type Allocate, blockOfSection, type Chunks, framed, SectionReader } from './sections.ts'
import type { Block } from './types.ts'

export interface CarBlock extends Block {
  /** Where the bytes of the block begin in the CAR. */
  readonly offset: number
}

/**
 * The blocks of a CAR, not verified. Its end says nothing about whether a DAG is whole.
 * @throws ClusterError `invalid` at the first section that is malformed, too large or cut off, after the blocks before it
 */
export async function* readCar(chunks: Chunks, allocate?: Allocate): AsyncGenerator<CarBlock, void, undefined> {
  const reader = new SectionReader(allocate)
  let hasHeader = false
  for await (const chunk of chunks) {
    for (const section of reader.push(chunk)) {
      if (hasHeader) {
        const { cid, bytes } = blockOfSection(section)
        yield { cid, bytes, offset: reader.position - bytes.length }
      } else await checkHeader(section)
      hasHeader = true
    }
  }
  if (!hasHeader || !reader.isBetweenSections) throw invalid('the CAR is cut off')
}

/** The beginning of a CAR. Each block follows as its `sectionHead` and its bytes. @param root some readers refuse a CAR without one */
export function carHeader(root: Cid = emptyCid): Uint8Array {
  return framed(encode({ roots: [cborLink(root)], version: 1 }))
}

/** A link for `cborg` to encode: in dag-cbor a CID has tag 42, and begins with a zero byte. */
export function cborLink(cid: Cid): Tagged {
  const bytes = cidBytes(cid)
  const link = new Uint8Array(1 + bytes.length)
  link.set(bytes, 1)
  return new Tagged(42, link)
}

async function checkHeader(section: Uint8Array): Promise<void> {
  try {
    await readHeader(bytesReader(framed(section)), 1)
  } catch (error) {
    throw invalid('the data is not a CAR of version 1', error)
  }
}
