/** The life of a customer on real peers with real Kubos, by the commands of docs/customers.md. */
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { isFault } from '../../src/errors.ts'
import { parseCid } from '../../src/text/codec.ts'
import { inline } from '../support/cids.ts'
import { start } from '../support/command.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/customers, cli/commands/token.ts, proxy/kubo/access, docs/customers.md

describe('customers of a running cluster', () => {
  let cluster: LocalCluster
  before(async () => {
    cluster = await LocalCluster.start({ peers: 2 })
  })
  after(() => cluster[Symbol.asyncDispose]())

  const run = (words: string, token?: string) =>
    start(words.split(' '), { FLOTILLA_HOST: cluster.peer(0).rest, ...(token && { FLOTILLA_TOKEN: token }) })
  async function flotilla(words: string, token?: string): Promise<string> {
    const { code, out, err } = await run(words, token)
    assert.equal(code, 0, err)
    return out.trim()
  }
  const clientOf = (token: string, peer = 1) => new FlotillaClient({ address: cluster.peer(peer).rest, token })
  const isUnauthorized = (error: unknown) => isFault(error, 'unauthorized')

  test('a customer gets more room and a new secret, is removed with their pins, and is brought back', async () => {
    const first = await flotilla('token add ann --prefix ann/ --for 90d --max-pins 1 --max-bytes 10GB --max-copies 1')
    const file = join(cluster.dir, 'page.txt')
    await writeFile(file, 'x'.repeat(100_000))
    const cid = parseCid(await flotilla(`add --quieter --name page ${file}`, first))
    await using old = clientOf(first)
    await assert.rejects(old.pin(inline('second')), /allows 1 pin/)
    await flotilla('token edit ann --max-pins unlimited --for 1y')
    assert.equal((await old.pin(inline('second'))).allocations.length, 1)
    await until('the sizes are known', async () => ((await old.caller()).bytes ?? 0) >= 100_000)
    assert.match(await flotilla('token show', first), /Pins +2 of unlimited\n +Bytes +100\.\d kB of 10\.0 GB.*\n +Copies +at most 1/)

    const feed = old.feed()[Symbol.asyncIterator]()
    await feed.next()
    const second = await flotilla('token rotate ann')
    await using ann = clientOf(second)
    await ann.pin(inline('third'))
    for (let page = await feed.next(); !page.done; page = await feed.next())
      assert.ok(!JSON.stringify(page.value.items).includes(inline('third')), 'the feed of the previous secret goes on')
    await assert.rejects(old.version(), isUnauthorized)

    await using operator = cluster.client(1)
    await using bob = clientOf((await operator.addToken('bob', { prefix: 'bob/' })).token.reveal())
    await bob.pin(cid, { name: 'mine' })
    const { out, err } = await run('token rm ann --with-pins')
    assert.equal(out, 'The token ann was removed with 3 pins.\n')
    await assert.rejects(ann.version(), isUnauthorized)
    const names = async () => (await collect(operator.allocations({ consistency: 'linearizable', namePrefix: 'ann/' }))).length
    assert.deepEqual([await names(), (await bob.allocation(cid)).name], [0, 'bob/mine'])
    await flotilla(/flotilla (trash restore .* --since \S+)/.exec(err)?.[1] ?? assert.fail(err))
    assert.equal(await names(), 3)
    const texts = (await collect(operator.events())).map(({ text }) => text).join('\n')
    assert.match(
      texts,
      /token ann was changed: expiry.*pins from 1 to unlimited.*ann has a new secret.*ann was ended.*ann was removed with 3/s
    )
  })

  test('a customer is told of their own pins when a peer is lost, and another that theirs are complete', async () => {
    await using operator = cluster.client(0)
    const tokens: string[] = []
    const holders = await Promise.all(
      [0, 1]
        .map(number => cluster.client(number))
        .map(async client => {
          await using _client = client
          return (await client.id()).id
        })
    )
    for (const [number, name] of ['near', 'far'].entries()) {
      const token = (await operator.addToken(name, { prefix: `${name}/` })).token.reveal()
      await using client = clientOf(token, 0)
      for (let count = 0; count < 3; count++)
        await client.pin(inline(`${name} ${count}`), {
          replicationMin: 1,
          replicationMax: 1,
          userAllocations: holders.slice(number, number + 1)
        })
      await until('its pins are complete', async () => {
        const { pins, short } = (await client.shortage()) ?? {}
        return pins === 3 && short === 0
      })
      tokens.push(token)
    }
    const [near = '', far = ''] = tokens
    assert.equal(JSON.parse(await flotilla('health --json', far)).healthy, true)

    await cluster.kill(1)
    await using client = clientOf(far, 0)
    await until('the loss is known', async () => (await client.shortage())?.unreachable === 3)
    const { code, out } = await run('health', far)
    assert.deepEqual([code, /3 of your pins have no copy that can be reached/.test(out)], [1, true], out)
    // From the last count, and with a filter from the pages of the owner.
    for (const filter of [{}, { search: 'far' }]) {
      const page = await client.findPins({ shortage: 'unreachable', limit: 2, ...filter })
      const rest = await client.findPins({ shortage: 'unreachable', limit: 2, cursor: page.next ?? assert.fail(), ...filter })
      assert.deepEqual([page.pins.length, rest.next], [2, null])
      assert.deepEqual(new Set([...page.pins, ...rest.pins].map(({ cid }) => cid)), new Set([0, 1, 2].map(count => inline(`far ${count}`))))
    }
    assert.match(await flotilla('status', near), /All your pins have their copies/)
    assert.equal(await flotilla('status --filter short', near), '')
  })
})
