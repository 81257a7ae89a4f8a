/** Child processes of `flotilla up`. Each has a log file and a lock; one that ends unexpectedly is reported. */
import { type ChildProcess, spawn } from 'node:child_process'
import { open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { lockFolder } from '../folder/lock.ts'

interface ChildOptions {
  readonly name: string
  readonly folder: string
  readonly command: string
  readonly args: readonly string[]
  readonly variables: Readonly<Record<string, string | undefined>>
  /** Whether the process locks its folder itself, as `flotilla daemon` does. Otherwise the lock is made here. */
  readonly locksFolder: boolean
  readonly onExit: (death: UnexpectedExit) => void
}

export interface UnexpectedExit {
  readonly name: string
  readonly folder: string
  /** This says how it ended, for example `by signal SIGKILL` or `with exit code 1`. */
  readonly how: string
  readonly lastLines: string
}

export class Child {
  readonly name: string
  readonly #process: ChildProcess
  readonly #ended: Promise<void>
  #lock: AsyncDisposable | undefined
  #isStopping = false

  private constructor(options: ChildOptions, child: ChildProcess) {
    this.name = options.name
    this.#process = child
    this.#ended = new Promise(resolve => {
      child.on('error', () => resolve())
      child.on('exit', (code, signal) => {
        resolve()
        if (!this.#isStopping) void this.#report(options, signal ? `by signal ${signal}` : `with exit code ${code}`)
      })
    })
  }

  static async start(options: ChildOptions): Promise<Child> {
    await using log = await open(join(options.folder, 'log'), 'a', 0o600)
    // A process group of its own, so that Ctrl-C in a terminal reaches only `up`, which then stops all processes in order.
    const child = spawn(options.command, options.args, {
      env: options.variables as NodeJS.ProcessEnv,
      stdio: ['ignore', log.fd, log.fd],
      detached: true
    })
    const started = new Child(options, child)
    try {
      if (child.pid !== undefined && !options.locksFolder) started.#lock = await lockFolder(options.folder, { pid: child.pid })
    } catch (error) {
      started.kill()
      throw error
    }
    return started
  }

  get pid(): number {
    return this.#process.pid ?? 0
  }

  get isRunning(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null && this.#process.pid !== undefined
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#isStopping = true
    if (this.isRunning) {
      this.#process.kill('SIGTERM')
      const cut = setTimeout(() => this.#process.kill('SIGKILL'), graceMs)
      await this.#ended
      clearTimeout(cut)
    }
    await this.#lock?.[Symbol.asyncDispose]()
  }

  kill(): void {
    this.#isStopping = true
    this.#process.kill('SIGKILL')
  }

  async #report({ name, folder, onExit }: ChildOptions, how: string): Promise<void> {
    const log = await readFile(join(folder, 'log'), 'utf8').catch(() => '')
    onExit({ name, folder, how, lastLines: log.trimEnd().split('\n').slice(-3).join('\n') })
  }
}
