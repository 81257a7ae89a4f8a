/** What clients see while etcd, its connections and peers fail can be explained by changes that happen one after the other. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { EtcdConnection } from '../../../../cluster/consensus/etcd/connection.ts'
import { EtcdError } from '../../../../cluster/consensus/etcd/etcd-error.ts'
import { TransactionSlots } from '../../../../cluster/consensus/etcd/slots.ts'
import { decodeResult, encodeOperation, type PinOperation } from '../../../../cluster/state/operations.ts'
import { ClusterError, isFault } from '../../../../src/errors.ts'
import type { Operation } from '../../../chaos/history.ts'
import { describe } from '../../../chaos/history.ts'
import { check } from '../../../chaos/linearizable.ts'
import { inline } from '../../../support/cids.ts'
import { withoutEtcd } from '../../../support/etcd.ts'
import { EtcdPeers } from '../../../support/etcd-peers.ts'
import { seededRandom } from '../../../support/long-run.ts'
import { examplePin } from '../../../support/pins.ts'
import { Relay } from '../../../support/relay.ts'
import { until } from '../../../support/until.ts'

// Covers: cluster/consensus/etcd

const nextRandom = seededRandom()

const names = ['a', 'b', 'c', 'd', 'e'] as const

/** Clients that pin, unpin and read a few CIDs through all peers, until `stop`. */
async function load(peers: EtcdPeers, stop: AbortSignal, onAnswer: () => void): Promise<Operation[]> {
  const operations: Operation[] = []
  let serial = 0
  const client = async (number: number) => {
    while (!stop.aborted) {
      const peer = peers.peers.get(1 + ((number + serial) % 3))
      if (peer === undefined) {
        await sleep(20)
        continue
      }
      const { consensus, pinset } = peer
      const key = inline(names[Math.floor(nextRandom() * names.length)] as string)
      const kind = (['pin', 'pin', 'unpin', 'get'] as const)[Math.floor(nextRandom() * 4)] ?? 'get'
      const name = `${number}-${++serial}`
      const calledAt = performance.now()
      const note = (rest: object, isKnown = true) =>
        operations.push({
          key,
          client: number,
          peer: peer.id,
          calledAt,
          returnedAt: isKnown ? performance.now() : Number.POSITIVE_INFINITY,
          ...rest
        } as unknown as Operation)
      try {
        if (kind === 'get') {
          await consensus.readBarrier()
          note({ kind, found: (await pinset.get(key))?.name ?? null })
        } else {
          const before = await pinset.get(key)
          const basedOn = before?.version ?? 0
          if (kind === 'unpin' && before === undefined) continue
          const operation: PinOperation =
            kind === 'pin' ? { type: 'pin', pin: { ...examplePin, cid: key, name }, basedOn } : { type: 'unpin', cid: key, basedOn }
          const { result } = await consensus.propose(encodeOperation(operation))
          // A conflict changes nothing.
          if (decodeResult(result).status !== 'done') continue
          // What was removed is known, because the removal names its version.
          note(kind === 'pin' ? { kind, name } : { kind, found: before?.name ?? null })
        }
        onAnswer()
      } catch (error) {
        if (!(error instanceof ClusterError)) throw error
        if (error.code === 'outcome_unknown' || error.code === 'not_ready')
          note(kind === 'pin' ? { kind, name } : { kind, found: undefined }, false)
        await sleep(10)
      }
    }
  }
  await Promise.all(Array.from({ length: 12 }, (_, number) => client(number)))
  return operations
}

/** Runs clients while `injectFaults` runs, and checks what they saw, and that all mirrors are equal in the end. */
async function survives(peers: EtcdPeers, injectFaults: (hasEnoughAnswers: () => boolean) => Promise<void>): Promise<void> {
  const stop = new AbortController()
  let answered = 0
  const hasEnoughAnswers = () => answered > 30
  const seen = load(peers, stop.signal, () => answered++)
  try {
    await injectFaults(hasEnoughAnswers)
    await until('changes are made again', async () => {
      const { consensus } = peers.get(1)
      return consensus.readBarrier().then(
        () => true,
        () => false
      )
    })
    await sleep(500)
  } finally {
    stop.abort()
  }
  const wrong = check(await seen)
  assert.deepEqual(
    wrong.map(({ verdict, operations }) => [verdict, ...describe(operations)]),
    []
  )
  assert.ok(hasEnoughAnswers(), `${answered} calls were answered`)
  const all = [...peers.peers.values()]
  for (const { consensus } of all) await consensus.readBarrier()
  await until('one state', () => new Set(all.map(({ pinset }) => pinset.hash)).size === 1)
  assert.deepEqual(peers.fatal, [])
}

