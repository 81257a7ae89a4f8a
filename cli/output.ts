/** Plain text for people, without colours and for 80 columns: lines, tables, sizes, durations. */

import widthOf from 'string-width'
import type { Json } from '../src/api/json/fields.ts'
import { refused } from '../src/errors.ts'
import { TextBatcher } from '../src/runtime/text-batcher.ts'
import { formatSize } from '../src/text/size.ts'
import type { Transfer } from '../src/types.ts'

/** The exit code of a command that has done what it could, and has named the rest. */
export const incompleteExitCode = 3

/** Thrown by a command that has printed its own errors. */
export class Failed extends Error {
  override readonly name = 'Failed'
  readonly exitCode: number

  constructor(message?: string, { exitCode = 1 }: { readonly exitCode?: number } = {}) {
    super(message)
    this.exitCode = exitCode
  }
}

/**
 * Escapes untrusted text for a terminal: control characters, line breaks and bidirectional controls appear as `\n`, `\x1b` or `\u202e`.
 * Idempotent.
 */
export function visible(text: string): string {
  // Most text is printable ASCII, which is much faster to recognize.
  if (/^[ -~]*$/.test(text)) return text
  return text.replace(/[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, sign => {
    const code = sign.charCodeAt(0)
    return short[sign] ?? (code < 0x100 ? `\\x${hex(code, 2)}` : `\\u${hex(code, 4)}`)
  })
}

const short: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

function hex(code: number, length: number): string {
  return code.toString(16).padStart(length, '0')
}

/** Prints exactly one line, whatever `text` contains. */
export function printLine(text = ''): void {
  clearProgress()
  process.stdout.write(`${visible(text)}\n`)
}

export function printLines(lines: readonly string[]): void {
  for (const line of lines) printLine(line)
}

/**
 * Prints a line for each item of a long list. Items that arrive together share one write.
 * @param lineOf returns JSON, or text that is already {@link visible}
 */
export async function printEach<T>(items: AsyncIterable<T> | Iterable<T>, lineOf: (item: T) => string): Promise<void> {
  const lines = new TextBatcher(text => {
    clearProgress()
    process.stdout.write(text)
  })
  try {
    for await (const item of items) lines.add(`${lineOf(item)}\n`)
  } finally {
    lines.flush()
  }
}

/**
 * Prints output that is the work of a command, such as a new secret or a CAR. Other output may be lost without a failure.
 * @param lost says what is lost if nobody gets it, and the way on
 * @throws ClusterError `refused`
 */
export async function deliver(output: string | Uint8Array, lost: string): Promise<void> {
  const error = await new Promise(resolve => process.stdout.write(output, resolve))
  if (error) throw refused(`the output is closed or full, so ${lost}`)
}

/** Prints a line to stderr: errors, and notes that do not belong to the result. */
export function noteLine(text: string): void {
  clearProgress()
  process.stderr.write(`${visible(text)}\n`)
}

/** Like {@link noteLine}, but wrapped on a terminal. */
export function noteWrapped(text: string): void {
  for (const line of process.stderr.isTTY ? wrap(text, process.stderr.columns || 80) : [text]) noteLine(line)
}

/** Breaks text at spaces, except inside double quotes, so that commands and CIDs can be copied. Only these can exceed the width. */
export function wrap(text: string, columns: number): readonly string[] {
  const lines: string[] = []
  for (const word of visible(text).match(/(?:"[^"]*"|\S)+/g) ?? []) {
    const longer = `${lines.at(-1)} ${word}`
    if (lines.length > 0 && widthOf(longer) <= columns) lines[lines.length - 1] = longer
    else lines.push(word)
  }
  return lines
}

/** Prints one document as a line, without any change. */
export function printJson(document: Json | readonly string[]): void {
  clearProgress()
  process.stdout.write(`${JSON.stringify(document)}\n`)
}

/** The lines of a table without borders. Columns of numbers are aligned to the right. */
export function tableOf(head: readonly string[], rows: readonly (readonly (string | number)[])[]): readonly string[] {
  const lines = [head, ...rows.map(row => row.map(cell => visible(String(cell))))]
  const columns = head.map((_, column) => ({
    width: lines.reduce((most, line) => Math.max(most, widthOf(line[column] ?? '')), 0),
    isRight: isNumeric(rows.map(row => row[column]))
  }))
  return lines.map(line => {
    const cells = columns.map(({ width, isRight }, column) => {
      const text = line[column] ?? ''
      const blanks = ' '.repeat(width - widthOf(text))
      return isRight ? blanks + text : text + blanks
    })
    return cells.join('  ').trimEnd()
  })
}

/** A title, followed by an indented table of labels and values. */
export function section(title: string, rows: readonly (readonly string[])[]): readonly string[] {
  const lines = tableOf(['', ''], rows).slice(1)
  return [title, ...lines.map(line => `  ${line}`)]
}

function isNumeric(cells: readonly (string | number | undefined)[]): boolean {
  const known = cells.filter(cell => cell !== '-')
  return known.length > 0 && known.every(cell => typeof cell === 'number' || /^[\d.]+ [kMGTP]?B$/.test(cell ?? ''))
}

/** `12.3 GB`; `-` if it is unknown. */
export function sizeOrDash(bytes: number | null): string {
  return bytes === null ? '-' : formatSize(bytes)
}

/** `12s`, `5m`, `3h`, `2d`: only the largest unit. */
export function roughly(ms: number): string {
  const seconds = Math.floor(ms / 1_000)
  if (seconds < 60) return `${seconds}s`
  if (seconds < 3_600) return `${Math.floor(seconds / 60)}m`
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)}h` : `${Math.floor(seconds / 86_400)}d`
}

/** `48.0 MB/s` and `about 3m left`, as far as they are known. */
export function estimateTexts({ bytesPerSecond, leftMs }: Pick<Transfer, 'bytesPerSecond' | 'leftMs'>): readonly string[] {
  const rate = bytesPerSecond === undefined ? [] : [`${sizeOrDash(Math.round(bytesPerSecond))}/s`]
  if (leftMs === undefined) return rate
  // With the hours alone, 119 minutes would read as one hour.
  const minutes = leftMs >= 3_600_000 && leftMs < 36_000_000 ? ` ${Math.floor(leftMs / 60_000) % 60}m` : ''
  return [...rate, `about ${roughly(Math.max(1_000, leftMs))}${minutes} left`]
}

/** `12s ago`, for a time in Unix milliseconds. A time from a clock that runs ahead counts as now. */
export function ago(ms: number): string {
  return `${roughly(Math.max(0, Date.now() - ms))} ago`
}

/** `2026-05-11 10:17:41 UTC`; `-` for 0, which means unknown. */
export function formatUtc(ms: number): string {
  return ms === 0 ? '-' : `${new Date(ms).toISOString().slice(0, 19).replace('T', ' ')} UTC`
}

/** Quotes text for a command that a person will paste into a shell. */
export function shellWord(text: string): string {
  return /^\w[\w./@-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}

/** The progress that is on the terminal now, and the escape sequence that erases it. */
let shown: { readonly progress: Progress; readonly erase: string } | undefined

/** Erases the progress from the terminal. The functions here that print a line call it first. */
export function clearProgress(): void {
  if (shown !== undefined) process.stderr.write(shown.erase)
  shown = undefined
}

/** Text on a terminal that is overwritten in place. Any other output erases it, until it is shown again. */
export class Progress implements Disposable {
  readonly #logMs: number
  #loggedMs = performance.now()

  /** @param options.logMs without a terminal, the progress is printed as an ordinary line this often. Default: never */
  constructor({ logMs = Number.POSITIVE_INFINITY }: { readonly logMs?: number } = {}) {
    this.#logMs = logMs
  }

  show(text: string): void {
    if (process.stderr.isTTY) this.#replace(fitted(text), '\r\x1b[K')
    else this.#log([text])
  }

  /** @param logged is printed in place of `lines` if there is no terminal */
  showLines(lines: readonly string[], logged: readonly string[]): void {
    if (!process.stderr.isTTY) return this.#log(logged)
    // Lines that have scrolled off the screen cannot be overwritten. A terminal of unknown size reports 0 rows.
    const fitting = lines.slice(0, Math.max(1, (process.stderr.rows || 24) - 2))
    this.#replace(fitting.map(line => `${fitted(line)}\n`).join(''), `\x1b[${fitting.length}A\x1b[J`)
  }

  [Symbol.dispose](): void {
    if (shown?.progress === this) clearProgress()
  }

  #replace(text: string, erase: string): void {
    process.stderr.write(`${shown?.erase ?? '\r\x1b[K'}${text}`)
    shown = { progress: this, erase }
  }

  #log(lines: readonly string[]): void {
    if (performance.now() < this.#loggedMs + this.#logMs) return
    this.#loggedMs = performance.now()
    lines.forEach(noteLine)
  }
}

function fitted(line: string): string {
  return visible(line).slice(0, (process.stderr.columns || 80) - 1)
}

/** The role for a table. JSON has Raft's `follower`, but to users a follower is a volunteer outside the cluster. With etcd no peer votes. */
export function roleOf({ role, isVoter }: { readonly role: string; readonly isVoter: boolean }): string {
  return role !== 'follower' ? role : isVoter ? 'voter' : 'member'
}
