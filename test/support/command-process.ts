/**
 * Child processes that run one command after another. Starting a process takes ten times as long as most commands, and several times as
 * long as the start of a peer.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { killOnExit } from './kill-on-exit.ts'
import { sendSignal } from './send-signal.ts'
import { testProcess } from './test-process.ts'

interface Call {
  readonly words: readonly string[]
  readonly env: Readonly<Record<string, string | undefined>>
  /** Without it, stdin is a pipe that stays open. */
  readonly stdin?: string
  readonly cwd?: string | undefined
  /** The path of another `bin.js`, such as that of a release. */
  readonly program?: string
  /** `closed`: every write to stdout fails as on a pipe without a reader. `hung up`: the process gets SIGHUP at its first write. */
  readonly output?: 'closed' | 'hung up' | undefined
}

export interface Outcome {
  readonly code: number
  readonly out: string
  readonly err: string
}

export interface HostedOutcome extends Outcome {
  /** Whether the command has read all of stdin. */
  readonly isRead: boolean
}

interface Ending {
  /** `null` after a signal. */
  readonly code: number | null
  readonly isRead: boolean
}

type Reader = (text: string) => void

/** Variables that Node.js or its libraries read only once. */
export const readAtStart = /^(NODE_|SSL_|UV_|LC_|LANG$|TZ$)/
/** Follows the output of each command, on both streams. Its first character occurs in it only once. */
const endMarker = `\x1e${randomUUID()}`
/** Of each kind. */
const idleMax = 5
const idle = new Set<CommandProcess>()
// They would end with this process anyway, but only children that it has waited for count in its CPU time.
process.on('beforeExit', () => {
  if (!testProcess.hasMoreFiles) for (const one of idle) one.end()
})

/** Runs a command in an idle process, or in a new one: calls that overlap do run at the same time. */
export async function runInSharedProcess(call: Call): Promise<HostedOutcome> {
  let [out, err] = ['', '']
  const { code, isRead } = await CommandProcess.for(call).run(call, { out: text => (out += text), err: text => (err += text) })
  return { code: code ?? -1, out, err, isRead }
}

export class CommandProcess {
  /** Calls of one kind can share a process. */
  readonly #kind: string
  readonly #child: ChildProcess
  #wasKilled = false

  private constructor(kind: string, env: Call['env']) {
    this.#kind = kind
    this.#child = killOnExit(fork(new URL('command-loop.js', import.meta.url), [endMarker], { env, execArgv: [], silent: true }))
    this.#child.once('exit', () => idle.delete(this))
  }

  /** An idle process that suits the call, or a new one. The first command of a process sets its V8 flags, and daemons have their own. */
  static for({ words, env, program }: Call): CommandProcess {
    const startVariables = Object.entries(env).filter(([name, value]) => readAtStart.test(name) && value !== undefined)
    const kind = JSON.stringify([program, words[0] === 'daemon', startVariables])
    const found = [...idle].find(one => one.#kind === kind) ?? new CommandProcess(kind, Object.fromEntries(startVariables))
    idle.delete(found)
    return found
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  /** Resolves when the command has ended, and all its output is read. From then on the process may run another command. */
  async run(call: Call, readers: { readonly out: Reader; readonly err: Reader }): Promise<Ending> {
    const child = this.#child
    const { promise, resolve } = Promise.withResolvers<Ending>()
    const onExit = (code: number | null) => resolve({ code, isRead: false })
    this.#setHandles('ref')
    // Sending fails only if the process has ended, which `onExit` reports.
    child
      .once('message', resolve)
      .once('exit', onExit)
      .send({ ...call, cwd: call.cwd ?? process.cwd() }, () => {})
    const [ending] = await Promise.all([promise, forward(child.stdout, readers.out), forward(child.stderr, readers.err)])
    child.off('exit', onExit)
    this.#setHandles('unref')
    const isAlive = child.connected && child.exitCode === null && child.signalCode === null && !this.#wasKilled
    if (isAlive && [...idle].filter(one => one.#kind === this.#kind).length < idleMax) idle.add(this)
    else this.end()
    return ending
  }

  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGKILL') this.#wasKilled = true
    sendSignal(this.#child, signal)
  }

  end(): void {
    idle.delete(this)
    this.#child.ref()
    if (this.#child.connected) this.#child.disconnect()
  }

  /** An idle process must not keep the test running. */
  #setHandles(method: 'ref' | 'unref'): void {
    // The pipes of a child process are sockets.
    for (const handle of [this.#child, this.#child.channel, ...(this.#child.stdio as (Socket | null)[])]) handle?.[method]()
  }
}

/** Passes on what a stream delivers until the end of the command, or of the process. */
function forward(stream: Readable | null, read: Reader): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  /** What may be the beginning of the marker. */
  let held = ''
  const onEnd = () => {
    read(held)
    resolve()
  }
  const onData = (chunk: string) => {
    const text = held + chunk
    const tail = text.slice(Math.max(text.lastIndexOf(endMarker.charAt(0)), 0))
    held = endMarker.startsWith(tail) ? tail : ''
    read(text.slice(0, text.length - held.length))
    if (held === endMarker) resolve()
  }
  stream?.setEncoding('utf8').on('data', onData).on('end', onEnd)
  return promise.finally(() => stream?.off('data', onData).off('end', onEnd))
}
