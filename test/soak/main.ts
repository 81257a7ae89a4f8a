/** `npm run soak`: all features at once, for hours. The exit code is 1 if it has found anything. See README.md. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { messageOf } from '../../src/errors.ts'
import { scanLogs } from './programs.ts'
import { coresUsed, judge, Resources } from './resources.ts'
import { Run } from './run.ts'
import { soak, summaryOf } from './soak.ts'

const usage = `npm run soak -- [--minutes N] [--seed S] [--out FOLDER] [--lose-content]

  --minutes       how long the load lasts, 120 if not given; the start and the final checks take about two more
  --seed          what customers do, and what is killed; drawn if not given
  --out           an empty folder for the samples, the plot, the logs and the data; a temporary one if not given
  --lose-content  deletes an acknowledged file from all Kubos before the final checks: this must fail

Needs Linux, nginx, Caddy, openssl, and a clone with the commit of the last release.`

/** A run in which one of these never succeeded has not tested it. */
const required = [
  ...['REST upload', 'ipfs add', 'REST pin', 'remote pin', 'REST unpin', 'ipfs pin rm', 'remote unpin', 'calls without a fault'],
  ...['deploys', 'visits', 'backup prune', 'upgrades', 'drains', 'balances', 'replacements', 'bulk changes'],
  ...['kills', 'sick members', 'healed blocks', 'garbage collections']
]

function settingsOf(): { minutes: number; seed: number; folder: string; losesContent: boolean } {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '120' },
      seed: { type: 'string', default: String(Math.floor(Math.random() * 1_000_000)) },
      out: { type: 'string' },
      'lose-content': { type: 'boolean', default: false },
      help: { type: 'boolean', default: false }
    }
  })
  if (values.help) exit(0, usage)
  for (const name of ['minutes', 'seed'] as const)
    if (!/^[1-9]\d{0,8}$/.test(values[name])) throw new Error(`--${name} is "${values[name]}": expected a whole number above 0`)
  const folder = resolve(values.out ?? mkdtempSync(join(tmpdir(), 'flotilla-soak-')))
  if (existsSync(folder) && readdirSync(folder).length > 0) throw new Error(`${folder} is not empty: choose another folder`)
  return { minutes: Number(values.minutes), seed: Number(values.seed), folder, losesContent: values['lose-content'] }
}

function exit(code: number, text: string): never {
  console.log(text)
  process.exit(code)
}

const { seed, folder, ...settings } = await Promise.try(settingsOf).catch(error => exit(2, `${messageOf(error)}\n\n${usage}`))
for (const part of ['logs', 'data']) mkdirSync(join(folder, part), { recursive: true })
const [run, resources] = [new Run(folder, seed), new Resources(folder)]
run.say(`npm run soak -- --minutes ${settings.minutes} --seed ${seed}, in ${folder}`)
// Peers then run the bundle, as installed ones do.
spawnSync(process.execPath, [join(import.meta.dirname, '../../cli/bundle.js')], { stdio: 'inherit' })
// Also after Ctrl-C.
process.once('exit', () => resources.plot())

await soak(run, resources, settings).catch(error => run.fail(`the run cannot go on: ${messageOf(error)}`))
await scanLogs(run)
for (const { text, isGrowing } of judge(resources.samples)) isGrowing ? run.fail(`no levelling off: ${text}`) : run.say(text)
const untested = required.filter(what => !run.counts.has(what))
if (untested.length > 0) run.fail(`the run had no ${untested.join(', no ')}`)
run.say(`${summaryOf(run)}; ${coresUsed().toFixed(2)} cores on average`)
if (run.findings.length > 0) exit(1, `FAILED, see ${folder}:\n${run.findings.slice(0, 20).join('\n')}`)
for (const part of ['logs', 'data']) rmSync(join(folder, part), { recursive: true })
exit(0, `PASSED. The samples and their plot are in ${folder}`)
