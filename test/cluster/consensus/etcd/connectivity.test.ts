import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Connectivity } from '../../../../cluster/consensus/etcd/connectivity.ts'
import { EtcdError } from '../../../../cluster/consensus/etcd/etcd-error.ts'

const endpoints = ['http://a', 'http://b', 'http://c']
const settings = { endpoints, prefix: '', caFile: null, certFile: null, keyFile: null, user: '', password: null, leaseMs: 10_000 }

test('changes fail early if no member accepts a connection, until a read is answered again', () => {
  let nowMs = 0
  const onSilence = () => connectivity.noteUnreachable()
  const connectivity = new Connectivity(settings, { clock: { monotonicMs: () => nowMs }, onChange: () => {}, onSilence })
  connectivity.noteRead(new EtcdError('no answer within 1000 ms', { endpoint: 'http://a' }))
  nowMs += 1_500
  assert.equal(connectivity.proposalTimeoutMs(10_000), 1_500)
  connectivity.noteRead(null)
  assert.equal(connectivity.proposalTimeoutMs(10_000), 10_000)
})

test('changes keep waiting while each member is silent once, as after the loss of the leader, and fail early if the silence goes on', () => {
  let nowMs = 0
  const connectivity = new Connectivity(settings, { clock: { monotonicMs: () => nowMs }, onChange: () => {}, onSilence: () => {} })
  const timeouts = [...endpoints, 'http://a'].map(endpoint => {
    nowMs += 1_000
    connectivity.noteRead(new EtcdError('no answer within 1000 ms', { endpoint }))
    return connectivity.proposalTimeoutMs(10_000)
  })
  assert.deepEqual(timeouts, [10_000, 10_000, 10_000, 1_500])
})
