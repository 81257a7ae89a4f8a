import assert from 'node:assert/strict'
import { test } from 'node:test'
import { roomForNewContent } from '../../../../cluster/features/capacity/new-content.ts'
import { allocate, type Candidate } from '../../../../cluster/placement/allocator.ts'
import { capacityText } from '../../../../src/status/capacity.ts'
import type { Cid, PeerHealth } from '../../../../src/types.ts'
import { gb, sizedMember } from '../../../support/sized-members.ts'

function membersOf(sizes: readonly number[], changes: Readonly<Record<number, Parameters<typeof sizedMember>[2]>> = {}) {
  return sizes.map((size, number) => sizedMember(number, size, changes[number]))
}

function line(members: readonly Candidate[], min: number, max = min): string {
  const peers = members.map(({ id }) => ({ id, name: id as string }) as PeerHealth)
  return capacityText(roomForNewContent(members, { min, max }) ?? assert.fail(), peers)
}

/** Uploads small pins at the members in turn, until one is refused. */
function filledBytes(members: readonly Candidate[], copies: number, pinBytes: number): number {
  const candidates = members.map(member => ({ ...member, freeBytes: member.freeBytes ?? 0 }))
  for (let pins = 0; ; pins++) {
    const preferred = [candidates[pins % candidates.length]?.id ?? assert.fail()]
    const placement = { cid: `pin ${pins}` as Cid, current: [], isUnchanged: false, preferred, candidates }
    const holders = allocate({ ...placement, replicationMin: 0, replicationMax: copies })
    if (holders.length < copies) return pins * pinBytes
    for (const member of candidates) if (holders.includes(member.id)) member.freeBytes = Math.max(0, member.freeBytes - pinBytes)
  }
}

test('the estimate is within 8 % of what placement does with thousands of pins', () => {
  const regions = { 0: { location: ['a'] }, 1: { location: ['a'] }, 2: { location: ['b'] }, 3: { location: ['c'] } }
  const clusters = [
    [membersOf([100, 100, 100]), 2],
    [membersOf([100, 100, 200]), 2],
    [membersOf([100, 100, 100, 300]), 2],
    [membersOf([10, 20, 1_000]), 2],
    [membersOf([50, 100, 150, 200, 400, 400]), 3],
    [membersOf([300, 100, 100, 50], regions), 2]
  ] as const
  for (const [members, copies] of clusters) {
    const { fitBytes } = roomForNewContent(members, { min: copies, max: copies }) ?? assert.fail()
    const share = filledBytes(members, copies, fitBytes / 2_000) / fitBytes
    assert.ok(Math.abs(share - 1) < 0.08, `${members.map(({ totalBytes }) => totalBytes)}: ${share}`)
  }
})

test('with a copy on every peer the smallest member counts, even if it is cordoned or drained', () => {
  assert.equal(line(membersOf([76, 76, 76]), -1), 'About 76 GB more fit with 3 copies.')
  const members = membersOf([10, 50, 500], { 0: { isCordoned: true, isDraining: true } })
  assert.equal(line(members, -1), 'About 10 GB more fit with 3 copies (about 500 GB with 1 copy).')
  assert.equal(line(members, 2, -1), 'About 10 GB more fit with 3 copies (about 50 GB with 2 copies).')
})

test('a full member lowers the copies only down to the minimum', () => {
  const members = membersOf([10, 50, 500], { 0: { usedGb: 10 } })
  assert.equal(line(members, 3), 'Nothing more fits with 3 copies.')
  assert.equal(line(members, 2, 3), 'Nothing more fits with 3 copies (about 50 GB with 2 copies).')
  assert.equal(line(members, 2), 'About 50 GB more fit with 2 copies.')
})

test('the reserve of a Kubo is no room', () => {
  assert.equal(line(membersOf([100], { 0: { maxBytes: 100 * gb } }), -1), 'About 99 GB more fit with 1 copy.')
})

test('members that take no pins, or whose space is unknown, are left out and named', () => {
  const states = [{ isCordoned: true }, { isDraining: true }, { isAlive: false }, { kuboOutage: 'down' }, { freeBytes: null }]
  for (const state of states) {
    const members = membersOf([40, 50, 500], { 2: state })
    assert.equal(line(members, 2, 3), 'About 40 GB more fit with 2 copies, not counting peer-2.')
    assert.equal(line(members, 3), 'Nothing more fits with 3 copies, not counting peer-2.')
  }
  assert.equal(roomForNewContent(membersOf([1], { 0: { freeBytes: null } }), { min: 1, max: 1 }), undefined)
})

test('a garbage collection does not take a member out of the estimate', () => {
  assert.equal(line(membersOf([40, 50], { 1: { isKuboBlocked: true } }), 2), 'About 40 GB more fit with 2 copies.')
})

test('members that share a Kubo have its room once, and are one copy', () => {
  const members = membersOf([100, 100, 30], { 0: { kuboId: 'k' }, 1: { kuboId: 'k' } })
  assert.equal(line(members, 2), 'About 30 GB more fit with 2 copies.')
  assert.equal(line(members, 1), 'About 130 GB more fit with 1 copy.')
})

test('a small region or zone limits what can be spread', () => {
  for (const wider of [[], ['one region']]) {
    const [here, there] = [{ location: [...wider, 'a'] }, { location: [...wider, 'b'] }]
    const text = line(membersOf([500, 500, 100], { 0: here, 1: here, 2: there }), 2)
    assert.match(text, /^About 5[345]\d GB more fit with 2 copies. Only about 100 GB of that can be spread over your locations.$/)
  }
})
