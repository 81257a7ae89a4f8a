/** `npm run stress:gc`. The exit code is 1 if it has found anything. See README.md. */
import { execFileSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { messageOf } from '../../src/errors.ts'
import { stress } from './stress.ts'

const usage = `npm run stress:gc -- [--seed N] [--minutes M] [--commit C] [--no-gc]

  --seed     the cluster's settings, and the steps of the clients; drawn if not given
  --minutes  how long the load lasts, 10 if not given
  --commit   runs the peers of this commit, 0.8.0 or later, and not those of the checkout
  --no-gc    leaves auto_gc off, which checks the model: it must report no loss

KUBO_BIN names the Kubo.`

function optionsOf() {
  const { values } = parseArgs({
    options: {
      seed: { type: 'string', default: String(Math.floor(Math.random() * 1_000_000)) },
      minutes: { type: 'string', default: '10' },
      commit: { type: 'string' },
      'no-gc': { type: 'boolean', default: false },
      help: { type: 'boolean', default: false }
    }
  })
  if (values.help) exit(0, usage)
  if (!/^\d{1,9}$/.test(values.seed)) throw new Error(`--seed is "${values.seed}": expected a whole number`)
  if (!(Number(values.minutes) > 0)) throw new Error(`--minutes is "${values.minutes}": expected a number above 0`)
  const commit =
    values.commit && String(execFileSync('git', ['rev-parse', '--verify', `${values.commit}^{commit}`], { stdio: 'pipe' })).trim()
  return { seed: Number(values.seed), minutes: Number(values.minutes), commit, collects: !values['no-gc'] }
}

function exit(code: number, text: string): never {
  console.log(text)
  process.exit(code)
}

const options = await Promise.try(optionsOf).catch(error => exit(2, `${messageOf(error)}\n\n${usage}`))
const findings = await stress({ ...options, print: console.log })
if (findings.length > 0) exit(1, `FAILED with seed ${options.seed}:\n${findings.join('\n')}`)
exit(0, 'PASSED')
