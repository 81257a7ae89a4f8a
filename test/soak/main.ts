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
import { year, yearActivities, yearMinutes } from './year.ts'

const usage = `npm run soak -- [--minutes N] [--seed S] [--out FOLDER] [--lose-content] [--year [--released]]

  --minutes       how long the load lasts, 120 if not given; the start and the final checks take about two more
  --seed          what customers do, and what is killed; drawn if not given
  --out           an empty folder for the samples, the plot, the logs and the data; a temporary one if not given
  --lose-content  deletes an acknowledged file from all Kubos before the final checks: this must fail
  --year          another scenario, as root: small disks take ten times their capacity in 40 minutes, or less in fewer
  --released      runs that scenario on the last release

Needs Linux, nginx, Caddy, openssl, and a clone with the commit of the last release.`

/** A run in which one of these never succeeded has not tested it. */
const required = [
  ...['REST upload', 'ipfs add', 'REST pin', 'remote pin', 'REST unpin', 'ipfs pin rm', 'remote unpin', 'calls without a fault'],
  ...['deploys', 'visits', 'backup prune', 'upgrades', 'drains', 'balances', 'replacements', 'bulk changes'],
  ...['kills', 'sick members', 'healed blocks', 'garbage collections']
]

function settingsOf() {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string' },
      seed: { type: 'string', default: String(Math.floor(Math.random() * 1_000_000)) },
      out: { type: 'string' },
      'lose-content': { type: 'boolean', default: false },
      year: { type: 'boolean', default: false },
      released: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false }
    }
  })
  if (values.help) exit(0, usage)
  const { minutes = String(values.year ? yearMinutes : 120), seed, year: isYear, released: isReleased } = values
  for (const [name, value] of Object.entries({ minutes, seed }))
    if (!/^[1-9]\d{0,8}$/.test(value)) throw new Error(`--${name} is "${value}": expected a whole number above 0`)
  if (isReleased && !isYear) throw new Error('--released needs --year')
  const folder = resolve(values.out ?? mkdtempSync(join(tmpdir(), 'flotilla-soak-')))
  if (existsSync(folder) && readdirSync(folder).length > 0) throw new Error(`${folder} is not empty: choose another folder`)
  return { minutes: Number(minutes), seed: Number(seed), folder, losesContent: values['lose-content'], isYear, isReleased }
}

function exit(code: number, text: string): never {
  console.log(text)
  process.exit(code)
}

const { seed, folder, isYear, ...settings } = await Promise.try(settingsOf).catch(error => exit(2, `${messageOf(error)}\n\n${usage}`))
for (const part of ['logs', 'data']) mkdirSync(join(folder, part), { recursive: true })
const [run, resources] = [new Run(folder, seed), new Resources(folder)]
run.say(`npm run soak --${isYear ? ' --year' : ''} --minutes ${settings.minutes} --seed ${seed}, in ${folder}`)
// Peers then run the bundle, as installed ones do.
spawnSync(process.execPath, [join(import.meta.dirname, '../../cli/bundle.js')], { stdio: 'inherit' })
// Also after Ctrl-C.
if (!isYear) process.once('exit', () => resources.plot())

const scenario = isYear ? year(run, settings) : soak(run, resources, settings)
await scenario.catch(error => run.fail(`the run cannot go on: ${messageOf(error)}`))
await scanLogs(run)
for (const { text, isGrowing } of isYear ? [] : judge(resources.samples)) isGrowing ? run.fail(`no levelling off: ${text}`) : run.say(text)
const untested = (isYear ? yearActivities : required).filter(what => !run.counts.has(what))
if (untested.length > 0) run.fail(`the run had no ${untested.join(', no ')}`)
run.say(`${summaryOf(run)}; ${coresUsed().toFixed(2)} cores on average`)
if (run.findings.length > 0) exit(1, `FAILED, see ${folder}:\n${run.findings.slice(0, 20).join('\n')}`)
for (const part of ['logs', 'data']) rmSync(join(folder, part), { recursive: true })
exit(0, isYear ? 'PASSED' : `PASSED. The samples and their plot are in ${folder}`)
