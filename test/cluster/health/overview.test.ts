import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsensusStatus } from '../../../cluster/consensus/consensus.ts'
import { Reach } from '../../../cluster/consensus/members/reach.ts'
import { indexHealth } from '../../../cluster/features/block-index/block-index-problems.ts'
import { gatewayHealth } from '../../../cluster/features/gateway/gateway-problems.ts'
import { heldHealth } from '../../../cluster/features/trash/held-space.ts'
import { overview, problems } from '../../../cluster/health/overview.ts'
import type { Observed } from '../../../cluster/health/problems/problems.ts'
import type { Report } from '../../../cluster/reports/report.ts'
import type { PeerId } from '../../../src/types.ts'

const [a, b, c] = ['a', 'b', 'c'] as [PeerId, PeerId, PeerId]
const report = (changes: Partial<Report> & Record<string, unknown> = {}): Report => ({
  name: '',
  version: '1',
  ipfsId: null,
  ipfsAddresses: [],
  freeBytes: 100,
  kuboError: '',
  counts: { queued: 0, pinning: 0, failed: 0, unpinning: 0, pinned: 5 },
  applied: 10,
  stateHash: '1:0',
  ...changes
})

interface Circumstances {
  connected?: PeerId[]
  reports?: Record<string, Report>
  status?: Partial<ConsensusStatus>
  ageMs?: number
  differing?: Record<string, number>
  isOpen?: boolean
  isReplacing?: boolean
  awayMs?: number
  count?: number
  wayToPins?: string | null
}

function observed({
  connected = [b, c],
  reports = {},
  status = {},
  ageMs = 0,
  differing = {},
  isOpen = false,
  isReplacing = false,
  awayMs = 0,
  count = 5,
  wayToPins = null
}: Circumstances): Observed {
  const members = [a, b, c].map(id => ({ id, isVoter: true, name: `peer-${id}`, addresses: [] }))
  const isConnected = (id: PeerId) => connected.includes(id)
  const consensus: ConsensusStatus = {
    clusterId: 'x',
    role: 'leader',
    leaderTerm: 3,
    leader: a,
    isAvailable: true,
    agreed: 12,
    applied: 12,
    members,
    voters: [a, b, c],
    isReady: true,
    removedAt: null,
    ...status
  }
  return {
    self: a,
    status: () => consensus,
    isConnected,
    outage: () => new Reach({ self: a, isConnected }, () => members).outage(),
    known: id => ({ report: reports[id] ?? report(), ageMs }),
    refusalOf: () => undefined,
    pins: () => count,
    whyNotReady: () => 'this peer is catching up: 3 of 12 changes are here',
    wayToPins,
    differs: id => differing[id],
    isOpen,
    isReplacing,
    awayMs: id => (connected.includes(id) ? 0 : awayMs),
    dutyOf: () => 'full',
    voteObstacle: undefined,
    isStalled: () => false,
    lagging: [],
    features: [gatewayHealth, heldHealth(() => 0), indexHealth]
  }
}

function overviewOf(circumstances: Circumstances = {}) {
  return overview(observed(circumstances))
}

test('Kubos that have lost pins are named until they are full again, and first the pins that are whole nowhere', () => {
  const { problems } = overviewOf({
    reports: {
      [a]: report({ lost: { count: 1 } }),
      [b]: report({ lost: { count: 7, nowhere: { count: 5, named: ['x', 'y'] } } }),
      [c]: report({ lost: { count: 3, nowhere: { count: 2, named: ['y', 'z'] } } })
    }
  })
  assert.equal(problems.length, 4)
  assert.match(problems[0] ?? '', /^5 pins are lost, and complete on no peer: x, y, z, \.\.\.\. /)
  assert.match(problems[1] ?? '', /^peer-a: its Kubo has lost 1 pin, wholly or in part, and is fetching it again/)
  const lostShare = (share: number) => report({ lost: { count: 5, nowhere: { count: 5, share, named: ['x'] } } })
  assert.match(overviewOf({ reports: { [b]: lostShare(5), [c]: lostShare(3) } }).problems[0] ?? '', /^8 pins /)
  const reports = { [b]: report({ lost: { count: 1, nowhere: { count: 1, named: ['x'] } } }) }
  assert.match(
    overviewOf({ reports, connected: [b] }).problems[0] ?? '',
    /^1 pin is complete on no peer that answers \(peer-c may have it\): x\. /
  )
  // What a silent peer said last is out of date.
  assert.doesNotMatch(overviewOf({ reports, connected: [c] }).problems.join(), /complete on/)
})

