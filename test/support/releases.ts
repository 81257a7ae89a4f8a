/** Earlier releases, which run beside this one. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { cp, readFile, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { buildOnce, cache } from './optional-programs.ts'

const run = promisify(execFile)
const root = resolve(import.meta.dirname, '../..')

/** The commits of the releases. The first two both report their version as 0.1.0. */
export const releases = {
  '0.1.0': 'db92149749ccb11aa318128e0c258ac94e8bd38c',
  '0.2.0': '24a1c79ed6874df561853905596d44207e986522',
  '0.3.0': '0630ecc1780505c1eb5e161df5e7a6de5be982c0',
  '0.4.0': 'f4de16157e0e1a78a6dfed95f4608b3c5275f16a',
  '0.5.0': '0e1bb1727a61a2d496504d34b28dc3499d639c04',
  '0.6.0': '5b4a2f4b2811e872ee52e1c0e121a3f336efb510',
  '0.7.0': '0de2b56f7488b422bd659e7497bed234d8c8e023',
  '0.8.0': '54e9933edf641c66938f53964c92b0d53fb62363'
} as const
/** The last release: its clusters must be upgradable one peer at a time. */
export const released = releases['0.8.0']

/** Whether the clone contains the commit. It may have no history. */
export async function isKnown(commit: string): Promise<boolean> {
  return run('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root }).then(
    () => true,
    () => false
  )
}

/** The path of `bin.js` of a release. It is installed once, and kept in the cache beside Kubo. */
export async function releasedProgram(commit: string): Promise<string> {
  const cached = join(cache, 'bundled-releases', commit)
  await buildOnce(cached, async folder => {
    await run('bash', ['-o', 'pipefail', '-c', 'git archive "$0" | tar -x -C "$1"', commit, folder], { cwd: root })
    await run('npm', ['ci', '--ignore-scripts', '--omit=dev'], { cwd: folder })
    // The only development dependency that is needed.
    for (const name of ['node_modules/esbuild', 'node_modules/@esbuild'])
      await cp(join(root, name), join(folder, name), { recursive: true })
  })
  // The release runs from its bundle, as its package does; 0.1.0 has none. Checked every time, because copying the cache outdates a bundle.
  if (existsSync(join(cached, 'cli/bundle.js'))) await run(process.execPath, ['cli/bundle.js'], { cwd: cached })
  return join(cached, 'cli/bin.js')
}

/** Takes what came later out of a new `service.json`, if `command` runs an earlier release: that would refuse the file. */
export async function fitConfigTo(command: readonly string[], folder: string): Promise<void> {
  const program = command.find(word => word.includes('bundled-releases'))
  if (program === undefined) return
  const file = join(folder, 'service.json')
  const config = JSON.parse(await readFile(file, 'utf8'))
  if (program.includes(releases['0.7.0']) || program.includes(releases['0.8.0'])) config.flotilla.config_format = 2
  else {
    delete config.flotilla.read_from_holders
    delete config.flotilla.config_format
    if (config.flotilla.repin_pins_at_once === 'auto') delete config.flotilla.repin_pins_at_once
  }
  await writeFile(file, JSON.stringify(config))
}
