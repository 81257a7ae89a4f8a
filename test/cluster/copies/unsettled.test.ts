import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Copies } from '../../../cluster/copies/copies.ts'
import { PinStatuses } from '../../../cluster/copies/status.ts'
import { Unsettled } from '../../../cluster/copies/unsettled.ts'
import type { LocalStatus } from '../../../cluster/tracker/tracker-api.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import type { Cid, PeerId, Pin, Status } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { MemoryNetwork } from '../../support/memory-rpc.ts'

const ids = ['peer-a', 'peer-b'] as [PeerId, PeerId]
const [failed, busy, removed, fine] = ['failed', 'busy', 'removed', 'fine'].map(inline) as [Cid, Cid, Cid, Cid]
const errors: readonly Status[] = ['cluster_error', 'pin_error', 'unpin_error']

function word(status: LocalStatus['status'], error = ''): LocalStatus {
  return { status, error, attemptCount: 1, priorityPin: false, timestamp: 1, progress: null }
}

/** Two peers that hold three pins; the second has trouble with one of them, and with one that was removed. */
function two() {
  const network = new MemoryNetwork()
  const pins = new Map(
    [failed, busy, fine].map(cid => [cid, { cid, version: 1, allocations: ids, replicationMin: 1, type: 'pin' } as unknown as Pin])
  )
  const pinset = {
    get: async (cid: Cid) => pins.get(cid),
    watch: () => ({ [Symbol.dispose]: () => {} }),
    onChange: () => ({ [Symbol.dispose]() {} }),
    onReplaced: () => ({ [Symbol.dispose]() {} }),
    list: async function* () {
      yield* pins.values()
    }
  }
  const operations = new Map([
    [failed, word('pin_error', 'merkledag: not found')],
    [busy, word('pinning')],
    [removed, word('unpin_error', 'locked')]
  ])
  const state = { isPartial: false, kuboError: '', questions: 0 }
  const peers = ids.map(id => {
    const rpc = network.open(id)
    rpc.setMembers(ids.map(member => ({ id: member })))
    const tracker = {
      get isPartial() {
        return id === ids[1] && state.isPartial
      },
      get kuboError() {
        return id === ids[1] ? state.kuboError : ''
      },
      operations: () => (id === ids[1] ? operations : []),
      status: async (cid: Cid) => {
        state.questions++
        const now = id === ids[1] ? operations.get(cid) : undefined
        return now ?? (id === ids[1] && state.kuboError !== '' ? word('cluster_error', state.kuboError) : word('pinned'))
      },
      confirmed: async () => word('pinned'),
      onChange: pinset.watch
    }
    const copies = new Copies({ rpc, pinset, tracker, clock: systemClock })
    const unsettled = new Unsettled({ rpc, tracker, applied: () => 1_000 })
    for (const part of [copies, unsettled]) part.start()
    return { copies, unsettled }
  })
  const [{ copies, unsettled }] = peers as [(typeof peers)[0]]
  const members = ids.map(id => ({ id, name: id, ipfsId: id, ipfsAddresses: [], isAlive: true }))
  const statuses = new PinStatuses({
    self: ids[0],
    pinset,
    copies,
    unsettled,
    clock: systemClock,
    members: () => members,
    requireState: () => {}
  })
  const find = async (filter: readonly Status[]) => {
    const found: string[] = []
    for await (const { cid, peers } of statuses.many({ filter })) for (const [id, { status }] of peers) found.push(`${cid} ${id} ${status}`)
    return found.sort()
  }
  return { network, state, find }
}

const troubles = [`${failed} peer-b pin_error`, `${removed} peer-b unpin_error`].sort()

test('failed pins and unpins are found without a question for each pin', async () => {
  const { state, find } = two()
  assert.deepEqual(await find(errors), troubles)
  assert.deepEqual(await find(['pinning', 'pin_queued']), [`${busy} peer-b pinning`])
  assert.equal(state.questions, 0)
})

test('a peer with more than it has in memory is asked about all pins', async () => {
  const { state, find } = two()
  state.isPartial = true
  assert.deepEqual(await find(errors), troubles)
  assert.ok(state.questions > 0)
})

test('every copy on a Kubo that does not answer is found, and so is every copy of a peer that is away', async () => {
  const { state, find, network } = two()
  state.kuboError = 'Kubo does not answer'
  assert.deepEqual(await find(errors), [...troubles, `${fine} peer-b cluster_error`].sort())
  network.close(ids[1])
  assert.deepEqual(await find(errors), [failed, busy, fine].map(cid => `${cid} peer-b cluster_error`).sort())
})
