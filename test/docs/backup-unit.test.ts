/** The backup unit of docs/production, run as systemd would run it, against a peer with a password. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { parseEnv, promisify } from 'node:util'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { backupCommandLine, valuesOf } from '../support/backup-unit.ts'
import { testCid } from '../support/cids.ts'
import { bin, start } from '../support/command.ts'
import { TestDaemon } from '../support/daemon.ts'
import { TestKubo } from '../support/kubo.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: docs/production, cli/commands/backup

const docs = resolve(import.meta.dirname, '../../docs')
const run = promisify(execFile)

/**
 * Runs the commands of the unit with only its variables, and its folders below `root`. Rejects if the unit fails.
 * @returns what they have printed
 */
async function runUnit(root: string): Promise<string> {
  const files = await Promise.all(valuesOf('EnvironmentFile').map(path => readFile(join(root, path), 'utf8')))
  const credentials = await mkdtemp(join(root, 'credentials-'))
  for (const [name = '', path = ''] of valuesOf('LoadCredential').map(value => value.split(':')))
    await copyFile(join(root, path), join(credentials, name))
  const env: Record<string, string> = {
    PATH: `${root}/bin:/usr/bin:/bin`,
    CREDENTIALS_DIRECTORY: credentials,
    ...parseEnv([...valuesOf('Environment').map(line => line.replace('=/', `=${root}/`)), ...files].join('\n'))
  }
  const [program = '', ...words] = backupCommandLine
  return (await run(program, words, { env })).stdout
}

// Evidence for: A backup names what it lacks
test('the unit writes a backup that restores into an empty cluster; a dead CID does not fail it, and a failure does not stop the check', async () => {
  await using opened = new AsyncDisposableStack()
  const root = await mkdtemp(join(tmpdir(), 'flotilla-backup-'))
  opened.defer(() => rm(root, { recursive: true }))
  for (const folder of ['bin', 'etc']) await mkdir(join(root, folder))
  await writeFile(join(root, 'bin/flotilla'), `#!/bin/sh\nexec '${process.execPath}' '${bin}' "$@"\n`, { mode: 0o755 })
  const [kubo, emptyKubo] = (await Promise.all([TestKubo.start(), TestKubo.start()])).map(one => opened.use(one)) as [TestKubo, TestKubo]
  const login = 'ann:hunter2'
  const daemon = opened.use(await TestDaemon.start(kubo.address, {}, { variables: { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: login }, login }))
  const client = opened.use(daemon.client())
  const { token } = await client.addToken('site', { prefix: 'site/' })
  const customer = opened.use(new FlotillaClient({ address: daemon.rest, token: token.reveal() }))
  await customer.upload([{ path: 'logo', content: new Blob(['a logo']) }], { name: 'logo' })
  const { link } = await client.publish('books', { addresses: ['https://archive.example'] })
  const pinsOf = async (from: FlotillaClient) =>
    (await collect(from.allocations())).map(({ cid, name, createdBy }) => ({ cid, name, createdBy }))
  const pins = await pinsOf(client)
  await collect(client.follow(pins[0]?.cid ?? assert.fail()))

  // The commands of the page that write the files of the unit.
  const page = await readFile(join(docs, 'production.md'), 'utf8')
  const [, script = ''] = /```sh\n([^`]*mkdir \/etc\/flotilla-backup[^`]*)```/.exec(page) ?? []
  const target = join(root, 'backup disk')
  const variables = { FLOTILLA_HOST: urlOf(socketAddressOf(daemon.rest)), FLOTILLA_BASIC_AUTH: login, BACKUP_TARGET: target }
  await run('sh', ['-ec', script.replaceAll('/etc/', `${root}/etc/`)], { env: { PATH: `${root}/bin:/usr/bin:/bin`, ...variables } })

  const cache = { XDG_CACHE_HOME: join(root, 'cache') }
  const snapshots = async () =>
    [...(await start(['backup', 'ls', target, '--json'], cache)).out.matchAll(/"state": ?"(\w+)"/g)].map(([, state]) => state)
  await runUnit(root)
  assert.match(await runUnit(root), /^Checked 1 snapshot/m)
  assert.deepEqual(await snapshots(), ['complete'], 'one snapshot of each day is kept')
  assert.match((await start(['health'], variables)).err, /The last complete backup is \d+. old/)

  const empty = opened.use(await TestDaemon.start(emptyKubo.address))
  const passphrase = join(root, 'etc/flotilla-backup/passphrase')
  const restore = await start(['backup', 'restore', target, '--yes', '--host', empty.rest, '--passphrase-file', passphrase], cache)
  assert.equal(restore.code, 0, restore.err)
  assert.deepEqual(await pinsOf(opened.use(new FlotillaClient({ address: empty.rest, token: token.reveal() }))), pins)
  assert.equal((await opened.use(empty.client()).publications())[0]?.link, link)

  await client.pin(testCid('nobody has this'))
  await until('the pin is counted', async () => (await client.shortage())?.arriving === 1)
  assert.match(await runUnit(root), /1 pin came and 0 went.\n.* never had: 1 pin.\nThe snapshot \S+ is complete/)
  const again = await start(['backup', 'restore', target, '--host', empty.rest, '--passphrase-file', passphrase], cache)
  assert.equal(again.code, 0, again.err)
  assert.deepEqual(await pinsOf(opened.use(empty.client())), await pinsOf(client))

  await writeFile(passphrase, '')
  await assert.rejects(runUnit(root), { code: 2, stdout: /nothing to remove.*Checked \d snapshot/s })
  assert.match((await start(['health'], variables)).out, /The backup of .* in the target [\da-f]{8} \(folder\) has failed/)
})
