import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isFault } from '../../../src/errors.ts'
import type { FetchProgress, IpfsPath, Multiaddr } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'
import { collect } from '../../support/stream.ts'
import { until as untilVirtual } from '../../support/tracker-world.ts'
import { until } from '../../support/until.ts'
import { VirtualKubo } from '../../support/virtual-kubo.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const cid = inline('kubo')
const pin = { cid, mode: 'recursive', name: '' } as const

test('a pin shows how far it is, and ends when everything is there', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  const progress: FetchProgress[] = []
  const enough = Promise.withResolvers<void>()
  fake.faults.set('pin/add', { type: 'slow', until: enough.promise })
  await kubo.pin(pin, {
    onProgress: step => {
      if (progress.push(step) === 3) enough.resolve()
    }
  })
  assert.deepEqual(progress.slice(0, 2), [
    { nodes: 1, bytes: 100 },
    { nodes: 2, bytes: 200 }
  ])
  assert.deepEqual(fake.pins.get(cid), { mode: 'recursive', name: '' })
})

test('pins that Kubo is asked for are counted, those of a shared call one by one, and so are failures; what is broken off is none', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  await kubo.pin(pin)
  await kubo.pinTogether([inline('a'), inline('b')])
  assert.deepEqual(kubo.pinRequests, { asked: 3, failed: 0 })
  fake.faults.set('pin/add', { type: 'error', message: 'no' })
  await assert.rejects(kubo.pin(pin))
  assert.deepEqual(kubo.pinRequests, { asked: 4, failed: 1 })
  fake.faults.set('pin/add', { type: 'hang' })
  const left = new AbortController()
  const pinned = kubo.pin(pin, { signal: left.signal })
  await until('the call', () => fake.count('pin/add') === 4)
  left.abort()
  await assert.rejects(pinned)
  assert.deepEqual(kubo.pinRequests, { asked: 5, failed: 1 })
})

test('a pin that makes progress has no time limit, a stalled one has, although Kubo keeps sending lines', async () => {
  const fake = new VirtualKubo()
  using _time = new VirtualTime(({ path }, handler) => fake.dispatch(path, handler))
  await using kubo = fake.client({ pinTimeoutMs: 120_000 })
  const enough = Promise.withResolvers<void>()
  fake.faults.set('pin/add', { type: 'slow', until: enough.promise })
  const began = performance.now()
  await kubo.pin(pin, { onProgress: () => performance.now() - began > 240_000 && enough.resolve() })
  fake.pins.clear()
  fake.faults.set('pin/add', { type: 'stuck' })
  await assert.rejects(kubo.pin(pin), error => isFault(error, 'timeout') && /no block arrived/.test(error.message))
  fake.faults.set('pin/add', { type: 'hang' })
  await assert.rejects(kubo.pin(pin), error => isFault(error, 'timeout'))
  // Given up here is given up there.
  await untilVirtual('all calls to end in Kubo', () => fake.cutOff.length === fake.count('pin/add') - 1)
})

test('a stalled fetch is begun again long before it is given up, unless Kubo has pinned it meanwhile', async () => {
  const fake = new VirtualKubo()
  using _time = new VirtualTime(({ path }, handler) => fake.dispatch(path, handler))
  await using kubo = fake.client({ pinTimeoutMs: 120_000 })
  fake.faults.set('pin/add', { type: 'stuck' })
  const pinned = kubo.pin(pin)
  await untilVirtual('the first call', () => fake.count('pin/add') === 1)
  fake.faults.clear()
  const began = performance.now()
  await pinned
  assert.ok(performance.now() - began < 11_000, 'in virtual time')
  assert.deepEqual([fake.count('pin/add'), fake.cutOff.length, fake.pins.size], [2, 1, 1])
  fake.pins.clear()
  fake.faults.set('pin/add', { type: 'stuck' })
  const late = kubo.pin(pin)
  await untilVirtual('the next call', () => fake.count('pin/add') === 3)
  fake.pins.set(cid, { mode: 'recursive', name: '' })
  await late
  assert.equal(fake.count('pin/add'), 3)
})

test('a pin that waits for a garbage collection is not given up, and one for which the collection waits is', async () => {
  const fake = new VirtualKubo()
  using _time = new VirtualTime(({ path }, handler) => fake.dispatch(path, handler))
  await using kubo = fake.client({ pinTimeoutMs: 120_000 })
  // Whatever needs the lock of pins waits.
  fake.faults.set('pin/update', { type: 'hang' })
  fake.faults.set('pin/add', { type: 'stuck' })
  const waiting = new AbortController()
  const pinned = kubo.pin(pin, { signal: waiting.signal })
  assert.equal(await Promise.race([pinned.catch(() => 'ended'), new Promise(resolve => setTimeout(resolve, 800_000))]), undefined)
  waiting.abort()
  await assert.rejects(pinned)
  fake.faults.set('pin/add', { type: 'stuck', nodes: 1 })
  await assert.rejects(kubo.pin(pin), error => isFault(error, 'timeout'))
})

