import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { bin } from '../support/command.ts'
import { TestDaemon } from '../support/daemon.ts'
import { kuboProgram, TestKubo } from '../support/kubo.ts'
import { until } from '../support/until.ts'

test('MFS, an earlier pin and a key are in one note, whose commands end it', { timeout: 400_000 }, async () => {
  await using kubo = await TestKubo.start()
  const programs = `ipfs() { '${await kuboProgram()}' "$@"; }; flotilla() { '${process.execPath}' '${bin}' "$@"; }`
  const run = (script: string, host = '') =>
    promisify(execFile)('sh', ['-ec', `${programs}; ${script}`], {
      cwd: kubo.folder,
      env: { ...process.env, IPFS_PATH: kubo.folder, FLOTILLA_HOST: host }
    })
  await run('echo old | ipfs add; echo photo | ipfs files write --create /photo; ipfs key gen books')
  await using daemon = await TestDaemon.start(kubo.address)
  await using client = daemon.client()
  await client.upload([{ path: 'new', content: new Blob(['a pin of the cluster']) }])
  const note = async () => (await client.overview()).notes?.filter(text => text.includes('one machine only')).join('\n') ?? ''

  await until('all three are named', async () => /MFS on alone.* 1 manual pin on alone.* 1 IPNS key on alone/.test(await note()), 120_000)
  assert.match(await note(), /set flotilla\.take_over_pins/)
  for (const [, command = ''] of (await note()).matchAll(/"([^"]+)"/g))
    await run(command.replaceAll('KEY', 'books').replace('CID', 'bafkqaaa'), daemon.rest)
  await until('the note has ended', async () => (await note()) === '', 120_000)
})
