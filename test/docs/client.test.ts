/** The program on the page of the client runs as it stands, and its types fit. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { openTestServer } from '../support/rest.ts'
import { testCluster } from '../support/test-cluster.ts'

// Covers: docs/client.md, src/client, src/index.ts

const root = resolve(import.meta.dirname, '../..')
const run = promisify(execFile)

test('the program on the page of the client works as it stands', async () => {
  const [, program = ''] = /```ts\n([\s\S]*?)```/.exec(await readFile(join(root, 'docs/client.md'), 'utf8')) ?? []
  await using server = await openTestServer(await testCluster({ peers: 3 }))
  // Inside of the project, where its packages are found.
  const folder = await mkdtemp(join(root, 'test/docs/client-'))
  try {
    const file = join(folder, 'program.ts')
    await writeFile(file, program.replace("'flotilla'", "'../../../src/index.ts'").replace('http://127.0.0.1:9094', server.url))
    const { stdout } = await run(process.execPath, [file])
    const progress = /^([01] of 2 copies\n)*[23] of 2 copies\n/
    assert.match(stdout, progress)
    assert.deepEqual(stdout.replace(progress, '').split('\n'), [
      'only 3 peers can take it',
      'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy site',
      ''
    ])
    const options = [
      '--noEmit',
      '--ignoreConfig',
      '--strict',
      '--exactOptionalPropertyTypes',
      '--allowImportingTsExtensions',
      '--skipLibCheck'
    ]
    await run(join(root, 'node_modules/.bin/tsc'), [
      ...options,
      '--module',
      'nodenext',
      '--target',
      'esnext',
      '--types',
      'node',
      join(root, 'src/runtime/undici-agent.d.ts'),
      file
    ]).catch(({ stdout: complaint }) => assert.fail(complaint))
  } finally {
    await rm(folder, { recursive: true })
  }
})