test("SIGKILL of etcd's leader, of all of etcd, and of a peer", { skip: withoutEtcd }, async () => {
  await using peers = await EtcdPeers.open({ members: 3 })
  await Promise.all([1, 2, 3].map(number => peers.start(number)))
  await survives(peers, async () => {
    await sleep(700)
    const leader = await peers.servers.leader()
    await peers.servers.kill(leader)
    await sleep(2_500)
    await peers.servers.begin(leader)
    await peers.get(3).kill()
    await sleep(300)
    await Promise.all([0, 1, 2].map(at => peers.servers.kill(at)))
    await Promise.all([0, 1, 2].map(at => peers.servers.begin(at)))
    await peers.start(3)
    await sleep(1_500)
  })
})

test('connections that are cut every 250 ms', { skip: withoutEtcd }, async () => {
  await using peers = await EtcdPeers.open()
  await using relay = new Relay()
  const port = await relay.open(Number(new URL(peers.servers.endpoints[0] as string).port))
  const etcd = { ...peers.servers.settings, endpoints: [`http://127.0.0.1:${port}`] }
  await Promise.all([1, 2, 3].map(number => peers.start(number, { etcd })))
  await survives(peers, async hasEnoughAnswers => {
    // A slow machine needs more rounds for as many answers.
    for (let round = 0; round < 20 || (!hasEnoughAnswers() && round < 240); round++) {
      await sleep(250)
      relay.cut().heal()
    }
  })
})

test('a change is not acknowledged because the answer to its fence was lost', { skip: withoutEtcd }, async ({ mock }) => {
  await using peers = await EtcdPeers.open()
  const [one, other] = await Promise.all([peers.start(1), peers.start(2)])
  const cid = inline('contested')
  const pin = async ({ consensus }: typeof one, name: string) => {
    const { result } = await consensus.propose(encodeOperation({ type: 'pin', pin: { ...examplePin, cid, name }, basedOn: 0 }))
    return decodeResult(result).status
  }
  const cut = () => new EtcdError('the connection was cut', { endpoint: '' })
  const { call } = EtcdConnection.prototype
  const { mock: fences } = mock.method(TransactionSlots.prototype, 'fence')
  const faults = new Set(['request', 'answer to the fence'])
  mock.method(EtcdConnection.prototype, 'call', async function (this: EtcdConnection, ...args: Parameters<typeof call>) {
    const [path, , options] = args
    if (options?.onSend && faults.delete('request')) {
      options.onSend()
      await pin(other, 'winner')
      throw cut()
    }
    const answer = await call.apply(this, args)
    const isFence = path.endsWith('/Txn') && options === undefined && fences.callCount() > 0
    if (isFence && faults.delete('answer to the fence')) throw cut()
    return answer
  })

  assert.equal(await pin(one, 'loser'), 'conflict')
  assert.equal((await one.pinset.get(cid))?.name, 'winner')
  assert.equal(faults.size, 0)
})

test('a change that etcd may still carry out is not said to have failed', { skip: withoutEtcd }, async () => {
  await using peers = await EtcdPeers.open()
  const { consensus } = await peers.start(1)
  const pin = (name: string) => {
    const operation: PinOperation = { type: 'pin', pin: { ...examplePin, cid: inline(name), name }, basedOn: 0 }
    return consensus.propose(encodeOperation(operation))
  }
  await pin('before')
  await peers.servers.kill(0, 'SIGSTOP')
  // The answer comes before etcd could say anything.
  await assert.rejects(pin('meanwhile'), error => isFault(error, 'outcome_unknown'))
  await peers.servers.kill(0, 'SIGCONT')
})

test('a transaction that arrives after its call has failed is carried out, unless it was fenced', { skip: withoutEtcd }, async t => {
  await using peers = await EtcdPeers.open()
  const { consensus, pinset } = await peers.start(1)
  const { call } = EtcdConnection.prototype
  const arrivesLate = async (name: string, meanwhile: () => Promise<void>) => {
    const client = new AbortController()
    let deliver: (() => Promise<unknown>) | undefined
    const held = t.mock.method(EtcdConnection.prototype, 'call', function (this: EtcdConnection, ...args: Parameters<typeof call>) {
      const [method, request, options] = args
      if (!Buffer.from(request).includes(name)) return call.apply(this, args)
      options?.onSend?.()
      deliver = () => call.call(this, method, request)
      client.abort(new Error('the client has left'))
      return Promise.reject(new EtcdError('no answer', { endpoint: '' }))
    })
    const operation: PinOperation = { type: 'pin', pin: { ...examplePin, cid: inline(name), name }, basedOn: 0 }
    await assert.rejects(consensus.propose(encodeOperation(operation), { signal: client.signal }), /has left/)
    held.mock.restore()
    await meanwhile()
    await deliver?.()
    await consensus.readBarrier()
    return (await pinset.get(inline(name))) !== undefined
  }
  assert.equal(await arrivesLate('after a barrier', () => consensus.readBarrier()), true)
  assert.equal(await arrivesLate('after a fence', () => consensus.fenceAbandoned()), false)
})
