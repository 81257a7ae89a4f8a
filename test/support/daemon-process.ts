/** A daemon as a child process: what it writes, and how it ends. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { bin } from './command.ts'
import { CommandProcess } from './command-process.ts'
import { killOnExit } from './kill-on-exit.ts'
import { sendSignal } from './send-signal.ts'
import { testProcess } from './test-process.ts'
import { until } from './until.ts'

export type Command = readonly [file: string, ...words: string[]]

interface DaemonProcessOptions {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly cwd?: string | undefined
}

interface Started {
  readonly pid: number
  /** The exit code, `null` after a signal. */
  readonly ended: Promise<number | null>
  signal(signal: NodeJS.Signals): void
}

/** `flotilla daemon` of this checkout. */
export const ownDaemon: Command = [process.execPath, bin, 'daemon']

/** Only the end of a long output is kept. */
const outputLengthMax = 1_000_000
/** Waiting longer for a peer to stop would cost more than the start of a new process. */
const discardMs = 1_500

export class DaemonProcess implements AsyncDisposable {
  readonly #started: Started
  readonly #ended: Promise<number | null>
  readonly #isReused: boolean
  #isRunning = true
  #output = ''

  /** Where test files share a process, a peer of this checkout runs in a process in which an earlier one has stopped. */
  constructor(command: Command, { env, cwd }: DaemonProcessOptions) {
    // `--lag` must also reach a daemon that has an environment of its own.
    const options = { env: { NODE_OPTIONS: process.env.NODE_OPTIONS, ...env }, cwd }
    const read = (text: string) => (this.#output = `${this.#output}${text}`.slice(-outputLengthMax))
    // `NODE_OPTIONS` may load a module that changes the peer for good.
    this.#isReused = testProcess.isShared && !options.env.NODE_OPTIONS && ownDaemon.every((word, at) => word === command[at])
    this.#started = (this.#isReused ? startInIdleProcess : startInNewProcess)(command, options, read)
    this.#ended = this.#started.ended.finally(() => (this.#isRunning = false))
  }

  get pid(): number {
    return this.#started.pid
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  /** Both output streams. */
  get output(): string {
    return this.#output
  }

  /** Waits for a line with `text`. @returns the first such line @throws Error with the output if the process ends before */
  async says(text: string, timeoutMs = 60_000): Promise<string> {
    return until(
      `the daemon says ${text}`,
      () => {
        const line = this.#output.split('\n').find(line => line.includes(text))
        if (line === undefined && !this.isRunning) throw new Error(`the daemon ended: ${this.#output.slice(-2_000)}`)
        return line
      },
      timeoutMs
    )
  }

  /** Waits for a message in the log of a flotilla daemon, such as `ready`. */
  logs(message: string): Promise<string> {
    return this.says(`"msg":"${message}"`)
  }

  signal(signal: NodeJS.Signals): void {
    // The process may already run another daemon.
    if (this.isRunning) this.#started.signal(signal)
  }

  /** Resolves when the daemon has ended for any reason. @returns the exit code, `null` after a signal */
  ended(): Promise<number | null> {
    return this.#ended
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL')
    await this.ended()
  }

  /** SIGTERM, and SIGKILL if it still runs after `graceMs`. */
  async stop(graceMs = 10_000): Promise<number | null> {
    this.signal('SIGTERM')
    const cut = setTimeout(() => this.signal('SIGKILL'), graceMs)
    const code = await this.ended()
    clearTimeout(cut)
    return code
  }

  /** Ends a daemon that the test has finished with, in the way that costs least. */
  async discard(): Promise<void> {
    if (!this.#isReused) return this.kill()
    this.signal('SIGCONT')
    await this.stop(discardMs)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
  }
}

function startInNewProcess([file, ...words]: Command, { env, cwd }: DaemonProcessOptions, read: (text: string) => void): Started {
  const child = killOnExit(spawn(file, words, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] }))
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', read)
  return { pid: child.pid ?? 0, ended: once(child, 'exit').then(() => child.exitCode), signal: signal => sendSignal(child, signal) }
}

function startInIdleProcess([_node, _bin, ...words]: Command, options: DaemonProcessOptions, read: (text: string) => void): Started {
  const call = { words, ...options }
  const host = CommandProcess.for(call)
  return { pid: host.pid, ended: host.run(call, { out: read, err: read }).then(({ code }) => code), signal: signal => host.signal(signal) }
}
