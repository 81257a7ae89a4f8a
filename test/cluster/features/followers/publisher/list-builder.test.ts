/** Lists that are made from all pins, although there is one already. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PinList } from '../../../../../cluster/features/followers/format/pin-list.ts'
import { type AgreedPublication, filterOf, withoutCustomersKey } from '../../../../../cluster/features/followers/publication-table.ts'
import { asPublishedPin, ListBuilder } from '../../../../../cluster/features/followers/publisher/list-builder.ts'
import { ClusterError } from '../../../../../src/errors.ts'
import { TimeSlicer } from '../../../../../src/runtime/time-slicer.ts'
import type { Cid, Pin } from '../../../../../src/types.ts'
import { testCid } from '../../../../support/cids.ts'
import { examplePin } from '../../../../support/pins.ts'
import { requestOf, sharedPin } from '../../../../support/shared-pins.ts'

class Lists {
  readonly blocks = new Map<Cid, Uint8Array>()
  /** Pins whose content no Kubo has any more. */
  readonly lost = new Set<Cid>()
  readonly progress: { readonly done: number; readonly pins: number }[] = []
  /** Kubo fails so, for as many calls. */
  outage = { code: 'timeout' as 'timeout' | 'kubo_unreachable', calls: 0 }
  #list: { readonly root: Cid } | null = null

  /** Makes the list of the first `count` pins, and reads it as a follower does. */
  async build(count: number): Promise<PinList> {
    const requireKubo = async () => {
      if (this.outage.calls-- > 0) throw new ClusterError({ code: this.outage.code }, 'Kubo does not answer')
    }
    const block = (cid: Cid) => requireKubo().then(() => this.blocks.get(cid) ?? assert.fail(`block ${cid} is missing`))
    const list = async function* () {
      for (let number = 0; number < count; number++) yield { ...examplePin, cid: testCid(number) }
    }
    const sizeOf = (cid: Cid) => requireKubo().then(() => (this.lost.has(cid) ? assert.fail('nobody has it') : 100))
    const builder = new ListBuilder({
      pinset: { list, get: async () => undefined },
      prefixOf: () => undefined,
      block,
      sizeOf,
      requireKubo,
      clock: { sleep: async () => {} }
    })
    const publication = { name: 'books', prefix: '', metadata: {}, addresses: [], list: this.#list } as unknown as AgreedPublication
    const made = await Array.fromAsync(builder.build(publication, { changed: null, onProgress: progress => this.progress.push(progress) }))
    for (const [cid, bytes] of made) this.blocks.set(cid, bytes)
    const [root] = made.at(-1) ?? assert.fail('no block was made')
    this.#list = { root }
    return PinList.read(root, { block, slicer: new TimeSlicer() })
  }
}

test('pins whose content the cluster has lost stay in a list that gets more parts, or fewer', async () => {
  const lists = new Lists()
  const first = await lists.build(600)
  for (let number = 0; number < 600; number++) lists.lost.add(testCid(number))
  const [grown, shrunk] = [await lists.build(6_000), await lists.build(600)]
  assert.ok(first.bits < grown.bits && shrunk.bits < grown.bits)
  assert.deepEqual([grown.count, shrunk.count], [6_000, 600])
})

test('a lost block of a list is made again, also if no pin has changed', async () => {
  const lists = new Lists()
  const { root, links } = await lists.build(600)
  for (const cid of [links[0]?.link ?? assert.fail('the first part is empty'), root]) {
    lists.blocks.delete(cid)
    assert.equal((await lists.build(600)).root, root)
  }
})

for (const code of ['kubo_unreachable', 'timeout'] as const)
  test(`no list is made without the pins that came up while Kubo did not answer (${code})`, async () => {
    const lists = new Lists()
    await lists.build(600)
    lists.outage = { code, calls: 100 }
    await assert.rejects(lists.build(600), /Kubo does not answer/)
    lists.outage.calls = 0
    assert.equal((await lists.build(600)).count, 600)
  })

test('a full build reports its progress', async () => {
  const lists = new Lists()
  await lists.build(6_000)
  const done = lists.progress.map(({ done }) => done)
  assert.ok(lists.progress.every(({ pins }) => pins === 6_000))
  assert.deepEqual([done[0], done.some(count => count > 0 && count < 6_000), done.at(-1)], [0, true, 6_000])
})

test('a list takes a shared pin under the name of the request that it selects', () => {
  const novel = requestOf('k1', 'books/novel', { meta: { licence: 'free' } })
  const pin = sharedPin(1, [novel, requestOf('k2', 'shop/sample', { created: 2_000, meta: { price: '3' } })])
  const nameIn = (prefix: string, metadata = {}) => asPublishedPin({ prefix, metadata, withCustomers: true }, pin, () => undefined)?.name
  assert.deepEqual([nameIn('books/'), nameIn('', { licence: 'free' }), nameIn('shop/')], ['books/novel', 'books/novel', 'shop/sample'])
  assert.deepEqual([nameIn('books/', { price: '3' }), nameIn('films/')], [undefined, undefined])
})

test('a list without customers has no name or metadata of theirs, and a row of 0.8.0 keeps them', () => {
  const theirs = [requestOf('k1', 'ann/secret', { created: 2_000, meta: { public: 'yes' } }), requestOf('k2', 'gone/x', { isPlain: true })]
  const nameIn = (metadata: Record<string, string>, pin: Pin) =>
    asPublishedPin(filterOf({ prefix: '', metadata }), pin, name => (name.startsWith('ann/') ? 'ann/' : undefined))?.name
  const [marked, shared] = [{ [withoutCustomersKey]: 'true' }, sharedPin(1, [...theirs, requestOf('k3', 'ours')])]
  assert.deepEqual([nameIn(marked, sharedPin(1, theirs)), nameIn(marked, shared)], [undefined, 'ours'])
  assert.deepEqual([nameIn({ ...marked, public: 'yes' }, shared), nameIn({}, shared)], [undefined, 'ann/secret'])
})
