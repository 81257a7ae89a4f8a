/** Every command of docs/import.md, against a cluster in memory; its addresses lead to a Kubo, to another cluster and to a pinning service. */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { inline } from '../support/cids.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { TestService } from '../support/pinning.ts'
import { openTestServer } from '../support/rest.ts'
import { runScript } from '../support/script.ts'
import { testCluster } from '../support/test-cluster.ts'

// Covers: docs/import.md, cli/state, src/pin-files

const root = resolve(import.meta.dirname, '../..')

test('the page of imports works as it stands', async () => {
  const page = await readFile(join(root, 'docs/import.md'), 'utf8')
  const commands = [...page.matchAll(/^```sh\n([\s\S]*?)^```$/gm)].flatMap(([, block = '']) => block.trim().split('\n'))
  assert.equal(commands.length, 9)
  const [cluster, other] = [await testCluster({ peers: 2 }), await testCluster()]
  await using server = await openTestServer(cluster)
  await using otherServer = await openTestServer(other)
  await using kubo = await FakeKubo.start()
  kubo.pins.set(inline('kubo'), { mode: 'recursive', name: 'of a Kubo' })
  await other.pin(inline('other'), { name: 'of another cluster' })
  const hosted = await testCluster()
  await using service = await TestService.open(hosted)
  await hosted.pin(inline('hosted'), { name: 'of a service' })
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-import-page-'))
  try {
    await writeFile(join(folder, 'pins.json'), JSON.stringify([inline('file')]))
    await writeFile(join(folder, 'cids.txt'), `${inline('file')}\n${inline('list')}\n`)
    const env = { PATH: process.env.PATH ?? '', FLOTILLA_HOST: server.url }
    for (const command of commands) {
      const script = command
        .replace('http://10.0.0.1:5001', kubo.api)
        .replace('http://10.0.0.2:9094', otherServer.url)
        .replace('https://gateway.example', otherServer.url)
        .replace('https://pinning.example/psa', service.url)
      const { code, err } = await runScript(script, { cwd: folder, env })
      assert.equal(code, 0, `${command}: ${err}`)
    }
    assert.deepEqual([...(await cluster.pinset()).values()].map(({ name }) => name).sort(), [
      '',
      '',
      'of a Kubo',
      'of a service',
      'of another cluster'
    ])
    assert.equal((await readFile(join(folder, 'pins.ndjson'), 'utf8')).trim().split('\n').length, 5)
  } finally {
    await rm(folder, { recursive: true })
  }
})
