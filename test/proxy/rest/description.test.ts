/** `GET /openapi.json` is true: requests that are made from it get answers that it describes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bodySchemaOf } from '../../../proxy/rest/openapi/json-schemas.ts'
import { shownPath } from '../../../proxy/rest/openapi/operation.ts'
import type { RouteDescription } from '../../../proxy/rest/route.ts'
import { described } from '../../../proxy/rest/routes.ts'
import { testCid } from '../../support/cids.ts'
import fc from '../../support/fast-check.ts'
import { inputCount } from '../../support/long-run.ts'
import { failListsLate } from '../../support/overrides.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { examplePin } from '../../support/pins.ts'
import { openTestServer, type TestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'

const seed = 1218
const requestsEach = inputCount({ gate: 10, long: 25 })

interface Schema {
  readonly type?: string
  readonly enum?: readonly string[]
  readonly format?: string
  readonly minimum?: number
  readonly maximum?: number
  readonly patternProperties?: object
}

interface Parameter {
  readonly name: string
  readonly in: 'path' | 'query'
  readonly required?: boolean
  readonly schema: Schema
}

interface Operation {
  readonly operationId: string
  readonly parameters: readonly Parameter[]
  readonly responses: Readonly<Record<string, unknown>>
}

type Paths = Readonly<Record<string, Readonly<Record<string, Operation>>>>

async function pathsOf(server: TestServer): Promise<Paths> {
  const answer = await fetch(`${server.url}/openapi.json`)
  const { paths } = (await answer.json()) as { paths: Paths }
  return paths
}

/** They end the peer, never end themselves, or need a Kubo or users, which this cluster has not. */
const left = ['/add', '/add/leaves', '/changes', '/token']
const cids = [1, 2, 3].map(number => String(testCid(number)))
/** Texts that mean something to some option. */
const known = [...cids, ...peerIds, '48h', 'freespace', 'pinned,error', 'pin', 'id 1', '/ip4/1.2.3.4/tcp/4001']

function textFor({ type, enum: allowed, format, minimum = 0, maximum = 9, patternProperties }: Schema): fc.Arbitrary<string> {
  if (patternProperties) return fc.constant('')
  if (allowed) return fc.constantFrom(...allowed)
  if (type === 'boolean') return fc.constantFrom('true', 'false')
  if (type === 'integer') return fc.integer({ min: minimum, max: Math.min(maximum, 9) }).map(String)
  if (format === 'date-time') return fc.date({ noInvalidDate: true, min: new Date(0), max: new Date(4e12) }).map(date => date.toISOString())
  return fc.oneof(
    { weight: 4, arbitrary: fc.constantFrom(...known) },
    fc.string({ unit: 'binary' }).filter(text => text.isWellFormed())
  )
}

/** A request as the description asks for it; some values are wrong or empty. */
function requestTo(path: string, { parameters }: Operation): fc.Arbitrary<string> {
  const values = parameters.map(({ in: location, required = false, schema }) => {
    const value = textFor(schema)
    if (location === 'path') return value.filter(text => !/^(\.{0,2}|.*\/)$/s.test(text))
    // A subscription to events never ends.
    return required ? value : fc.option(value, { freq: 2, nil: undefined })
  })
  return fc.tuple(...values).map(given => {
    const query = new URLSearchParams()
    let filled = path
    for (const [at, { name, in: location, schema }] of parameters.entries()) {
      const value = given[at]
      if (value === undefined || name === 'follow') continue
      if (location === 'path') filled = filled.replace(`{${name}}`, () => encodeURIComponent(value))
      else query.append(schema.patternProperties ? 'meta-owner' : name, value)
    }
    return `${filled}?${query}`
  })
}

/** Fields that the schema does not have are lost when it reads the document. */
function assertDescribed(document: unknown, { answers }: RouteDescription, request: string): void {
  assert.ok(answers, request)
  assert.deepEqual(bodySchemaOf(answers).parse(document), document, request)
}

test(`every answer is described (seed ${seed})`, async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const paths = await pathsOf(server)
  const statuses = new Set<number>()
  for (const route of described) {
    const path = shownPath(route.path)
    const operation = paths[path]?.[route.method.toLowerCase()]
    assert.ok(operation, `${route.method} ${path}`)
    if (left.includes(path)) continue
    for (const target of new Set(await fc.sample(requestTo(path, operation), { seed, numRuns: requestsEach }))) {
      const request = `${route.method} ${target}`
      const pins = await cluster.pinset()
      for (const cid of [2, 3].map(testCid)) if (!pins.has(cid)) await cluster.pin(cid)
      const answer = await fetch(`${server.url}${target}`, { method: route.method, ...(route.body && { body: '{}' }) })
      const text = await answer.text()
      statuses.add(answer.status)
      assert.ok(operation.responses[answer.status], `${request}: ${answer.status} ${text}`)
      const type = (answer.status === 200 && route.answerType) || 'application/json'
      assert.equal(answer.headers.get('content-type'), type, request)
      if (type !== 'application/json') continue
      if (answer.status >= 400) assert.deepEqual(Object.keys(JSON.parse(text)), ['code', 'message'], request)
      else if (answer.status === 204) assert.equal(text, '', request)
      else if (route.isStream) for (const item of JSON.parse(text)) assertDescribed(item, route, request)
      else assertDescribed(JSON.parse(text), route, request)
    }
  }
  assert.deepEqual([...statuses].sort(), [200, 204, 400, 404, 409])
})

test('a stream has the same documents as lines and as one list', async () => {
  const cluster = await testCluster({ wallMs: () => examplePin.timestamp })
  await using server = await openTestServer(cluster)
  const ask = async (query: string) => (await fetch(`${server.url}/pins?${query}`)).text()
  assert.equal(await ask(''), '')
  assert.equal(await ask('form=list'), '[]\n')
  for (const cid of cids) await cluster.pin(cid as never)
  await cluster.settled()
  const lines = (await ask('')).trim().split('\n')
  assert.deepEqual(
    JSON.parse(await ask('form=list')),
    lines.map(line => JSON.parse(line))
  )
})

test('a list that fails early is an error with a status', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  for (const cid of cids) await cluster.pin(cid as never)
  failListsLate(cluster, new Error('the disk is gone'))
  const answer = await fetch(`${server.url}/allocations?form=list`)
  assert.equal(answer.status, 500)
})

test('each name of a call is there once', async () => {
  await using server = await openTestServer(await testCluster())
  const names = Object.values(await pathsOf(server)).flatMap(path => Object.values(path).map(({ operationId }) => operationId))
  assert.deepEqual(names.toSorted(), [...new Set(names)].sort())
})
