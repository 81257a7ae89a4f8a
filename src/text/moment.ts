/**
 * Sub-millisecond timestamps for pins. Clients of the pinning service page through a list by the time of the last item, so pins need
 * distinct times, but an import gives thousands the same millisecond. The fraction is derived from the CID, and ordered like the CID bytes,
 * which is the order of the store.
 */
import { formatTime, parseTime } from './time.ts'

export interface Moment {
  /** Unix milliseconds, without a fraction. */
  readonly ms: number
  /** Millionths of a millisecond, from 0 to 999,999. */
  readonly part: number
}

const partMax = 999_999
const digests = 2 ** 32

/**
 * Common prefixes of CIDs with a SHA-256 digest, in byte order, each with its range of fractions. All CIDs between two of them share one
 * fraction.
 */
const kinds = [
  { head: Buffer.from([1, 0x55, 0x12, 0x20]), first: 1, last: 299_999 }, // raw
  { head: Buffer.from([1, 0x70, 0x12, 0x20]), first: 300_001, last: 599_999 }, // dag-pb
  { head: Buffer.from([1, 0x71, 0x12, 0x20]), first: 600_001, last: 699_999 }, // dag-cbor
  { head: Buffer.from([0x12, 0x20]), first: 700_001, last: 999_998 } // version 0
] as const

/** The time of `cid`, if its pin was requested at `ms`. */
export function momentOf(ms: number, cid: Uint8Array): Moment {
  return { ms: Math.floor(ms), part: partOf(cid) }
}

function partOf(cid: Uint8Array): number {
  for (const { head, first, last } of kinds) {
    const order = Buffer.compare(cid.subarray(0, head.length), head)
    if (order < 0) return first - 1
    if (order > 0) continue
    const digest = Buffer.from(cid.buffer, cid.byteOffset, cid.length).readUInt32BE(head.length)
    return first + Math.floor((digest * (last - first + 1)) / digests)
  }
  return partMax
}

/** The smallest CID bytes that can have this fraction. */
export function firstBytesOf(part: number): Uint8Array {
  const kind = kinds.find(({ last }) => part <= last + 1) ?? kinds[kinds.length - 1]
  if (kind === undefined || part < kind.first) return new Uint8Array()
  const { head, first, last } = kind
  if (part > last) {
    const next = Buffer.from(head)
    next[head.length - 1] = (head.at(-1) ?? 0) + 1
    return next
  }
  const digest = Buffer.alloc(4)
  digest.writeUInt32BE(Math.ceil(((part - first) * digests) / (last - first + 1)))
  return Buffer.concat([head, digest])
}

export function isSameMoment(one: Moment, other: Moment): boolean {
  return one.ms === other.ms && one.part === other.part
}

/** RFC 3339 with nine decimals. */
export function formatMoment({ ms, part }: Moment): string {
  const whole = formatTime(Math.floor(ms / 1_000) * 1_000)
  const decimals = `${String(((ms % 1_000) + 1_000) % 1_000).padStart(3, '0')}${String(part).padStart(6, '0')}`
  return `${whole.slice(0, -1)}.${decimals}Z`
}

/** @returns `undefined` if the text is not a time. Decimals after the ninth are cut off */
export function parseMoment(text: string): Moment | undefined {
  const ms = parseTime(text)
  if (ms === undefined) return undefined
  const [, decimals = ''] = /[.,]\d{3}(\d{1,6})/.exec(text) ?? []
  return { ms: Math.floor(ms ?? 0), part: Number(decimals.padEnd(6, '0')) }
}
