/** Finds the CIDs in an answer of Kubo, in any of its encodings. It may also find one in a file name, and misses those in base 64. */
import { tryCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'

/** Shorter CIDs contain their block. */
const candidates = /[0-9A-Za-z]{40,}/g
/** More than a CID has with a digest of 128 bytes, in base 16. */
const lengthMax = 300

export function cidsIn(text: string): readonly Cid[] {
  return (text.match(candidates) ?? []).flatMap(word => (word.length <= lengthMax && tryCid(word)) || [])
}

/** As {@link cidsIn}, for an answer that comes in pieces. */
export class NamedCids {
  readonly #onCid: (cid: Cid) => void
  /** The letters and digits at the end of the last piece. */
  #tail = ''

  constructor(onCid: (cid: Cid) => void) {
    this.#onCid = onCid
  }

  read(bytes: Buffer): void {
    const text = this.#tail + bytes.toString('latin1')
    let end = text.length
    while (end > 0 && text.length - end <= lengthMax && /[0-9A-Za-z]/.test(text.charAt(end - 1))) end--
    this.#tail = text.slice(end)
    for (const cid of cidsIn(text.slice(0, end))) this.#onCid(cid)
  }

  end(): void {
    this.read(Buffer.from('\n'))
  }
}
