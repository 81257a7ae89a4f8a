/**
 * schemathesis makes requests from `GET /openapi.json`, and finds no failure of the peer and no answer that is not described. It comes from PyPI, once, and is
 * kept in the cache. The requests are the same each time; `FUZZING_SECONDS=300` adds random ones for this time.
 */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { pythonWith } from '../support/client-programs.ts'
import { TestDaemon } from '../support/daemon.ts'
import { TestKubo } from '../support/kubo.ts'
import { givenSeed } from '../support/long-run.ts'

// Covers: proxy/rest, src/api

const version = '4.32.5'
const seed = givenSeed ?? 7
const fuzzingSeconds = Number(process.env.FUZZING_SECONDS ?? 0)

const left = [
  // It ends the peer.
  '/peers/self',
  // They have no end, the second as long as the content is missing, which other calls can remove.
  '/changes',
  '/pins/{cid}/progress',
  // Kubo would ask the name servers of this machine for generated names.
  '/pins/ipns/{path}',
  '/names/track'
]
const checks = [
  'not_a_server_error',
  'status_code_conformance',
  'content_type_conformance',
  'response_headers_conformance',
  'response_schema_conformance'
]

const python = await pythonWith('schemathesis', version)
const skip = 'missing' in python ? python.missing : false

test(`schemathesis finds nothing (seed ${seed})`, { skip }, async () => {
  assert.ok('path' in python)
  await using kubo = await TestKubo.start()
  await using daemon = await TestDaemon.start(`/ip4/127.0.0.1/tcp/${kubo.rpc}`)
  await using client = daemon.client()
  const [file] = await client.upload([{ path: 'hello.txt', content: new Blob(['hello\n']) }])
  const url = urlOf(socketAddressOf(daemon.rest))
  // It keeps its examples in the folder in which it runs.
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-schemathesis-'))
  const words = [
    ...['run', `${url}/openapi.json`, '--mode', 'positive', '--checks', checks.join(','), '--seed', `${seed}`],
    ...(fuzzingSeconds > 0 ? ['--max-time', `${fuzzingSeconds}`] : []),
    ...['--phases', `examples,coverage${fuzzingSeconds > 0 ? ',fuzzing' : ''}`, '--no-shrink', '--continue-on-failure'],
    ...['--request-timeout', '20', ...left.flatMap(path => ['--exclude-path', path])]
  ]
  const env = {
    ...process.env,
    FLOTILLA_TEST_CID: file?.cid ?? '',
    SCHEMATHESIS_HOOKS: resolve(import.meta.dirname, '../support/schemathesis-hooks.py')
  }
  try {
    await promisify(execFile)(join(dirname(python.path), 'st'), words, { cwd: folder, env, maxBuffer: 16 << 20 }).catch(
      ({ stdout, stderr }) => assert.fail(`${stdout}${stderr}`)
    )
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
})
