/** Tests for every implementation of `Consensus`. They use only the interface, and the pinset that it drives. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Consensus } from '../../cluster/consensus/consensus.ts'
import { decodeResult, encodeOperation, type PinOperation } from '../../cluster/state/operations.ts'
import type { Pinset } from '../../cluster/state/pinset.ts'
import { recordOf } from '../../cluster/state/record.ts'
import { isFault } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import { inline } from './cids.ts'
import { timed } from './long-run.ts'
import { examplePin } from './pins.ts'
import { until } from './until.ts'

export interface SuitePeer {
  readonly id: PeerId
  readonly consensus: Consensus
  readonly pinset: Pinset
  kill(): Promise<void>
}

/** Three members, numbered from 1. */
export interface SuiteCluster extends AsyncDisposable {
  get(number: number): SuitePeer
  /** Starts a member again, or lets another peer join. */
  start(number: number): Promise<SuitePeer>
  /** Takes from a peer what it needs to agree on anything. */
  cutOff(number: number): Promise<void>
}

const pinOf = (name: string, basedOn = 0): PinOperation => ({ type: 'pin', pin: { ...examplePin, cid: inline(name), name }, basedOn })

export function consensusSuite(name: string, open: () => Promise<SuiteCluster>, { skip = false }: { skip?: string | false } = {}): void {
  suite(`${name} keeps the promises of Consensus`, { skip }, () => {
    const propose = async ({ consensus }: SuitePeer, operation: PinOperation) => {
      const { index, result } = await consensus.propose(encodeOperation(operation))
      return { index, result: decodeResult(result) }
    }
    const pin = async (peer: SuitePeer, name: string) => assert.equal((await propose(peer, pinOf(name))).result.status, 'done')
    const has = async ({ pinset }: SuitePeer, names: readonly string[]) => {
      for (const name of names) if ((await pinset.get(inline(name))) === undefined) return false
      return true
    }
    const all = (cluster: SuiteCluster) => [1, 2, 3].map(number => cluster.get(number))

    test('a change is there at its peer when it is answered, at others behind a barrier, and soon at all, with one hash', async () => {
      await using cluster = await open()
      for (const peer of all(cluster)) {
        await pin(peer, `at ${peer.id}`)
        assert.ok(await has(peer, [`at ${peer.id}`]))
        for (const other of all(cluster)) {
          await other.consensus.readBarrier()
          assert.ok(await has(other, [`at ${peer.id}`]))
        }
      }
      await until('one hash', () => new Set(all(cluster).map(({ pinset }) => pinset.hash)).size === 1)
      assert.equal(cluster.get(1).pinset.count, 3)
    })

    test('the index of a change is the version of its pin, and grows', async () => {
      await using cluster = await open()
      const first = await propose(cluster.get(1), pinOf('a'))
      assert.equal((await cluster.get(1).pinset.get(inline('a')))?.version, first.index)
      const second = await propose(cluster.get(2), pinOf('a', first.index))
      assert.ok(second.result.status === 'done' && second.index > first.index)
    })

    test('of changes that are based on the same version, one is done', async () => {
      await using cluster = await open()
      const peers = all(cluster)
      const ends = await Promise.all(Array.from({ length: 30 }, (_, at) => propose(peers[at % 3] as SuitePeer, pinOf('contended'))))
      const statuses = ends.map(({ result }) => result.status)
      assert.equal(statuses.filter(status => status === 'done').length, 1)
      assert.equal(statuses.filter(status => status === 'conflict').length, 29)
      const basedOn = ends.find(({ result }) => result.status === 'done')?.index ?? 0
      const gone = await Promise.all(peers.map(peer => propose(peer, { type: 'unpin', cid: inline('contended'), basedOn })))
      assert.equal(gone.filter(({ result }) => result.status === 'done').length, 1)
    })

    test('a removal that was answered is known to the next change at any peer', async () => {
      await using cluster = await open()
      for (let round = 0; round < 10; round++) {
        const { index } = await propose(cluster.get(1), pinOf('again'))
        const removal: PinOperation = { type: 'unpin', cid: inline('again'), basedOn: index }
        const other = cluster.get(2 + (round % 2))
        assert.equal((await propose(other, removal)).result.status, 'done', `round ${round}`)
        assert.equal((await propose(cluster.get(1), removal)).result.status, 'conflict')
      }
    })

    test('many changes at once, alone and in bulk, are all made once', async () => {
      await using cluster = await open()
      const names = Array.from({ length: 600 }, (_, at) => `many ${at}`)
      const bulk = Array.from({ length: 125 }, (_, at) => recordOf({ ...examplePin, cid: inline(`bulk ${at}`) }))
      const merged = Promise.all(all(cluster).map(peer => propose(peer, { type: 'merge', records: bulk, existing: 'keep' })))
      await Promise.all(names.map((name, at) => pin(cluster.get(1 + (at % 3)), name)))
      const added = (await merged).map(({ result }) => (result.status === 'merged' ? result.added : -1))
      assert.deepEqual(
        added.toSorted((a, b) => a - b),
        [0, 0, 125]
      )
      for (const { consensus, pinset } of all(cluster)) {
        await consensus.readBarrier()
        assert.equal(pinset.count, 725)
      }
    })

    test('a peer that was away has all that was agreed meanwhile, and one that joins has, too', async () => {
      await using cluster = await open()
      await pin(cluster.get(1), 'before')
      await cluster.get(3).kill()
      await pin(cluster.get(1), 'meanwhile')
      assert.equal(cluster.get(1).consensus.members.length, 3, 'a member stays one while it is away')
      for (const number of [3, 4]) {
        const peer = await cluster.start(number)
        await until('it is ready', () => peer.consensus.isReady)
        await peer.consensus.readBarrier()
        assert.ok(await has(peer, ['before', 'meanwhile']))
      }
      await until('all know the newcomer', () => all(cluster).every(({ consensus }) => consensus.members.length === 4))
      assert.equal(cluster.get(4).pinset.hash, cluster.get(1).pinset.hash)
    })

    test('one member leads, and another one when that hands over', async () => {
      await using cluster = await open()
      const leaders = () => all(cluster).filter(({ consensus }) => consensus.status().role === 'leader')
      await until('all know the leader', () => all(cluster).every(({ consensus }) => consensus.status().leader === leaders()[0]?.id))
      const [first] = leaders()
      assert.ok(first && leaders().length === 1)
      const { leaderTerm } = first.consensus.status()
      await first.consensus.handOver({ signal: AbortSignal.timeout(5_000) })
      const next = await until('another one leads', () => leaders().find(({ id }) => id !== first.id))
      assert.ok(next.consensus.status().leaderTerm > leaderTerm)
    })

    test('a removed member is none for all, and knows it; the last one stays', async () => {
      await using cluster = await open()
      const gone = cluster.get(3)
      await cluster.get(1).consensus.removeMember(gone.id)
      await cluster.get(1).consensus.removeMember(gone.id)
      await until('all know it', () => [1, 2].every(number => cluster.get(number).consensus.members.length === 2))
      await until('it knows', () => gone.consensus.removedAt !== null)
      assert.equal(gone.consensus.isReady, false)
      await assert.rejects(propose(gone, pinOf('by a removed one')), error => isFault(error, 'not_ready'))
      await cluster.get(1).consensus.removeMember(cluster.get(2).id)
      const { id, consensus } = cluster.get(1)
      await until('it is alone', () => consensus.members.length === 1)
      assert.equal(consensus.objectionToRemoval(id)?.isForceable, false)
      await assert.rejects(consensus.removeMember(id), error => isFault(error, 'refused'))
    })

    // Evidence for: The network splits
    test('a peer that is cut off says so, answers no change as done, and has its pins', async () => {
      await using cluster = await open()
      const peer = cluster.get(2)
      await pin(peer, 'kept')
      await until('it is in touch', () => peer.consensus.status().isAvailable)
      await cluster.cutOff(2)
      await timed('noticing the cut', 2_500, () => until('it says so', () => !peer.consensus.status().isAvailable))
      assert.notEqual(peer.consensus.outage().why, '')
      await assert.rejects(pin(peer, 'lost'), error => isFault(error, 'no_leader') || isFault(error, 'outcome_unknown'))
      await assert.rejects(peer.consensus.readBarrier(), error => isFault(error, 'no_leader') || isFault(error, 'timeout'))
      assert.ok(await has(peer, ['kept']))
    })
  })
}
