/** The backup unit of docs/production, run as systemd would run it, against a peer with a password. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, readdir, readFile, rename, rm, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { parseEnv, promisify } from 'node:util'
import { FlotillaClient } from '../../src/client.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { testCid } from '../support/cids.ts'
import { bin, start } from '../support/command.ts'
import { TestDaemon } from '../support/daemon.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { collect } from '../support/stream.ts'

const docs = resolve(import.meta.dirname, '../../docs')
const unit = await readFile(join(docs, 'production/flotilla-backup.service'), 'utf8')
const valuesOf = (key: string) => [...unit.matchAll(new RegExp(`^${key}=(.*)$`, 'gm'))].map(([, value = '']) => value)
const run = promisify(execFile)

/**
 * Runs the commands of the unit with only its variables, and its folders below `root`. Rejects with the first one that fails.
 * @see https://www.freedesktop.org/software/systemd/man/latest/systemd.service.html#Command%20lines
 */
async function runUnit(root: string): Promise<void> {
  const files = await Promise.all(
    valuesOf('EnvironmentFile').map(path => readFile(join(root, path.replace(/^-/, '')), 'utf8').catch(() => ''))
  )
  const env: Record<string, string> = {
    PATH: `${root}/bin:/usr/bin:/bin`,
    STATE_DIRECTORY: join(root, 'var/lib', ...valuesOf('StateDirectory')),
    ...parseEnv([...valuesOf('Environment'), ...files].join('\n'))
  }
  await mkdir(env.STATE_DIRECTORY ?? '', { recursive: true })
  for (const line of [...valuesOf('ExecStart'), ...valuesOf('ExecStartPost')]) {
    assert.doesNotMatch(line.replaceAll('%%', ''), /[%\\]/, 'specifiers and escapes are not known here')
    const [program = '', ...words] = [...line.matchAll(/'([^']*)'|"([^"]*)"|(\S+)/g)].map(([, single, double, plain]) =>
      (single ?? double ?? plain ?? '').replaceAll('%%', '%').replace(/\$\$|\$\{(\w+)\}/g, (_, name) => (name ? (env[name] ?? '') : '$'))
    )
    await run(program, words, { env })
  }
}

test('the unit writes a backup that restores into an empty cluster, and a failed run costs no earlier one', async () => {
  await using opened = new AsyncDisposableStack()
  const root = await mkdtemp(join(tmpdir(), 'flotilla-backup-'))
  opened.defer(() => rm(root, { recursive: true }))
  for (const folder of ['bin', 'etc']) await mkdir(join(root, folder))
  await writeFile(join(root, 'bin/flotilla'), `#!/bin/sh\nexec '${process.execPath}' '${bin}' "$@"\n`, { mode: 0o755 })
  const kubo = opened.use(await FakeKubo.start())
  const login = 'ann:hunter2'
  const daemon = opened.use(await TestDaemon.start(kubo.api, {}, { variables: { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: login }, login }))
  const client = opened.use(daemon.client())
  await client.pin(testCid(1), { name: 'Zürich', metadata: { owner: 'ann' } })
  const { token } = await client.addToken('site', { prefix: 'site/' })
  await opened.use(new FlotillaClient({ address: daemon.rest, token: token.reveal() })).pin(testCid(2), { name: 'logo' })
  const pinsOf = async (from: FlotillaClient) => (await collect(from.allocations())).map(pin => ({ ...pin, version: 0 }))
  const pins = await pinsOf(client)

  // The commands of the page that write the file of variables.
  const page = await readFile(join(docs, 'production.md'), 'utf8')
  const address = urlOf(socketAddressOf(daemon.rest))
  const [, script = ''] = /```sh\n([^`]*flotilla-backup\.env[^`]*)```/.exec(page) ?? []
  const env = { PATH: `${root}/bin:/usr/bin:/bin`, FLOTILLA_HOST: address, FLOTILLA_BASIC_AUTH: login }
  await run('sh', ['-ec', script.replaceAll('/etc/', `${root}/etc/`)], { env })

  const folder = join(root, 'var/lib/flotilla-backup')
  const addOld = async (name: string) => {
    await writeFile(join(folder, name), 'of last year')
    await utimes(join(folder, name), 0, 0)
  }
  await mkdir(folder, { recursive: true })
  await addOld('old.ndjson')
  await runUnit(root)
  const [name = '', ...others] = await readdir(folder)
  assert.deepEqual(others, [])
  assert.match(name, /^\d{4}-\d\d-\d\dT\d{6}Z\.ndjson$/)
  const backup = await readFile(join(folder, name), 'utf8')

  await addOld('old.ndjson')
  const variables = join(root, 'etc/flotilla-backup.env')
  await rename(variables, `${variables}.away`)
  await writeFile(variables, `FLOTILLA_HOST=${address}\n`)
  await assert.rejects(runUnit(root), /to log in/)
  await rename(`${variables}.away`, variables)
  for (const { cid } of pins) await client.unpin(cid)
  await assert.rejects(runUnit(root), { code: 1 })
  assert.equal(await readFile(join(folder, 'old.ndjson'), 'utf8'), 'of last year')
  assert.equal(await readFile(join(folder, name), 'utf8'), backup)

  const empty = opened.use(await TestDaemon.start(opened.use(await FakeKubo.start()).api))
  const { out } = await start(['state', 'import', '--host', empty.rest, '--file', join(folder, name)])
  assert.equal(out, '2 pins: 2 added, 0 replaced, 0 as they were\n')
  assert.deepEqual(await pinsOf(opened.use(empty.client())), pins)
  assert.deepEqual(pins.map(({ createdBy }) => createdBy).sort(), ['ann', 'site'])
})
