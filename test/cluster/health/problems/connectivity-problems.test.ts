import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectivityProblems } from '../../../../cluster/health/problems/connectivity-problems.ts'
import type { Report } from '../../../../cluster/reports/report.ts'
import type { PeerHealth, PeerId } from '../../../../src/types.ts'

const peer = (name: string, role: PeerHealth['role'] = 'follower') => ({ id: `id-${name}`, name, role }) as PeerHealth
const all = ['ann', 'bob', 'carl', 'server'].map(name => peer(name))
const sentencesOf = (reports: Record<string, Partial<Report>>, peers = all) =>
  connectivityProblems(peers, (id: PeerId) => reports[id] as Report | undefined).map(({ sentences }) => sentences)

test('a pair is named once, though both ends report it, with the peer between them', () => {
  const [sentence, ...more] = sentencesOf({
    'id-ann': { relayed: [['id-bob', 'id-server']] },
    'id-bob': { relayed: [['id-ann', 'id-server']] }
  })
  assert.match(sentence ?? '', /^ann and bob do not reach each other directly, and are connected through server: let one of them/)
  assert.deepEqual(more, [])
})

test('a pair whose ends have chosen two members between them is named once, with both', () => {
  const sentences = sentencesOf({ 'id-ann': { relayed: [['id-bob', 'id-server']] }, 'id-bob': { relayed: [['id-ann', 'id-carl']] } })
  assert.equal(sentences.length, 1)
  assert.match(sentences[0] ?? '', /^ann and bob .* through carl and server: /)
})

test('a pair without any route is named, but not while it may just be reconnecting, nor with a peer that does not answer', () => {
  const away: Report['away'] = [['id-carl', 12_000, true]]
  assert.match(sentencesOf({ 'id-ann': { away } }).join(), /^ann and carl do not reach each other, and no other peer reaches both/)
  assert.deepEqual(sentencesOf({ 'id-ann': { away: [['id-carl', 900, true]] } }), [])
  assert.deepEqual(sentencesOf({ 'id-ann': { away } }, [peer('ann'), peer('carl', 'unreachable')]), [])
})

test('of many pairs the first few are named, and the others counted', () => {
  const homes = Array.from({ length: 6 }, (_, at) => peer(`home-${at}`))
  const relayed: Report['relayed'] = homes.slice(1).map(({ id }) => [id, 'id-server'])
  const [sentence] = sentencesOf({ 'id-home-0': { relayed } }, [...homes, peer('server')])
  assert.match(
    sentence ?? '',
    /^home-0 and home-1, .*home-0 and home-4, 1 more pair do not reach each other directly, and are connected through server/
  )
})

test('Kubos that are connected only through the peers are named', () => {
  assert.match(
    sentencesOf({ 'id-bob': { kubosThroughPeers: ['id-ann', 'gone'] } }).join(),
    /^The Kubos of ann and bob are connected only through.*restart one of these Kubos/
  )
})

test('a Kubo without swarm.key is named only beside one that has it', () => {
  const reports = { 'id-ann': { kuboSwarm: 'public' }, 'id-bob': { kuboSwarm: 'unknown' } } as const
  assert.deepEqual(sentencesOf(reports), [])
  assert.match(
    sentencesOf({ ...reports, 'id-ann': { kuboSwarm: 'public', keyedMembers: ['id-carl'] }, 'id-carl': { kuboSwarm: 'private' } }).join(),
    /^The Kubo of ann has no swarm.key.* swarm of carl,/
  )
})
