/** `pin rm` and `trash` against real daemons: with real Kubos, and against the last release, which has no trash. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { FlotillaClient } from '../../src/client/node-client.ts'
import type { Cid } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { CommandHost } from '../support/command-host.ts'
import { TestDaemon } from '../support/daemon.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { isKnown, releasedProgram, releases } from '../support/releases.ts'
import { collect, streamOf } from '../support/stream.ts'
import { until } from '../support/until.ts'

const host = new CommandHost({})
after(() => host[Symbol.asyncDispose]())

async function customerOf(operator: FlotillaClient, name: string, address: string): Promise<FlotillaClient> {
  return new FlotillaClient({ address, token: (await operator.addToken(name, { prefix: `${name}/` })).token.reveal() })
}

test("an operator removes one customer's pins, and the printed command brings them back and names the content that is gone", async () => {
  await using cluster = await LocalCluster.start({ peers: 2 })
  const { rest } = cluster.peer(0)
  await using operator = cluster.client(0)
  await using a = await customerOf(operator, 'a', rest)
  await using b = await customerOf(operator, 'b', rest)
  const upload = async (name: string) => (await b.upload([{ path: name, content: new Blob([name]) }], { name }))[0]?.cid as Cid
  const [shared, alone] = [await upload('logo'), await upload('photo')]
  await a.pin(shared, { name: 'contract', metadata: { year: '2026' } })
  const requests = async () =>
    (await collect(operator.requestsFor([shared, alone], { consistency: 'linearizable' }))).map(one => JSON.stringify(one)).sort()
  const before = await requests()

  const listed = await host.run(['--host', rest, 'pin', 'ls', '--name-prefix', 'b/', '--json'])
  const removed = await host.run(['--host', rest, 'pin', 'rm', '-'], listed.out)
  assert.match(removed.err, /^This removes 2 requests of b\./)
  assert.deepEqual(
    (await collect(operator.requestsFor([shared, alone]))).map(({ name }) => name),
    ['a/contract']
  )
  await until('the Kubos have unpinned it', async () => !(await cluster.hasPin(0, alone)) && !(await cluster.hasPin(1, alone)))
  await collect(operator.collectGarbage())

  const [, undo = ''] = /^To undo it: flotilla (.*)/m.exec(removed.err) ?? []
  const restored = await host.run(['--host', cluster.peer(1).rest, ...undo.split(' ').map(word => word.replaceAll("'", ''))])
  assert.equal(restored.code, 3, restored.err)
  assert.match(restored.out, new RegExp(`^${alone}  restored, content gone  b/photo\n2 requests restored:\n- 1 with all content`))
  assert.deepEqual(await requests(), before)
  assert.deepEqual(await collect(b.trash({ consistency: 'linearizable' })), [])
})

const skip = !(await isKnown(releases['0.2.0'])) && 'this clone lacks the commit of 0.2.0'

test('a peer of 0.2.0 removes nothing for a call about one owner', { skip }, async () => {
  await using kubo = await FakeKubo.start()
  await using daemon = await TestDaemon.start(
    kubo.api,
    {},
    { command: [process.execPath, await releasedProgram(releases['0.2.0']), 'daemon'] }
  )
  await using operator = daemon.client()
  const cid = inline('shared')
  for (const name of ['a', 'b']) {
    await using customer = await customerOf(operator, name, daemon.rest)
    await customer.pin(cid, { name: 'logo' })
  }
  const before = await operator.allocation(cid)
  const calls = [
    () => operator.unpin(cid, { owner: 'b' }),
    () => operator.unpin(cid, { request: 'base' }),
    () => operator.pin(cid, { request: 'base', name: 'other' }),
    () => collect(operator.changePins(streamOf([{ cid, options: null }]), { owner: 'b' })),
    () => collect(operator.restoreTrash({ cids: Array.from({ length: 5_000 }, () => cid) }))
  ]
  for (const call of calls) await assert.rejects(call, { code: 'older_peers' })
  const [outcome] = await collect(operator.changePins(streamOf([{ cid, options: null, request: 'base' }])))
  assert.equal(outcome?.isDone, false)
  assert.deepEqual(await operator.allocation(cid), before)
})
