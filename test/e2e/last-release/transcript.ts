/** Runs the script on one side, and records what a program would notice of each step. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { messageOf } from '../../../src/errors.ts'
import { until } from '../../support/until.ts'
import { send } from './http-call.ts'
import { masked } from './masks.ts'
import { Side } from './side.ts'
import { type Chapter, namesOf, type Step, wordsOf } from './steps.ts'

export interface Observation {
  /** What is compared, masked. Each line begins with its kind, such as `exit`, `out` or `status`. */
  readonly lines: readonly string[]
  readonly hasFailed: boolean
  /** The text on stderr. It is for people, so it only helps to explain a difference. */
  readonly messages: string
}

/** The observations by the names of their steps. */
export type Transcript = ReadonlyMap<string, Observation>

/** The steps whose result depends on what the members have reported. Waiting for reports before every step would take minutes. */
const readsReports = [
  /^(status|health|peers|leave|deny|trash restore|backup create|name (ls|show|history)|ipfs gc(?! pause| resume))\b/,
  /^pin (edit|explain|recover|cancel|ls --(size|largest))/,
  /^(repo\/|\/pins\/|\/health)/
]
/** It only ends a step that hangs. */
const stepTimeoutMs = 120_000

/** @param program the path of `bin.js` @throws Error that names the step if one hangs, or if the cluster does not settle after it */
export async function transcriptOf(script: readonly Chapter[], program: string): Promise<Transcript> {
  await using side = await Side.open(program)
  const names = namesOf(script)
  const transcript = new Map<string, Observation>()
  for (const { title, steps } of script) {
    let pins = await attempt(
      `the start of "${title}" with ${program}`,
      side.clear().then(() => pinsOf(side))
    )
    for (const group of steps.map(entry => [entry].flat())) {
      const what = `${group.map(step => `"${names.get(step)}"`).join(', ')} with ${program}`
      const observed = await attempt(what, Promise.all(group.map(async step => ({ step, ...(await observe(step, side)) }))))
      const before = pins
      pins = await attempt(`the pins after ${what}`, pinsOf(side))
      for (const { step, lines, ...rest } of observed) {
        const changes = step === group.at(-1) ? changesOf(before, pins) : []
        transcript.set(names.get(step) ?? '', { ...rest, lines: [...lines, ...changes] })
      }
    }
  }
  return transcript
}

async function pinsOf(side: Side): Promise<readonly string[]> {
  return (await side.pins()).map(line => masked(line, side))
}

async function observe(step: Step, side: Side): Promise<Observation> {
  const needsBarrier = step.peer || step.kind === 'stop' || readsReports.some(pattern => pattern.test(step.line))
  if (needsBarrier) await side.settled()
  const matching = async () => {
    const observation = await observeOnce(step, side)
    return step.awaits === undefined || step.awaits.test(observation.lines.join('\n')) ? observation : undefined
  }
  // If the output never matches, the comparison shows what it is instead.
  return step.awaits === undefined
    ? observeOnce(step, side)
    : until('the output matches', matching, stepTimeoutMs / 2).catch(() => observeOnce(step, side))
}

async function observeOnce(step: Step, side: Side): Promise<Observation> {
  const { head, label, text, hasFailed, messages = '' } = await perform(step, side)
  for (const [name, pattern] of Object.entries(step.saves ?? {})) {
    const value = pattern.exec(text)?.[1]
    if (value) side.values.set(name, value)
  }
  const linesOf = (kind: string, content: string) => {
    const lines = masked(content, side, step.masks).split('\n')
    const last = lines.pop()
    const end = last ? [`${kind} ${last}`, `${kind}-ends without a line break`] : []
    const complete = lines.map(line => `${kind} ${line}`)
    return [...(step.isUnordered ? complete.sort() : complete), ...end]
  }
  const written = await Array.fromAsync((step.kind === 'command' && step.writes) || [], async file =>
    linesOf('file', await readFile(join(side.folder, file), 'utf8').catch(() => `${file} is missing\n`))
  )
  return { lines: [...head.map(line => masked(line, side)), ...linesOf(label, text), ...written.flat()], hasFailed, messages }
}

interface Result {
  readonly head: readonly string[]
  readonly label: 'out' | 'body'
  readonly text: string
  readonly hasFailed: boolean
  readonly messages?: string
}

async function perform(step: Step, side: Side): Promise<Result> {
  // A name stays if the step that should have saved it has failed on this side.
  const fill = (text: string) => text.replace(/\$(\w+)/g, (whole, name) => side.values.get(name) ?? whole)
  const fillAll = (texts: Readonly<Record<string, string>> = {}) =>
    Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, fill(text)]))
  const { peer = 0 } = step
  const words = wordsOf(step.line).map(fill)
  switch (step.kind) {
    case 'command': {
      const { code, out, err } = await side.command(words, {
        peer,
        env: fillAll(step.env),
        stdin: fill(step.stdin ?? ''),
        output: step.output
      })
      return { head: [`exit ${code}`], label: 'out', text: out, hasFailed: code !== 0, messages: err }
    }
    case 'call': {
      const filled = { ...step, line: fill(step.line), headers: fillAll(step.headers), body: fill(step.body ?? '') }
      const { status, notes, body, hasFailed } = await send(filled, { port: side.portOf(peer, step.port), folder: side.folder })
      return { head: [`status ${status}`, ...notes], label: 'body', text: body, hasFailed }
    }
    case 'start': {
      const line = await side.launch(step.name, words, peer).says(step.readyText)
      return { head: ['running'], label: 'out', text: step.showsLine ? `${line}\n` : '', hasFailed: false }
    }
    case 'stop': {
      const running = side.process(step.line)
      const code = await (step.endsByItself ? running.ended() : running.stop(stepTimeoutMs / 2))
      return { head: [`exit ${code}`], label: 'out', text: '', hasFailed: code !== 0 }
    }
  }
}

/** Only changes are recorded, so that one difference does not show again in every later step. */
function changesOf(before: readonly string[], after: readonly string[]): readonly string[] {
  const remaining = new Set(after.map(subjectOf))
  const gone = before.map(subjectOf).filter(subject => !remaining.has(subject))
  return [...gone.map(subject => `gone ${subject}`), ...after.filter(line => !before.includes(line))]
}

function subjectOf(line: string): string {
  const [, kind, json = ''] = /^(\w+) (.*)$/.exec(line) ?? []
  const { cid, id = '' } = JSON.parse(json)
  return `${kind} ${cid} ${id}`.trim()
}

async function attempt<T>(what: string, work: Promise<T>): Promise<T> {
  const { promise, reject } = Promise.withResolvers<never>()
  using _timer = setTimeout(() => reject(new Error(`it has not ended within ${stepTimeoutMs} ms`)), stepTimeoutMs)
  return await Promise.race([work, promise]).catch(cause => {
    throw new Error(`${what}: ${messageOf(cause)}`, { cause })
  })
}
