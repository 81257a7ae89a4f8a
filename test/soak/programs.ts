/** The processes of a soak, each with a log file, and the scan of these logs. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, closeSync, createReadStream, openSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { kuboIsUp } from '../../cli/up/local-kubo.ts'
import type { Random } from '../sim/random.ts'
import { bin } from '../support/command.ts'
import type { Command } from '../support/daemon-process.ts'
import { killOnExit } from '../support/kill-on-exit.ts'
import { kuboProgram, TestKubo } from '../support/kubo.ts'
import { sendSignal } from '../support/send-signal.ts'
import { hangMs, type Run } from './run.ts'

export type Variables = Readonly<Record<string, string>>

/** `bin.js` is started as a shell script, as by a service manager, and looks for Node.js on the PATH. */
const PATH = `${dirname(process.execPath)}:${process.env.PATH}`

/** A program that runs until it is told to end. Any other exit is a finding. */
export class Service {
  readonly name: string
  command: Command
  variables: Variables
  readonly #run: Run
  #child: ChildProcess | undefined

  constructor(run: Run, name: string, { command, variables }: { readonly command: Command; readonly variables: Variables }) {
    this.#run = run
    this.name = name
    this.command = command
    this.variables = variables
  }

  /** `undefined` while it does not run. */
  get pid(): number | undefined {
    return this.#child?.pid
  }

