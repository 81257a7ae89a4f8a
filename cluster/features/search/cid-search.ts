/** Finds pins by a prefix of their CID. Keys are sorted by CID bytes, so CIDs with a common prefix are one range of keys. */
import { base32 } from 'multiformats/bases/base32'
import { base58btc } from 'multiformats/bases/base58'
import { type CidPattern, matchesCid } from '../../../src/text/cid-pattern.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import type { CidPage } from '../../copies/cid-pages.ts'
import { pinKey, pins } from '../../state/pin-rows.ts'
import type { Rows } from '../../state/store/store.ts'

/** Keys that are read for one page, which takes some milliseconds. */
const readMax = 2_000
/** Characters of a CIDv0. */
const v0Length = 46

export async function cidsLike(state: Pick<Rows, 'pages'>, pattern: CidPattern, after: Cid | null): Promise<CidPage> {
  const [lowest, highest] = boundsOf(pattern.start)
  const gte = pinKey(after === null ? lowest : Uint8Array.of(...cidBytes(after), 0))
  const lt = pinKey(Uint8Array.of(...highest, 0xff))
  const read: Cid[] = []
  if (Buffer.compare(gte, lt) < 0)
    for await (const rows of state.pages({ gte, lt }, { limit: readMax }))
      for (const [row] of rows) read.push(cidFromBytes(row.subarray(pins.length)))
  return { cids: read.filter(cid => matchesCid(pattern, cid)), next: read.length < readMax ? null : (read.at(-1) ?? null), total: null }
}

/** The lowest and highest CID bytes for a prefix: its text padded with the lowest and with the highest digit. */
function boundsOf(start: string): readonly [Uint8Array, Uint8Array] {
  if (start.startsWith('Qm')) return [base58btc.baseDecode(start.padEnd(v0Length, '1')), base58btc.baseDecode(start.padEnd(v0Length, 'z'))]
  const digits = start.slice(1)
  // Eight digits are five whole bytes.
  const padded = (digit: string) => base32.baseDecode(digits.padEnd(8 * Math.ceil(digits.length / 8) + 8, digit))
  // The last digit of a whole CID may have padding bits that belong to no byte.
  const lowest = padded('a').subarray(0, Math.ceil((5 * digits.length) / 8))
  return [lowest.at(-1) === 0 ? lowest.subarray(0, -1) : lowest, padded('7')]
}