test('an error in the trailer, after progress, is an error', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  fake.faults.set('pin/add', { type: 'late', message: 'pin: block was not found locally' })
  await assert.rejects(kubo.pin(pin), error => isFault(error, 'kubo_error') && error.message === 'pin: block was not found locally')
  fake.pins.set(cid, { mode: 'recursive', name: '' })
  fake.faults.set('pin/ls', { type: 'late', message: 'datastore closed' })
  await assert.rejects(collect(kubo.pins('recursive')), error => isFault(error, 'kubo_error') && error.message === 'datastore closed')
})

test('blocks are all there only if Kubo says so at the end, because a proxy may have dropped the trailer with the error', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  await kubo.complete(pin)
  const progress = (Size: number) => `${JSON.stringify({ DagStats: [{ Cid: cid, Size, NumBlocks: 1 }] })}\n`
  fake.faults.set('dag/stat', { type: 'body', text: progress(100) })
  await assert.rejects(kubo.complete(pin), error => isFault(error, 'kubo_error') && /did not say why/.test(error.message))
  // An empty file: Kubo cannot write the last line.
  fake.faults.set('dag/stat', { type: 'body', text: progress(0) })
  await kubo.complete(pin)
})

test('a proxy whose Kubo is gone is a Kubo that cannot be reached, and one that times out on a long check is not', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  const isGone = (error: unknown) =>
    isFault(error, 'kubo_unreachable') && /a proxy in front of it answers with status 50\d$/.test(error.message)
  for (const status of [502, 503, 504]) {
    for (const command of ['pin/add', 'pin/ls', 'pin/rm', 'id', 'dag/stat'])
      fake.faults.set(command, { type: 'error', status, message: '<html>Bad Gateway</html>', isText: true })
    const calls = [() => kubo.pin(pin), () => kubo.hasPin(pin), () => kubo.unpin(cid), () => kubo.id(), () => collect(kubo.pins('direct'))]
    for (const call of calls) await assert.rejects(call, isGone)
    await assert.rejects(kubo.missing(pin), status === 504 ? error => isFault(error, 'kubo_error') : isGone)
  }
})

test("errors carry Kubo's own message, as JSON and as text", async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  fake.faults.set('pin/add', { type: 'error', message: 'merkledag: not found' })
  await assert.rejects(
    kubo.pin(pin),
    error => isFault(error, 'kubo_error') && error.fault.status === 500 && error.message === 'merkledag: not found'
  )
  fake.faults.set('id', { type: 'error', status: 403, message: '403 - Forbidden', isText: true })
  await assert.rejects(
    kubo.id(),
    error => isFault(error, 'kubo_error') && error.fault.status === 403 && error.message === '403 - Forbidden'
  )
})

test('an answer that breaks off, and a closed port, are a Kubo that cannot be reached', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  fake.faults.set('pin/add', { type: 'close' })
  await assert.rejects(kubo.pin(pin), error => isFault(error, 'kubo_unreachable'))
  fake.pins.set(cid, { mode: 'recursive', name: '' })
  fake.faults.set('pin/ls', { type: 'close' })
  await assert.rejects(collect(kubo.pins('recursive')), error => isFault(error, 'kubo_unreachable'))
  await fake.stop()
  await assert.rejects(kubo.id(), error => isFault(error, 'kubo_unreachable') && error.message.includes(fake.api))
  await fake.start()
  assert.equal((await kubo.id()).id, 'kubo-id')
})

test('a Kubo that takes calls and says nothing is a fault in a sentence, for single answers and for lists', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client({ requestTimeoutMs: 50, unpinTimeoutMs: 50, pinTimeoutMs: 50 })
  for (const command of ['repo/stat', 'pin/ls', 'pin/rm', 'resolve']) fake.faults.set(command, { type: 'hang' })
  const isSilence = (error: unknown) => isFault(error, 'timeout') && /did not answer/.test(error.message)
  await assert.rejects(kubo.space(), isSilence)
  await assert.rejects(collect(kubo.pins('recursive')), isSilence)
  await assert.rejects(kubo.unpin(cid), isSilence)
  await assert.rejects(kubo.hasPin(pin), isSilence)
  await assert.rejects(kubo.resolve('/ipns/example.org' as IpfsPath), isSilence)
})

test('what answers but is not Kubo is called that', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  fake.faults.set('id', { type: 'body', text: '<html>hello</html>' })
  fake.faults.set('pin/add', { type: 'body', text: '{"Pins":7}\n' })
  await assert.rejects(kubo.id(), error => isFault(error, 'kubo_error') && /is not Kubo/.test(error.message))
  await assert.rejects(kubo.pin(pin), error => isFault(error, 'kubo_error') && /is not Kubo/.test(error.message))
  fake.faults.set('pin/add', { type: 'body', text: '' })
  await assert.rejects(kubo.pin(pin), error => isFault(error, 'kubo_error') && /without saying/.test(error.message))
})

