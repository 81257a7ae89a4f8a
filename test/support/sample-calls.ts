/** Arguments for each regular call, with a value for every declared parameter. */
import assert from 'node:assert/strict'
import { declarations } from '../../src/api/cluster-api.ts'
import type { Param } from '../../src/api/params.ts'
import { tryParse } from '../../src/errors.ts'
import { testCid } from './cids.ts'

const texts = ['7', '2h', 'true', 'books.example', '/ipns/books.example', '{"a":"b"}', testCid(1), 'token']
const peer = '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN'
const bodies = [
  { cids: [testCid(1)], taken: '2026-05-11T10:17:41Z' },
  { pins: [{ cid: testCid(1) }] },
  { blocks: [{ cid: testCid(1) }] },
  { reason: 'a court order' }
]

export const sampleCalls = Object.entries(declarations).flatMap(([name, declared]) => {
  if (declared.route === null) return []
  const options = Object.entries(declared.options ?? {}).map(([key, param]) => [key, sampleOf(param)] as const)
  return [{ name, args: (declared.args ?? []).map(sampleOf), options: Object.fromEntries(options) }]
})

function sampleOf(param: Param<unknown>): unknown {
  if (param.in === 'binary') return param.read(Buffer.of(1, 2))
  if (param.in === 'json') return firstValid(bodies, body => param.codec.read(body, 'body'))
  const own = param.in === 'query' ? (param.choices?.toReversed() ?? param.doc.notes?.examples ?? []) : []
  return firstValid([...own, 'a/b ü&?', ...texts, peer], param.read)
}

function firstValid<T>(candidates: readonly T[], read: (candidate: T) => unknown): unknown {
  const values = candidates.map(candidate => tryParse(() => read(candidate)))
  return values.find(Boolean) ?? assert.fail('no sample fits a parameter: give it `examples`, or add a sample here')
}
