import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Hop, Schedule } from '../../../cluster/pipeline/schedule.ts'
import type { PeerId } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'

interface Network {
  readonly batches?: number
  /** For each member, the time that its link takes for one batch. The first is the source. */
  readonly batchMs: readonly number[]
  readonly regions?: readonly string[]
  /** From this time on, the link of member 1 carries nothing, which is reported 4 s later. */
  readonly frozenAtMs?: number
  /** Takes the place of a member's `batchMs` while it returns a time. */
  readonly changedMs?: (member: number, nowMs: number) => number | undefined
}

/** For `changedMs`: the link carries nothing for 1.5 s. */
const pause = (atMs: number, nowMs: number) => (nowMs >= atMs && nowMs < atMs + 1_500 ? Number.POSITIVE_INFINITY : undefined)

/** Hops share the links at both of their ends equally. Results are in multiples of one transfer by the source. */
function simulate({ batches = 120, batchMs, regions, frozenAtMs = Number.POSITIVE_INFINITY, changedMs }: Network) {
  const members = batchMs.map((ms, number) => ({ id: String(number) as PeerId, ms, sent: 0, time: Number.POSITIVE_INFINITY }))
  const memberOf = (id: string) => members[Number(id)] ?? assert.fail()
  const regionOf = (id: string) => regions?.[Number(id)]
  const schedule = new Schedule(memberOf('0').id, regionOf)
  const stepMs = memberOf('0').ms / 10
  const transferMs = batches * memberOf('0').ms
  for (const { id } of members.slice(1)) schedule.join(id)
  for (let number = 0; number < batches; number++) schedule.add([testCid(number)])
  const rests = new Map<Hop, number>()
  let betweenRegions = 0
  /** Who gets each batch from the source. */
  const firsts: PeerId[] = []
  for (let nowMs = 0; nowMs < 1.5 * transferMs; nowMs += stepMs) {
    for (const [number, ms] of batchMs.entries()) memberOf(String(number)).ms = changedMs?.(number, nowMs) ?? ms
    if (nowMs >= frozenAtMs) memberOf('1').ms = Number.POSITIVE_INFINITY
    if (nowMs >= frozenAtMs + 4_000) {
      schedule.leave(memberOf('1').id)
      for (const hop of rests.keys()) if (hop.from === '1' && rests.delete(hop)) schedule.retry(hop, 'sender has failed')
    }
    for (const hop of schedule.next(nowMs)) rests.set(hop, 1)
    const running = [...rests.keys()].filter(({ from, to }) => Number.isFinite(memberOf(from).ms + memberOf(to).ms))
    const msAt = (end: 'from' | 'to', hop: Hop) => {
      const slowest = ({ from, to }: Hop) => Math.max(memberOf(from).ms, memberOf(to).ms)
      return memberOf(hop[end]).ms * running.filter(other => other[end] === hop[end] && slowest(other) <= slowest(hop)).length
    }
    for (const hop of running) {
      const rest = (rests.get(hop) ?? 0) - stepMs / Math.max(msAt('from', hop), msAt('to', hop))
      rests.set(hop, rest)
      if (rest > 0) continue
      rests.delete(hop)
      schedule.complete(hop, nowMs + stepMs - hop.startMs)
      memberOf(hop.from).sent += 1 / batches
      if (hop.from === '0') firsts.push(hop.to)
      if (regionOf(hop.from) !== regionOf(hop.to)) betweenRegions += 1 / batches
    }
    for (const member of members) if (schedule.hasReceived(member.id, batches)) member.time = Math.min(member.time, nowMs / transferMs)
    if (members.slice(1).every(({ time }) => Number.isFinite(time))) break
  }
  return { times: members.slice(1).map(({ time }) => time), sent: members.map(({ sent }) => sent), betweenRegions, firsts }
}

function assertAtMost(values: readonly number[], limit: number) {
  assert.ok(Math.max(...values) <= limit, `${values.map(value => value.toFixed(2))} should be at most ${limit}`)
}

