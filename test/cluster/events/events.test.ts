import assert from 'node:assert/strict'
import { setMaxListeners } from 'node:events'
import { appendFile, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { EventFile } from '../../../cluster/events/event-file.ts'
import { listEvents } from '../../../cluster/events/event-messages.ts'
import { EventStreams, streamsMax } from '../../../cluster/events/event-streams.ts'
import { Events } from '../../../cluster/events/events.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { Wakeup } from '../../../src/runtime/worker.ts'
import type { ClusterEvent, PeerId } from '../../../src/types.ts'
import { MemoryNetwork } from '../../support/memory-rpc.ts'
import { collect } from '../../support/stream.ts'
import { until } from '../../support/until.ts'

const log = openLog({ level: 'silent', name: 'test' })
const ids = ['a', 'b', 'c'] as PeerId[]

function peersOf(network: MemoryNetwork): Map<PeerId, Events> {
  const members = () => ids.map(id => ({ id, name: `peer ${id}` }))
  return new Map(
    ids.map(id => {
      const rpc = network.open(id)
      rpc.setMembers(members())
      const events = new Events({ rpc, members, file: { add() {}, read: async () => [] }, clock: systemClock, log })
      events.start()
      return [id, events]
    })
  )
}

test('the events of all peers come in the order of time, and then new ones are streamed', async () => {
  const network = new MemoryNetwork()
  const peers = peersOf(network)
  const [a, b] = [peers.get(ids[0] as PeerId), peers.get(ids[1] as PeerId)]
  assert.ok(a && b)
  a.emit('first', 'one')
  const firstMs = Date.now()
  await until('the next millisecond', () => Date.now() > firstMs)
  b.emit('second', 'two', { kind: 'alert_begins' })
  // One that does not answer is left out.
  network.close(ids[2] as PeerId)
  assert.deepEqual(
    (await collect(a.all())).map(({ peerName, kind, text }) => [peerName, kind, text]),
    [
      ['peer a', 'decision', 'one'],
      ['peer b', 'alert_begins', 'two']
    ]
  )
  const end = new AbortController()
  const seen: ClusterEvent[] = []
  const following = (async () => {
    for await (const event of a.all({ follow: true, signal: end.signal })) seen.push(event)
  })()
  await until('the old ones', () => seen.length === 2)
  b.emit('third', 'three')
  a.emit('third', 'four')
  await until('the new ones', () => seen.length === 4)
  end.abort(new Error('enough'))
  await assert.rejects(following, /enough/)
  assert.deepEqual(seen.map(({ text }) => text).toSorted(), ['four', 'one', 'three', 'two'])
})

test('a peer has a bounded memory, and does not fill it with events that are alike', async () => {
  const [a] = peersOf(new MemoryNetwork()).values()
  assert.ok(a)
  for (let number = 0; number < 500; number++) a.emit('pins failed', `pin ${number}`)
  assert.equal((await collect(a.all())).length, 20)
  for (let number = 0; number < 5_000; number++) a.emit(`topic ${number}`, 'one of many')
  const kept = (await collect(a.all())).length
  assert.ok(kept >= 1_000 && kept <= 2_000, `${kept} are kept`)
})

test('a page of events goes back in time, without a gap, over all peers', async () => {
  const [a, b] = peersOf(new MemoryNetwork()).values()
  assert.ok(a && b)
  // Many have the same time.
  for (let number = 0; number < 30; number++)
    (number % 3 === 0 ? b : a).emit(`topic ${number}`, `${number}`, { author: { name: 'ann', address: '' } })
  const all = await collect(a.all())
  assert.equal(all.length, 30)
  assert.deepEqual(await collect(b.all()), all, 'whichever peer is asked')
  assert.deepEqual(all[0]?.author, { name: 'ann', address: '' })
  let page = await collect(a.all({ limit: 7 }))
  const read = [...page]
  while (page.length > 0) read.unshift(...(page = await collect(b.all({ limit: 7, before: page[0]?.id }))))
  assert.deepEqual(read, all)
  assert.deepEqual(await collect(a.all({ before: '2020-01-01T00:00:00Z' })), [])
  await assert.rejects(collect(a.all({ before: 'yesterday' })), /neither the id of an event nor a time/)
})

test('events survive a restart and a damaged file, and a disk that takes nothing is no error', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-events-'))
  let wallMs = Date.now()
  const clock = { ...systemClock, wallMs: () => wallMs }
  const start = (within = folder) => {
    // A restart takes time. Within the same millisecond, a new event could get the number of a stored one.
    wallMs += 1_000
    const file = new EventFile({ folder: within, log })
    const rpc = new MemoryNetwork().open(ids[0] as PeerId)
    const events = new Events({ rpc, members: () => [{ id: ids[0] as PeerId, name: 'a' }], file, clock, log })
    events.start()
    return { file, events }
  }
  try {
    const problem = { id: 'no-leader', code: 'no-leader', since: 5 } as const
    const first = start()
    first.events.emit('one', 'one', { kind: 'alert_begins', problem })
    first.events.emit('two', 'two')
    const emitted = await collect(first.events.all())
    await first.file[Symbol.asyncDispose]()
    await appendFile(join(folder, 'events.jsonl'), '{"number":1,"text":"cut o')
    const second = start()
    second.events.emit('three', 'three')
    const after = await collect(second.events.all())
    assert.deepEqual(after.slice(0, 2), emitted)
    assert.deepEqual(
      after.map(({ text }) => text),
      ['one', 'two', 'three']
    )
    assert.deepEqual(after[0]?.problem, problem)
    await second.file[Symbol.asyncDispose]()
    assert.equal((await collect(start().events.all())).length, 3)

    const nowhere = start('/dev/null/nothing')
    nowhere.events.emit('four', 'four')
    await nowhere.file[Symbol.asyncDispose]()
    assert.equal((await collect(nowhere.events.all())).length, 1)

    const many = start()
    for (let number = 0; number < 12_000; number++) many.events.emit(`topic ${number}`, 'one of many')
    await many.file[Symbol.asyncDispose]()
    many.events.emit('last', 'last')
    await many.file[Symbol.asyncDispose]()
    const lines = await Promise.all(
      ['events.jsonl', 'events.former.jsonl'].map(async name => (await readFile(join(folder, name), 'utf8')).split('\n').length - 1)
    )
    assert.equal(lines[0], 1, 'a new file has begun')
  } finally {
    await rm(folder, { recursive: true })
  }
})

