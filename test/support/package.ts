/** The package as npm installs it: compiled, without sources, and in a folder of its own. */
import { execFile } from 'node:child_process'
import { copyFile, mkdir, mkdtemp, readFile, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'

const run = promisify(execFile)
const ownRoot = resolve(import.meta.dirname, '../..')

interface Manifest {
  readonly version: string
  readonly files: readonly string[]
  readonly dependencies: Readonly<Record<string, string>>
  readonly devDependencies: Readonly<Record<string, string>>
  readonly bin: { readonly flotilla: string }
  readonly exports: { readonly '.': Readonly<Record<string, string>> }
}

export interface InstalledPackage extends AsyncDisposable {
  readonly folder: string
  readonly manifest: Manifest
  /** Path of `bin.js`. */
  readonly program: string
}

/** @param root the checkout to install. It is not changed, and needs no compiler of its own. */
export async function installPackage(root: string = ownRoot): Promise<InstalledPackage> {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-package-'))
  const remove = () => rm(folder, { recursive: true, force: true })
  try {
    const dist = join(folder, 'dist')
    // The types are a check of their own.
    await run(join(ownRoot, 'node_modules/.bin/tsc'), ['-p', join(root, 'tsconfig.build.json'), '--outDir', dist, '--noCheck'])
    const pages = join(dist, 'program/page')
    for (const words of [
      ['proxy/dashboard/bundle.js', pages],
      ['cli/bundle-client.js', dist],
      ['cli/bundle.js', dist],
      ['cli/bundle-licences.js', dist]
    ])
      await run(process.execPath, words, { cwd: root })
    const manifest: Manifest = JSON.parse(await readFile(join(root, 'package.json'), 'utf8'))
    for (const file of [manifest.bin.flotilla, 'package.json']) {
      await mkdir(dirname(join(folder, file)), { recursive: true })
      await copyFile(join(root, file), join(folder, file))
    }
    // Development dependencies are left out, so that a program that loads one fails here as it would for a user.
    for (const name of Object.keys(manifest.dependencies)) {
      const link = join(folder, 'node_modules', name)
      await mkdir(dirname(link), { recursive: true })
      await symlink(join(root, 'node_modules', name), link)
    }
    return { folder, manifest, program: join(folder, manifest.bin.flotilla), [Symbol.asyncDispose]: remove }
  } catch (error) {
    await remove()
    throw error
  }
}
