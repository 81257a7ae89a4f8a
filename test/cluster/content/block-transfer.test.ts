/** Three members with a carrier in memory. Real Kubos are in test/e2e/rescue.test.ts. */
import assert from 'node:assert/strict'
import { type Duplex, duplexPair } from 'node:stream'
import { test } from 'node:test'
import { BlockTransfer, silentMs, transfersMax } from '../../../cluster/content/block-transfer.ts'
import { KuboBlocks } from '../../../cluster/content/kubo-blocks.ts'
import type { BlockFault } from '../../../cluster/kubo/block-faults.ts'
import type { Accept } from '../../../cluster/net/carrier.ts'
import type { CarrierStream } from '../../../cluster/net/carrier-stream.ts'
import { ClusterSink, clusterSource } from '../../../src/blocks/cluster-ends.ts'
import type { Block } from '../../../src/blocks/types.ts'
import { walk } from '../../../src/blocks/walk.ts'
import { ClusterError, isFault, messageOf } from '../../../src/errors.ts'
import { aborted, Tasks } from '../../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import { Dags, MemorySink } from '../../support/dags.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const [a, b, c] = ['a', 'b', 'c'] as PeerId[] as [PeerId, PeerId, PeerId]

function open(holders: readonly PeerId[]) {
  const [clock, dags, services] = [new ManualClock(), new Dags(), new Map<PeerId, Accept>()]
  const tasks = new Tasks((_name, error) => assert.fail(String(error)))
  const state = {
    asked: [] as PeerId[],
    streams: [] as Duplex[],
    /** Of the Kubo of b. */
    faults: new Map<Cid, BlockFault>(),
    reported: [] as string[],
    /** These members send wrong bytes. */
    rotten: new Set<PeerId>(),
    down: new Set<PeerId>(),
    /** The Kubos of these members are reported as down. */
    withoutKubo: new Set<PeerId>(),
    denied: new Set<Cid>(),
    /** Runs in a holder before each block that it sends. */
    before: async (_peer: PeerId, _sent: number, _signal: AbortSignal) => {}
  }
  const [kubos] = [a, b, c].map(self => {
    const kubo = {
      async *readEach(cids: readonly Cid[], { ahead = 0, signal }: { ahead?: number; signal?: AbortSignal | undefined }) {
        state.asked.push(self)
        const wanted = holders.includes(self) ? cids.map(cid => ({ cid, root: cid })) : []
        let sent = 0
        for await (const block of dags.read(wanted, { ahead })) {
          await state.before(self, sent++, signal as AbortSignal)
          const fault = self === b ? state.faults.get(block.cid) : undefined
          if (state.rotten.has(self)) yield { ...block, bytes: Buffer.from('rot') }
          else yield fault ? { cid: block.cid, fault, message: 'input/output error' } : block
        }
      },
      async *statEach() {},
      write: async () => {}
    }
    const carrier = {
      serve(_service: string, accept: Accept) {
        services.set(self, accept)
        return { [Symbol.dispose]() {} }
      },
      async open(peer: PeerId): Promise<Duplex> {
        const [near, far] = duplexPair()
        state.streams.push(near)
        near.once('close', () => far.destroy())
        await services.get(peer)?.(far as CarrierStream, { from: self, signal: tasks.signal })
        return near
      }
    }
    const replacer = { replace: async () => new Map(), obstacle: async () => undefined }
    const allow = async () => {}
    const guard = { requireSource: allow }
    const blocks = new KuboBlocks({
      bitswap: { supply: () => assert.fail() },
      tracker: { expectBlocks: () => assert.fail() },
      requireState() {},
      self,
      kubo,
      cache: new Map(),
      guard,
      replacer,
      carrier,
      tasks,
      clock
    })
    blocks.start()
    return blocks
  })
  const transfer = new BlockTransfer({
    isCutOff: () => false,
    self: a,
    kubos: kubos as KuboBlocks,
    pinset: {
      get: async () => ({ type: 'pin', allocations: holders }) as Pin
    },
    isDenied: cid => state.denied.has(cid),
    members: () =>
      [a, b, c].map(id => ({
        id,
        name: id,
        ipfsId: null,
        ipfsAddresses: [],
        isAlive: !state.down.has(id)
      })),
    isKuboUp: id => !state.down.has(id) && !state.withoutKubo.has(id),
    reportDamage: (peer, blocks) => state.reported.push(...blocks.map(({ cid }) => `${peer} ${cid}`)),
    requireState() {},
    clock
  })
  const read = async (cids: readonly Cid[], ahead = 0) => {
    const wanted = cids.map(cid => ({ cid, root: cid }))
    const items = await clock.settle(Array.fromAsync(transfer.read(wanted, { ahead })))
    return items.map(item => ('bytes' in item ? item.cid : `${item.kind}: ${item.reason}`))
  }
  /** Reads from b as a pipeline does. @returns the CIDs, or the error */
  const readShared = (streamKey: string, cids: readonly Cid[], signal = tasks.signal) => {
    const items = (kubos as KuboBlocks).ask(b, { action: 'read', cids, ahead: 0 }, { streamKey, signal })
    return Array.fromAsync(items, ({ cid }) => cid).catch(messageOf)
  }
  return { clock, dags, state, transfer, read, readShared, [Symbol.asyncDispose]: () => tasks[Symbol.asyncDispose]() }
}

