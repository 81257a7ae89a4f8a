/**
 * Lints the files that have changed since this last passed, because Biome has no cache. It does not look for floating promises, for which
 * Biome would read the whole project. The runs for a branch and for the gate do.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, globSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

const stamp = 'node_modules/.cache/linted-at'
/** More might not fit on a command line. */
const filesMax = 500

const beganMs = Date.now()
const passedMs = existsSync(stamp) ? Number(readFileSync(stamp, 'utf8')) : 0
const changed = globSync(['*.json', '{bench,cli,cluster,docs,proxy,src,test}/**/*.{css,html,js,json,mjs,ts}']).filter(
  file => statSync(file).ctimeMs >= passedMs
)
const needsAll = changed.length > filesMax || changed.includes('biome.json') || changed.includes('package-lock.json')
if (changed.length > 0) {
  const args = ['check', '--no-errors-on-unmatched', '--skip=nursery/noFloatingPromises', ...(needsAll ? ['.'] : changed)]
  if (spawnSync('node_modules/.bin/biome', args, { stdio: 'inherit' }).status !== 0) process.exit(1)
}
mkdirSync(dirname(stamp), { recursive: true })
writeFileSync(stamp, String(beganMs))
