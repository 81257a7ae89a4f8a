/** Compares two lists of pins in constant memory. An export, and so each part of a snapshot, is in the order of CID bytes. */
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'

/** One CID in two lists. A pin that came has no `before`, and one that went has no `after`. */
export type Pair<Before, After> =
  { readonly before: Before; readonly after: After | undefined } | { readonly before: undefined; readonly after: After }

/** Yields each item of both lists once, in order. If a list is out of order, some pins appear to have gone and come, but none is omitted. */
export async function* rootPairs<Before extends { readonly cid: Cid }, After extends { readonly cid: Cid }>(
  earlier: AsyncIterable<Before>,
  later: AsyncIterable<After>
): AsyncGenerator<Pair<Before, After>> {
  const rest = earlier[Symbol.asyncIterator]()
  try {
    let head = await rest.next()
    for await (const after of later) {
      for (; !head.done && precedes(head.value.cid, after.cid); head = await rest.next()) yield { before: head.value, after: undefined }
      if (head.done || head.value.cid !== after.cid) yield { before: undefined, after }
      else {
        yield { before: head.value, after }
        head = await rest.next()
      }
    }
    for (; !head.done; head = await rest.next()) yield { before: head.value, after: undefined }
  } finally {
    await rest.return?.()
  }
}

export function precedes(one: Cid, other: Cid): boolean {
  return one !== other && Buffer.compare(cidBytes(one), cidBytes(other)) < 0
}
