import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Pins } from '../../../cluster/pins/pins.ts'
import { Relocator } from '../../../cluster/pins/relocator.ts'
import type { Candidate } from '../../../cluster/placement/allocator.ts'
import { decodeOperation, encodeResult } from '../../../cluster/state/operations.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { requestsOf, withRequests } from '../../../src/pin-requests.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import type { Cid, IpfsPath, PeerId, Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { idleTracker, withoutFeatures } from '../../support/pin-hooks.ts'
import { timeOf, uploads } from '../../support/pin-parts.ts'

const cid = inline('pins')
const peers = [1, 2, 3].map(number => ({ id: `peer-${number}` as PeerId, isAlive: true, freeBytes: number * 100 }))

/** One peer that agrees with itself at once. */
class Agreed {
  readonly pins = new Map<Cid, Pin>()
  proposals = 0
  isUploadPinned = true
  readonly reported: string[] = []
  timeMs: () => number | null = () => Date.now()
  candidates: readonly Candidate[] = peers
  /** Whose Kubo has what is asked for. */
  having: readonly PeerId[] = []
  /** Called before an operation is applied: what another client does in between. */
  meanwhile: ((proposal: number) => void) | undefined
  /** Applies what this peer lags behind. */
  catchUp: (() => void) | undefined
  #index = 10

  readonly consensus = {
    isReady: true,
    readBarrier: async () => this.catchUp?.(),
    propose: async (data: Uint8Array) => {
      this.meanwhile?.(++this.proposals)
      const operation = decodeOperation(data)
      assert.ok(operation.type === 'pin' || operation.type === 'unpin')
      const at = operation.type === 'pin' ? operation.pin.cid : operation.cid
      const version = this.pins.get(at)?.version ?? 0
      if (version !== operation.basedOn) return { index: ++this.#index, result: encodeResult({ status: 'conflict', version }) }
      this.#index++
      if (operation.type === 'pin') this.pins.set(at, { ...operation.pin, version: this.#index })
      else this.pins.delete(at)
      return { index: this.#index, result: encodeResult({ status: 'done' }) }
    }
  }

  readonly verbs = new Pins(
    {
      ...withoutFeatures,
      consensus: this.consensus,
      pinset: {
        get: async at => this.pins.get(at),
        expired: async function* (this: Agreed, nowMs: number) {
          for (const pin of [...this.pins.values()]) if (pin.expireAt !== null && pin.expireAt <= nowMs) yield pin.cid
        }.bind(this)
      },
      clock: systemClock,
      resolve: async () => cid,
      candidates: () => this.candidates,
      self: 'peer-1' as PeerId,
      agreedTimeMs: () => this.timeMs(),
      time: timeOf(() => this.timeMs() ?? Date.now()),
      uploads,
      requireState: () => {
        if (!this.consensus.isReady) throw new ClusterError({ code: 'not_ready' }, 'it is catching up')
      },
      tracker: {
        ...idleTracker,
        keep: async () => {
          this.reported.push(`keep before ${this.proposals + 1}`)
          if (!this.isUploadPinned) throw new Error('a block is missing')
        },
        reconcile: async () => void this.reported.push(`reconcile after ${this.proposals}`)
      }
    },
    { replicationMin: 1, replicationMax: 2 }
  )

  readonly relocator = new Relocator({
    pins: this.verbs,
    pinset: { get: async at => this.pins.get(at) },
    verifier: { among: async asked => new Map(asked.keys().map(({ cid }) => [cid, this.having])) },
    candidates: () => this.candidates,
    rowsMax: 124,
    requireState: () => {}
  })

  /** Another client renews a pin. */
  touch(at: Cid, changes: Partial<Pin> = {}): void {
    const pin = this.pins.get(at)
    if (pin) this.pins.set(at, { ...pin, ...changes, version: ++this.#index })
  }
}

test('an existing pin moves to the named peers, as far as they have free space', async () => {
  const agreed = new Agreed()
  const [one, two, three] = ['peer-1', 'peer-2', 'peer-3'] as unknown as readonly [PeerId, PeerId, PeerId]
  const pinned = async (...userAllocations: readonly PeerId[]) => (await agreed.verbs.pin(cid, { userAllocations })).allocations
  assert.deepEqual(await pinned(one, two), [one, two])
  assert.deepEqual(await pinned(one, three), [one, three])
  assert.deepEqual(await pinned(two), [one, two])
  assert.deepEqual(await pinned(), [one, two])
  assert.deepEqual(await pinned('stranger' as PeerId), [one, two])
  agreed.candidates = peers.map(peer => ({ ...peer, freeBytes: peer.id === one ? 100 : 0 }))
  // The full ones keep what they have and take nothing.
  assert.deepEqual(await pinned(three), [one, two])
  assert.deepEqual(await pinned(two), [one, two])
})

test('a pin is marked as placed by hand', async () => {
  const agreed = new Agreed()
  const userAllocations = ['peer-1' as PeerId]
  assert.deepEqual((await agreed.verbs.pin(cid, { userAllocations })).metadata, { 'flotilla/placed': 'peer-1' })
})

test('a pin takes the default factors and as many peers as it wants; a path is pinned by what it names', async () => {
  const agreed = new Agreed()
  const pin = await agreed.verbs.pin('/ipns/example.org' as IpfsPath, { name: 'site' })
  assert.deepEqual(pin, { ...agreed.pins.get(cid), replaced: null })
  assert.deepEqual(pin.allocations, ['peer-2', 'peer-3'])
  assert.equal(pin.name, 'site')
})

test('an upload is pinned in Kubo before it is agreed, and compared afterwards, also when it is not agreed', async () => {
  const agreed = new Agreed()
  agreed.meanwhile = () => {}
  const { allocations } = await agreed.verbs.pin(cid, { isUploaded: true, replicationMin: 1, replicationMax: 1 })
  assert.deepEqual([allocations, agreed.reported], [['peer-1'], ['keep before 1', 'reconcile after 1']])
  agreed.meanwhile = () => {
    throw new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'no leader')
  }
  await assert.rejects(agreed.verbs.pin(cid, { isUploaded: true }))
  assert.deepEqual(agreed.reported.slice(2), ['keep before 2', 'reconcile after 2'])
})

test('an upload that Kubo cannot pin is not proposed', async () => {
  const agreed = new Agreed()
  agreed.isUploadPinned = false
  await assert.rejects(agreed.verbs.pin(cid, { isUploaded: true }), /a block is missing/)
  assert.equal(agreed.proposals, 0)
})

test('an unpin at a peer that has not applied the pin yet removes it, and says "not pinned" only after catching up', async () => {
  const agreed = new Agreed()
  await agreed.verbs.pin(cid)
  const pin = agreed.pins.get(cid) ?? assert.fail()
  agreed.pins.clear()
  agreed.catchUp = () => void agreed.pins.set(cid, pin)
  await agreed.verbs.unpin(cid)
  assert.equal(agreed.pins.size, 0)
  agreed.catchUp = () => {
    throw new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'no leader')
  }
  await assert.rejects(agreed.verbs.unpin(cid), { code: 'no_leader' })
})

test('an upload goes to the peers that its client prefers, and to the one that has it where more are wanted', async () => {
  const agreed = new Agreed()
  const place = async (replicationMax: number) => {
    agreed.pins.clear()
    const userAllocations = ['peer-3' as PeerId]
    return (await agreed.verbs.pin(cid, { isUploaded: true, userAllocations, replicationMin: 1, replicationMax })).allocations
  }
  assert.deepEqual([await place(1), [...(await place(2))].sort()], [['peer-3'], ['peer-1', 'peer-3']])
})

// Evidence for: RS48
test('after a concurrent change the pin is read and decided again', async () => {
  const agreed = new Agreed()
  await agreed.verbs.pin(cid, { name: 'first' })
  agreed.meanwhile = proposal => proposal <= 3 && agreed.touch(cid, { name: 'other' })
  const pin = await agreed.verbs.pin(cid, { name: 'mine' })
  assert.equal(pin.name, 'mine')
  assert.equal(agreed.pins.get(cid)?.version, pin.version)
  assert.equal(agreed.proposals, 4)
})

// Evidence for: C6
test('a pin that is changed concurrently on every attempt fails with a conflict', async () => {
  const agreed = new Agreed()
  await agreed.verbs.pin(cid)
  agreed.meanwhile = () => agreed.touch(cid)
  await assert.rejects(agreed.verbs.pin(cid), error => isFault(error, 'conflict'))
  await assert.rejects(agreed.verbs.unpin(cid), error => isFault(error, 'conflict'))
})

test('a pin that is unpinned in between is not unpinned twice', async () => {
  const agreed = new Agreed()
  await agreed.verbs.pin(cid)
  agreed.meanwhile = () => agreed.pins.delete(cid)
  await assert.rejects(agreed.verbs.unpin(cid), error => isFault(error, 'not_pinned'))
})

test('a peer without state changes nothing', async () => {
  const agreed = new Agreed()
  agreed.consensus.isReady = false
  await assert.rejects(agreed.verbs.pin(cid), error => isFault(error, 'not_ready'))
  await assert.rejects(agreed.verbs.unpin(cid), error => isFault(error, 'not_ready'))
  assert.equal(agreed.proposals, 0)
})

test('a duration is counted by the clocks of the cluster, whatever the one of this peer says', async () => {
  const agreed = new Agreed()
  const hourMs = 3_600_000
  const nowMs = Date.now() - 5 * hourMs
  agreed.timeMs = () => nowMs
  assert.equal((await agreed.verbs.pin(cid, { expireInMs: hourMs })).expireAt, nowMs + hourMs)
  await assert.rejects(
    agreed.verbs.pin(cid, { expireInMs: 1e15 }),
    error => isFault(error, 'invalid') && /after the year 9999/.test(error.message)
  )
})

test('factors that make no sense, a time that is over and a step from recursive to direct are refused before anything is proposed', async () => {
  const agreed = new Agreed()
  const wrong = [
    { replicationMin: 3, replicationMax: 2 },
    { replicationMin: -2, replicationMax: 1 },
    { replicationMin: -1, replicationMax: 2 },
    { expireAt: Date.now() - 1 }
  ]
  for (const options of wrong) await assert.rejects(agreed.verbs.pin(cid, options), error => isFault(error, 'invalid'))
  await assert.rejects(agreed.verbs.pin(cid, { replicationMin: 4, replicationMax: 4 }), error => isFault(error, 'not_enough_peers'))
  assert.equal(agreed.proposals, 0)
  await agreed.verbs.pin(cid)
  await assert.rejects(agreed.verbs.pin(cid, { mode: 'direct' }), error => isFault(error, 'refused'))
})

test('a pin by update takes the options and the peers of its source', async () => {
  const agreed = new Agreed()
  const from = inline('from')
  await assert.rejects(agreed.verbs.pin(cid, { pinUpdate: from }), error => isFault(error, 'not_pinned'))
  const source = await agreed.verbs.pin(from, { name: 'v1', replicationMin: 1, replicationMax: 1, metadata: { a: 'b' } })
  const pin = await agreed.verbs.pin(cid, { pinUpdate: from, name: 'v2' })
  assert.deepEqual([pin.name, pin.allocations, pin.metadata, pin.pinUpdate], ['v2', source.allocations, { a: 'b' }, from])
})

// Evidence for: RS51
test('what has expired goes; what was renewed meanwhile stays and is not counted', async () => {
  const agreed = new Agreed()
  const cids = ['a', 'b', 'c'].map(inline)
  for (const one of cids) await agreed.verbs.pin(one)
  for (const one of cids) agreed.touch(one, { expireAt: Date.now() - 1 })
  agreed.proposals = 0
  agreed.meanwhile = proposal => proposal === 2 && agreed.touch(cids[1] ?? cid, { expireAt: Date.now() + 60_000 })
  assert.equal(await agreed.verbs.expire(), 2)
  assert.deepEqual([...agreed.pins.keys()], [cids[1]])
})

test('a pin that has expired goes on with the requests of the pinning service that want it', async () => {
  const agreed = new Agreed()
  await agreed.verbs.pin(cid, { name: 'by hand' })
  const made = { created: 1_000, meta: {}, origins: [], user: '', replicationMin: -1, replicationMax: -1 }
  const wanted = withRequests(agreed.pins.get(cid) as Pin, [
    { ...made, key: '', name: 'by hand' },
    { ...made, key: 'k', name: 'remote' }
  ])
  agreed.touch(cid, { ...wanted, expireAt: Date.now() - 1 })
  await agreed.verbs.expire()
  const pin = agreed.pins.get(cid)
  assert.deepEqual([pin?.name, pin?.expireAt, pin && requestsOf(pin).map(({ key }) => key)], ['remote', null, ['k']])
})

test('a pin expires by the clocks of a majority, and not while these are unknown', async () => {
  const agreed = new Agreed()
  await agreed.verbs.pin(cid)
  agreed.touch(cid, { expireAt: Date.now() - 1_000 })
  for (const timeMs of [null, Date.now() - 2_000]) {
    agreed.timeMs = () => timeMs
    assert.equal(await agreed.verbs.expire(), 0)
  }
  agreed.timeMs = Date.now
  assert.equal(await agreed.verbs.expire(), 1)
})

test('expired pins that cannot be removed now stay for the next check', async () => {
  const agreed = new Agreed()
  await agreed.verbs.pin(cid)
  agreed.touch(cid, { expireAt: Date.now() - 1 })
  agreed.meanwhile = () => {
    throw new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'no leader')
  }
  assert.equal(await agreed.verbs.expire(), 0)
  agreed.meanwhile = undefined
  assert.equal(await agreed.verbs.expire(), 1)
})

test('allocations of non-members and of leaving peers go to members, first to those whose Kubo has the content; a healthy pin is not touched', async () => {
  const agreed = new Agreed()
  const [first, second, third] = peers.map(({ id }) => id) as [PeerId, PeerId, PeerId]
  const stranger = 'stranger' as PeerId
  const moved = async (allocations: readonly PeerId[], factors: readonly [number, number]) => {
    agreed.touch(cid, { allocations, replicationMin: factors[0], replicationMax: factors[1] })
    const { length: count } = await Array.fromAsync(agreed.relocator.relocate([cid]))
    return [count, agreed.pins.get(cid)?.allocations]
  }
  await agreed.verbs.pin(cid)
  for (const one of [first, second, third]) {
    agreed.having = [one]
    assert.deepEqual(await moved([stranger], [1, 1]), [1, [one]])
  }
  assert.deepEqual(await moved([first], [1, 2]), [0, [first]])
  assert.deepEqual(await moved([first], [2, 2]), [1, [first, third]], 'too few are filled up')
  assert.deepEqual(await moved([first, stranger], [3, 3]), [1, [first, second, third]])
  agreed.candidates = peers.map(peer => ({ ...peer, isLeaving: peer.id === third }))
  assert.deepEqual(await moved([third], [1, 1]), [1, [second]])
  agreed.pins.clear()
  assert.deepEqual(await Array.fromAsync(agreed.relocator.relocate([cid])), [])
  assert.equal(agreed.pins.size, 0)
})

test('the pins of a removed peer go beyond the threshold at which moves stop only if no member is below it', async () => {
  const agreed = new Agreed()
  const holdersWith = async (roomy: string) => {
    // The member with the most free bytes is also the fullest.
    agreed.candidates = peers.map(({ id }) => ({
      id,
      isAlive: true,
      freeBytes: id === roomy ? 100 : 4e9,
      maxBytes: id === roomy ? 100 : 1e11
    }))
    agreed.touch(cid, { allocations: ['stranger' as PeerId], replicationMin: 2, replicationMax: 2 })
    await Array.fromAsync(agreed.relocator.relocate([cid]))
    return agreed.pins.get(cid)?.allocations ?? []
  }
  await agreed.verbs.pin(cid)
  for (const { id } of peers) {
    const holders = await holdersWith(id)
    assert.ok(holders.length === 2 && holders.includes(id), holders.join())
  }
  assert.equal((await holdersWith('none')).length, 2)
})

test('a pin by update goes to living members, whatever holds its source', async () => {
  const agreed = new Agreed()
  const from = inline('from')
  await agreed.verbs.pin(from, { replicationMin: 1, replicationMax: 2 })
  agreed.candidates = peers.map(peer => ({ ...peer, isAlive: peer.id !== 'peer-2' }))
  for (const allocations of [['stranger'], ['peer-2'], ['peer-1', 'peer-2']] as unknown as PeerId[][]) {
    agreed.touch(from, { allocations })
    const pin = await agreed.verbs.pin(cid, { pinUpdate: from })
    assert.deepEqual(pin.allocations, ['peer-1', 'peer-3'])
    await agreed.verbs.unpin(cid)
  }
})
