/** What one collection keeps for a pin without a complete copy, whose blocks are spread over Kubos at random. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Copy } from '../../../../cluster/copies/copy.ts'
import { ArrivingPins } from '../../../../cluster/features/auto-gc/arriving-pins.ts'
import { GraceRetention } from '../../../../cluster/features/auto-gc/grace-retention.ts'
import { type Fullness, hourMs } from '../../../../cluster/features/auto-gc/grace-rule.ts'
import { RemovedContent } from '../../../../cluster/features/auto-gc/removed-content.ts'
import { LocalBlocks } from '../../../../cluster/kubo/local-blocks.ts'
import type { Transport } from '../../../../cluster/kubo/transport.ts'
import { rawCid } from '../../../../src/blocks/cids.ts'
import { refused } from '../../../../src/errors.ts'
import { KuboError } from '../../../../src/kubo/kubo-error.ts'
import type { Cid, PeerId, Pin, PinStatus } from '../../../../src/types.ts'
import { blockOf } from '../../../support/dags.ts'
import fc from '../../../support/fast-check.ts'
import { examplePin } from '../../../support/pins.ts'
import { streamOf } from '../../../support/stream.ts'

const [self, failing, second, third] = ['self', 'failing', 'second', 'third'] as [PeerId, PeerId, PeerId, PeerId]
const withRoom: Fullness = { isNearlyFull: false, isOutOfRoom: false }
const nearlyFull: Fullness = { isNearlyFull: true, isOutOfRoom: false }
const outOfRoom: Fullness = { isNearlyFull: true, isOutOfRoom: true }
const cidOf = (number: number): Cid => blockOf(Buffer.from(`node ${number}`), 0x70).cid
/** The block of another pin, which is removed just after the incomplete one was agreed. */
const removedBlock = blockOf(Buffer.from('removed')).cid

/** The first node is the root. */
interface Node {
  readonly links: readonly number[]
  readonly kubos: readonly PeerId[]
  /** Its links have no names, so Kubo is asked to walk it. */
  readonly isFile?: boolean
  /** What its parents state. A small one is walked together with its siblings. */
  readonly size?: number
}

interface Look {
  readonly atMs: number
  readonly fullness: Fullness
  readonly copy?: Partial<Copy>
  readonly doubt?: Error
  /** The peer only notes the progress of the pin, and collects nothing. */
  readonly isWatch?: boolean
}

/** @returns runs a collection, and gives the raw CIDs that it keeps */
function collector(nodes: readonly Node[], calls: string[] = []): (look: Look) => Promise<ReadonlySet<Cid>> {
  const byCid = new Map<string, Node>(nodes.map((node, number) => [cidOf(number), node]))
  const nodeAt = (peer: PeerId, cid: string) => (byCid.get(cid)?.kubos.includes(peer) ? byCid.get(cid) : undefined)
  const absent = new KuboError(500, JSON.stringify({ Message: 'block was not found locally (offline): ipld: could not find it' }))
  const json = async (path: string): Promise<unknown> => {
    calls.push(path)
    const node = nodeAt(self, /arg=(\w+)/.exec(path)?.[1] ?? '')
    if (node === undefined) throw absent
    const entryOf = (link: number) => ({ Hash: { '/': cidOf(link) }, Name: node.isFile ? '' : 'name', Tsize: nodes[link]?.size })
    return { Size: 1, Links: node.links.map(entryOf) }
  }
  /** As `refs`, which gives up at the first block that Kubo lacks. */
  async function* stream(path: string): AsyncGenerator<object, void, undefined> {
    calls.push(path)
    const reached = new Set(new URLSearchParams(path.slice('refs?'.length)).getAll('arg'))
    for (const cid of reached) {
      const node = nodeAt(self, cid)
      if (node === undefined) return yield { Ref: '', Err: 'a block is missing' }
      for (const link of node.links.map(cidOf)) if (!reached.has(link) && reached.add(link)) yield { Ref: link }
    }
  }
  const pin: Pin = { ...examplePin, cid: cidOf(0), mode: 'recursive', timestamp: 0 }
  let nowMs = 0
  let listed = new Set<Cid>()
  const facts = {
    self,
    // The walk uses only these two calls, and its schemas accept their answers.
    blocks: new LocalBlocks({ json, stream } as unknown as Transport),
    lists: { pin: async (list: readonly Cid[]) => void (listed = listed.union(new Set(list))) },
    isPinned: async () => false,
    isDenied: () => false,
    hasArrived: () => false,
    ownerOf: () => undefined,
    longFetches: () => [],
    nowMs: () => nowMs
  }
  const arriving = new ArrivingPins(facts)
  const trash = { rows: () => streamOf([]), sizeOf: async () => 0, isInMassRemoval: () => false, hasLastRoomOnly: () => false }
  return async ({ atMs, fullness, copy, doubt, isWatch }) => {
    nowMs = atMs
    listed = new Set()
    const retention = new GraceRetention(
      {
        ...facts,
        arriving,
        isOurs: () => false,
        grace: { entries: [{ root: removedBlock, cause: 'removed', since: 1 }], unknownAt: () => undefined, forget() {} },
        partial: { spared: () => streamOf([]) },
        pauses: { isLifted: () => false },
        otherKubos: () => [failing, second, third],
        kubos: {
          async *ask(peer, { cids }) {
            if (peer === failing) throw refused('its Kubo has just stopped')
            for (const cid of cids) for (const { links } of [nodeAt(peer, cid) ?? []].flat()) yield { cid, links: links.map(cidOf) }
          }
        }
      },
      { fullness, removed: new RemovedContent({ ...facts, ...trash }, { releaseBytes: 0 }) }
    )
    const status = { cid: pin.cid, peers: new Map([[second, { status: 'pinning', progress: null, ...copy }]]) } as unknown as PinStatus
    if (isWatch) return arriving.watch(streamOf([status])).then(() => listed)
    retention.onSearch()
    await retention.onIncomplete(pin, status, doubt ? { doubt } : {})
    await retention.prepare({})
    await retention.finish({})
    retention.forgetGarbage()
    return listed
  }
}

