/** The oldest Node.js that the package supports. It is downloaded once from the npm registry, and kept in the cache beside Kubo. */
import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { messageOf } from '../../src/errors.ts'
import { buildOnce, cache } from './optional-programs.ts'

const run = promisify(execFile)

interface OldNode {
  /** For example `22.19.0`. */
  readonly version: string
  /** The path of the program, or the reason why it is missing. */
  readonly program: { readonly path: string } | { readonly missing: string }
}

export async function oldestNode(): Promise<OldNode> {
  const { engines } = JSON.parse(await readFile(resolve(import.meta.dirname, '../../package.json'), 'utf8'))
  const version = `${/^>=(\d+\.\d+)$/.exec(engines.node)?.[1]}.0`
  const cached = join(cache, 'node', version)
  const path = join(cached, 'node_modules/node/bin/node')
  try {
    await buildOnce(cached, async folder => {
      await run('npm', ['install', '--prefix', folder, '--no-audit', '--no-fund', `node@${version}`], { timeout: 120_000 })
    })
    const { stdout } = await run(path, ['--version'])
    if (stdout.trim() !== `v${version}`) throw new Error(`${path} is Node ${stdout.trim()}`)
    return { version, program: { path } }
  } catch (error) {
    return { version, program: { missing: `Node ${version} cannot be had from npm: ${messageOf(error).slice(0, 500)}` } }
  }
}
