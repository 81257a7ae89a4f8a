/** `pin rm` and `trash` on real peers with real Kubos. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import type { Cid } from '../../../src/types.ts'
import { CommandHost } from '../../support/command-host.ts'
import { collect } from '../../support/stream.ts'
import { until } from '../../support/until.ts'
import { cluster } from './cluster.ts'

const host = new CommandHost({})
after(() => host[Symbol.asyncDispose]())

async function customerOf(operator: FlotillaClient, name: string, address: string): Promise<FlotillaClient> {
  return new FlotillaClient({ address, token: (await operator.addToken(name, { prefix: `${name}/` })).token.reveal() })
}

test("an operator removes one customer's pins, and the printed command brings them back and names the content that is gone", async () => {
  const { rest } = cluster.peer(0)
  await using operator = cluster.client(0)
  await using a = await customerOf(operator, 'ann', rest)
  await using b = await customerOf(operator, 'bob', rest)
  const upload = async (name: string) => (await b.upload([{ path: name, content: new Blob([name]) }], { name }))[0]?.cid as Cid
  const [shared, alone] = [await upload('logo'), await upload('photo')]
  await a.pin(shared, { name: 'contract', metadata: { year: '2026' } })
  const requests = async () =>
    (await collect(operator.requestsFor([shared, alone], { consistency: 'linearizable' }))).map(one => JSON.stringify(one)).sort()
  const before = await requests()

  const listed = await host.run(['--host', rest, 'pin', 'ls', '--name-prefix', 'bob/', '--json'])
  const removed = await host.run(['--host', rest, 'pin', 'rm', '-'], listed.out)
  assert.deepEqual(
    (await collect(operator.requestsFor([shared, alone]))).map(({ name }) => name),
    ['ann/contract']
  )
  await until('the Kubos have unpinned it', async () => !(await cluster.hasPin(0, alone)) && !(await cluster.hasPin(1, alone)))
  await collect(operator.collectGarbage())

  const [, undo = ''] = /^To undo it: flotilla (.*)/m.exec(removed.err) ?? []
  const restored = await host.run(['--host', cluster.peer(1).rest, ...undo.split(' ').map(word => word.replaceAll("'", ''))])
  assert.equal(restored.code, 3, restored.err)
  assert.match(restored.out, new RegExp(`^${alone}  restored, content gone  bob/photo\n2 requests restored:\n- 1 with all content`))
  assert.deepEqual(await requests(), before)
  assert.deepEqual(await collect(b.trash({ consistency: 'linearizable' })), [])
})
