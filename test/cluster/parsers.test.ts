/** Decoding what another peer sends on port 9096 takes linear time, whether it is valid, nearly valid or crafted to be slow. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { encode } from 'cborg'
import { decodeConfiguration, decodeEntry, decodeMessage, encodeMessage } from '../../cluster/consensus/codec.ts'
import { join } from '../../cluster/consensus/members/changes.ts'
import { signaturesEndpoint } from '../../cluster/consensus/members/signed-member-lists.ts'
import { type Endpoint, empty, endpoints } from '../../cluster/net/endpoint.ts'
import { readFault, readHello, readNamed } from '../../cluster/net/link.ts'
import type { CallHandler } from '../../cluster/net/rpc.ts'
import { decodeReport } from '../../cluster/reports/report.ts'
import fc from '../support/fast-check.ts'
import { excessOf } from '../support/growth.ts'
import { inputCount } from '../support/long-run.ts'
import { peerId } from '../support/newcomer.ts'

// Loading a module registers its endpoints.
const source = new URL('../../cluster/', import.meta.url)
for (const file of readdirSync(source, { recursive: true, encoding: 'utf8' }).filter(file => file.endsWith('.ts'))) {
  const url = new URL(file, source)
  if (/\bendpoint\(/.test(readFileSync(url, 'utf8'))) await import(url.href)
}

const parsers: readonly (readonly [string, (bytes: Buffer) => unknown])[] = [
  ...endpoints.flatMap(({ name, request, response }) =>
    Object.entries({ request, response })
      .filter(([, codec]) => codec !== empty)
      .map(([part, codec]) => [`${part} of ${name}`, codec.decode] as const)
  ),
  ...Object.entries<(bytes: Buffer) => unknown>({
    greeting: readHello,
    fault: bytes => readFault(bytes, peerId(1)),
    'name of a call': readNamed,
    'message of Raft': bytes => decodeMessage(bytes, { from: 'a', to: 'b' }),
    entry: decodeEntry,
    'list of members': decodeConfiguration,
    report: bytes => decodeReport(bytes, [])
  })
]

test('the endpoints of all folders are among the decoders', () => {
  const names = endpoints.map(({ name }) => name)
  for (const name of ['consensus/join', 'peer/id', 'events/list', 'repo/size', 'pins/copy', 'publishing/followers'])
    assert.ok(names.includes(name), name)
})

/** Bytes that CBOR reads as many small things, as things in things, and as lengths that nothing follows. */
const pieces = [
  [0x80],
  [0x81],
  [0x9f],
  [0x60],
  [0x40],
  [0xa0],
  [0xbf, 0x61, 0x61],
  [0xc1],
  [0x9a, 0xff, 0xff, 0xff, 0xff],
  [0x5f, 0x40],
  [0]
]
const factor = 8
/** Between 1, by the length, and 8, by its square. */
const excessMax = 3.5

function repeated(head: Uint8Array, piece: readonly number[], length: number): Buffer {
  return Buffer.concat([head, Buffer.alloc(length, Buffer.from(piece))])
}

/** The head of a list with as many items as its bytes can hold. */
function listHead(length: number): Buffer {
  const head = Buffer.from([0x9a, 0, 0, 0, 0])
  head.writeUInt32BE(length, 1)
  return head
}

for (const [name, parse] of parsers) {
  test(`${name}: time grows no faster than length`, async () => {
    const attempt = (bytes: Buffer): void => {
      try {
        parse(bytes)
      } catch (error) {
        assert.ok(error instanceof Error)
      }
    }
    const drawn = fc.record({
      piece: fc.oneof(fc.constantFrom(...pieces), fc.array(fc.integer({ min: 0, max: 255 }), { minLength: 1, maxLength: 6 })),
      isList: fc.boolean()
    })
    const property = fc.property(drawn, async ({ piece, isList }) => {
      const work = (length: number) =>
        attempt(repeated(isList ? listHead(Math.floor(length / piece.length)) : Buffer.alloc(0), piece, length))
      const excessAt = (small: number) => excessOf(work, { small, factor, enough: excessMax })
      // A piece may announce a text that only the longer input has, while the shorter fails at once. That is one step, and no growth.
      let excess = await excessAt(1 << 13)
      if (excess >= excessMax) excess = await excessAt(factor << 13)
      assert.ok(excess < excessMax, `${excess.toFixed(1)} times the time of as many short ones`)
    })
    await fc.assert(property, { seed: 18, numRuns: inputCount({ gate: 6, long: 12 }), endOnFailure: true })
  })
}

test('a malformed request from a peer that is not a member gets a short error', async () => {
  // As much as one frame of it may have: empty lists, where members and their addresses should be.
  const wrong = (...head: number[]) => repeated(Buffer.concat([Buffer.from(head), listHead(60_000)]), [0x80], 60_000)
  const call = <Request, Response>(endpoint: Endpoint<Request, Response>, payload: Uint8Array) => {
    const handlers: CallHandler[] = []
    endpoint.serve({ handle: (_name, handler) => void handlers.push(handler) }, () => assert.fail('the request is malformed'))
    return handlers[0]?.(peerId(1), payload, { signal: new AbortController().signal }) ?? assert.fail()
  }
  const isShort = ({ message }: Error) => message.startsWith('malformed request') && message.length < 1_000
  assert.throws(
    () => decodeConfiguration(wrong()),
    ({ message }: Error) => message.length < 1_000
  )
  await assert.rejects(call(join, wrong(0x84, 0, 0x60, 0x60)), isShort)
  await assert.rejects(call(signaturesEndpoint, wrong(0x82, 0)), isShort)
})

test('a long list of entries, and one of members, are read in time by their length', async () => {
  const append = (count: number) =>
    encodeMessage({
      from: 'a',
      to: 'b',
      type: 'append',
      term: 1,
      previousIndex: 0,
      previousTerm: 1,
      commit: 0,
      entries: Array.from({ length: count }, (_, place) => ({ index: place + 1, term: 1, type: 'empty' as const }))
    })
  const lists = new Map([1_000, 8_000].map(count => [count, append(count)]))
  const read = (count: number) => void decodeMessage(lists.get(count) ?? new Uint8Array(), { from: 'a', to: 'b' })
  assert.ok((await excessOf(read, { small: 1_000, factor, enough: excessMax })) < excessMax)
  const members = new Map([1_000, 8_000].map(count => [count, encode(Array.from({ length: count }, () => ['a', true, new Uint8Array()]))]))
  const readMembers = (count: number) => void decodeConfiguration(members.get(count) ?? new Uint8Array())
  assert.ok((await excessOf(readMembers, { small: 1_000, factor, enough: excessMax })) < excessMax)
})
