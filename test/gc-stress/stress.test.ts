import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testSeed } from '../support/long-run.ts'
import { stress } from './stress.ts'

// Covers: cluster/space, cluster/features/auto-gc, proxy/kubo/leases
// Exclusive: it fills two processors, and a collection that is starved gives way to the clients before it frees anything.

test('members that collect all the time free garbage, and take nothing that a program can count on', { timeout: 600_000 }, async () => {
  const findings = await stress({ seed: testSeed(), minutes: 0.6, collects: true, isCalm: true, print: console.log })

  assert.deepEqual(findings, [])
})
