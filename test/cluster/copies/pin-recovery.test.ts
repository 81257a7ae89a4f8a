/** Which work `recoverAll` asks of each member. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PinRecovery, type PinRecoveryParts } from '../../../cluster/copies/pin-recovery.ts'
import type { CallHandler } from '../../../cluster/net/rpc.ts'
import type { PeerId } from '../../../src/types.ts'
import { openTestServer } from '../../support/rest.ts'
import { collect, streamOf } from '../../support/stream.ts'
import { testCluster } from '../../support/test-cluster.ts'

const members = ['self', 'other', 'slow'] as PeerId[]

function cluster() {
  const done: string[] = []
  const handlers = new Map<string, CallHandler>()
  const [own] = members.map(self => {
    const rpc: PinRecoveryParts['rpc'] = {
      self,
      handle: (name, handler) => void handlers.set(`${self} ${name}`, handler),
      async call(peer, name, payload) {
        if (name === 'pins/retry' && peer === 'slow') throw new DOMException('too late', 'TimeoutError')
        return (handlers.get(`${peer} ${name}`) ?? assert.fail())(self, payload, { signal: new AbortController().signal })
      }
    }
    const recovery = new PinRecovery({
      rpc,
      pinset: { get: () => assert.fail() },
      statuses: { one: () => assert.fail(), many: () => streamOf([]) },
      members: () => members,
      tracker: {
        recover: async () => done.push(`${self} retries`),
        scrubAll: () => done.push(`${self} scrubs at full speed`),
        scrubInBackground: () => done.push(`${self} scrubs in the background`),
        cancel: () => assert.fail()
      }
    })
    recovery.start()
    return recovery
  })
  return async (options: Parameters<PinRecovery['all']>[0]) => {
    await collect((own ?? assert.fail()).all(options))
    return done.splice(0).sort()
  }
}

test('every member retries, and scrubs at full speed only on request', async () => {
  const recover = cluster()
  const retried = ['other retries', 'self retries']
  assert.deepEqual(await recover({ scrub: 'none' }), retried)
  assert.deepEqual(await recover({}), [...retried, 'other scrubs in the background', 'self scrubs in the background'].sort())
  assert.deepEqual(await recover({ scrub: 'full' }), members.flatMap(peer => [`${peer} retries`, `${peer} scrubs at full speed`]).sort())
})

test('a bare call of the route does not ask for full speed', async () => {
  const peer = await testCluster()
  const asked: unknown[] = []
  peer.recoverAll = options => {
    asked.push(options?.scrub)
    return streamOf([])
  }
  await using server = await openTestServer(peer)
  await fetch(`${server.url}/pins/recover?scrub=full`, { method: 'POST' })
  await fetch(`${server.url}/pins/recover`, { method: 'POST' })
  assert.deepEqual(asked, ['full', undefined])
})