test('only a holder is asked, and if its Kubo dies half-way, the next one sends the rest', async () => {
  await using world = open([b, c])
  const cids = Array.from({ length: 10 }, () => world.dags.leaf())
  world.state.before = async (peer, sent) => {
    if (peer === b && sent === 4) throw new ClusterError({ code: 'kubo_unreachable' }, 'Kubo has died')
  }
  assert.deepEqual(await world.read(cids), cids)
  assert.deepEqual([world.state.asked, world.dags.sentBlocks], [[b, c], 11])
})

test('a silent holder costs its time limit once, its call is aborted, and later it is asked again', async () => {
  await using world = open([b])
  const cid = world.dags.leaf()
  const signals: AbortSignal[] = []
  world.state.before = (_peer, _sent, signal) => {
    signals.push(signal)
    return aborted(signal)
  }
  assert.deepEqual(await world.read([cid]), ['unreachable: peer b may have it, but cannot be asked: no answer for 25 s'])
  assert.deepEqual(await world.read([cid]), ['unreachable: peer b may have it, but cannot be asked: it has just been silent'])
  assert.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true]
  )
  world.state.before = async () => {}
  await world.clock.advance(silentMs)
  assert.deepEqual(await world.read([cid]), [cid])
})

for (const [part, reported] of [
  ['Kubo', 'withoutKubo'],
  ['peer', 'down']
] as const)
  test(`a holder whose ${part} freezes delays a read only until that is reported, and later reads not at all`, async () => {
    await using world = open([b, c])
    const { clock, state } = world
    const cid = world.dags.leaf()
    state.before = async (peer, _sent, signal) => void (peer === b && (await aborted(signal)))
    void clock.sleep(5_000).then(() => state[reported].add(b))
    for (let read = 0; read < 3; read++) assert.deepEqual(await world.read([cid]), [cid])
    assert.deepEqual(state.asked, [b, c, c, c])
    assert.ok(clock.monotonicMs() < 6_000, `it took ${clock.monotonicMs()} ms`)
  })

test('a Kubo that is back before its report says so gives its blocks', async () => {
  await using world = open([b])
  const cid = world.dags.leaf()
  world.state.withoutKubo.add(b)
  assert.deepEqual(await world.read([cid]), [cid])
})

test('a block is absent only if every member says so', async () => {
  await using world = open([a])
  const cid = new Dags().leaf()
  assert.deepEqual(await world.read([cid]), ['absent: no peer has it'])
  world.state.down.add(c)
  assert.deepEqual(await world.read([cid]), ['unreachable: peer c may have it, but cannot be asked: it is down'])
})

