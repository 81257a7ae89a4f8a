/** What a follower gets from a peer that has just started. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeFollowerReport, hashOfHeld, readReply } from '../../../../../cluster/features/followers/format/messages.ts'
import type { Published } from '../../../../../cluster/features/followers/publisher/catalogue.ts'
import { Challenges } from '../../../../../cluster/features/followers/publisher/challenges.ts'
import type { CopyCounts } from '../../../../../cluster/features/followers/publisher/counts.ts'
import { FollowerEndpoint } from '../../../../../cluster/features/followers/publisher/follower-endpoint.ts'
import { Followers } from '../../../../../cluster/features/followers/publisher/followers.ts'
import { SigningKey } from '../../../../../cluster/features/ipns/keys.ts'
import { systemClock } from '../../../../../src/runtime/clock.ts'
import { testCid } from '../../../../support/cids.ts'

test('a restarted peer sends no copy counts until all followers have had time to report', async () => {
  const key = new SigningKey(SigningKey.newSeed())
  const follower = new SigningKey(SigningKey.newSeed())
  const startedAt = 1_000_000
  let nowMs = startedAt
  const followers = new Followers({ nowMs: () => nowMs, settleMs: 120_000 })
  const root = testCid(1)
  const held = { complete: new Uint8Array(), fetching: new Uint8Array() }
  let number = 0
  /** @returns whether the answer has the copies of a list that was published at this time */
  const sendsCounts = async (createdAt: number) => {
    const list = { root, record: Uint8Array.of(1) }
    const published = { key, publication: { createdAt, list }, list: async () => null } as unknown as Published // all that is read of it
    const endpoint = new FollowerEndpoint(
      {
        ...{ followers, kubos: () => [], clock: systemClock },
        catalogue: { find: () => published, counts: async () => ({ announced: Uint8Array.of(7) }) as unknown as CopyCounts },
        challenges: new Challenges({ block: () => assert.fail(), links: async () => null, monotonicMs: () => 0 })
      },
      { roundMs: 600_000, sampleMs: 3_600_000 }
    )
    const report = { ipns: key.ipnsName, number: ++number, kuboId: '', space: 1, headroom: 1, heldHash: hashOfHeld(held), held }
    return readReply(await endpoint.answer(encodeFollowerReport(follower, { ...report, answer: null, copiesOf: root }))).copies !== null
  }
  assert.equal(await sendsCounts(startedAt - 1), false)
  // A list published since the start has no earlier followers.
  assert.equal(await sendsCounts(startedAt + 1), true)
  nowMs += 120_000
  assert.equal(await sendsCounts(startedAt - 1), true)
})
