/** The kinds of steps of which the script is made. A step is data, so that the script can be checked without running it. */

export type Step = CommandStep | CallStep | StartStep | StopStep

/** A chapter begins without pins and with an empty trash, so that a difference in one does not spread to the next. */
export interface Chapter {
  readonly title: string
  /** The steps of an inner list run at the same time, and the pins are read once after all of them. */
  readonly steps: readonly (Step | readonly Step[])[]
}

/** Replaces what varies in the output of one step. Each match is replaced, in the syntax of `String.replace`. */
export type Mask = readonly [pattern: RegExp, replacement: string]

interface Common {
  /** The words of a command without `flotilla`, or the path of a call. `$name` stands for a value of the side, here and in the options. */
  readonly line: string
  /** Whether today's code must report a failure. It is checked, because a step that fails on both sides by mistake compares nothing. */
  readonly fails?: boolean
  /** The member that is contacted, and whose folder is used. Default: 0. */
  readonly peer?: number
  /** Gives names to parts of the output: the first group of each pattern. Later steps can use them, and outputs show the name. */
  readonly saves?: Readonly<Record<string, RegExp>>
  readonly masks?: readonly Mask[]
  /** For output whose order is not defined. */
  readonly isUnordered?: boolean
  /** Repeats a step that changes nothing until its output matches, for what the cluster does in the background. */
  readonly awaits?: RegExp
}

export interface CommandStep extends Common {
  readonly kind: 'command'
  readonly stdin?: string
  readonly env?: Readonly<Record<string, string>>
  /** Files that the command writes. Their content is compared too. */
  readonly writes?: readonly string[]
  /** The reader of stdout has ended, or the command gets SIGHUP when it first prints. */
  readonly output?: 'closed' | 'hung up'
}

/** How a client reaches the port. */
export type Route = 'directly' | 'without keep-alive' | 'through nginx' | 'through a load balancer'

export interface CallStep extends Common {
  readonly kind: 'call'
  readonly port: 'proxy' | 'rest' | 'pinning'
  readonly method: string
  readonly route?: Route
  readonly headers?: Readonly<Record<string, string>>
  /** Files of the working folder, which are sent as a form. */
  readonly files?: readonly string[]
  readonly body?: string
}

/** A command that runs until it is stopped. Its log is not compared. */
export interface StartStep extends Common {
  readonly kind: 'start'
  /** The name by which a later step stops it. */
  readonly name: string
  /** The step ends at the first line with this text. */
  readonly readyText: string
  /** Whether that line is output for programs, and is compared. */
  readonly showsLine?: boolean
}

/** `line` is the name of a process. The members are named `peer-0` and so on. */
export interface StopStep extends Common {
  readonly kind: 'stop'
  /** The process ends without a signal. */
  readonly endsByItself?: boolean
}

type Options<S extends Step> = Omit<S, 'kind' | 'line' | 'port' | 'method'>

/** A `flotilla` command. Words are separated by spaces, and single quotes join them. */
export function run(line: string, options: Options<CommandStep> = {}): CommandStep {
  return { kind: 'command', line, ...options }
}

/** A call to the IPFS proxy. `line` follows `/api/v0/`. */
export function rpc(line: string, options: Options<CallStep> = {}): CallStep {
  return { kind: 'call', port: 'proxy', method: 'POST', line, ...options }
}

/** A call to the REST API. */
export function rest(method: string, line: string, options: Options<CallStep> = {}): CallStep {
  return { kind: 'call', port: 'rest', method, line, ...options }
}

/** A call to the pinning service. */
export function pinning(method: string, line: string, options: Options<CallStep> = {}): CallStep {
  return { kind: 'call', port: 'pinning', method, line, ...options }
}

export function start(line: string, options: Options<StartStep>): StartStep {
  return { kind: 'start', line, ...options }
}

export function stop(name: string, options: Options<StopStep> = {}): StopStep {
  return { kind: 'stop', line: name, ...options }
}

export function failing<S extends Step>(step: S): S {
  return { ...step, fails: true }
}

/** A command in both of its formats. It must change nothing. */
export function textAndJson(line: string, options: Options<CommandStep> = {}): readonly CommandStep[] {
  return [run(line, options), run(`${line} --json`, options)]
}

export function wordsOf(line: string): readonly string[] {
  return Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word)
}

/** The name of each step: its chapter and what it does, with a number if the chapter repeats it. */
export function namesOf(script: readonly Chapter[]): ReadonlyMap<Step, string> {
  const counts = new Map<string, number>()
  const names = new Map<Step, string>()
  for (const { title, steps } of script)
    for (const step of steps.flat()) {
      const name = `${title}: ${descriptionOf(step)}`
      const count = (counts.get(name) ?? 0) + 1
      counts.set(name, count)
      names.set(step, count === 1 ? name : `${name} (${count})`)
    }
  return names
}

function descriptionOf(step: Step): string {
  const place = step.peer ? ` at peer-${step.peer}` : ''
  if (step.kind === 'stop') return `${step.line} ends`
  if (step.kind === 'command' && step.output) return `flotilla ${step.line}${place} with its output ${step.output}`
  if (step.kind !== 'call') return `flotilla ${step.line}${place}`
  const path = step.port === 'proxy' ? `/api/v0/${step.line}` : step.line
  return [`${step.method} ${path}${place}`, step.files && `with ${step.files.join(', ')}`, step.route].filter(Boolean).join(' ')
}
