/**
 * The CIDs of one list of Kubo, as hashes of 52 bits: eight bytes for each pin, where Kubo itself needs 700 to make the list.
 *
 * With ten million pins, one CID in 400 million is falsely taken for listed. Each set has a random seed, so the next list finds it.
 */
import { partitionPoint } from '../../src/runtime/partition-point.ts'

/** The hashes are spread over this many arrays, so that none takes long to grow or to sort. */
const bucketCount = 256

interface Bucket {
  hashes: Float64Array
  size: number
  isSorted: boolean
}

export class ListedPins {
  size = 0
  readonly #buckets = new Map<number, Bucket>()
  readonly #seed = Math.floor(Math.random() * 2 ** 32)

  add(cid: Uint8Array): void {
    const hash = this.#hashOf(cid)
    const bucket = this.#buckets.get(hash % bucketCount) ?? { hashes: new Float64Array(4), size: 0, isSorted: false }
    if (bucket.size === 0) this.#buckets.set(hash % bucketCount, bucket)
    if (bucket.size === bucket.hashes.length) {
      const grown = new Float64Array(Math.ceil(1.5 * bucket.size))
      grown.set(bucket.hashes)
      bucket.hashes = grown
    }
    bucket.hashes[bucket.size++] = hash
    bucket.isSorted = false
    this.size++
  }

  has(cid: Uint8Array): boolean {
    const hash = this.#hashOf(cid)
    const bucket = this.#buckets.get(hash % bucketCount)
    if (bucket === undefined) return false
    if (!bucket.isSorted) bucket.hashes.subarray(0, bucket.size).sort()
    bucket.isSorted = true
    const index = partitionPoint(bucket.size, at => (bucket.hashes[at] ?? 0) < hash)
    return index < bucket.size && bucket.hashes[index] === hash
  }

  /** Two multiplicative hashes of 32 bits with different constants, joined. */
  #hashOf(cid: Uint8Array): number {
    let [low, high] = [this.#seed, ~this.#seed]
    for (const byte of cid) {
      low = Math.imul(low ^ byte, 0x9e3779b1)
      low ^= low >>> 15
      high = Math.imul(high ^ byte, 0x85ebca6b)
      high ^= high >>> 13
    }
    return (high >>> 12) * 2 ** 32 + (low >>> 0)
  }
}