test("a caller's abort ends the call with its reason, and the command in Kubo with it", async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  fake.faults.set('pin/add', { type: 'stuck' })
  const abort = new AbortController()
  const pinning = kubo.pin(pin, { signal: abort.signal })
  await until('Kubo to pin', () => fake.running === 1)
  abort.abort(new Error('changed my mind'))
  await assert.rejects(pinning, /changed my mind/)
  await until('Kubo to stop', () => fake.running === 0)
})

test('unpinning what is not pinned is a success, other failures are not', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  await kubo.unpin(cid)
  fake.pins.set(cid, { mode: 'direct', name: '' })
  await kubo.unpin(cid)
  assert.equal(fake.pins.size, 0)
  fake.faults.set('pin/rm', { type: 'error', message: 'lock: cannot pin' })
  await assert.rejects(kubo.unpin(cid), error => isFault(error, 'kubo_error'))
})

test('pins are listed by mode; a reader that leaves early ends the list in Kubo', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  const all = Array.from({ length: 50 }, (_, index) => inline(`listed ${index}`))
  for (const [index, one] of all.entries()) fake.pins.set(one, { mode: index % 2 === 0 ? 'recursive' : 'direct', name: '' })
  assert.deepEqual(new Set(await collect(kubo.pins('direct'))), new Set(all.filter((_, index) => index % 2 === 1)))
  const gate = Promise.withResolvers<void>()
  let lines = 0
  fake.onListed = () => (++lines > 3 ? gate.promise : undefined)
  for await (const _cid of kubo.pins('recursive')) break
  await until('the list to end', () => fake.cutOff.length === 1)
  gate.resolve()
})

test('a name is cut to what Kubo takes, in whole characters', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  await kubo.pin({ ...pin, name: `x${'é'.repeat(200)}` })
  assert.equal(fake.pins.get(cid)?.name, `x${'é'.repeat(127)}`)
  await kubo.pin({ ...pin, name: 'a b&c=d' })
  assert.equal(fake.pins.get(cid)?.name, 'a b&c=d')
})

test('a pin is there in the mode that was asked for, a path is resolved to its CID, nodes are dialled', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  assert.equal(await kubo.hasPin(pin), false)
  await kubo.pin(pin)
  assert.equal(await kubo.hasPin(pin), true)
  assert.equal(await kubo.hasPin({ cid, mode: 'direct' }), false)
  assert.equal(await kubo.resolve(`/ipfs/${cid}` as IpfsPath), cid)
  await kubo.connect('/ip4/1.2.3.4/tcp/1/p2p/x' as Multiaddr)
  assert.equal(fake.count('swarm/connect'), 1)
  assert.deepEqual(await kubo.space(), { repoBytes: 1_000, maxBytes: 10_000 })
})

test('a repository whose size has wrapped around below zero is empty, not full', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  // The answer of Kubo 0.43.1 after an add, SIGKILL, a restart and `repo gc`.
  fake.faults.set('repo/stat', { type: 'body', text: '{"RepoSize":18446744073709382247,"StorageMax":10000000000,"NumObjects":0}' })
  assert.deepEqual(await kubo.space(), { repoBytes: 0, maxBytes: 10_000_000_000 })
  assert.deepEqual(await kubo.size({ isSizeOnly: true }), { repoBytes: 0n, maxBytes: 10_000_000_000n, objects: 0n })
})

test('a node that is reached through a relay only does not count as connected', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  assert.deepEqual(await kubo.swarm.connected(), new Set())
  fake.connections.add('a')
  assert.deepEqual(await kubo.swarm.connected(), new Set(['a']))
  const text = JSON.stringify({ Peers: [{ Addr: '/ip4/10.0.0.3/tcp/4001/p2p/relay/p2p-circuit', Peer: 'b' }] })
  fake.faults.set('swarm/peers', { type: 'body', text })
  assert.deepEqual(await kubo.swarm.connected(), new Set())
  fake.faults.set('swarm/peers', { type: 'body', text: '{"Peers":null}' })
  assert.deepEqual(await kubo.swarm.connected(), new Set())
})

test('a repair ends also on a Kubo before 0.21, whose walk has no summary', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  fake.faults.set('dag/stat', { type: 'body', text: '{"Size":100,"NumBlocks":2}\n' })
  await kubo.complete({ cid: inline('old'), mode: 'recursive' })
  assert.equal(fake.count('dag/stat'), 2)
})

test('the disk of a Kubo whose blocks are elsewhere is not measured', async () => {
  await using fake = await FakeKubo.start()
  await using measured = fake.client()
  await using elsewhere = fake.client({ checksDisk: false })
  assert.deepEqual([await measured.diskSpace(), await elsewhere.diskSpace()], [fake.diskBytes, null])
})

test('a Kubo that a search for providers can crash is not asked for one', async () => {
  await using fake = await FakeKubo.start()
  fake.version = '0.40.1'
  await using kubo = fake.client()
  await assert.rejects(kubo.providers(cid), /can crash a Kubo before 0.43.1/)
})
