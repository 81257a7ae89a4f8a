/**
 * A token removes all its pins, and the Kubos collect garbage: with `flotilla.unpin_delay` one command brings everything back, and without
 * it the same command says what is gone. The tests build on each other. `TEST_PINS` sets the number of pins.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { after, before, describe, test } from 'node:test'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Cid, WishedChange } from '../../src/types.ts'
import { start } from '../support/command.ts'
import type { TestKubo } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { givenPins, timed } from '../support/long-run.ts'
import { settled } from '../support/settled.ts'
import { streamOf } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/trash, cli/commands/trash

const count = givenPins ?? 20
const waitMs = 60_000 + 30 * count
const largeBytes = 3_000_000

describe(`${count} pins of a token, on Kubos that collect garbage by themselves`, { timeout: 10 * waitMs }, () => {
  const owned = new AsyncDisposableStack()
  let world: KuboWorld
  let customer: FlotillaClient
  let cids: readonly Cid[]
  let digests: readonly string[]
  const operator = () => world.peer(1).client
  const flotilla = (...words: string[]) => start([...words, '--host', world.peer(1).rest])

  before(async () => {
    world = owned.use(
      await KuboWorld.open({
        peers: 3,
        flags: ['--enable-gc'],
        // The large file alone passes the watermark.
        configure: ({ Datastore }) =>
          Object.assign(Datastore ?? {}, { StorageMax: '200MB', StorageGCWatermark: 1, GCPeriod: `${Math.ceil(count / 300)}s` }),
        variables: { CLUSTER_REPLICATIONFACTORMIN: '2', CLUSTER_REPLICATIONFACTORMAX: '2' },
        // Not on the peer that takes the removals.
        ownVariables: number => (number === 0 ? { CLUSTER_FLOTILLA_UNPINDELAY: '168h' } : {})
      })
    )
    cids = await world.content(1, { bytes: largeBytes })
    while (cids.length < count) cids = [...cids, ...(await world.content(Math.min(500, count - cids.length)))]
    digests = await eachOf(cids, cid => digestIn(world.source, cid))
    const { token } = await operator().addToken('shop', { prefix: 'shop/' })
    customer = owned.use(new FlotillaClient({ address: world.peer(1).rest, token: token.reveal() }))
    await change(cids.map((cid, number) => ({ cid, options: { name: `shop/${number}`, metadata: { number: `${number}` } } })))
    await untilPinned(count)
    await world.source.stop()
  })
  after(() => owned.disposeAsync())

  async function change(changes: readonly WishedChange[]): Promise<void> {
    const outcomes = await Array.fromAsync(customer.changePins(streamOf(changes)))
    assert.deepEqual(
      outcomes.filter(({ error }) => error),
      []
    )
  }

  const unpin = (some: readonly Cid[]) => change(some.map(cid => ({ cid, options: null })))
  const requests = () => eachOf(cids, cid => operator().requests(cid))
  const collect = () => Promise.all(world.kubos.map(async kubo => assert.equal((await kubo.call('repo/gc?silent=true')).status, 200)))

  const untilPinned = (pins: number) =>
    until(`${pins} pins have their copies`, async () => ((await operator().overview()).copies.pinned ?? 0) === 2 * pins, waitMs)

  async function pinsInKubos(): Promise<number> {
    const lists = await Promise.all(world.kubos.map(kubo => kubo.call('pin/ls?type=recursive')))
    // A new Kubo has a pin of its own.
    const known = new Set<string>(cids)
    return lists.flatMap(({ text }) => Object.keys(JSON.parse(text).Keys ?? {})).filter(cid => known.has(cid)).length
  }

  const untilHeld = (pins: number) =>
    until(
      `the copies of ${pins} pins are held`,
      async () => {
        const overview = await operator().overview()
        return overview.held?.isComplete && overview.held.copies === 2 * pins ? overview : undefined
      },
      waitMs
    )

  test('with a delay, one command brings back every byte, name and owner, also on a peer that was down', async () => {
    const [asked, holders] = [await requests(), await eachOf(cids, cid => world.holders(cid))]
    const [large] = cids as [Cid]
    await settled(world.daemons)
    await world.kill(2)
    await unpin(cids)
    await world.start(2)

    const overview = await untilHeld(count)
    assert.deepEqual([overview.pins, overview.copies, overview.held?.pins], [0, {}, count])
    assert.ok((overview.held?.bytes ?? 0) > 2 * largeBytes)
    assert.match(
      (await flotilla('health')).err,
      new RegExp(`differ in flotilla.unpin_delay: .*168h.*\nThe content of ${count} removed pins is held`)
    )
    assert.match((await flotilla('status', large)).out, /its copies are held until/)
    const own = await customer.overview()
    assert.deepEqual([own.held, own.peers.flatMap(({ heldBytes }) => heldBytes ?? [])], [undefined, []])
    assert.equal((await customer.status(large)).heldUntil, undefined)

    // A script that repeats its removal must not reach Kubo's own pin.
    for (const { rest } of world.daemons) {
      const answer = await fetch(`http://127.0.0.1:${Number(rest.split('/').at(-1)) + 1}/api/v0/pin/rm?arg=${large}`, { method: 'POST' })
      assert.match(await answer.text(), /not pinned or pinned indirectly/)
    }
    await collect()
    for await (const { error } of operator().collectGarbage()) assert.equal(error, '')

    const restored = await timed(`the restore of ${count} pins`, 60_000, () => flotilla('trash', 'restore', '--by', 'shop', '--json'))
    assert.equal(restored.code, 0, restored.err)
    assert.deepEqual(
      outcomesOf(restored.out).map(({ content }) => content),
      cids.map(() => 'present')
    )
    await untilPinned(count)
    assert.deepEqual(await requests(), asked)
    assert.deepEqual(await eachOf(cids, cid => world.holders(cid)), holders)
    for (const copy of [0, 1])
      assert.deepEqual(await eachOf([...cids.entries()], ([at, cid]) => digestIn(world.kubo(holders[at]?.[copy] ?? -1), cid)), digests)
    assert.equal((await operator().overview()).held, undefined)
  })

  test('after "trash empty" a garbage collection frees the space', async () => {
    const half = cids.slice(0, count / 2)
    await unpin(half)
    await untilHeld(half.length)

    assert.equal((await flotilla('trash', 'empty', '--by', 'shop', '--yes')).code, 0)
    await until('the Kubos have only the other half', async () => (await pinsInKubos()) === 2 * (count - half.length), waitMs)
    await collect()

    for (const kubo of world.kubos) assert.deepEqual(new Set(await eachOf(half, cid => digestIn(kubo, cid))), new Set(['missing']))
  })

  test('without a delay, the same command lists what is gone, and the cluster reports these pins as lost', async () => {
    const [collected, spared] = [cids.slice(count / 2, -1), cids.slice(-1)]
    await world.kill(0)
    await world.start(0, { CLUSTER_FLOTILLA_UNPINDELAY: '0s' })
    await until('all peers have the same delay', async () => !(await operator().overview()).notes?.join().includes('unpin_delay'))
    // A manual pin keeps the content of one.
    const [holder] = await world.holders(spared[0] as Cid)
    await world.kubo(holder ?? -1).call(`pin/add?arg=${spared[0]}&name=manual`)
    await unpin([...collected, ...spared])
    await until('the Kubos have only the manual pin', async () => (await pinsInKubos()) === 1, waitMs)
    await collect()

    const { code, out } = await timed('the restore without content', 60_000, () => flotilla('trash', 'restore', '--by', 'shop', '--json'))

    assert.equal(code, 3)
    const withContent = (state: string) =>
      new Set(outcomesOf(out).flatMap(({ request, content }) => (content === state ? request.cid : [])))
    assert.deepEqual([withContent('gone'), withContent('present')], [new Set(collected), new Set(spared)])
    await until('the loss is a problem', async () =>
      (await operator().overview()).problemDetails?.some(({ code }) => code === 'pins-lost-everywhere')
    )
    await until('the pins count as unreachable', async () => (await operator().shortage())?.unreachable === collected.length, waitMs)
  })
})

function outcomesOf(lines: string): readonly { readonly request: { readonly cid: string }; readonly content: string }[] {
  return lines
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
}

/** The hash of a file as this Kubo has it, without asking others. */
async function digestIn({ url }: TestKubo, cid: Cid): Promise<string> {
  const answer = await fetch(`${url}/api/v0/cat?arg=${cid}&offline=true`, { method: 'POST' })
  const bytes = await answer.bytes()
  return answer.ok ? createHash('sha256').update(bytes).digest('hex') : 'missing'
}

async function eachOf<Item, Result>(items: readonly Item[], work: (item: Item) => Promise<Result>): Promise<readonly Result[]> {
  const results: Result[] = []
  for await (const batch of batches(items, 16)) results.push(...(await Promise.all(batch.map(work))))
  return results
}