test('a limit counts only the selected events, also behind pages of others', async () => {
  const [a, b] = peersOf(new MemoryNetwork()).values()
  assert.ok(a && b)
  for (let number = 0; number < 2_500; number++) b.emit(`topic ${number}`, `${number}`)
  const events = await collect(a.all({ limit: 3, accepts: ({ text }) => ['1', '2', '1499', '1500'].includes(text) }))
  assert.deepEqual(
    events.map(({ text }) => text),
    ['2', '1499', '1500']
  )
})

test('many streams share one poll of each member, which ends with the last of them', async t => {
  const [a, b] = peersOf(new MemoryNetwork()).values()
  assert.ok(a && b)
  const { mock: calls } = t.mock.method(listEvents, 'call')
  const polls = () => calls.calls.filter(({ arguments: [, , query] }) => query.isWaiting)
  const end = new AbortController()
  setMaxListeners(0, end.signal)
  const streams = Array.from({ length: 50 }, () => a.all({ follow: true, signal: end.signal })[Symbol.asyncIterator]())
  const firsts = Promise.all(streams.map(stream => stream.next()))
  await until('all have read the history', () => calls.callCount() >= 51 * ids.length)
  assert.equal(polls().length, ids.length)
  b.emit('topic', 'new')
  assert.deepEqual(new Set((await firsts).map(({ value }) => value.text)), new Set(['new']))
  for (const stream of streams) await stream.return?.()
  assert.ok(polls().every(({ arguments: [, , , options] }) => options?.signal?.aborted))
})

test('customers together cannot use up the streams of operators', () => {
  const streams = new EventStreams({ rpc: new MemoryNetwork().open('a' as PeerId), members: () => [], clock: systemClock })
  using opened = new DisposableStack()
  const open = (prefix: string) => opened.use(streams.open(new Wakeup(), prefix))
  for (let number = 0; number < streamsMax.customers; number++) open(`customer ${number}/`)
  assert.throws(() => open('late/'), { code: 'overloaded' })
  for (let number = 0; number < streamsMax.operators; number++) open('')
  assert.throws(() => open(''), { code: 'overloaded' })
})
