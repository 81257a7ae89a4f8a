/** Challenges followers for random blocks of the pins they claim to hold. The publisher reads the same blocks, and compares 32-byte proofs. */
import { randomBytes, randomInt, timingSafeEqual } from 'node:crypto'
import type { Abortable } from '../../../../src/runtime/lifetime.ts'
import { Recent } from '../../../../src/runtime/recent.ts'
import type { Cid } from '../../../../src/types.ts'
import { type Answer, type Challenge, keyAt, keyBytes, proofOf } from '../format/messages.ts'
import type { PinList, ReadBlock } from '../format/pin-list.ts'

export interface ChallengesParts {
  readonly block: ReadBlock
  /** The CIDs to which a node links; `null` if it cannot be read. */
  readonly links: (cid: Cid, options: Abortable) => Promise<readonly Cid[] | null>
  readonly monotonicMs: () => number
}

interface Pending {
  readonly nonce: Uint8Array
  readonly sentMs: number
  readonly expected: readonly { readonly key: number; readonly proof: Uint8Array }[]
}

/** Blocks per challenge. Thirty a day catch a follower that lacks a tenth of its pins with a probability of 96 %. */
const blocksPerChallenge = 4
/** A later answer does not count. A follower could fetch the blocks within this time, which no challenge can rule out. */
const answerMs = 120_000
const pendingMax = 20_000
const blockBytesMax = 4 << 20
/** Random steps from the root of a pin to one of its blocks. */
const depthMax = 8
/** Raw blocks have no links. */
const rawCid = /^bafkrei/

export class Challenges {
  readonly #parts: ChallengesParts
  readonly #pending = new Recent<string, Pending>(pendingMax)

  constructor(parts: ChallengesParts) {
    this.#parts = parts
  }

  /** Whether a challenge is waiting for its answer. */
  isOpen(follower: string): boolean {
    const pending = this.#pending.get(follower)
    return pending !== undefined && this.#parts.monotonicMs() - pending.sentMs < answerMs
  }

  /** @returns `null` if none of the chosen blocks can be read here now */
  async ask(follower: string, complete: Uint8Array, list: PinList, { signal }: Abortable): Promise<Challenge | null> {
    const positions = new Set<number>()
    for (let tries = 0; tries < 3 * blocksPerChallenge && positions.size < blocksPerChallenge && complete.length > 0; tries++) {
      const at = list.positionOf(keyAt(complete, randomInt(complete.length / keyBytes)))
      if (at >= 0) positions.add(at)
    }
    const nonce = randomBytes(16)
    const blocks: Cid[] = []
    const expected: Pending['expected'][number][] = []
    for await (const { cid, at } of list.pinsAt(positions, { block: this.#parts.block, signal })) {
      try {
        const block = await this.#randomBlockIn(cid, { signal })
        const proof = proofOf(nonce, await this.#parts.block(block, { bytesMax: blockBytesMax, signal }))
        blocks.push(block)
        expected.push({ key: list.keyAt(at), proof })
      } catch {
        // The cluster itself cannot read the block now, which is not the follower's fault.
        signal?.throwIfAborted()
      }
    }
    if (blocks.length === 0) return null
    this.#pending.set(follower, { nonce, expected, sentMs: this.#parts.monotonicMs() })
    return { nonce, blocks }
  }

  /**
   * @param has whether the follower still claims a pin: it may have dropped it since the challenge
   * @returns whether it has passed; `undefined` if the answer matches no challenge, or is too late
   */
  verify(follower: string, { nonce, proofs }: Answer, has: (key: number) => boolean): boolean | undefined {
    const pending = this.#pending.get(follower)
    if (pending === undefined || !isEqual(pending.nonce, nonce) || !this.isOpen(follower)) return undefined
    this.#pending.delete(follower)
    const counted = pending.expected.flatMap(({ key, proof }, at) => (has(key) ? [isEqual(proof, proofs[at])] : []))
    return counted.length === 0 ? undefined : counted.every(Boolean)
  }

  async #randomBlockIn(root: Cid, { signal }: Abortable): Promise<Cid> {
    let cid = root
    for (let depth = 0; depth < depthMax && !rawCid.test(cid); depth++) {
      const links = (await this.#parts.links(cid, { signal })) ?? []
      // One time in ten, stop at the inner node itself.
      const next = links[randomInt(Math.max(1, links.length))]
      if (next === undefined || randomInt(10) === 0) return cid
      cid = next
    }
    return cid
  }
}

function isEqual(expected: Uint8Array, given: Uint8Array | null | undefined): boolean {
  return !!given && given.length === expected.length && timingSafeEqual(expected, given)
}
