/** Transactions that end with an error, although etcd may have applied them. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { EtcdConnection } from '../../../../cluster/consensus/etcd/connection.ts'
import { EtcdError } from '../../../../cluster/consensus/etcd/etcd-error.ts'
import { decodeResult, encodeOperation, type PinOperation } from '../../../../cluster/state/operations.ts'
import { isFault } from '../../../../src/errors.ts'
import { Random } from '../../../sim/random.ts'
import { inline } from '../../../support/cids.ts'
import { withoutEtcd } from '../../../support/etcd.ts'
import { type GrpcStatus, inconclusiveErrors, refusals, spaceExceeded } from '../../../support/etcd-errors.ts'
import { type EtcdPeer, EtcdPeers } from '../../../support/etcd-peers.ts'
import { EtcdProxy } from '../../../support/etcd-proxy.ts'
import { testSeed } from '../../../support/long-run.ts'
import { examplePin } from '../../../support/pins.ts'
import { until } from '../../../support/until.ts'

// Covers: cluster/consensus/etcd

type Answer = 'confirmed' | 'refused' | 'unknown'

/** Part of the key of every slot, and so of every transaction that commits changes or finds out what became of them. */
const slotMarker = '/slot/'

describe('a transaction that fails', { skip: withoutEtcd }, () => {
  const opened = new AsyncDisposableStack()
  let peers: EtcdPeers
  let proxy: EtcdProxy
  let peer: EtcdPeer

  before(async () => {
    peers = opened.use(await EtcdPeers.open())
    proxy = opened.use(await EtcdProxy.open(peers.servers.endpoints[0] as string))
    peer = await peers.start(1, { etcd: { ...peers.servers.settings, endpoints: [proxy.endpoint] } })
    opened.defer(() => peer.kill())
    await until('the peer has its lease', () => peer.consensus.isReady)
  })
  after(() => opened.disposeAsync())

  async function propose(operation: PinOperation): Promise<Answer> {
    try {
      const { result } = await peer.consensus.propose(encodeOperation(operation))
      assert.equal(decodeResult(result).status, 'done')
      return 'confirmed'
    } catch (error) {
      if (error instanceof assert.AssertionError) throw error
      return isFault(error, 'outcome_unknown') ? 'unknown' : 'refused'
    }
  }

  const pin = (name: string): Promise<Answer> => propose({ type: 'pin', pin: { ...examplePin, cid: inline(name), name }, basedOn: 0 })

  async function exists(name: string): Promise<boolean> {
    await peer.consensus.readBarrier()
    return (await peer.pinset.get(inline(name))) !== undefined
  }

  /** Fails a transaction of a few pins after etcd has applied it, and then makes another pin, which may get the same slot. */
  async function pinAroundFault(round: string, error: GrpcStatus, count: number): Promise<ReadonlyMap<string, Answer>> {
    const names = Array.from({ length: count }, (_, at) => `${round} hit ${at}`)
    proxy.faults.push({ marker: `${round} hit`, error, isApplied: true })
    const answers = new Map(await Promise.all(names.map(async name => [name, await pin(name)] as const)))
    assert.deepEqual(proxy.faults, [], 'the fault has hit')
    return answers.set(`${round} next`, await pin(`${round} next`))
  }

  /** Runs a round for each error, in a seeded order. @returns the pins whose answer is one of `checked`, and is not true */
  async function wrongAnswers(title: string, errors: readonly GrpcStatus[], checked: readonly Answer[]): Promise<readonly string[]> {
    const random = new Random(testSeed())
    const shuffled = errors.map(error => ({ error, place: random.next() })).sort((one, other) => one.place - other.place)
    const wrong: string[] = []
    for (const [round, { error }] of shuffled.entries())
      for (const [name, answer] of await pinAroundFault(`${title} ${round}`, error, 1 + random.below(3)))
        if (checked.includes(answer) && (await exists(name)) !== (answer === 'confirmed'))
          wrong.push(`"${name}" was ${answer} after "${error.message}"`)
    return wrong
  }

  test('after etcd has applied it leaves every confirmed pin in place, and no refused one', async () => {
    assert.deepEqual(await wrongAnswers('doubt', inconclusiveErrors, ['confirmed', 'refused']), [])
  })

  test('with a false refusal does not get the next pin confirmed in its place', async () => {
    assert.deepEqual(await wrongAnswers('lie', refusals, ['confirmed']), [])
  })

  test('because etcd is full is confirmed if etcd has applied it, and refused if not', async () => {
    for (const isApplied of [true, false]) {
      const name = `full ${isApplied}`
      proxy.faults.push({ marker: name, error: spaceExceeded, isApplied })
      assert.deepEqual([await pin(name), await exists(name)], [isApplied ? 'confirmed' : 'refused', isApplied])
    }
  })

  test('because etcd is full gets no wrong answer if the question about its outcome fails too', async () => {
    const timeout = { code: 4, message: 'context deadline exceeded' }
    for (const isApplied of [true, false]) {
      const name = `twice ${isApplied}`
      proxy.faults.push({ marker: name, error: spaceExceeded, isApplied }, { marker: slotMarker, error: timeout, isApplied: true })
      assert.deepEqual([await pin(name), await exists(name), proxy.faults], [isApplied ? 'confirmed' : 'unknown', isApplied, []])
    }
  })

  test('counts as refused only with an error that etcd returns before it writes', async () => {
    using etcd = new EtcdConnection({ ...peers.servers.settings, endpoints: [proxy.endpoint] })
    const refused: GrpcStatus[] = []
    for (const error of [...refusals, ...inconclusiveErrors]) {
      const fault = { marker: 'classified', error, isApplied: false }
      // A call is repeated once if its token has expired.
      proxy.faults.push(fault, fault)
      const failure = await etcd.call('/etcdserverpb.KV/Txn', Buffer.from(fault.marker)).catch(reason => reason)
      proxy.faults.length = 0
      if (failure instanceof EtcdError && failure.isRefusal) refused.push(error)
    }
    assert.deepEqual(refused, refusals)
  })
})