test('pins that are left in the folder are reported as long as the cluster has none', () => {
  assert.deepEqual(overviewOf({ wayToPins: 'import them' }).problems, [])
  assert.deepEqual(overviewOf({ wayToPins: 'import them', count: 0 }).problems, ['import them'])
})

test('a healthy cluster has no problems, and says who leads and who lags', () => {
  const seen = overviewOf()
  assert.deepEqual(seen.problems, [])
  assert.deepEqual(
    seen.peers.map(({ role, lagEntries }) => [role, lagEntries]),
    [
      ['leader', 0],
      ['follower', 2],
      ['follower', 2]
    ]
  )
  assert.deepEqual(seen.copies, { pinned: 15 })
})

test('what is wrong is said in sentences, the worst first', () => {
  const counts = { queued: 3, pinning: 0, failed: 2, unpinning: 0, pinned: 5 }
  const { problems } = overviewOf({
    connected: [b],
    ageMs: 65_000,
    status: { leader: null, isAvailable: false, role: 'candidate' },
    reports: { [b]: report({ kuboError: 'Kubo does not answer at /ip4/127.0.0.1/tcp/5001: refused', freeBytes: 0, counts }) }
  })
  assert.deepEqual(problems, [
    'There is no leader, so pins cannot be changed: 2 of 3 voters are reached, not reached: peer-c. An election is under way. Reads still work, but may be out of date.',
    'peer-c does not answer: peer-a has not heard from it for 1m5s. It catches up when it is back.',
    'peer-b: pins wait, because Kubo does not answer at /ip4/127.0.0.1/tcp/5001: refused. Start it, or correct ipfs_connector.ipfshttp.node_multiaddress in service.json and restart the peer.',
    'peer-b: 2 pins failed and will be tried again: "flotilla status --filter error" says which and why, "flotilla pin recover <cid>" retries now.',
    'peer-b: its Kubo is full (Datastore.StorageMax), so it gets no new pins, except those that are on every peer: "flotilla ipfs gc" deletes the blocks that have no pin. If a collection frees too little, and its disk has free space, run "ipfs config Datastore.StorageMax SIZE" there, and restart Kubo. Or remove pins, or move copies to members with room, or to a new one, by "flotilla peers balance", and then collect again. Pins that are on every peer, as by default, first need fewer copies: "flotilla pin edit --all --rmin N --rmax N".'
  ])
})

test('each problem has a code, and says what it is about, whatever its sentence says', () => {
  const found = (kuboError: string, ageMs: number) =>
    problems(observed({ connected: [b], ageMs, reports: { [b]: report({ kuboError }) } })).map(({ code, about }) => [code, about])
  const expected = [
    ['peer-unreachable', c],
    ['kubo-unreachable', b]
  ]
  assert.deepEqual(found('Kubo does not answer', 1_000), expected)
  assert.deepEqual(found('a proxy in front of it answers with status 502', 99_000), expected)
})

test('problems of the state rank above pins that only wait', () => {
  const { problems } = overviewOf({ connected: [b], status: { problems: ['Entry 4 of the log cannot be read.'] } })
  assert.deepEqual(problems[0], 'Entry 4 of the log cannot be read.')
  assert.equal(problems.length, 2)
})

// Evidence for: RS2
test('without a quorum the sentence counts, and a peer that is not reached adds no copies', () => {
  const seen = overviewOf({ connected: [], status: { leader: null, isAvailable: false, role: 'candidate' } })
  assert.match(seen.problems[0] ?? '', /1 of 3 voters are reached, 2 are needed/)
  assert.deepEqual(seen.copies, { pinned: 5 })
  assert.equal(seen.peers[1]?.freeBytes, null)
})

