/** A daemon as a child process: what it writes, and how it ends. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { bin } from './command.ts'
import { killOnExit } from './kill-on-exit.ts'
import { sendSignal } from './send-signal.ts'
import { until } from './until.ts'

export type Command = readonly [file: string, ...words: string[]]

interface DaemonProcessOptions {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly cwd?: string | undefined
}

/** `flotilla daemon` of this checkout. */
export const ownDaemon: Command = [process.execPath, bin, 'daemon']

/** Only the end of a long output is kept. */
const outputLengthMax = 1_000_000

export class DaemonProcess implements AsyncDisposable {
  readonly #child: ChildProcess
  #output = ''

  constructor([file, ...words]: Command, { env, cwd }: DaemonProcessOptions) {
    // `--lag` must also reach a daemon that has an environment of its own.
    const variables = { NODE_OPTIONS: process.env.NODE_OPTIONS, ...env }
    this.#child = killOnExit(spawn(file, words, { cwd, env: variables, stdio: ['ignore', 'pipe', 'pipe'] }))
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on('data', chunk => (this.#output = `${this.#output}${chunk}`.slice(-outputLengthMax)))
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null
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
    sendSignal(this.#child, signal)
  }

  /** Resolves when the process has ended for any reason. @returns the exit code, `null` after a signal */
  async ended(): Promise<number | null> {
    if (this.isRunning) await once(this.#child, 'exit')
    return this.#child.exitCode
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

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
  }
}
