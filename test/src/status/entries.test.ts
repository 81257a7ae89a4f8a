import assert from 'node:assert/strict'
import { test } from 'node:test'
import { entriesOf } from '../../../src/status/entries.ts'

const peers = ['a', 'b', 'c'].map((name, at) => ({ id: name, name, failed: at + 1 }))

function problem(code: string, at: string, figures = {}) {
  return { code, urgency: 'act', peers: [...at], figures, text: `${at}: ${code}.`, help: [] }
}

function shown(...problemDetails: object[]) {
  return entriesOf({ peers, problemDetails } as never).map(({ text, help }) => [text, ...help.map(one => one.text)].join(' '))
}

test('a lost pin hides the failures that it explains, and no others', () => {
  const one = { pins: 1 }
  const explained = [problem('pins-lost', 'a', one), problem('pins-unreadable', 'b', one), problem('pins-failed', 'a', one)]
  assert.equal(shown(...['pins-lost-everywhere', 'pins-lost', 'pins-unreadable'].map(code => problem(code, 'a', one))).length, 3)
  const others = [problem('pins-failed', 'b', { pins: 2 }), problem('pins-lost', 'c', one)]
  assert.deepEqual(shown(problem('pins-lost-everywhere', 'ab', one), ...explained, ...others), [
    'ab: pins-lost-everywhere.',
    'b: pins-failed.',
    'c: pins-lost.'
  ])
})

test('an absent peer and its consequences are one entry, but the reason for a stop is kept', () => {
  const absent = problem('peer-unreachable', 'a')
  assert.deepEqual(shown(problem('holders-unreachable', 'a'), absent, problem('pins-failed', 'a')), [
    'a: peer-unreachable. a: holders-unreachable.'
  ])
  assert.deepEqual(shown(problem('no-leader', 'ab'), absent, problem('peer-unreachable', 'b', { has_stopped: 1 })), [
    'ab: no-leader.',
    'b: peer-unreachable.'
  ])
})

test('an equal problem of several peers stands once', () => {
  assert.deepEqual(shown(...['c', 'a', 'b'].map(peer => problem('kubo-outdated', peer))), ['On each of a, b and c: kubo-outdated.'])
})