test('a peer that cannot serve says why first, and nothing that contradicts it', () => {
  const why = 'This peer is catching up: 3 of 12 changes are here.'
  assert.deepEqual(overviewOf({ status: { isReady: false, role: 'learner' } }).problems, [why])
  assert.deepEqual(overviewOf({ status: { isReady: false, leader: null, isAvailable: false } }).problems, [why])
  assert.deepEqual(overviewOf({ connected: [], status: { isReady: false, removedAt: 7 } }).problems, [why])
})

test('a peer that had to stop is named with the reason that it gave', () => {
  const full = 'the disk of /data is full, or a quota is used up. It comes back by itself when there is free space'
  const [problem] = overviewOf({ connected: [c], reports: { [b]: report({ end: full }) }, ageMs: 3_000 }).problems
  assert.match(
    problem ?? '',
    /^peer-b does not answer: peer-a has not heard from it for 3s, because it had to stop: the disk of \/data is full/
  )
})

test('an uncaught error is named with its peer', () => {
  assert.match(
    overviewOf({ reports: { [b]: report({ strayError: 'read ECONNRESET' }) } }).problems[0] ?? '',
    /^peer-b had an unexpected error, .*: read ECONNRESET\./
  )
})

test('a peer with another state is named before everything else, and where most differ, this one is', () => {
  assert.match(
    overviewOf({ differing: { [b]: 9 } }).problems[0] ?? '',
    /^peer-b has a different state from peer-a at index 9, .*flotilla peers rm b/
  )
  assert.match(
    overviewOf({ differing: { [b]: 9, [c]: 10 } }).problems[0] ?? '',
    /^peer-a has a different state from peer-b and peer-c .* its state is wrong/
  )
  assert.equal(overviewOf().peers[1]?.stateHash, '1:0')
})

test('Kubos without a connection are named once a pair, unless one of them is known to be gone', () => {
  const apart = (kubosMissed: PeerId[], changes: Partial<Report> = {}) => report({ kubosMissed, ...changes })
  const { problems } = overviewOf({ reports: { a: apart([b]), b: apart([a, c]), c: apart([b]) } })
  assert.equal(problems.length, 1)
  assert.match(problems[0] ?? '', /^peer-b: its Kubo has no connection to the Kubo of peer-a, peer-c, so .*swarm port/)
  const gone = overviewOf({ reports: { a: apart([b]), b: apart([a], { kuboError: 'Kubo does not answer' }) } })
  assert.equal(gone.problems.length, 1)
  assert.match(gone.problems[0] ?? '', /^peer-b: pins wait, because Kubo does not answer\. /)
  assert.equal(overviewOf({ connected: [b], reports: { a: apart([c]) } }).problems.length, 1)
  assert.deepEqual(overviewOf({ reports: { a: apart(['d' as PeerId]) } }).problems, [])
})

test('members with one Kubo, and pins with too few members, are named', () => {
  const reports = {
    [a]: report({ ipfsId: 'same', short: { count: 2, named: ['x'] } }),
    [b]: report({ ipfsId: 'same' }),
    [c]: report({ ipfsId: 'own' })
  }
  assert.deepEqual(overviewOf({ reports }).problems, [
    'peer-a and peer-b have the same Kubo, so their copies count as one: give each a Kubo of its own (node_multiaddress in service.json), and restart those peers; if a repository was copied, stop its Kubo, run "ipfs key rotate -o old", and start it again.',
    '2 pins have fewer holders than their minimum (x, ...): add a peer, or free up space in the Kubos.'
  ])
})

