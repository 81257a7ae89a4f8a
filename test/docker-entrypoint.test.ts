/** The start of a container, with stand-ins for what only an image has: the user node, `setpriv`, and the program at its path. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { chmod, mkdir, mkdtemp, mkdtempDisposable, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { changesFromVariables } from '../cli/config/parse.ts'
import { initFolder } from '../cli/folder/peer-folder.ts'
import { socketAddressOf, urlOf } from '../src/text/address.ts'
import { bin } from './support/command.ts'
import { DaemonProcess } from './support/daemon-process.ts'

// Covers: docker-entrypoint.sh, Dockerfile, cli/commands/init.ts, cli/folder

const script = await readFile(resolve(import.meta.dirname, '../docker-entrypoint.sh'), 'utf8')

type Variables = Readonly<Record<string, string>>

/** @param daemon a line of the shell that runs in place of the daemon @returns the entry point, and the variables of a container */
async function installIn(root: string, daemon = '') {
  const programs = join(root, 'bin')
  const install = (name: string, text: string) => writeFile(join(programs, name), text).then(() => chmod(join(programs, name), 0o755))
  await mkdir(programs, { recursive: true })
  await install('flotilla', script.replaceAll('/opt/flotilla/cli', programs).replaceAll('/data/', `${root}/data/`))
  await install('id', '#!/bin/sh\necho $AS_USER\n')
  await install('setpriv', '#!/bin/sh\nshift 3\nAS_USER=1000 exec "$@"\n')
  // As with files that are mounted read-only, and `find` says that it failed.
  await install('find', '#!/bin/sh\necho "chown: Read-only file system" >&2\nexit 1\n')
  await install('bin.js', `#!/bin/sh\n${daemon}\nexec "${process.execPath}" "${bin}" "$@"\n`)
  return { entrypoint: join(programs, 'flotilla'), env: { PATH: `${programs}:${process.env.PATH}`, HOME: root, AS_USER: '0' } }
}

/** Commands other than the daemon run for real. */
async function startIn(root: string, variables: Variables, command = 'daemon') {
  const { entrypoint, env } = await installIn(root, '[ "$1" = daemon ] && echo "daemon in $FLOTILLA_PATH" && exit')
  return new Promise<{ code: unknown; out: string }>(done => {
    execFile(entrypoint, [command], { env: { ...env, ...variables } }, (error, out) => done({ code: error?.code ?? 0, out }))
  })
}

const anyPort = '/ip4/127.0.0.1/tcp/0'
const usual = {
  CLUSTER_MDNSINTERVAL: '0s',
  CLUSTER_FLOTILLA_REQUIRETOKEN: 'true',
  CLUSTER_IPFSHTTP_NODEMULTIADDRESS: '/unix/nonexistent/kubo',
  CLUSTER_LISTENMULTIADDRESS: anyPort,
  CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: anyPort,
  CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: anyPort,
  CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: anyPort
}
const withPassword = { ...usual, CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ann:hunter2' }
const withGateway = {
  ...usual,
  CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: anyPort,
  CLUSTER_GATEWAY_NODEMULTIADDRESS: '/unix/nonexistent/gateway'
}

/** Runs the real daemon until it has answered one login. */
async function observe(root: string, variables: Variables) {
  const { entrypoint, env } = await installIn(root)
  await using daemon = new DaemonProcess([entrypoint, 'daemon'], { env: { ...env, ...variables } })
  const { rest, gateway } = JSON.parse(await daemon.logs('ready'))
  const headers = { authorization: `Basic ${btoa('ann:hunter2')}` }
  const { status } = await fetch(new URL('/version', urlOf(socketAddressOf(rest[0]))), { headers })
  assert.doesNotMatch(daemon.output, /hunter2/)
  return { status, hasGateway: gateway.length > 0 }
}

for (const age of ['new', 'old'])
  test(`with a volume that is ${age}, a removed password no longer logs in, and the gateway can be turned on later`, async () => {
    await using root = await mkdtempDisposable(join(tmpdir(), 'flotilla-container-'))
    const folder = join(root.path, 'data/flotilla')
    if (age === 'old') await initFolder(folder, changesFromVariables(withPassword), { force: false, variables: {} })
    assert.deepEqual(await observe(root.path, withPassword), { status: 200, hasGateway: false })
    assert.doesNotMatch(await readFile(join(folder, 'service.json'), 'utf8'), /hunter2/)
    assert.deepEqual(await observe(root.path, withGateway), { status: 401, hasGateway: true })
  })

test('an explicit "init" in a container still writes the variables, and they stay', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'flotilla-container-'))
  await startIn(root.path, withPassword, 'init')
  await observe(root.path, withPassword)
  assert.match(await readFile(join(root.path, 'data/flotilla/service.json'), 'utf8'), /hunter2/)
})

test('a new volume keeps the secret of its first start, and is not made with an empty one', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'flotilla-container-'))
  const folder = join(root.path, 'peer')
  assert.equal((await startIn(root.path, { FLOTILLA_PATH: folder, CLUSTER_SECRET: '' })).code, 1)
  const secret = 'ab'.repeat(32)
  await startIn(root.path, { FLOTILLA_PATH: folder, CLUSTER_SECRET: secret })
  assert.equal(JSON.parse(await readFile(join(folder, 'service.json'), 'utf8')).cluster.secret, secret)
})

test('a peer starts with a service.json that is mounted read-only, and gets an identity beside it', async () => {
  const root = await mkdtemp(join(tmpdir(), 'flotilla-container-'))
  try {
    const folder = join(root, 'data/flotilla')
    await mkdir(folder, { recursive: true })
    await writeFile(join(folder, 'service.json'), '{}', { mode: 0o444 })
    const { code, out } = await startIn(root, {})
    assert.equal(code, 0, out)
    assert.match(out, new RegExp(`^configuration kept in .*\nnew identity written to [^]*\ndaemon in ${folder}\n$`))
    assert.equal(await readFile(join(folder, 'service.json'), 'utf8'), '{}')
    assert.deepEqual(await startIn(root, {}), { code: 0, out: `daemon in ${folder}\n` })
  } finally {
    await rm(root, { recursive: true, force: true })
  }
})

test('the folder is the one that is meant, and is made if it is missing', async () => {
  const root = await mkdtemp(join(tmpdir(), 'flotilla-container-'))
  try {
    for (const [number, variable] of ['FLOTILLA_PATH', 'IPFS_CLUSTER_PATH'].entries()) {
      const folder = join(root, `my peer ${number}`)
      for (const text of [`"${folder}"`, `'${folder}'\r`, folder]) {
        const { code, out } = await startIn(root, { [variable]: text })
        assert.equal(code, 0, out)
        assert.ok(out.endsWith(`daemon in ${folder}\n`), out)
      }
    }
  } finally {
    await rm(root, { recursive: true, force: true })
  }
})
