import assert from 'node:assert/strict'
import { test } from 'node:test'
import { allocate, type Candidate, placementOf, relocate } from '../../../cluster/placement/allocator.ts'
import { SpreadRules } from '../../../cluster/placement/spread-rules.ts'
import { withChosenPeers } from '../../../src/pin-requests.ts'
import type { PeerId, Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'

const lost = { isLost: true, isAlive: false }
const ids = (names: string) => names.split(' ').filter(Boolean) as PeerId[]

/** The letter of a name is the region. */
function members(names: string, states: Record<string, Partial<Candidate>> = {}): Candidate[] {
  return ids(names).map(id => ({ id, isAlive: true, freeBytes: 1e9, location: [id.charAt(0)], ...states[id] }))
}

function pinOn(holders: string, chosen = ''): Pin {
  return { ...examplePin, replicationMin: 2, replicationMax: 2, allocations: ids(holders), metadata: withChosenPeers({}, ids(chosen)) }
}

test('a pin moves only to a member that may take it and is known to be elsewhere, and only from one that may give it up', () => {
  const cordoned = { isCordoned: true }
  for (const [states, verdict] of [
    [{}, 'improvable'],
    [{ a1: cordoned }, 'improvable'],
    [{ a1: cordoned, a2: cordoned }, null],
    [{ a1: { isAlive: false } }, null],
    [{ b1: cordoned }, null],
    [{ b1: { isDraining: true } }, null],
    [{ b1: { isAlive: false } }, null],
    [{ b1: { location: [null] } }, null],
    [{ b1: { location: ['a'] } }, null],
    [{ b1: { kuboId: 'k' }, a1: { kuboId: 'k' }, a2: { location: ['c'] } }, null],
    [{ b1: { freeBytes: 0 } }, 'blocked'],
    [{ b1: lost }, 'blocked']
  ] as const)
    assert.equal(new SpreadRules(members('a1 a2 b1', states)).verdictOf(pinOn('a1 a2')), verdict, JSON.stringify(states))
  assert.equal(new SpreadRules(members('a1 a2 b1', { a1: cordoned })).holderToRemove(pinOn('a1 a2 b1')), 'a2')
})

test('a pin is spread if none of its chosen peers is a member', () => {
  const rules = new SpreadRules(members('a1 a2 b1'))
  assert.match(rules.finalHolders(pinOn('a1 a2', 'x1 x2'), { mayAdd: true }).join(' '), /^a\d b1$/)
  assert.equal(rules.verdictOf(pinOn('a1 a2', 'x1 a2')), 'by hand')
})

test('chosen peers count for more than regions, and a drained or removed one gets nothing back', () => {
  const final = (pin: Pin, all: Candidate[]) => new SpreadRules(all).finalHolders(pin, { mayAdd: true }).join(' ')
  assert.equal(new SpreadRules(members('a1 a2 b1')).verdictOf(pinOn('a1 a2', 'a1')), 'by hand')
  assert.equal(final(pinOn('a1 a2', 'true'), members('a1 a2 b1')), 'a1 a2')
  assert.equal(final(pinOn('a1 b1', 'a1 a2'), members('a1 a2 b1')), 'a1 a2')
  assert.equal(final(pinOn('a1 b1', 'a1 a2'), members('a1 a2 b1', { a2: { isDraining: true } })), 'a1 b1')
  assert.equal(final(pinOn('a1 b1', 'a1 a2'), members('a1 b1')), 'a1 b1')
})

test('zones are spread within a region', () => {
  const zones = { a1: { location: ['a', 'x'] }, a2: { location: ['a', 'x'] }, a3: { location: ['a', 'y'] }, b1: { location: ['b', null] } }
  assert.equal(new SpreadRules(members('a1 a2 a3', zones)).holderToAdd(pinOn('a1 a2')), 'a3')
  assert.equal(new SpreadRules(members('a1 a2 a3 b1', zones)).holderToAdd(pinOn('a1 a2')), 'b1')
})

test('a repair keeps a lost holder only if the pin would move back to it, and its replacement is the one that goes', () => {
  const repaired = (pin: Pin, names: string) => relocate(placementOf(pin, members(names, { b1: lost }))).join(' ')
  assert.equal(repaired(pinOn('a2 b1'), 'a1 a2 b1'), 'a2 b1 a1')
  assert.equal(repaired(pinOn('a2 b1'), 'a1 a2 b1 c1'), 'a2 c1')
  assert.equal(repaired(pinOn('a2 b1', 'b1'), 'a1 a2 b1 c1'), 'a2 b1 c1')
  const back = members('a1 a2 b1')
  for (let number = 0; number < 20; number++)
    assert.equal(new SpreadRules(back).holderToRemove({ ...pinOn('a2 b1 a1'), cid: inline(`${number}`) }), 'a1')
  assert.equal(new SpreadRules(back, new Set(ids('b1'))).verdictOf(pinOn('a2 b1 a1')), null, 'it may go again')
  const replaced = new SpreadRules(members('a1 a2 b1 b2', { b1: lost }))
  assert.deepEqual(replaced.finalHolders(pinOn('a2 b1 a1'), { mayAdd: true }), ['a2', 'b2'])
})

test('a member without a tag does not displace an off-site holder, and a stand-in does not pass for a chosen peer', () => {
  const untagged = { u1: { location: [null] } }
  assert.deepEqual(relocate(placementOf(pinOn('a1 b1'), members('a1 u1 b1', { ...untagged, b1: lost }))), ['a1', 'b1', 'u1'])
  assert.equal(new SpreadRules(members('a1 u1 b1', untagged)).holderToRemove(pinOn('a1 u1 b1')), 'u1')
  assert.equal(new SpreadRules(members('a1 a2 b1')).holderToRemove(pinOn('a1 a2 b1', 'true')), 'b1')
})

test('other factors give up no absent holder, unless the maximum is lowered', () => {
  const away = { isAlive: false, isExpectedBack: true }
  for (const [holders, b1, replicationMax, expected] of [
    ['a1 b1', away, 2, 'a1 b1'],
    ['a1 b1 a2', away, 2, 'a1 b1 a2'],
    ['a1 b1 a2', lost, 3, 'a1 b1 a2'],
    ['a1 b1', away, 1, 'a1']
  ] as const) {
    const placement = placementOf({ ...pinOn(holders), replicationMin: 1, replicationMax }, members('a1 a2 b1', { b1 }))
    assert.equal(allocate({ ...placement, isUnchanged: false, previousMax: 2 }).join(' '), expected)
  }
})
