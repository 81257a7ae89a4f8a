/** The client for browsers: what it weighs, and that it does the same as the one for Node.js. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { FlotillaClient } from '../../src/browser.ts'
import { isFault } from '../../src/errors.ts'
import { bundled } from '../support/bundle.ts'
import { testCid } from '../support/cids.ts'
import { clusterApiSuite, sharedSubject } from '../support/cluster-api-suite.ts'
import { openTestServer } from '../support/rest.ts'
import { startCluster, testCluster } from '../support/test-cluster.ts'

/** A declared call adds some 50 bytes. The limit is there to catch a library or server code that gets into the bundle. */
const bytesMax = 36 << 10
let seed = 100

clusterApiSuite(
  'the client for browsers',
  sharedSubject(async () => {
    const opened = new AsyncDisposableStack()
    const server = opened.use(await openTestServer(opened.use(await startCluster({ peers: 2 }))))
    const api = opened.use(new FlotillaClient({ address: server.url }))
    return { api, nextCid: async () => testCid(seed++), [Symbol.asyncDispose]: () => opened.disposeAsync() }
  })
)

test(`its bundle has at most ${bytesMax >> 10} KiB, and needs nothing of Node.js`, async () => {
  const { text, warnings } = await bundled()
  const { length } = gzipSync(text)
  assert.ok(length <= bytesMax, `${length} bytes`)
  assert.deepEqual(warnings, [])
  assert.doesNotMatch(text, /\bfrom\s*"node:|\brequire\(/)
})

test('a peer that is gone, or not open to pages, is a fault', async () => {
  const server = await openTestServer(await testCluster())
  await server[Symbol.asyncDispose]()
  await using client = new FlotillaClient({ address: server.url })
  await assert.rejects(client.version(), error => isFault(error, 'peer_unreachable'))
  await assert.rejects(client.pin(testCid(1)), error => isFault(error, 'peer_unreachable') || isFault(error, 'outcome_unknown'))
})