test('a block that a Kubo does not give is asked of the next holder, or fails alone with its reason', async () => {
  const texts = new Map<BlockFault, string>([
    ['corrupt', 'damaged: the copy of peer b is damaged'],
    ['unreadable', 'unreachable: at peer b, Kubo cannot read it: input/output error'],
    ['blocked', "unreachable: at peer b, it is on Kubo's own denylist"],
    ['oversized', 'unsupported: at peer b, it is too large for a CAR, which takes blocks below 8 MiB'],
    ['absent', 'absent: no peer has it']
  ])
  for (const holders of [[b], [b, c]]) {
    await using world = open(holders)
    for (const fault of texts.keys()) world.state.faults.set(world.dags.leaf(), fault)
    const [bad, good] = [[...world.state.faults.keys()], world.dags.leaf()]
    assert.deepEqual(await world.read([...bad, good]), [good, ...(holders.includes(c) ? bad : texts.values())])
  }
})

test('reading ahead ends at a denied block', async () => {
  await using world = open([b])
  const denied = world.dags.chain(3)
  const top = world.dags.node([denied])
  assert.equal((await world.read([top], 10)).length, 5)
  world.state.denied.add(denied)
  assert.deepEqual(await world.read([top], 10), [top])
})

test('a holder is far only if no other answers soon, and the calls to the others end then', async () => {
  await using world = open([a, b, c])
  const { clock, dags, state, transfer } = world
  const cid = dags.leaf()
  const signals: AbortSignal[] = []
  const farHolder = (ms: number) => {
    state.before = (peer, _sent, signal) => {
      if (peer === b) signals.push(signal)
      return peer === b ? aborted(signal) : clock.sleep(ms)
    }
    return clock.settle(transfer.farHolder({ cid, root: cid }, {}))
  }
  assert.deepEqual([await farHolder(5), await farHolder(400)], [undefined, c])
  await clock.advance(1)
  assert.deepEqual([state.asked.includes(a), ...signals.map(({ aborted }) => aborted)], [false, true, true])
})

test('calls beyond the limit are refused until one has ended', async () => {
  await using world = open([a])
  const cid = world.dags.leaf()
  const calls = Array.from({ length: transfersMax }, () => world.transfer.read([{ cid, root: cid }])[Symbol.asyncIterator]())
  for (const call of calls) await call.next()
  await assert.rejects(world.read([cid]), error => isFault(error, 'overloaded'))
  await calls[0]?.return?.()
  assert.deepEqual(await world.read([cid]), [cid])
})

test('a walk outlasts a restart of the answering peer, and fails if the peer stays away or is too old', async () => {
  const [clock, dags] = [new ManualClock(), new Dags()]
  const root = { cid: dags.tree(5, 2) }
  const run = (failures: number, code: 'not_ready' | 'older_peers') => {
    const fail = () => (failures-- > 0 ? Promise.reject(new ClusterError({ code }, code)) : undefined)
    const api = {
      async *readBlocks(wanted: Parameters<Dags['read']>[0]) {
        await fail()
        yield* dags.read(wanted, { ahead: 0 })
      }
    }
    return clock.settle(Array.fromAsync(walk([root], { sources: [clusterSource(api, { clock })], sink: new MemorySink(), clock })))
  }
  assert.deepEqual(await run(6, 'not_ready'), [{ root, missing: [] }])
  await assert.rejects(run(9, 'not_ready'), /not_ready/)
  await assert.rejects(run(3, 'older_peers'), /older_peers/)
})

test('a write that has failed is repeated, and one that fails for good is thrown by flush', async () => {
  const [clock, dags, written] = [new ManualClock(), new Dags(), [] as Block[]]
  const errors = [new ClusterError({ code: 'outcome_unknown' }, 'broken')]
  const api = {
    async *findBlocks() {},
    async writeBlocks(blocks: readonly Block[]) {
      if (errors.length > 0) throw errors.pop()
      written.push(...blocks)
      return []
    }
  }
  const sink = new ClusterSink(api, { clock })
  const store = async () => {
    await Array.fromAsync(walk([{ cid: dags.tree(2, 1) }], { sources: [dags], sink }))
    await sink.flush()
  }
  await clock.settle(store())
  assert.equal(written.length, 3)
  errors.push(new ClusterError({ code: 'kubo_error', status: 500, kuboCode: 0 }, 'no space left'))
  await assert.rejects(store(), /no space left/)
})

