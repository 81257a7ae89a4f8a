/** The start of a container, with stand-ins for what only an image has: the user node, `setpriv`, and the program at its path. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { chmod, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { bin } from './support/command.ts'

const script = await readFile(resolve(import.meta.dirname, '../docker-entrypoint.sh'), 'utf8')

async function startIn(root: string, variables: Readonly<Record<string, string>>) {
  const programs = join(root, 'bin')
  const install = (name: string, text: string) => writeFile(join(programs, name), text).then(() => chmod(join(programs, name), 0o755))
  await mkdir(programs, { recursive: true })
  await install('flotilla', script.replaceAll('/opt/flotilla/cli', programs).replaceAll('/data/', `${root}/data/`))
  await install('id', '#!/bin/sh\necho $AS_USER\n')
  await install('setpriv', '#!/bin/sh\nshift 3\nAS_USER=1000 exec "$@"\n')
  // As with files that are mounted read-only, and `find` says that it failed.
  await install('find', '#!/bin/sh\necho "chown: Read-only file system" >&2\nexit 1\n')
  // Commands other than the daemon run for real.
  await install(
    'bin.js',
    `#!/bin/sh\n[ "$1" = daemon ] && echo "daemon in $FLOTILLA_PATH" && exit\nexec "${process.execPath}" "${bin}" "$@"\n`
  )
  return new Promise<{ code: unknown; out: string }>(done => {
    const env = { PATH: `${programs}:${process.env.PATH}`, HOME: root, AS_USER: '0', ...variables }
    execFile(join(programs, 'flotilla'), ['daemon'], { env }, (error, out) => done({ code: error?.code ?? 0, out }))
  })
}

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
