/** Child processes that run one command after another, because starting a process takes ten times as long as most commands. */
import { type ChildProcess, fork } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { killOnExit } from './kill-on-exit.ts'

interface Call {
  readonly words: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** Without it, stdin is a pipe that stays open. */
  readonly stdin?: string
  readonly cwd?: string
  /** The path of another `bin.js`, such as that of a release. */
  readonly program?: string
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

/** Follows the output of each command, on both streams. */
const endMarker = randomUUID()
const idleMax = 4
const idle: CommandProcess[] = []
// They would end with this process anyway, but only children that it has waited for count in its CPU time.
process.on('beforeExit', () => {
  for (const one of idle.splice(0)) one.end()
})

/** Runs a command in an idle process, or in a new one: calls that overlap do run at the same time. */
export async function runInSharedProcess(call: Call): Promise<HostedOutcome> {
  const at = idle.findLastIndex(({ program }) => program === call.program)
  const one = (at < 0 ? undefined : idle.splice(at, 1)[0]) ?? new CommandProcess(call.program)
  const outcome = await one.run(call)
  if (one.isRunning && idle.length < idleMax) idle.push(one)
  else one.end()
  return outcome
}

class CommandProcess {
  readonly program: string | undefined
  readonly #child: ChildProcess = killOnExit(
    fork(new URL('command-loop.js', import.meta.url), [endMarker], { env: {}, execArgv: [], silent: true })
  )

  constructor(program: string | undefined) {
    this.program = program
  }

  get isRunning(): boolean {
    return this.#child.connected && this.#child.exitCode === null && this.#child.signalCode === null
  }

  async run(call: Call): Promise<HostedOutcome> {
    const child = this.#child
    const { promise, resolve } = Promise.withResolvers<Pick<HostedOutcome, 'code' | 'isRead'>>()
    const onExit = (code: number | null) => resolve({ code: code ?? -1, isRead: false })
    this.#setHandles('ref')
    child
      .once('message', resolve)
      .once('exit', onExit)
      .send({ cwd: process.cwd(), ...call })
    const [{ code, isRead }, out, err] = await Promise.all([promise, outputOf(child.stdout), outputOf(child.stderr)])
    child.off('exit', onExit)
    this.#setHandles('unref')
    return { code, out, err, isRead }
  }

  end(): void {
    this.#child.ref()
    if (this.#child.connected) this.#child.disconnect()
  }

  /** An idle process must not keep the test running. */
  #setHandles(method: 'ref' | 'unref'): void {
    // The pipes of a child process are sockets.
    for (const handle of [this.#child, this.#child.channel, ...(this.#child.stdio as (Socket | null)[])]) handle?.[method]()
  }
}

/** What a stream delivers until the end of the command, or of the process. */
function outputOf(stream: Readable | null): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>()
  let text = ''
  let tail = ''
  const onEnd = () => resolve(text)
  const onData = (chunk: string) => {
    text += chunk
    tail = `${tail}${chunk}`.slice(-endMarker.length)
    if (tail === endMarker) resolve(text.slice(0, -endMarker.length))
  }
  stream?.setEncoding('utf8').on('data', onData).on('end', onEnd)
  return promise.finally(() => stream?.off('data', onData).off('end', onEnd))
}
