/**
 * The ranges for listing all keys page by page. etcd scans the whole range of a request, whatever its limit is, and blocks changes meanwhile.
 * So each range ends about where its page is expected to end, extrapolated from the last one. A wrong guess costs time, but misses no key.
 */

export interface KeyRange {
  readonly key: Uint8Array
  /** Exclusive. */
  readonly end: Uint8Array
}

export interface Page {
  readonly rows: readonly { readonly key: Uint8Array }[]
  readonly hasMore: boolean
}

/** A range should have this many times the keys of a page. */
const rangeFactor = 2n

/**
 * @param options.limit rows that the next page may have
 * @returns the range after `asked`; `undefined` if all of `whole` was listed
 */
export function nextRange(
  whole: KeyRange,
  { asked, page: { rows, hasMore }, limit }: { readonly asked: KeyRange; readonly page: Page; readonly limit: number }
): KeyRange | undefined {
  const [first, last] = [rows[0]?.key, rows.at(-1)?.key]
  const key = hasMore && last !== undefined ? Buffer.concat([last, new Uint8Array(1)]) : asked.end
  if (Buffer.compare(key, whole.end) >= 0) return undefined
  // A range with few keys is a gap between kinds of keys, of any width.
  if (first === undefined || last === undefined || rows.length < 2 || (!hasMore && 8 * rows.length < limit)) return { key, end: whole.end }
  const bytes = Math.max(key.length, first.length, last.length, whole.end.length)
  const numberOf = (of: Uint8Array) => BigInt(`0x${Buffer.concat([of], bytes).toString('hex')}`)
  const end = numberOf(key) + 1n + (rangeFactor * BigInt(limit) * (numberOf(last) - numberOf(first))) / BigInt(rows.length)
  return { key, end: end >= numberOf(whole.end) ? whole.end : Buffer.from(end.toString(16).padStart(2 * bytes, '0'), 'hex') }
}
