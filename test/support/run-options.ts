/** The command line of `npm test`: which test files run, and how. */
import { existsSync, statSync } from 'node:fs'
import { relative, resolve, sep } from 'node:path'
import { parseArgs } from 'node:util'

export const usage = `npm test -- [OPTIONS] [FILE | FOLDER | GLOB]…

Without arguments: types, lint, the cheap tests and a smoke test. With paths: only those test files.

  -t, --test-name-pattern REGEX  only the tests whose names match
  --branch                       what the changes of this branch can have broken, as "npm run test:branch"
  --since COMMIT                 with --branch: the changes since this commit. Default: main
  --all                          every test, as "npm run test:all"
  --list                         prints the test files, and runs nothing
  --bail                         stops at the first failure
  --record                       writes the times of the files that pass into test/times.tsv
  --part NAME                    with --all: static, deterministic or daemons
  --shard N/COUNT                only the Nth share of the test files
  --build                        first builds RocksDB and ipfs-cluster, whose tests are skipped without them
  --strict                       fails if a test is skipped for a reason that is not expected
  --logs FOLDER                  writes the output of each failed file into this folder
  --coverage                     reports which lines the tests have run
  --own-processes                gives each file and each peer a new process
  --freeze, --lag                provoke races: see test/README.md
  -h, --help`

const options = {
  'test-name-pattern': { type: 'string', short: 't' },
  branch: { type: 'boolean', default: false },
  since: { type: 'string' },
  all: { type: 'boolean', default: false },
  list: { type: 'boolean', default: false },
  bail: { type: 'boolean', default: false },
  record: { type: 'boolean', default: false },
  part: { type: 'string' },
  shard: { type: 'string', default: '1/1' },
  build: { type: 'boolean', default: false },
  strict: { type: 'boolean', default: false },
  logs: { type: 'string' },
  coverage: { type: 'boolean', default: false },
  'own-processes': { type: 'boolean', default: false },
  freeze: { type: 'boolean', default: false },
  lag: { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false }
} as const

export interface Shard {
  /** From 1. */
  readonly number: number
  readonly count: number
}

/**
 * @param folders.cwd where the command was typed. npm runs its scripts in `root`
 * @throws Error with a sentence for the user
 */
export function readRunOptions(args: readonly string[], folders: { readonly root: string; readonly cwd: string }) {
  const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true })
  const namePattern = values['test-name-pattern']
  // It throws for an invalid pattern, which every test process would otherwise report.
  if (namePattern !== undefined) new RegExp(namePattern)
  if (values.branch && (values.all || positionals.length > 0))
    throw new Error('--branch chooses the files itself: leave out --all and any paths')
  if (values.since !== undefined && !values.branch) throw new Error('--since needs --branch')
  const distorting = (['test-name-pattern', 'coverage', 'own-processes', 'freeze', 'lag'] as const).find(name => values[name])
  if (values.record && distorting) throw new Error(`--${distorting} changes the times of the files: leave it out, or --record`)
  return { ...values, namePattern, shard: shardOf(values.shard), patterns: positionals.map(path => globOf(path, folders)) }
}

/** Files that share a process stay in one shard, so that each follows the same files in every run. */
export function inShard<Item extends { readonly name: string; readonly group?: string }>(items: readonly Item[], shard: Shard): Item[] {
  const processes = [...new Set(items.map(({ name, group = name }) => group))]
  return items.filter(({ name, group = name }) => processes.indexOf(group) % shard.count === shard.number - 1)
}

function shardOf(text: string): Shard {
  const [, number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.map(Number) ?? []
  if (number < 1 || number > count) throw new Error(`--shard takes a share such as 2/4, not ${text}`)
  return { number, count }
}

/** @returns a glob that is relative to `root` */
function globOf(path: string, { root, cwd }: { readonly root: string; readonly cwd: string }): string {
  const absolute = existsSync(resolve(cwd, path)) || path.startsWith('.') ? resolve(cwd, path) : resolve(root, path)
  const names = relative(root, absolute).split(sep).filter(Boolean)
  return [...names, ...(statSync(absolute, { throwIfNoEntry: false })?.isDirectory() ? ['**'] : [])].join('/')
}
