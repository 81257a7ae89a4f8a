/** The settings for nginx in docs/https.md, with a real nginx: uploads get through, and an incomplete list is recognised. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { ClusterError } from '../../src/errors.ts'
import { testCid } from '../support/cids.ts'
import { findNginx, Nginx } from '../support/nginx.ts'
import { failListsLate } from '../support/overrides.ts'
import { examplePin } from '../support/pins.ts'
import { openTestServer } from '../support/rest.ts'
import { collect, streamOf } from '../support/stream.ts'
import { testCluster } from '../support/test-cluster.ts'

// Covers: docs/https.md, proxy/http

const nginx = findNginx() ?? ''
const skip = nginx === '' && 'nginx is not installed'
/** As the page says, older versions do not know the settings for trailers. */
const firstWithTrailers = [1, 27, 2]

/** The lines below `proxy_pass`, as far as this nginx knows them. */
async function settingsOfPage(): Promise<string> {
  const page = await readFile(join(import.meta.dirname, '../../docs/https.md'), 'utf8')
  const [, settings = ''] = /```nginx\n[\s\S]*?proxy_pass [^\n]*\n([^}]*)/.exec(page) ?? []
  assert.match(settings, /client_max_body_size[\s\S]*proxy_pass_trailers/)
  return hasTrailers() ? settings : settings.replaceAll(/(proxy_set_header|proxy_pass_trailers) [^;]*;/g, '')
}

function hasTrailers(): boolean {
  const [, version = ''] = /nginx\/([\d.]+)/.exec(spawnSync(nginx, ['-v'], { encoding: 'utf8' }).stderr) ?? []
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number)
  const [first = 0, second = 0, third = 0] = firstWithTrailers
  return major !== first ? major > first : minor !== second ? minor > second : patch >= third
}

test('a large import gets through', { skip }, async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const port = Number(new URL(server.url).port)
  await using proxy = await Nginx.start(nginx, [port], await settingsOfPage())
  await using client = new FlotillaClient({ address: `/unix${proxy.socketOf(port)}` })
  const pins = Array.from({ length: 3_000 }, (_, seed) => ({ ...examplePin, cid: testCid(seed), name: 'x'.repeat(500) }))
  const steps = await collect(client.importPins(streamOf(pins)))
  assert.deepEqual([steps.at(-1)?.added, (await cluster.pinset()).size], [3_000, 3_000])
})

test('a long list of changes gets through', { skip }, async () => {
  await using server = await openTestServer(await testCluster())
  const port = Number(new URL(server.url).port)
  await using proxy = await Nginx.start(nginx, [port], await settingsOfPage())
  await using client = new FlotillaClient({ address: `/unix${proxy.socketOf(port)}` })
  const changes = Array.from({ length: 8_000 }, (_, seed) => ({ cid: testCid(seed), options: { name: 'x'.repeat(1_000) } }))
  assert.equal((await collect(client.changePins(streamOf(changes)))).length, 8_000)
})

test('any program can see that a list is incomplete', { skip: skip || (!hasTrailers() && 'this nginx drops trailers') }, async () => {
  const cluster = await testCluster()
  await cluster.pin(testCid(1))
  failListsLate(cluster, new ClusterError({ code: 'kubo_unreachable' }, 'too late'))
  await using server = await openTestServer(cluster)
  const port = Number(new URL(server.url).port)
  await using proxy = await Nginx.start(nginx, [port], await settingsOfPage())
  const trailers = await new Promise<NodeJS.Dict<string>>((resolve, reject) => {
    const asked = request({ socketPath: proxy.socketOf(port), path: '/allocations' }, answer => {
      answer.resume().on('end', () => resolve(answer.trailers))
    })
    asked.on('error', reject).end()
  })
  assert.equal(trailers['x-stream-error'], 'too late')
})
