/** What a group of changes sends to etcd. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Changes, type ChangesParts } from '../../../../cluster/consensus/etcd/changes.ts'
import { EtcdError } from '../../../../cluster/consensus/etcd/etcd-error.ts'
import { Keys } from '../../../../cluster/consensus/etcd/keys.ts'
import { Slot } from '../../../../cluster/consensus/etcd/slots.ts'
import { ClusterError } from '../../../../src/errors.ts'

const plansAtOnce = 6
/** A transaction that was carried out: revision 5. */
const done = Uint8Array.of(0x0a, 2, 0x18, 5, 0x10, 1)

test('a change that was refused for certain is not sent with those that waited beside it', async () => {
  const sent: string[] = []
  const [first, others] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let isAway = true
  const parts = {
    machine: {
      async plan(data: Uint8Array) {
        const name = Buffer.from(data).toString()
        if (name.startsWith('early')) await (name === 'early 0' ? first : others).promise
        return { guards: [], writes: [{ type: 'put', key: data, value: data }], result: data }
      }
    },
    copy: { seen: { index: 1, heads: 1 }, reached: async () => {} },
    reads: { barrier: async () => {} },
    slots: { make: async () => new Slot(Buffer.from('slot'), 1) },
    lease: { id: 1 },
    etcd: {
      async call(_path: string, request: Uint8Array, { onSend }: { onSend?: () => boolean } = {}) {
        if (isAway) throw new EtcdError('no connection', { endpoint: '' })
        if (onSend?.() === false) throw new EtcdError('not sent', { endpoint: '', isRefusal: true })
        sent.push(Buffer.from(request).toString('latin1'))
        return done
      }
    },
    keys: new Keys('test/'),
    clock: { monotonicMs: () => performance.now(), sleep: (ms: number) => sleep(ms) },
    noTouch: () => new ClusterError({ code: 'no_leader', voters: 1, reached: 0 }, 'no answer from etcd'),
    onFull: () => {}
  } as unknown as ChangesParts
  const changes = new Changes(parts, { countMax: 100, bytesMax: 1_000, timeoutMs: 1_000 })
  const propose = (name: string) => changes.propose(Buffer.from(name), {})
  // These are planned at the same time, so the next two wait, and share the group of the first that is ready.
  const early = Array.from({ length: plansAtOnce }, (_, number) => propose(`early ${number}`))
  const refused = propose('refused')
  await sleep(100)
  const waiting = propose('waiting')
  first.resolve()
  await sleep(20)
  for (const one of early) one.catch(() => {})
  changes.expire(70)
  await assert.rejects(refused, /no answer from etcd/)
  isAway = false
  others.resolve()
  await waiting
  assert.deepEqual([sent.some(text => text.includes('waiting')), sent.some(text => text.includes('refused'))], [true, false])
  await changes.stop(new ClusterError({ code: 'not_ready' }, 'the test is over'))
})
