/** Gateways that wait, hang, die and redirect. Those with a real Kubo behind them are in test/e2e/rescue.test.ts. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { GatewayClient } from '../../../cli/state/gateway-client.ts'
import { GatewaySource } from '../../../cli/state/gateway-source.ts'
import { carHeader } from '../../../src/blocks/car.ts'
import { sectionHead } from '../../../src/blocks/sections.ts'
import { walk } from '../../../src/blocks/walk.ts'
import type { Cid } from '../../../src/types.ts'
import { Dags, MemorySink } from '../../support/dags.ts'
import { FaultyGateway } from '../../support/faulty-gateway.ts'

/** @returns whether it has taken the request */
type Interceptor = (request: IncomingMessage, response: ServerResponse) => unknown

/** A gateway for `dags`. Sleeps end at once, and time limits when `expire` is called. */
async function open(intercept: Interceptor = () => false) {
  await using opened = new AsyncDisposableStack()
  const [dags, sink, asked, notes, sleeps, ticks] = [
    new Dags(),
    new MemorySink(),
    [] as string[],
    [] as string[],
    [] as number[],
    new Set<() => void>()
  ]
  const server = createServer((request, response) => {
    asked.push(request.url ?? '')
    if (intercept(request, response)) return
    const [, cid = '', format] = /\/ipfs\/(\w+)\?.*format=(\w+)/.exec(request.url ?? '') ?? []
    const bytes = cid === 'bafkqaaa' ? Buffer.of() : dags.blocks.get(cid as Cid)
    const from = Number(/\d+/.exec(request.headers.range ?? '') ?? 0)
    if (bytes === undefined) response.writeHead(404).end()
    else if (format === 'car')
      response.end(Buffer.concat([carHeader(), ...dags.below(cid as Cid).flatMap(block => [sectionHead(block), block.bytes])]))
    else if (from === 0) response.end(bytes)
    else response.writeHead(206, { 'content-range': `bytes ${from}-${bytes.length - 1}/${bytes.length}` }).end(bytes.subarray(from))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  opened.defer(() => void server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  let nowMs = 0
  const clock = {
    monotonicMs: () => nowMs,
    async sleep(ms: number) {
      sleeps.push(ms)
      nowMs += ms
    },
    every(_ms: number, run: () => void) {
      ticks.add(run)
      return { [Symbol.dispose]: () => ticks.delete(run) }
    }
  }
  const owned = opened.move()
  const sourceAt = (address: string) =>
    new GatewaySource(owned.use(new GatewayClient(address, { timeoutMs: 30_000, onNote: text => notes.push(text), clock })))
  return {
    ...{ dags, sink, asked, notes, sleeps, url, sourceAt },
    expire() {
      for (let tick = 0; tick < 10; tick++) for (const run of ticks) run()
      return true
    },
    /** The reasons of the missing blocks. */
    async rescue(cid: Cid, sources = [sourceAt(url)]) {
      const [outcome] = await Array.fromAsync(walk([{ cid }], { sources, sink }))
      return outcome?.missing.map(({ kind, reason }) => `${kind}: ${reason.replace(url, 'GATEWAY')}`)
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

test('it waits as long as Retry-After says, and gives up a gateway that asks for a day', async () => {
  const waits = ['120', '7']
  await using world = await open(
    (_request, response) => waits.length > 0 && response.writeHead(429, { 'retry-after': waits.shift() }).end()
  )
  assert.deepEqual(await world.rescue(world.dags.tree(3, 2)), [])
  assert.deepEqual(world.sleeps, [120_000, 7_000])
  assert.match(world.notes[0] ?? '', /answers 429 Too Many Requests: next attempt in 120 s$/)
  waits.push('86400')
  assert.deepEqual(await world.rescue(world.dags.leaf()), [
    'unreachable: GATEWAY was given up: it answers 429 Too Many Requests, and asks to wait 1440 minutes'
  ])
})

test('a gateway that answers 429 for ever is given up', async () => {
  await using world = await open((_request, response) => response.writeHead(429).end())
  assert.match(String(await world.rescue(world.dags.leaf())), /given up: it answers 429 Too Many Requests again and again/)
})

test('a gateway that hangs on one block is still asked for others', async () => {
  await using world = await open(({ url }): boolean => Boolean(url?.includes(hanging)) && world.expire())
  const hanging = world.dags.tree(2, 1)
  const sources = [world.sourceAt(world.url)]
  assert.deepEqual(await world.rescue(hanging, sources), ['unreachable: GATEWAY: no answer for 30 s'])
  assert.deepEqual(await world.rescue(world.dags.tree(2, 1), sources), [])
})

test('a gateway that hangs on everything is given up once, and the next one gives the content', async () => {
  await using world = await open(({ url }): boolean => Boolean(url?.startsWith('/hanging/')) && world.expire())
  const sources = [world.sourceAt(`${world.url}/hanging`), world.sourceAt(world.url)]
  for (let pin = 0; pin < 5; pin++) assert.deepEqual(await world.rescue(world.dags.tree(2, 2), sources), [])
  assert.deepEqual(world.notes, [`${world.url} was given up: no answer for 30 s`])
  // The CAR, the block, and three probes.
  assert.equal(world.asked.filter(url => url.startsWith('/hanging/')).length, 5)
})

test('the address of content stands for its gateway', async () => {
  await using world = await open()
  for (const path of [`/ipfs/${world.dags.leaf()}`, '/ipfs/QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn/docs/', '/ipfs/']) {
    const cid = world.dags.leaf()
    assert.deepEqual(await world.rescue(cid, [world.sourceAt(`${world.url}/ipfs/team${path}`)]), [])
    assert.equal(world.asked.at(-1)?.split('?')[0], `/ipfs/team/ipfs/${cid}`)
  }
})

test('a passing 502 is repeated', async () => {
  let failures = 2
  await using world = await open(({ url }, response) => !url?.includes('bafkqaaa') && failures-- > 0 && response.writeHead(502).end())
  assert.deepEqual(await world.rescue(world.dags.leaf()), [])
})

for (const isCutClean of [false, true])
  test(`a block that is larger than any answer is continued by ranges${isCutClean ? ', also after a clean cut' : ''}`, async () => {
    await using world = await open()
    await using gateway = await FaultyGateway.start(world.url, { cutAfter: 30_000, isCutClean })
    assert.deepEqual(await world.rescue(world.dags.node([world.dags.leaf(200_000)]), [world.sourceAt(gateway.url)]), [])
    assert.ok(gateway.sentBytes < 300_000)
  })

test('a gateway that always sends wrong bytes, or a block without an end, is asked three times', async () => {
  for (const bytes of [Buffer.from('wrong'), Buffer.alloc(9 << 20)]) {
    await using world = await open((_request, response) => (bytes.length > 5 ? response.write(bytes) || true : response.end(bytes)))
    assert.deepEqual(await world.rescue(world.dags.leaf()), ['damaged: GATEWAY: it sends bytes that do not match the hash'])
    assert.deepEqual([world.asked.length, world.sink.puts], [3, 0])
  }
})

test('versions of a DAG that the sink has are mostly asked for by single blocks', async () => {
  await using world = await open()
  const shared = world.dags.tree(30, 1, 100_000)
  const sources = [world.sourceAt(world.url)]
  for (let version = 0; version < 50; version++) assert.deepEqual(await world.rescue(world.dags.node([shared]), sources), [])
  assert.ok(world.asked.filter(url => url.endsWith('car')).length <= 5)
})

test('a redirect is followed, and the login stays with its server', async () => {
  const logins: (string | undefined)[] = []
  await using target = await open(({ headers }) => void logins.push(headers.authorization))
  await using world = await open(({ url, headers }, response) => {
    logins.push(headers.authorization)
    return response.writeHead(301, { location: `${target.url}${url}` }).end()
  })
  assert.deepEqual(await world.rescue(target.dags.leaf(), [world.sourceAt(world.url.replace('//', '//ann:secret@'))]), [])
  assert.deepEqual(logins, [`Basic ${btoa('ann:secret')}`, undefined])
})

test('a redirect to another host without TLS is not followed', async () => {
  await using target = await open()
  const other = target.url.replace('127.0.0.1', 'localhost')
  await using world = await open(({ url }, response) => response.writeHead(302, { location: `${other}${url}` }).end())
  assert.match(String(await world.rescue(target.dags.leaf())), /it redirects to http:\/\/localhost:\d+: name that gateway/)
  assert.deepEqual(target.asked, [])
})

test('a pasted address loses the parameters that choose a format, and keeps the others', async () => {
  await using world = await open()
  const cid = world.dags.leaf()
  for (const query of ['format=car', 'dag-scope=block&key=a%20b&format=car'])
    await Array.fromAsync(walk([{ cid }], { sources: [world.sourceAt(`${world.url}/ipfs/${cid}?${query}`)], sink: new MemorySink() }))
  assert.deepEqual(world.asked, [`/ipfs/${cid}?format=raw`, `/ipfs/${cid}?key=a%20b&format=raw`])
})
