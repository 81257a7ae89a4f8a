import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Connectivity } from '../../../../cluster/consensus/etcd/connectivity.ts'
import { EtcdError } from '../../../../cluster/consensus/etcd/etcd-error.ts'

test('changes keep waiting while each member is silent once, as after the loss of the leader, and fail early if the silence goes on', () => {
  const endpoints = ['http://a', 'http://b', 'http://c']
  const settings = { endpoints, prefix: '', caFile: null, certFile: null, keyFile: null, user: '', password: null, leaseMs: 10_000 }
  let nowMs = 0
  const touch = new Connectivity(settings, { clock: { monotonicMs: () => nowMs }, onChange: () => {} })
  const timeouts = [...endpoints, 'http://a'].map(endpoint => {
    nowMs += 1_000
    touch.noteRead(new EtcdError('no answer within 1000 ms', { endpoint }))
    return touch.proposalTimeoutMs(10_000)
  })
  assert.deepEqual(timeouts, [10_000, 10_000, 10_000, 1_500])
})
