import { test } from 'node:test'
import { withoutEtcd } from '../support/etcd.ts'
import { testSeed } from '../support/long-run.ts'
import { runModel } from './sequences.ts'

// Covers: cluster/consensus/etcd, cluster/state, cluster/pins

test('on etcd, an operator and three customers see what the reference model says, after each step at any port', { skip: withoutEtcd }, () =>
  runModel('etcd', testSeed())
)