test('an IPFS proxy without its Kubo is named with the setting, unless its peer is silent', () => {
  const reports = { [b]: report({ doorError: 'Kubo does not answer at http://127.0.0.1:5001' }) }
  const { problems } = overviewOf({ reports })
  assert.equal(problems.length, 1)
  assert.match(
    problems[0] ?? '',
    /^peer-b: calls through its IPFS proxy fail, because Kubo does not answer at .*5001\. Correct api\.ipfsproxy\.node_multiaddress/
  )
  assert.equal(overviewOf({ reports, connected: [c] }).problems.length, 1)
})

test('a gateway with nothing behind it is named with the setting, unless its Kubo is gone altogether', () => {
  const gatewayError = 'no gateway of Kubo answers at http://127.0.0.1:8080: connect ECONNREFUSED'
  assert.match(
    overviewOf({ reports: { [b]: report({ gatewayError }) } }).problems.join(),
    /^peer-b: its gateway is down, because no gateway of Kubo answers at .*8080: .*\. Start it, or set api\.gateway\.node_multiaddress in service\.json to [^.]*Addresses\.Gateway" prints; [^.]*\. A new address needs a restart of the peer\.$/
  )
  assert.doesNotMatch(overviewOf({ reports: { [b]: report({ gatewayError, kuboError: 'Kubo is away' }) } }).problems.join(), /gateway/)
})

test('a Kubo with less than a tenth of its space left is named before it is full', () => {
  const withFree = (freeBytes: number) => overviewOf({ reports: { [b]: report({ freeBytes, maxBytes: 1_000 }) } }).problems
  assert.deepEqual(withFree(100), [])
  assert.match(withFree(99).join(), /^peer-b: its Kubo will be full soon, 9 % of Datastore\.StorageMax are free: "flotilla ipfs gc"/)
  assert.match(withFree(0).join(), /^peer-b: its Kubo is full [^/]*$/)
})

test('held space is complete only if every peer has counted and sized its copies', () => {
  const held = { copies: 2, bytes: 50, unsized: 0 }
  const counted = report({ held, applied: 12, recordsAgeMs: 0 })
  const heldWith = (changes: Partial<Report>, connected = [b, c]) =>
    overview({
      ...observed({ connected, reports: { a: counted, b: counted, c: { ...counted, ...changes } } }),
      features: [heldHealth(() => 3)]
    }).held

  assert.deepEqual(heldWith({}), { pins: 3, copies: 6, bytes: 150, isComplete: true })
  assert.deepEqual(heldWith({}, [b]), { pins: 3, copies: 4, bytes: 100, isComplete: false })
  const unsure = [
    { held: { ...held, unsized: 1 } },
    { applied: 11 },
    { recordsAgeMs: null },
    { counts: { ...counted.counts, unpinning: 1 } }
  ]
  for (const changes of unsure) assert.equal(heldWith(changes)?.isComplete, false, JSON.stringify(changes))
  assert.equal(overviewOf().held, undefined)
})

test('a Kubo that is full, nearly full or drained says what it holds for the trash', () => {
  const held = { copies: 2, bytes: 5e6, unsized: 0 }
  for (const space of [{ freeBytes: 0 }, { freeBytes: 0, kuboDiskBytes: 1 }, { freeBytes: 1, maxBytes: 100 }])
    assert.match(
      overviewOf({ reports: { b: report({ held, repoBytes: 3e6, ...space }) } }).problems.join(),
      /2 removed pins \(at most 3\.0 MB\): "flotilla trash empty/
    )
  const { notes } = overview({ ...observed({ reports: { b: report({ held }) } }), dutyOf: () => 'drained' })
  assert.deepEqual(notes, ['peer-b is drained, but held content does not move: its Kubo still keeps that of 2 removed pins.'])
})

test('a peer whose own disk will be full soon is named, while it answers', () => {
  const reports = { [b]: report({ scarceBytes: 300e6 }) }
  assert.match(
    overviewOf({ reports }).problems.join(),
    /^peer-b: the disk of its data folder will be full soon, 300\.0 MB are free\..* free up space there\.$/
  )
  assert.doesNotMatch(overviewOf({ reports, connected: [c] }).problems.join(), /disk/)
})

