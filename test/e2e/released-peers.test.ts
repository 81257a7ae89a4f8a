/** Calls that peers of early releases do not know are refused, and change nothing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { isFault } from '../../src/errors.ts'
import { inline } from '../support/cids.ts'
import { TestDaemon } from '../support/daemon.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { isKnown, releasedProgram, releases } from '../support/releases.ts'
import { collect, streamOf } from '../support/stream.ts'

const reason = (await isKnown(releases['0.1.0'])) ? false : 'the commit of version 0.1.0 is not in this clone'

test('while a member runs version 0.1.0, no token is made, and the refusal names it', {
  timeout: 300_000,
  skip: reason
}, async () => {
  await using cluster = await LocalCluster.start({ peers: 2, program: await releasedProgram(releases['0.1.0']) })
  await cluster.terminate(0)
  cluster.restart(0)
  await using client = cluster.client(0)
  await cluster.settled()
  await assert.rejects(client.addToken('site'), error => isFault(error, 'older_peers') && /upgrade peer-1/.test(error.message))
  await client.pin('bafkqaaa' as never, { name: 'still works' })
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
    const { token } = await operator.addToken(name, { prefix: `${name}/` })
    await using customer = new FlotillaClient({ address: daemon.rest, token: token.reveal() })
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
