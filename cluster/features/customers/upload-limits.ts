/**
 * Ends uploads of tokens with a quota of bytes. What an upload adds is known only at its end: it may repeat a pin, or be about to replace
 * one. So a file or folder may have what the token has left plus its largest pin, and a whole upload may have the quota. So may a
 * deploy, which can replace many versions. The pin is then checked exactly.
 *
 * Uploaded bytes that do not become pins stay in Kubo until it collects garbage. A leaky bucket for each prefix bounds them on this peer.
 */

import type { TokenScope } from '../../../src/api/call-options.ts'
import type { UploadLimit } from '../../../src/api/cluster-api.ts'
import { refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { Use } from './usage.ts'

/** The capacity of a bucket, in quotas. It is above 2, so that an upload which fits still works after two that were too large. */
export const unpinnedQuotasMax = 3
/** The bucket loses one quota in this time, which is Kubo's default interval of garbage collection. */
export const leakMs = 3_600_000

interface Bucket {
  bytes: number
  atMs: number
  /** `Use.addedBytes` when the bucket was last credited with new pins. */
  addedBytes: number
}

export class UploadLimits {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** There is one bucket for each prefix of a token that has uploaded here. */
  readonly #buckets = new Map<string, Bucket>()

  constructor({ clock }: { readonly clock: Pick<Clock, 'monotonicMs'> }) {
    this.#clock = clock
  }

  begin(
    { name, prefix, bytesMax }: Pick<TokenScope, 'name' | 'prefix'> & { readonly bytesMax: number },
    use: Use,
    { isDeploy = false } = {}
  ): UploadLimit {
    const bucket = this.#buckets.get(prefix) ?? { bytes: 0, atMs: this.#clock.monotonicMs(), addedBytes: use.addedBytes }
    this.#buckets.set(prefix, bucket)
    this.credit(prefix, Math.max(0, use.addedBytes - bucket.addedBytes))
    bucket.addedBytes = use.addedBytes
    const entryBytesMax = isDeploy ? bytesMax : bytesMax - use.bytes + use.largestBytes
    const allows = `the token ${name} allows ${formatSize(bytesMax)}`
    let [uploadBytes, entryBytes] = [0, 0]
    return {
      nextEntry: () => {
        entryBytes = 0
      },
      charge: bytes => {
        const nowMs = this.#clock.monotonicMs()
        this.credit(prefix, ((nowMs - bucket.atMs) / leakMs) * bytesMax)
        bucket.atMs = nowMs
        uploadBytes += bytes
        entryBytes += bytes
        if (uploadBytes > bytesMax) return refused(`${allows}, and this upload has more: send less, or ask for a higher limit`)
        if (entryBytes > entryBytesMax)
          return refused(
            `${allows}, its pins have ${formatSize(use.bytes)}, and this upload has more than is left: remove some, or ask for a higher limit`
          )
        if (bucket.bytes + bytes > unpinnedQuotasMax * bytesMax)
          return refused(
            `${allows}, and has uploaded ${formatSize(Math.round(bucket.bytes))} lately that are not pinned: pin them, or try again in an hour`
          )
        bucket.bytes += bytes
        return undefined
      }
    }
  }

  /** Takes bytes that have become pins out of the bucket. */
  credit(prefix: string, bytes: number): void {
    const bucket = this.#buckets.get(prefix)
    if (bucket !== undefined) bucket.bytes = Math.max(0, bucket.bytes - bytes)
  }
}