test('a network without a secret is reported, with advice', () => {
  const { problems } = overviewOf({ isOpen: true })
  assert.equal(problems.length, 1)
  assert.match(problems[0] ?? '', /^cluster\.secret is empty, so anyone who can reach a peer can become a member: .*CLUSTER_SECRET/)
})

test('the problem of an absent peer names the peer that misses it, also in the first second', () => {
  const textAfter = (ageMs: number) => problems(observed({ connected: [b], ageMs }))[0]?.text
  assert.equal(textAfter(300), 'peer-c does not answer: peer-a cannot reach it.')
  assert.equal(textAfter(5_300), 'peer-c does not answer: peer-a has not heard from it for 5s.')
})

test('the problem of an absent peer says when its pins are copied to others, or why they are not', () => {
  const sentencesOf = (restoring: Report['restoring'], awayMs: number) =>
    overviewOf({ connected: [b], awayMs, reports: { a: report({ restoring }) } }).problems.find(problem => problem.startsWith('peer-c'))
  const waiting = { delayMs: 600_000, lost: [], moved: 0, running: 0, isAnyRepinnable: true }
  assert.match(
    sentencesOf(waiting, 60_000) ?? '',
    /Pins that have too few copies without it, but at least one, are copied to other peers in 9m0s\. If one more/
  )
  assert.match(
    sentencesOf({ ...waiting, lost: [c], moved: 7, running: 2 }, 700_000) ?? '',
    /other peers now: 7 so far, 2 of them are not complete yet\. If one more/
  )
  assert.match(
    sentencesOf({ ...waiting, delayMs: null }, 60_000) ?? '',
    /Its pins are not copied to other peers, because cluster\.disable_repinning is set\. If one more/
  )
})

test('each problem is data, too: whom it concerns, figures, how bad it is, and what helps, with the command', () => {
  const counts = { queued: 3, pinning: 0, failed: 2, unpinning: 0, pinned: 5 }
  const [away, failed] = problems(observed({ connected: [b], ageMs: 65_000, reports: { [b]: report({ counts }) } }))
  assert.deepEqual(
    [away?.code, away?.urgency, away?.peers, away?.figures, away?.text, away?.help],
    [
      'peer-unreachable',
      'act',
      [c],
      { silent_seconds: 65 },
      'peer-c does not answer: peer-a has not heard from it for 1m5s.',
      [{ text: 'It catches up when it is back.' }, { text: 'If one more peer fails, pins cannot be changed.' }]
    ]
  )
  assert.deepEqual([failed?.urgency, failed?.figures], ['mending', { pins: 2 }])
  assert.deepEqual(
    failed?.help.map(({ command }) => command),
    ['flotilla status --filter error', 'flotilla pin recover <cid>']
  )
  const [removed] = problems(observed({ status: { removedAt: 7 } }))
  assert.equal(removed?.text, 'This peer is catching up: 3 of 12 changes are here.')
})

test('an index that is being built is a note, and one that is stuck is a problem unless its Kubo is down', () => {
  const current = { isCurrent: true, indexed: 3, waiting: 0, failed: 0, damaged: 1, blocks: 70, error: '' }
  const seen = (changes: Partial<typeof current>, kuboError = '') => {
    const state = observed({ reports: { b: report({ blockIndex: { ...current, ...changes }, kuboError }) } })
    const stuck = problems(state).filter(({ code }) => code === 'block-index-stuck')
    return [...(overview(state).notes ?? []), ...stuck.map(({ urgency, text }) => `${urgency}: ${text}`)]
  }
  assert.deepEqual(seen({}), [])
  assert.deepEqual(seen({ isCurrent: false, waiting: 2 }), ['peer-b is building its block index: 3 of 5 pins, 70 blocks so far.'])
  assert.deepEqual(seen({ error: 'access denied' }), ['act: peer-b: its block index makes no progress: access denied.'])
  assert.deepEqual(seen({ error: 'no answer' }, 'no answer'), [])
  assert.deepEqual(seen({ failed: 1 }), ['mending: peer-b: its Kubo could not list the blocks of 1 pin for the block index.'])
})

