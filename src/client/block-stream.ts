/**
 * Blocks on their way between a client and a peer, or between members: the sections of a CAR, without its header. A section with the CID
 * `bafkqaaa` is a note in JSON. The last note marks the end, or has the error, so a stream that is cut off never passes as complete.
 */

import { faultFromHeader, faultToHeader } from '../api/json/fault.ts'
import { type Codec, type Json, objectOf } from '../api/json/fields.ts'
import { emptyCid } from '../blocks/cids.ts'
import { type Allocate, blockOfSection, type Chunks, SectionReader, sectionHead } from '../blocks/sections.ts'
import type { Block } from '../blocks/types.ts'
import { ClusterError, invalid, messageOf, tryParse } from '../errors.ts'
import { utf8Bytes } from '../text/bytes.ts'

export const blockStreamType = 'application/vnd.flotilla.blocks'

/** Small items are joined into chunks of this size, unless they come slowly. Larger blocks are passed on without a copy. */
const chunkBytes = 64 << 10
const chunkMs = 1_000

/**
 * An error before the first item is thrown, so that a server can answer with a status. A later one ends the stream as a note.
 * @param options.isErrorNoted so does an early one
 */
export async function* encodeBlocks<Note extends object>(
  items: AsyncIterable<Block | Note> | Iterable<Block | Note>,
  notes: Pick<Codec<Note, Json>, 'write'>,
  { isErrorNoted = false } = {}
): AsyncGenerator<Uint8Array, void, undefined> {
  const pending = new Pending()
  let end: Json = { end: true }
  let hasBegun = isErrorNoted
  try {
    for await (const item of items) {
      hasBegun = true
      const block = 'bytes' in item ? item : noteBlock(notes.write(item))
      pending.add(sectionHead(block))
      const isLarge = block.bytes.length >= chunkBytes
      if (!isLarge) pending.add(block.bytes)
      if (isLarge || pending.isDue) yield pending.take()
      if (isLarge) yield block.bytes
    }
  } catch (error) {
    if (!hasBegun || !(error instanceof ClusterError)) throw error
    end = { end: true, error: messageOf(error), fault: faultToHeader(error.fault) }
  }
  const last = noteBlock(end)
  pending.add(sectionHead(last))
  pending.add(last.bytes)
  yield pending.take()
}

/** The blocks are not verified. @throws ClusterError the one that ends the stream; `invalid` if it is malformed or cut off */
export async function* decodeBlocks<Note>(
  chunks: Chunks,
  notes: Pick<Codec<Note>, 'read'>,
  allocate?: Allocate
): AsyncGenerator<Block | Note, void, undefined> {
  let end: EndOfBlocks | undefined
  // Read beyond the last note, so that the connection can be used again.
  for await (const item of decodeSeries(chunks, notes, allocate)) {
    if (end !== undefined) throw invalid('the stream of blocks goes on after its end')
    if (item instanceof EndOfBlocks) end = item
    else yield item
  }
  if (end === undefined) throw invalid('the stream of blocks is cut off')
  end.throwIfFailed()
}

/** Like {@link decodeBlocks}, for streams of blocks that follow each other on one connection. The caller checks their ends. */
export async function* decodeSeries<Note>(
  chunks: Chunks,
  notes: Pick<Codec<Note>, 'read'>,
  allocate?: Allocate
): AsyncGenerator<Block | Note | EndOfBlocks, void, undefined> {
  const reader = new SectionReader(allocate)
  for await (const chunk of chunks) {
    for (const section of reader.push(chunk)) {
      const block = blockOfSection(section)
      const note = block.cid === emptyCid ? noteOf(block) : undefined
      if (note === undefined) yield block
      else yield note.end === true ? new EndOfBlocks(note) : notes.read(note, 'note')
    }
  }
}

/** The last note of a stream. */
export class EndOfBlocks {
  readonly #note: Json

  constructor(note: Json) {
    this.#note = note
  }

  throwIfFailed(): void {
    const { error, fault } = this.#note
    if (error !== undefined) throw new ClusterError(faultFromHeader(String(fault)) ?? { code: 'refused' }, String(error))
  }
}

function noteBlock(note: Json): Block {
  return { cid: emptyCid, bytes: utf8Bytes(JSON.stringify(note)) }
}

function noteOf({ bytes }: Block): Json {
  const json = tryParse((): unknown => JSON.parse(new TextDecoder().decode(bytes)))
  return objectOf(json, 'note')
}

class Pending {
  #parts: Uint8Array[] = []
  #bytes = 0
  #takenAtMs = performance.now()

  get isDue(): boolean {
    return this.#bytes >= chunkBytes || performance.now() - this.#takenAtMs >= chunkMs
  }

  add(part: Uint8Array): void {
    this.#parts.push(part)
    this.#bytes += part.length
  }

  take(): Uint8Array {
    const chunk = new Uint8Array(this.#bytes)
    let at = 0
    for (const part of this.#parts.splice(0)) {
      chunk.set(part, at)
      at += part.length
    }
    this.#bytes = 0
    this.#takenAtMs = performance.now()
    return chunk
  }
}
