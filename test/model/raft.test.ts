import { test } from 'node:test'
import { testSeed } from '../support/long-run.ts'
import { runModel } from './sequences.ts'

test('on Raft, an operator and three customers see what the reference model says, after each step at any port', () =>
  runModel('raft', testSeed()))