test('while the leader hands out pins, the short queue of a peer does not count as all that is left', () => {
  const done = { pins: 50, bytes: 5_000, bytesPerSecond: 100 }
  const fetching = { ...done, pinsLeft: 4, leftMs: 4_000 }
  const shown = (restoring: Partial<NonNullable<Report['restoring']>>, connected = [b, c]) => {
    const leader = report({ restoring: { delayMs: 0, lost: [], moved: 0, running: 0, ...restoring } })
    return overview(observed({ connected, reports: { a: leader, b: report({ fetching }) } })).peers[1]?.fetching
  }
  assert.deepEqual(shown({}), fetching)
  assert.deepEqual(shown({ running: 4, moves: { ...done, leftMs: 90_000 } }), done)
  assert.deepEqual(shown({ running: 4, moves: { ...done, leftMs: 1_000 } }), { ...done, leftMs: 4_000 })
  assert.deepEqual(shown({ hasMore: true }), done, 'a new leader waits before it goes on')
  assert.deepEqual(overview(observed({ connected: [b, c], reports: { b: report({ fetching }) } })).peers[1]?.fetching, done)
  assert.deepEqual(shown({ running: 4 }), done, 'a leader of 0.2.0 reports no time left')
  assert.equal(shown({}, [c]), undefined, 'the last figures of a silent peer are not shown')
})

test('the problems of features are listed among those of the core, the worst first', () => {
  const state = observed({ connected: [b], isOpen: true, reports: { b: report({ gatewayError: 'refused' }) } })

  assert.deepEqual(
    problems(state).map(({ code }) => code),
    ['peer-unreachable', 'gateway-broken', 'no-secret']
  )
})

test('a slow disk is a problem, and only a note while Kubo keeps it busy', () => {
  const writes = { slowDiskMs: 1_500 }
  const { problems, notes = [] } = overviewOf({
    reports: { [b]: report({ writes }), [c]: report({ writes, fetching: { pins: 9, bytes: 9 } }) }
  })
  assert.equal(problems.length, 1)
  assert.match(problems.join(), /^peer-b: the disk of its data folder takes 1\.5 s/)
  assert.match(notes.join(), /peer-c: the disk of its data folder takes 1\.5 s/)
})

test('an entry that was committed since the report of the leader is no stall', () => {
  const stuckAt = (index: number) =>
    overviewOf({ reports: { [a]: report({ writes: { stuckEntry: { index, lacking: [b, c] } } }) } }).problems
  assert.match(stuckAt(13).join(), /^Pins cannot be changed: 2 of 3 voters must store each change, and peer-b, peer-c store none/)
  assert.deepEqual(stuckAt(12), [])
})

test('a peer whose writes etcd refuses is named, with the reason', () => {
  const { problems } = overviewOf({ status: { voters: [] }, reports: { [b]: report({ writes: { etcdError: 'permission denied' } }) } })
  assert.match(problems.join(), /^Pins cannot be changed through peer-b, because etcd .*\(permission denied\)/)
})

test('a cluster that another member has met is reported, and the member in whose place it answers is not expected back', () => {
  const foreignPeers = [{ clusterId: 'y', address: '/ip4/10.0.0.3/tcp/9096', member: c }]
  const [silent = '', other = ''] = overviewOf({ connected: [b], reports: { [b]: report({ foreignPeers }) } }).problems
  assert.match(silent, /cannot reach it\. A peer of another cluster answers in its place/)
  assert.match(other, /^Another cluster with the same secret is at \/ip4\/10\.0\.0\.3\/tcp\/9096, in the place of peer-c/)
})

test('none may fail while two voters depend on a relay, and the advice names the announced address', () => {
  const { spareVoters, problems } = overviewOf({ reports: { [b]: report({ relayed: [[c, a]] }), [c]: report({ relayed: [[b, a]] }) } })
  assert.equal(spareVoters, 0)
  assert.match(problems.join(), /cluster\.announce_multiaddress/)
})
