/** Finds denied content in Kubo's responses: along the path, and among the blocks of a CAR. */
import type { IncomingHttpHeaders } from 'node:http'
import { Transform } from 'node:stream'
import { varint } from 'multiformats'
import { CID } from 'multiformats/cid'
import { tryParse } from '../../src/errors.ts'
import { cidFromBytes, tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { Refusal } from './refusal.ts'

/** Names neither the CID nor the reason of the rule. */
export function gone(): Refusal {
  return new Refusal(410, 'this content has been taken down')
}

/** The CID of each segment of the path that Kubo has resolved. Empty for errors and for status 304. */
export function rootsOf(headers: IncomingHttpHeaders): readonly Cid[] {
  return String(headers['x-ipfs-roots'] ?? '')
    .split(',')
    .flatMap(text => tryCid(text.trim()) ?? [])
}

/** The length of a section, and the longest CID that Kubo accepts, with room to spare. */
const headBytesMax = 256

/**
 * Passes a CAR of version 1, and fails before the first byte of a denied block, or of anything that is no block. It holds back only the
 * length and the CID of one block.
 *
 * @see https://ipld.io/specs/transport/car/carv1/
 */
export function carFilter(isDenied: (cid: Cid) => boolean): Transform {
  let isHeader = true
  /** Bytes of the current section that are checked, but have not arrived yet. */
  let leftBytes = 0
  let held: Buffer | undefined
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      const bytes = held ? Buffer.concat([held, chunk]) : chunk
      let at = leftBytes
      let failure: Error | undefined
      while (at < bytes.length && failure === undefined) {
        const head = bytes.subarray(at, at + headBytesMax)
        const section = sectionOf(head, isHeader)
        if (section === undefined && head.length < headBytesMax) break
        if (section === undefined) failure = new Error('the CAR is damaged')
        else if (section.cid !== undefined && isDenied(section.cid)) failure = gone()
        else at += section.bytes
        isHeader = false
      }
      leftBytes = Math.max(0, at - bytes.length)
      held = at < bytes.length ? bytes.subarray(at) : undefined
      if (at > 0) this.push(bytes.subarray(0, at))
      done(failure)
    },
    flush: done => done(held || leftBytes > 0 ? new Error('the CAR ends within a block') : undefined)
  })
}

/** @returns `undefined` if `head` does not begin with a whole length and CID */
function sectionOf(head: Buffer, isHeader: boolean): { readonly bytes: number; readonly cid?: Cid } | undefined {
  return tryParse(() => {
    const [length, lengthBytes] = varint.decode(head)
    const bytes = lengthBytes + length
    if (isHeader) return { bytes }
    const end = lengthBytes + CID.inspectBytes(head.subarray(lengthBytes)).size
    return end <= Math.min(bytes, head.length) ? { bytes, cid: cidFromBytes(head.subarray(lengthBytes, end)) } : undefined
  })
}
