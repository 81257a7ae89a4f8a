/** Finds pins by the beginning of their CID. Keys are sorted by CID bytes, so CIDs whose texts begin alike are one range of keys. */
import { base32 } from 'multiformats/bases/base32'
import { base58btc } from 'multiformats/bases/base58'
import { type CidPattern, matchesCid } from '../../src/text/cid-pattern.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { pinKey, pins } from '../state/pin-rows.ts'
import type { Rows } from '../state/store.ts'

/** A part of a list of pins, in the order of CID bytes. It may be empty and still not be the last one. */
export interface CidPage {
  readonly cids: readonly Cid[]
  /** The next part begins behind this CID. `null`: there is none. */
  readonly next: Cid | null
  /** Pins in the whole list. `null` if that is not known. */
  readonly total: number | null
}

/** Keys that are read for one part, which takes some milliseconds. */
const readMax = 2_000
/** Characters of a CID of version 0. */
const oldLength = 46

export async function cidsLike(state: Pick<Rows, 'pages'>, pattern: CidPattern, after: Cid | null): Promise<CidPage> {
  const [least, most] = boundsOf(pattern.start)
  const gte = pinKey(after === null ? least : Uint8Array.of(...cidBytes(after), 0))
  const lt = pinKey(Uint8Array.of(...most, 0xff))
  const read: Cid[] = []
  if (Buffer.compare(gte, lt) < 0)
    for await (const rows of state.pages({ gte, lt }, { limit: readMax }))
      for (const [row] of rows) read.push(cidFromBytes(row.subarray(pins.length)))
  return { cids: read.filter(cid => matchesCid(pattern, cid)), next: read.length < readMax ? null : (read.at(-1) ?? null), total: null }
}

/** The bytes of the text, filled up with the lowest and with the highest digit. */
function boundsOf(start: string): readonly [Uint8Array, Uint8Array] {
  if (start.startsWith('Qm'))
    return [base58btc.baseDecode(start.padEnd(oldLength, '1')), base58btc.baseDecode(start.padEnd(oldLength, 'z'))]
  const digits = start.slice(1)
  // Eight digits are five whole bytes.
  const filled = (digit: string) => base32.baseDecode(digits.padEnd(8 * Math.ceil(digits.length / 8) + 8, digit))
  // The last digit of a whole CID may have padding bits that belong to no byte.
  const least = filled('a').subarray(0, Math.ceil((5 * digits.length) / 8))
  return [least.at(-1) === 0 ? least.subarray(0, -1) : least, filled('7')]
}
