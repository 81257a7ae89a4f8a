/** `npm test` on a machine that has only Node.js. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'

// Covers: cli/up

test('without Kubo, Go or a download, the smoke test passes on the built-in node, and says what it has skipped', async t => {
  const home = await mkdtemp(join(tmpdir(), 'flotilla-home-'))
  t.after(() => rm(home, { recursive: true, force: true }))
  await using site = createServer((_, response) => response.writeHead(403).end()).listen(0, '127.0.0.1')
  await once(site, 'listening')
  const env = { PATH: home, HOME: home, TMPDIR: tmpdir(), KUBO_DIST_URL: `http://127.0.0.1:${(site.address() as AddressInfo).port}` }
  const run = (file: string) => promisify(execFile)(process.execPath, [resolve(import.meta.dirname, '../run.ts'), file], { env })

  const { stdout } = await run('test/e2e/replication.test.ts')

  assert.match(stdout, /It cannot be fetched: .*403/)
  assert.match(stdout, /Skipped:\n.*ipfs add.*there is no Kubo[\s\S]*built-in node.*KUBO_BIN/)
  assert.match(stdout, /tests: [1-9]\d* passed, 0 failed/)
  await assert.rejects(run('test/e2e/add.test.ts'), { code: 1, stderr: /^test\/e2e\/add.test.ts needs Kubo: [^\n]*\n$/ })
})
