/** Lays out `status` and `health` for people. In a pipe, `health` and `status --long` print plain lines instead, which scripts rely on. */
import { styleText } from 'node:util'
import { hasAllCopies } from '../../../src/api/json/shortage.ts'
import { adviceIn } from '../../../src/status/advice.ts'
import { entriesOf, needsAction } from '../../../src/status/entries.ts'
import { plural } from '../../../src/status/format.ts'
import { type Summary, summaryOf } from '../../../src/status/summary.ts'
import type { Overview, Problem, Shortage } from '../../../src/types.ts'
import { ago, wrap } from '../../output.ts'

type Style = Parameters<typeof styleText>[0]

export class Screen {
  /** A blank line separates them. */
  readonly #blocks: (readonly string[])[] = []
  readonly #overview: Overview
  readonly #columns: number

  /** @param headline by default that of the dashboard */
  constructor(
    overview: Overview,
    shortage: Shortage | null,
    columns: number = process.stdout.columns || 80,
    headline?: Omit<Summary, 'tab'>
  ) {
    this.#overview = overview
    this.#columns = columns
    const { title, text } =
      headline ?? summaryOf({ overview, shortage, isRestricted: false, hour: new Date().getHours(), listsAllProblems: true })
    const isWell = overview.problems.length === 0 && hasAllCopies(shortage, overview)
    const isUrgent = entriesOf(overview).some(({ urgency }) => urgency === 'act')
    this.#blocks.push([...this.#heading(title, ['bold', isWell ? 'green' : isUrgent ? 'red' : 'yellow']), ...wrap(text, columns)])
  }

  /** @param versions the same table with ever fewer columns. The first one that fits is shown */
  addTable(versions: readonly (readonly string[])[]): void {
    this.#blocks.push(versions.find(lines => lines.every(({ length }) => length <= this.#columns)) ?? versions.at(-1) ?? [])
  }

  addText(sentences: readonly string[]): void {
    this.#blocks.push(sentences.flatMap(sentence => wrap(sentence, this.#columns)))
  }

  addProblems(): void {
    const entries = entriesOf(this.#overview)
    this.#addList('Problems', '!', 'red', entries.filter(needsAction).map(textOf))
    this.#addList('Problems that the cluster is working on', '~', 'yellow', entries.filter(entry => !needsAction(entry)).map(textOf))
  }

  addNotes(notes: readonly string[]): void {
    const advice = notes.flatMap(note => adviceIn(note) ?? [])
    for (const [subject, items] of Map.groupBy(advice, ({ subject }) => subject))
      this.#addList(
        `Advice for ${subject}`,
        '>',
        'cyan',
        items.map(({ text }) => text.replace(/^[a-z](?=[a-z]*[ ,])/, first => first.toUpperCase()))
      )
    this.#addList(
      'Notes',
      '-',
      'dim',
      notes.filter(note => adviceIn(note) === undefined)
    )
  }

  /** Whether all lines and the next prompt can be seen at once. */
  fits(rows: number = process.stdout.rows || 24): boolean {
    return this.toString().split('\n').length <= rows
  }

  /** No sentence if there are no notes. */
  noteCount(notes: readonly string[]): readonly string[] {
    const advice = notes.filter(adviceIn).length
    const counts = [advice > 0 && `${plural(advice, 'piece')} of advice`, notes.length > advice && plural(notes.length - advice, 'note')]
    return notes.length === 0 ? [] : [`"flotilla health --all" shows ${counts.filter(Boolean).join(' and ')}.`]
  }

  toString(): string {
    return this.#blocks.flatMap(lines => (lines.length === 0 ? [] : `${lines.join('\n')}\n`)).join('\n')
  }

  /** The mark tells the kinds apart where there are no colours. */
  #addList(title: string, mark: string, style: Style, items: readonly string[]): void {
    const linesOf = (item: string) => wrap(item, this.#columns - 2).map((line, at) => `${at === 0 ? styleText(style, mark) : ' '} ${line}`)
    if (items.length > 0) this.#blocks.push([...this.#heading(title, style), ...items.flatMap(linesOf)])
  }

  #heading(text: string, style: Style): readonly string[] {
    return wrap(text, this.#columns).map(line => styleText(style, line))
  }
}

function textOf({ text, help, figures, since, code }: Problem): string {
  // The text of a silent peer has a duration of its own.
  const age = code === 'peer-unreachable' && figures.silent_seconds !== 0 ? [] : [`(Began ${ago(since)}.)`]
  return [text, ...help.map(({ text }) => text), ...age].join(' ')
}
