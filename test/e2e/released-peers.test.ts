/** This client at a peer of an early release: a call that the peer would misread is refused, and changes nothing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { inline } from '../support/cids.ts'
import { TestDaemon } from '../support/daemon.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { isKnown, releasedProgram, releases } from '../support/releases.ts'
import { collect, streamOf } from '../support/stream.ts'

// Covers: src/client

const skip = !(await isKnown(releases['0.2.0'])) && 'this clone lacks the commit of 0.2.0'

test('a peer of 0.2.0 removes nothing for a call about one owner, and keeps no token without the limit that was asked for', {
  skip
}, async () => {
  await using kubo = await FakeKubo.start()
  await using daemon = await TestDaemon.start(
    kubo.api,
    {},
    { command: [process.execPath, await releasedProgram(releases['0.2.0']), 'daemon'] }
  )
  await using operator = daemon.client()
  const cid = inline('shared')
  for (const name of ['a', 'b']) {
    const { token } = await operator.addToken(name, { prefix: `${name}/` })
    await using customer = new FlotillaClient({ address: daemon.rest, token: token.reveal() })
    await customer.pin(cid, { name: 'logo' })
  }
  const before = await operator.allocation(cid)
  const calls = [
    () => operator.addToken('capped', { prefix: 'capped/', copiesMax: 1 }),
    () => operator.changeToken('a', { pinsMax: 9 }),
    () => operator.rotateToken('a'),
    () => collect(operator.removeCustomer('a')),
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
  assert.deepEqual((await operator.tokens()).map(({ name }) => name).sort(), ['a', 'b'])
})
