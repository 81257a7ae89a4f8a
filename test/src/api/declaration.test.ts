/** What follows from the declaration of a call. `tsc` checks the declarations at the end of this file. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ownVersion } from '../../../cli/own-version.ts'
import { OwnPins } from '../../../cluster/features/customers/own-pins.ts'
import { openApiOf } from '../../../proxy/rest/openapi/document.ts'
import { described } from '../../../proxy/rest/routes.ts'
import type { Signed } from '../../../src/api/call-options.ts'
import { type ClusterApi, declarations } from '../../../src/api/cluster-api.ts'
import type { Declarations } from '../../../src/api/declaration.ts'
import { doc } from '../../../src/api/descriptions.ts'
import { peerInfoJson, versionJson } from '../../../src/api/json/peers.ts'
import * as param from '../../../src/api/params.ts'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { refused } from '../../../src/errors.ts'
import { bundled } from '../../support/bundle.ts'
import { openTestServer } from '../../support/rest.ts'
import { sampleCalls } from '../../support/sample-calls.ts'
import { testCluster } from '../../support/test-cluster.ts'

const clients: Readonly<Record<string, () => Promise<typeof FlotillaClient>>> = {
  'the client for Node.js': async () => FlotillaClient,
  'the bundle for browsers, which lacks all that is only for the server': async () =>
    (await import(`data:text/javascript,${encodeURIComponent((await bundled()).text)}`)).FlotillaClient
}

for (const [title, load] of Object.entries(clients)) {
  test(`each declared parameter reaches the cluster from ${title}`, async () => {
    let received: unknown
    const recorder =
      (name: string) =>
      (...args: object[]) => {
        const options = Object.entries(args.pop() ?? {}).filter(([key]) => key !== 'signal' && key !== 'reader')
        received = { name, args, options: Object.fromEntries(options) }
        throw refused('recorded')
      }
    const api = Object.fromEntries(sampleCalls.map(({ name }) => [name, recorder(name)]))
    const cluster = Object.assign(await testCluster(), api)
    // Authorization would add the author and its right to the options.
    cluster.access.user = author => ({ author, may: 'administer', prefix: '', api: cluster })
    await using server = await openTestServer(cluster)
    await using client = new (await load())({ address: server.url })
    for (const sent of sampleCalls) {
      const result = Reflect.get(client, sent.name).call(client, ...sent.args, sent.options)
      await assert.rejects(result instanceof Promise ? result : Array.fromAsync(result), { message: 'recorded' }, sent.name)
      assert.deepEqual(received, sent)
    }
  })
}

test('the client has a method for each call, also for the irregular ones', () => {
  const missing = Object.keys(declarations).filter(name => !(name in FlotillaClient.prototype))
  assert.deepEqual(missing, [])
})

test('a subclass of the client can override a generated method, and call it', async () => {
  class Marking extends FlotillaClient {
    override async version(): Promise<string> {
      return `${await super.version()}-marked`
    }
  }
  await using server = await openTestServer(await testCluster())
  await using client = new Marking({ address: server.url })
  assert.equal(await client.version(), `${ownVersion()}-marked`)
})

test('OwnPins has exactly the calls that are declared as filtered', () => {
  const wrong = Object.entries(declarations).filter(([name, { customers }]) => (customers === 'filtered') !== name in OwnPins.prototype)
  assert.deepEqual(wrong, [])
})

test('no two calls have the same route', () => {
  const routes = described.map(({ method, path }) => `${method} ${path}`)
  assert.deepEqual(routes, [...new Set(routes)])
})

test('OpenAPI marks an argument as required, but neither an option nor an argument with a fallback', () => {
  const paths = openApiOf(described, { version: '' }).paths as Record<string, { post: { parameters: { name: string; required?: true }[] } }>
  const requiredOf = (path: string) => paths[path]?.post.parameters.filter(({ required }) => required).map(({ name }) => name)
  assert.deepEqual(requiredOf('/names/rollback'), ['name'])
  assert.deepEqual(requiredOf('/tokens'), ['name'])
  assert.deepEqual(requiredOf('/backup/expectation'), [])
})

type Greet = Declarations<{ greet(name: string, options?: { readonly isLoud?: boolean } & Signed): Promise<string> }>['greet']

const greet = {
  route: 'POST /greetings/:name',
  doc: doc('greets'),
  right: 'pin',
  customers: 'refused',
  isSigned: true,
  args: [param.path('name', String)],
  returns: versionJson
} satisfies Greet

function without<Key extends keyof typeof greet>(key: Key): Omit<typeof greet, Key> {
  const { [key]: _, ...rest } = greet
  return rest
}

void ([
  { ...greet, options: { isLoud: param.flag('loud', doc('shouts')) } },
  { route: null, optionsAt: 1, right: 'pin', customers: 'refused', isSigned: true },
  // @ts-expect-error: the right is missing.
  without('right'),
  // @ts-expect-error: the treatment of customers is missing.
  without('customers'),
  // @ts-expect-error: the options have an author.
  without('isSigned'),
  // @ts-expect-error: the argument is missing.
  without('args'),
  // @ts-expect-error: an irregular call needs a right too.
  { route: null, optionsAt: 1, customers: 'refused', isSigned: true },
  // @ts-expect-error: the options are the second argument.
  { route: null, optionsAt: 0, right: 'pin', customers: 'refused', isSigned: true },
  // @ts-expect-error: the options have no scope, so the implementation would ignore it.
  { ...greet, customers: 'scoped' },
  // @ts-expect-error: the option is not a number.
  { ...greet, options: { isLoud: param.count('loud', doc('shouts')) } },
  // @ts-expect-error: a request must not name its author.
  { ...greet, options: { author: param.parsed('author', name => ({ name, address: '' }), doc('the author')) } },
  // @ts-expect-error: the result has another type.
  { ...greet, returns: peerInfoJson }
] satisfies Greet[])

// @ts-expect-error: a call has no declaration.
void ({} satisfies Declarations<Pick<ClusterApi, 'version'>>)