  start(): void {
    const [file, ...words] = this.command
    const isReleased = file.includes('bundled-releases')
    const log = openSync(join(this.#run.folder, 'logs', `${this.name}${isReleased ? '.released' : ''}.log`), 'a')
    const child = killOnExit(spawn(file, words, { env: { PATH, ...this.variables }, stdio: ['ignore', log, log] }))
    closeSync(log)
    this.#child = child
    child.once('exit', (code, signal) => {
      if (this.#child !== child) return
      this.#child = undefined
      this.#run.fail(`${this.name} has ended by itself, with ${signal ?? code}`)
    })
  }

  /** @returns what lets it continue */
  freeze(): () => void {
    if (this.#child) sendSignal(this.#child, 'SIGSTOP')
    return () => this.#child?.kill('SIGCONT')
  }

  async end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const child = this.#child
    if (child === undefined) return
    this.#child = undefined
    // TimeoutStopSec of docs/production/flotilla.service.
    const timer = setTimeout(() => child.kill('SIGKILL'), 30_000)
    child.kill(signal)
    const [code, cause] = await once(child, 'exit')
    clearTimeout(timer)
    if (signal === 'SIGTERM' && code !== 0) this.#run.fail(`${this.name} did not stop in order, but with ${cause ?? code}`)
  }
}

/** A Kubo with the settings of docs/production/ipfs.service, which collects its garbage every 20 s. */
export class Kubo {
  readonly service: Service
  readonly repository: TestKubo

  private constructor(service: Service, repository: TestKubo) {
    this.service = service
    this.repository = repository
  }

  /** @param disk a disk of its own. Kubo then collects no garbage by itself */
  static async start(run: Run, name: string, disk?: { readonly within: string; readonly limitBytes: number }): Promise<Kubo> {
    const repository = await TestKubo.prepare({
      within: disk?.within ?? join(run.folder, 'data'),
      configure: config => {
        // So small that the disks of the peers differ by enough for a balance.
        const collecting = { StorageMax: name.startsWith('kubo') ? '500MB' : '1GB', StorageGCWatermark: 1, GCPeriod: '20s' }
        config.Datastore = { ...config.Datastore, ...(disk ? { StorageMax: `${disk.limitBytes}B` } : collecting) }
        config.Gateway = { ...config.Gateway, NoDNSLink: true }
      }
    })
    const variables = { IPFS_PATH: repository.folder, GOLOG_LOG_LEVEL: 'error,corerepo=info', IPFS_TELEMETRY: 'off' }
    const command: Command = [await kuboProgram(), 'daemon', ...(disk ? [] : ['--enable-gc'])]
    const kubo = new Kubo(new Service(run, name, { command, variables }), repository)
    kubo.service.start()
    repository.id = await kuboIsUp(repository.rpc, AbortSignal.timeout(hangMs))
    return kubo
  }

  /** @throws Error unless the status is 200 */
  async call(path: string, body?: FormData): Promise<Buffer> {
    const answer = await fetch(`${this.repository.url}/api/v0/${path}`, { method: 'POST', ...(body && { body }) })
    if (!answer.ok) throw new Error(`${this.service.name} answers ${path} with ${await answer.text()}`)
    return Buffer.from(await answer.arrayBuffer())
  }

  async pins(): Promise<ReadonlySet<string>> {
    return new Set(Object.keys(JSON.parse(String(await this.call('pin/ls?type=recursive'))).Keys ?? {}))
  }

  /** Whether its own disk has these bytes at `path`. */
  async has(path: string, bytes: Buffer): Promise<boolean> {
    return this.call(`cat?offline=true&arg=${path}`).then(
      found => found.equals(bytes),
      () => false
    )
  }

  async destroy(): Promise<void> {
    await this.service.end('SIGKILL')
    await this.repository[Symbol.asyncDispose]()
  }
}

export interface CommandOptions {
  readonly program?: string
  readonly variables?: Variables
  /** With it, one command in five is killed within its first two seconds. */
  readonly killer?: Random
  /** Its standard output is meant to have a secret, and is not logged. */
  readonly printsSecret?: boolean
  /** The exit code 3 is no failure. */
  readonly mayBeIncomplete?: boolean
  readonly signal?: AbortSignal
}

/** Runs `flotilla`. @returns its standard output, or `undefined` if it was killed @throws Error if it fails */
export async function flotilla(run: Run, words: readonly string[], options: CommandOptions): Promise<string | undefined> {
  const { program = bin, variables, killer, printsSecret, signal = AbortSignal.timeout(hangMs) } = options
  const began = new Date().toISOString()
  const env = { PATH, TMPDIR: join(run.folder, 'data'), ...variables }
  const child = killOnExit(spawn(program, words, { env, signal, stdio: ['ignore', 'pipe', 'pipe'] }))
  const timer = killer?.chance(0.2) ? setTimeout(() => child.kill('SIGKILL'), killer.between(200, 2_000)) : undefined
  const [out, err, [code, cause]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
  clearTimeout(timer)
  const printed = `${printsSecret ? '' : out}${err}`
  appendFileSync(join(run.folder, 'logs/commands.log'), `${began} flotilla ${words.join(' ')}: ${cause ?? code}\n${printed}\n`)
  if (cause === 'SIGKILL' && timer) return void run.count('killed commands')
  if (code !== 0 && !(code === 3 && options.mayBeIncomplete)) throw new Error(`exit code ${cause ?? code}: ${printed.trim().slice(-600)}`)
  return out
}

/** An error in the log of a peer, a panic of Go, or a stack trace of Node.js. */
const crash = /"level":(50|60|"error"|"fatal")|^panic: |^fatal error: |^\s+at .*:\d+:\d+\)?$/

/** Looks for secrets and crashes, and counts the garbage collections. Errors of the earlier release can no longer be fixed. */
export async function scanLogs(run: Run): Promise<void> {
  for (const file of readdirSync(join(run.folder, 'logs')).filter(file => file !== 'soak.log')) {
    const crashes: string[] = []
    let secrets = 0
    for await (const line of createInterface({ input: createReadStream(join(run.folder, 'logs', file)) })) {
      if (run.secrets.values().some(secret => line.includes(secret))) secrets++
      else if (crash.test(line) && !file.endsWith('.released.log')) crashes.push(line)
      if (file.startsWith('kubo') && line.includes('Repo GC done')) run.count('garbage collections')
    }
    if (secrets > 0) run.fail(`${file} has a secret in ${secrets} lines`)
    if (crashes.length > 0) run.fail(`${file} has ${crashes.length} lines of errors, the first: ${crashes[0]?.slice(0, 500)}`)
  }
}
