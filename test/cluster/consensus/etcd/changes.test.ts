/** What a group of changes sends to etcd. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises'
import { Changes, type ChangesParts } from '../../../../cluster/consensus/etcd/changes.ts'
import { EtcdError } from '../../../../cluster/consensus/etcd/etcd-error.ts'
import { Keys } from '../../../../cluster/consensus/etcd/keys.ts'
import { Slot } from '../../../../cluster/consensus/etcd/slots.ts'
import { ClusterError } from '../../../../src/errors.ts'

/** A transaction that was carried out: revision 5. */
const done = Uint8Array.of(0x0a, 2, 0x18, 5, 0x10, 1)
const unchangedSlot = [0x1a, 12, 0x0a, 10, 0x12, 8, 0x2a, 6, 0, 0, 0, 0, 0, 0]
const headWrittenOnce = [0x1a, 6, 0x0a, 4, 0x12, 2, 0x20, 1]
/** A transaction whose guards have failed. */
const conflict = Uint8Array.of(0x0a, 2, 0x18, 5, ...unchangedSlot, ...headWrittenOnce)

/** @param reach called before each transaction is sent @param rows that each change writes */
function world(reach: () => Promise<void>, rows = 1) {
  const sent: string[] = []
  const planned: Uint8Array[] = []
  const time = { ms: 0 }
  /** While `isOn`, another peer changes the rows of the changes named "contended" just before each transaction. */
  const race = { isOn: true, revision: 1 }
  const parts = {
    machine: {
      async plan(data: Uint8Array) {
        planned.push(data)
        const writes = Array.from({ length: rows }, (_, row) => ({ type: 'put', key: Uint8Array.of(...data, row), value: data }))
        const changedAt = Buffer.from(data).includes('contended') ? race.revision : 0
        return { guards: [{ key: data, changedAt }], writes, result: data }
      }
    },
    mirror: { metadata: { index: 1, headVersion: 1 }, reached: async () => {} },
    reads: { barrier: async () => {} },
    slots: { make: async () => new Slot(Buffer.from('slot'), 1) },
    lease: { id: 1 },
    etcd: {
      async call(_path: string, request: Uint8Array, { onSend }: { onSend?: () => boolean } = {}) {
        await reach()
        if (onSend?.() === false) throw new EtcdError('not sent', { endpoint: '', isRefusal: true })
        sent.push(Buffer.from(request).toString('latin1'))
        race.revision++
        return race.isOn && Buffer.from(request).includes('contended') ? conflict : done
      }
    },
    keys: new Keys('test/'),
    clock: { monotonicMs: () => time.ms, sleep: (ms: number) => sleep(ms) },
    unavailable: () => new ClusterError({ code: 'no_leader', voters: 1, reached: 0 }, 'no answer from etcd'),
    onFull: () => {}
  } as unknown as ChangesParts
  const changes = new Changes(parts, { countMax: 100, bytesMax: 1_000, timeoutMs: 1_000 })
  return {
    ...{ sent, planned, time, race, changes, machine: parts.machine },
    propose: (name: string) => changes.propose(Buffer.from(name), {}),
    [Symbol.asyncDispose]: () => changes.stop(new ClusterError({ code: 'not_ready' }, 'the test is over'))
  }
}

test('a change that was refused for certain is not sent with those that waited beside it', async () => {
  const tried = Promise.withResolvers<void>()
  let isAway = true
  await using opened = world(async () => {
    tried.resolve()
    if (isAway) throw new EtcdError('no connection', { endpoint: '' })
  })
  const { sent, time, changes, propose } = opened
  const refused = propose('refused')
  time.ms = 100
  const waiting = propose('waiting')
  await tried.promise
  changes.expire(70)
  await assert.rejects(refused, /no answer from etcd/)
  isAway = false
  await waiting
  assert.deepEqual([sent.some(text => text.includes('waiting')), sent.some(text => text.includes('refused'))], [true, false])
})

test('changes that come one by one while a transaction is under way share the next one', async () => {
  const answer = Promise.withResolvers<void>()
  await using opened = world(() => answer.promise)
  const all = []
  for (let number = 0; number < 10; number++) {
    all.push(opened.propose(`change ${number}`))
    await turn()
  }
  answer.resolve()
  await Promise.all(all)
  assert.equal(opened.sent.length, 2)
})

test('changes that each need a transaction of their own, as those of an import, are planned once', async () => {
  await using opened = world(async () => {}, 125)
  await Promise.all(Array.from({ length: 16 }, (_, number) => opened.propose(`entry ${number}`)))
  assert.deepEqual([opened.sent.length, opened.planned.length], [16, 16])
})

test('a change whose rows other peers keep changing does not hold up the rest of its group', async () => {
  const transactionsMax = 20
  await using opened = world(async () => {
    if (opened.sent.length === transactionsMax) opened.race.isOn = false
  })
  const { sent, race, propose } = opened
  const contended = propose('contended')
  await Promise.all([propose('first'), propose('second')])
  assert.ok(race.isOn, `they have waited for ${sent.length} transactions`)
  race.isOn = false
  await contended
  const applied = sent.filter(text => !text.includes('contended'))
  assert.deepEqual([applied.length, applied[0]?.includes('first'), applied[0]?.includes('second')], [1, true, true])
})

test('after a conflict, a change that has become invalid fails alone, and one that has become needless is not sent', async () => {
  await using opened = world(async () => {})
  const { sent, machine, propose } = opened
  const plan = machine.plan.bind(machine)
  machine.plan = async (data, index) => {
    const name = sent.length === 0 ? '' : String(data)
    if (name === 'invalid') throw new Error('the pin is gone')
    if (name === 'contended') opened.race.isOn = false
    return { ...(await plan(data, index)), ...(name === 'needless' && { writes: [] }) }
  }
  const [, needless] = await Promise.all([
    assert.rejects(propose('invalid'), /the pin is gone/),
    propose('needless'),
    propose('contended'),
    propose('good')
  ])
  assert.equal(needless.index, 1, 'it is answered from the mirror, and not by a transaction')
  assert.deepEqual(namesIn(sent, /invalid|needless|contended|good/g), ['invalid needless contended good', 'good', 'contended'])
})

test('a group that meets a second conflict shrinks again, and each change is applied once', async () => {
  await using opened = world(async () => {
    opened.race.isOn = opened.sent.length < 2
  })
  const { sent, machine, propose } = opened
  const plan = machine.plan.bind(machine)
  machine.plan = async (data, index) => {
    const planned = await plan(data, index)
    const isNotYetContended = String(data) === 'contended-later' && sent.length < 2
    return isNotYetContended ? { ...planned, guards: [{ key: data, changedAt: 0 }] } : planned
  }
  await Promise.all(['contended-first', 'contended-later', 'good'].map(propose))
  assert.deepEqual(namesIn(sent, /first|later|good/g), ['first later good', 'later good', 'good', 'later first'])
})

/** The names of the changes in each transaction. */
function namesIn(transactions: readonly string[], names: RegExp): string[] {
  return transactions.map(text => [...new Set(text.match(names))].join(' '))
}