for (const count of [3, 5])
  for (const ms of [170, 850])
    test(`${count} members with ${ms} ms for a batch each send the content once, at nearly the same time`, () => {
      const { times, sent } = simulate({ batchMs: Array(count).fill(ms) })
      assertAtMost(sent, 1.05)
      assertAtMost(times, 1.25)
    })

test('a slow member does not set the pace, wherever it has joined', () => {
  for (const ms of [340, 1_700])
    for (const slow of [1, 2, 3]) {
      const { times } = simulate({ batchMs: [170, 170, 170, 170].with(slow, ms) })
      assertAtMost(times.toSpliced(slow - 1, 1), 1.2)
    }
})

test('a member that slows down later does not set the pace', () => {
  const changedMs = (member: number, nowMs: number) => (member === 1 && nowMs >= 10_000 ? 520 : undefined)
  assertAtMost(simulate({ batchMs: [260, 260, 260], changedMs }).times.slice(1), 1.2)
})

test('a member that slows down after all were demoted once gives up the first place, in any region', () => {
  const changedMs = (member: number, nowMs: number) => {
    if (nowMs >= 45_000) return member === 1 ? 520 : undefined
    const isCongested = member === 1 ? nowMs >= 3_000 && nowMs < 8_000 : member === 2 && nowMs >= 15_000 && nowMs < 27_000
    return isCongested ? 5_000 : undefined
  }
  for (const regions of [[], ['east', 'east', 'west']]) {
    const { firsts } = simulate({ batches: 240, batchMs: [260, 260, 260], regions, changedMs })
    // The first place goes to member 2, back to member 1, and to member 2 again.
    assert.match(firsts.join(''), /2{8}.*1{20}.*2{20}/)
  }
})

test('the others go around a member that stands still', () => {
  assertAtMost(simulate({ batchMs: [170, 170, 170, 170], frozenAtMs: 10_000 }).times.slice(1), 1.35)
})

test('after one member has paused, the order settles again, and no member waits for a batch that was passed out of order', () => {
  for (const pausedAtMs of [300, 1_000, 2_000, 3_000, 4_100, 5_500]) {
    const changedMs = (member: number, nowMs: number) => (member === 1 ? pause(pausedAtMs, nowMs) : undefined)
    const { firsts, times } = simulate({ batchMs: Array(5).fill(260), changedMs })
    assert.equal(new Set(firsts.slice(firsts.length / 2)).size, 1, firsts.join(''))
    assertAtMost(times, 1.25)
  }
})

test('content enters each region once, and no member sends it twice for that', () => {
  const { betweenRegions, sent, times } = simulate({ batchMs: [170, 170, 170, 170], regions: ['east', 'west', 'east', 'west'] })
  assertAtMost([betweenRegions, ...sent], 1.05)
  assertAtMost(times, 1.25)
})

test('a member that has paused makes no member of its region send twice', () => {
  const changedMs = (member: number, nowMs: number) => (member === 2 ? pause(5_000, nowMs) : undefined)
  const { sent, times } = simulate({ batchMs: [260, 260, 260, 260], regions: ['east', 'east', 'east', 'west'], changedMs })
  assertAtMost(sent, 1.05)
  assertAtMost(times, 1.25)
})

test('a batch comes from the source if its last receiver has lost it, or cannot be reached', () => {
  for (const cause of ['sender lacks blocks', 'sender has failed'] as const) {
    const [source, middle, last] = ['source', 'middle', 'last'] as [PeerId, PeerId, PeerId]
    const schedule = new Schedule(source, () => undefined)
    schedule.join(middle)
    schedule.join(last)
    schedule.add([testCid(0)])
    const next = () => schedule.next(0)[0] ?? assert.fail()
    schedule.complete(next(), 100)
    const second = next()
    assert.equal(second.from, middle)
    schedule.retry(second, cause)
    assert.partialDeepStrictEqual(next(), { from: source, to: last })
  }
})