// Evidence for: Garbage collection keeps pinned content
test('a stalled pin keeps exactly the blocks that can be reached from its root, through whichever Kubos have the nodes', async () => {
  const kubos = fc.subarray([self, second, third])
  const node = fc.record({ links: fc.array(fc.nat(11), { maxLength: 4 }), kubos, isFile: fc.boolean(), size: fc.constantFrom(1, 1e9) })
  await fc.assert(
    fc.asyncProperty(fc.array(node, { minLength: 12, maxLength: 12 }), async drawn => {
      const nodes = drawn.map((one, number) => ({ ...one, links: one.links.filter(link => link > number) }))
      const reached = new Set([0])
      for (const number of reached) if (nodes[number]?.kubos.length) for (const link of nodes[number].links) reached.add(link)

      const kept = await collector(nodes)({ atMs: hourMs, fullness: outOfRoom })

      for (const [number, { kubos }] of nodes.entries())
        if (kubos.includes(self)) assert.equal(kept.has(rawCid(cidOf(number))), reached.has(number), `node ${number}`)
    })
  )
})

test('the blocks of a thousand small files in a folder are kept with a few calls', async () => {
  const files = Array.from({ length: 1_000 }, () => ({ links: [], kubos: [self], size: 100 }))
  const calls: string[] = []
  const collect = collector([{ links: files.map((_, at) => at + 1), kubos: [self] }, ...files], calls)

  const kept = await collect({ atMs: hourMs, fullness: outOfRoom })

  assert.deepEqual([kept.size, calls.length], [1_001, 12])
})

test('a pin that never fails keeps what it only may need for a bounded time, and not on a member that is out of room', async () => {
  const keptAt = async (fullness: Fullness, times: readonly number[]): Promise<boolean[]> => {
    const collect = collector([])
    const kept: boolean[] = []
    for (const ms of times) kept.push((await collect({ atMs: 1_000 + ms, fullness })).has(removedBlock))
    return kept
  }
  assert.deepEqual(await keptAt(withRoom, [0, hourMs - 1, hourMs]), [true, true, false])
  assert.deepEqual(await keptAt(nearlyFull, [0, 59_999, 60_000]), [true, true, false])
  assert.deepEqual(await keptAt(outOfRoom, [0]), [false])
})

test('the first collection keeps nothing for a pin that was watched to be stalled, unless it has had a new block since', async () => {
  const keptWith = async (nodes: readonly [number, number, number]): Promise<boolean> => {
    const collect = collector([])
    const at = (atMs: number, look: 0 | 1 | 2) => ({ atMs, fullness: withRoom, copy: { progress: { nodes: nodes[look], bytes: null } } })
    await collect({ ...at(1_000, 0), isWatch: true })
    await collect({ ...at(61_000, 1), isWatch: true })
    return (await collect(at(1_000 + hourMs, 2))).has(removedBlock)
  }
  assert.deepEqual([await keptWith([3, 3, 3]), await keptWith([3, 4, 0]), await keptWith([3, 3, 4])], [false, true, true])
})

test('the part of a pin that was cancelled or does not fit goes once it has stalled', async () => {
  const keptWith = async (errorCode: 'cancelled' | 'disk_full' | 'not_provided'): Promise<boolean[]> => {
    const collect = collector([{ links: [1], kubos: [self] }])
    const look = { fullness: outOfRoom, copy: { status: 'pin_error', errorCode } } as const
    return [await collect({ ...look, atMs: 1_000 }), await collect({ ...look, atMs: 61_000 })].map(kept => kept.has(rawCid(cidOf(0))))
  }
  assert.deepEqual(await keptWith('cancelled'), [true, false])
  assert.deepEqual(await keptWith('disk_full'), [true, false])
  assert.deepEqual(await keptWith('not_provided'), [true, true])
})

test('a pin whose blocks Kubo cannot read stops collections only until it has stalled', async () => {
  const collect = collector([{ links: [1], kubos: [self] }])
  const look = { fullness: withRoom, doubt: refused('it may be here') }
  await assert.rejects(collect({ ...look, atMs: 1_000 }), look.doubt)
  assert.ok((await collect({ ...look, atMs: 1_000 + hourMs })).has(rawCid(cidOf(0))))
})
