/**
 * Runs the commands of the shipped backup unit in this process, on a manual clock. They report to a real peer through REST. Pins and blocks
 * come from a `ContentCluster`, and the target's folder is in memory.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import crypto from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { FolderTarget } from '../../cli/backup/repository/folder-target.ts'
import type { Target } from '../../cli/backup/repository/target.ts'
import { commandLine } from '../../cli/main.ts'
import { Failed } from '../../cli/output.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { ClusterError } from '../../src/errors.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { Random } from '../sim/random.ts'
import { backupCommandLine } from './backup-unit.ts'
import { Machine, MemoryTarget } from './backup-world.ts'
import { ContentCluster } from './content-cluster.ts'
import { openTestServer } from './rest.ts'
import { startCluster, type TestCluster } from './test-cluster.ts'

export class BackupNights implements AsyncDisposable {
  readonly machine = new Machine()
  readonly disk = new MemoryTarget({ clock: this.machine.clock })
  /** What the commands find at `path`. */
  mounted: Target = this.disk
  /** What the commands take for the pins and the blocks of the cluster. */
  readonly cluster = new ContentCluster()
  readonly path = join(this.machine.cacheFolder, 'target')
  readonly passphraseFile = join(this.machine.cacheFolder, 'passphrase')
  /** What the commands have printed since the last night began. */
  printed = ''
  readonly #owned = new AsyncDisposableStack()
  readonly #random: Random
  readonly #commands = commandsOfUnit({ BACKUP_TARGET: this.path, CREDENTIALS_DIRECTORY: this.machine.cacheFolder })
  #peer: TestCluster | undefined
  #host = ''

  constructor(seed: number) {
    this.#random = new Random(seed)
    this.#owned.use(this.machine)
  }

  async start(): Promise<void> {
    this.#peer = this.#owned.use(await startCluster({ wallMs: this.machine.clock.wallMs }))
    this.#host = this.#owned.use(await openTestServer(this.#peer, { level: 'silent' })).url
    writeFileSync(this.passphraseFile, 'correct horse battery')
  }

  /** Lets a day pass, and runs the unit. @returns the exit code of each command */
  async night(): Promise<readonly number[]> {
    // A minute less, so that no night ends exactly when backups become overdue.
    this.machine.clock.jump(86_400_000 - 60_000)
    this.printed = ''
    const codes: number[] = []
    for (const words of this.#commands) codes.push(await this.run(...words))
    return codes
  }

  async run(...words: readonly string[]): Promise<number> {
    using _surroundings = this.#replaceSurroundings()
    try {
      await commandLine([...words, '--host', this.#host], '').parseAsync()
      return 0
    } catch (error) {
      if (error instanceof Failed) return error.exitCode
      if (!(error instanceof ClusterError)) throw error
      this.printed += `${error.message}\n`
      return error.code === 'invalid' ? 2 : 1
    }
  }

  /** What `health` says about backups. */
  async health(): Promise<{ readonly codes: readonly string[]; readonly text: string }> {
    const { problemDetails = [], problems, notes = [] } = await (this.#peer ?? assert.fail()).overview()
    const codes = problemDetails.map(({ code }) => code).filter(code => code.startsWith('backup'))
    return { codes: codes.sort(), text: [...problems, ...notes].join('\n') }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#owned.disposeAsync()
  }

  #replaceSurroundings(): Disposable {
    const stack = new DisposableStack()
    const { mounted, machine } = this
    const { exportState, statuses, readBlocks, findPins } = this.cluster.api
    stack.use(replace(FlotillaClient.prototype, { exportState, statuses, readBlocks, findPins }))
    for (const verb of ['put', 'get', 'list', 'delete'] as const)
      stack.use(replace(FolderTarget.prototype, { [verb]: mounted[verb].bind(mounted) }))
    stack.use(replace(systemClock, { wallMs: machine.clock.wallMs }))
    stack.use(replace(process, { env: { XDG_CACHE_HOME: machine.cacheFolder } }))
    for (const stream of [process.stdout, process.stderr]) {
      const write = stream.write.bind(stream)
      // The test runner sends its own events as bytes.
      stack.use(
        replace(stream, { write: (chunk: string | Uint8Array) => (typeof chunk === 'string' ? (this.printed += chunk) : write(chunk)) })
      )
    }
    // The names of packs and the share that a check reads follow from the seed. The peer draws at any time, so it gets real randomness.
    const real = crypto.randomBytes
    const seeded = (length: number) => Buffer.from(Array.from({ length }, () => this.#random.below(256)))
    const randomBytes = (length: number) =>
      (/\/cli\/(commands\/)?backup\//.test(new Error().stack?.split('\n')[2] ?? '') ? seeded : real)(length)
    stack.defer(syncBuiltinESMExports)
    stack.use(replace(crypto, { randomBytes }))
    syncBuiltinESMExports()
    return stack
  }
}

/** The arguments with which the unit's shell calls `flotilla`. It must make the same calls whether they succeed or not. */
function commandsOfUnit(env: Readonly<Record<string, string>>): readonly (readonly string[])[] {
  const [shell = '', option = '', script] = backupCommandLine
  const [calls = '', ...others] = [0, 1, 3].map(code => {
    const stub = `flotilla() { printf '%s\\t' "$@"; echo; return ${code}; }`
    const { status, stdout } = spawnSync(shell, [option, `${stub}; ${script}`], { env, encoding: 'utf8' })
    assert.equal(status, code)
    return stdout
  })
  assert.deepEqual(others, [calls, calls])
  return calls
    .trim()
    .split('\n')
    .map(line => line.trim().split('\t'))
}

/** Unlike a mock of `node:test`, it keeps no record of the calls, of which a year has hundreds of thousands. */
function replace(object: object, members: Readonly<Record<string, unknown>>): Disposable {
  const before = Object.fromEntries(Object.keys(members).map(name => [name, Reflect.get(object, name)]))
  Object.assign(object, members)
  return { [Symbol.dispose]: () => void Object.assign(object, before) }
}