test('a block that a client finds damaged is reported to the member that sent it, although it is the turn of another', async () => {
  await using world = open([b, c])
  const cid = world.dags.leaf()
  world.state.rotten.add(b)
  await world.clock.settle(Array.fromAsync(world.transfer.read([{ cid, root: cid }], { isUnverified: true })))
  assert.deepEqual([world.state.asked, world.state.reported], [[b], []])

  assert.deepEqual(await world.read([cid]), [cid])
  assert.deepEqual(world.state.reported, [`${b} ${cid}`])
})

test('an overdue block that is corrupt is reported, and is not passed on', async () => {
  await using world = open([b])
  const cid = world.dags.leaf()
  world.state.rotten.add(b)
  assert.deepEqual(await world.clock.settle(Array.fromAsync(world.transfer.readAt(b, [cid], { roots: [cid] }))), [])
  assert.deepEqual(world.state.reported, [`${b} ${cid}`])
})

test('a sink takes a replaceable block for missing, and for damaged once a write has left it bad', async () => {
  const dags = new Dags()
  const cid = dags.leaf()
  const damaged = { cid, kind: 'damaged', reason: 'it is still bad' } as const
  const sink = new ClusterSink({
    async *findBlocks() {
      yield { ...damaged, isReplaceable: true }
    },
    writeBlocks: async () => [damaged]
  })
  assert.deepEqual(await sink.look([{ cid, root: cid }]), [])
  for (const block of dags.below(cid)) await sink.put({ ...block, links: [] })
  await sink.flush()
  assert.deepEqual([sink.hasUnreplaced, await sink.look([{ cid, root: cid }])], [true, [damaged]])
})

test('reads with one key share a stream, take a further one if that falls behind, and close both when idle', async () => {
  await using world = open([b])
  const { clock, dags, state, readShared } = world
  const readAll = async (count: number) => {
    const batches = Array.from({ length: count }, () => [dags.leaf(), dags.leaf()])
    assert.deepEqual(await clock.settle(Promise.all(batches.map(cids => readShared('one', cids)))), batches)
  }
  for (const count of [2, 1, 2]) await readAll(count)
  assert.equal(state.streams.length, 1)
  await readAll(4)
  const closed = () => state.streams.map(({ destroyed }) => destroyed)
  assert.deepEqual(closed(), [false, false])
  await clock.settle(clock.sleep(4_000))
  assert.deepEqual(closed(), [true, true])
  await readAll(1)
})

test("on a shared stream, Kubo's error fails one read, and the wait for an earlier answer is not silence", async () => {
  await using world = open([b])
  const { clock, dags, state, readShared } = world
  // Small blocks would be sent together.
  const [slow, last] = [[dags.leaf(1 << 16), dags.leaf(1 << 16), dags.leaf()], [dags.leaf()]]
  state.before = async (_peer, sent, signal) => {
    if (state.asked.length > 1) return
    await clock.sleep(15_000, { signal })
    if (sent === 2) throw new ClusterError({ code: 'kubo_unreachable' }, 'Kubo has died')
  }
  assert.deepEqual(await clock.settle(Promise.all([readShared('one', slow), readShared('one', last)])), ['Kubo has died', last])
  assert.equal(state.streams.length, 1)
})

test('an aborted read fails those behind it instead of leaving them its blocks, and spares other keys and later reads', async () => {
  await using world = open([b])
  const { clock, dags, state, readShared } = world
  const [first, behind, other, later] = [[dags.leaf(), dags.leaf()], [dags.leaf()], [dags.leaf()], [dags.leaf()]]
  const abort = new AbortController()
  state.before = (_peer, _sent, signal) => clock.sleep(1_000, { signal })
  void clock.sleep(1_500).then(() => abort.abort(new Error('aborted')))
  const answers = await clock.settle(
    Promise.all([readShared('one', first, abort.signal), readShared('one', behind), readShared('two', other)])
  )
  assert.deepEqual(answers, ['aborted', 'peer b does not answer: the stream broke off', other])
  assert.deepEqual(await clock.settle(readShared('one', later)), later)
})
