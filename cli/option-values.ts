/** Parses times, durations and sizes as users type or paste them. An error is one sentence that says what was expected. */

import { invalid } from '../src/errors.ts'
import { parseDuration } from '../src/text/codec.ts'
import { formatSize } from '../src/text/size.ts'
import { lastMs, parseTime } from '../src/text/time.ts'
import type { PinOptions } from '../src/types.ts'

/**
 * Parses the expiry of a pin: a duration, a time, or a day, at whose end the pin expires. Durations are measured by the clocks of the
 * cluster.
 * @throws ClusterError `invalid`
 */
export function parseExpiry(option: string, text: string): Pick<PinOptions, 'expireAt' | 'expireInMs'> {
  const expireAt = momentOrDay(text, 'end')
  if (expireAt !== undefined) {
    if (expireAt <= Date.now()) throw invalid(`${option} "${text}" is in the past: expected a later time`)
    return { expireAt }
  }
  const expireInMs = parseDurationOption(text, { takesDates: true })
  if (expireInMs < 1_000) throw invalid(`${option} "${text}" is too short: expected at least 1s`)
  if (Date.now() + expireInMs > lastMs) throw invalid(`${option} "${text}" is after the year 9999: leave it out for a pin that stays`)
  return { expireInMs }
}

/**
 * Parses a validity period: a duration, an end time, or a last day.
 * @returns milliseconds from now
 * @throws ClusterError `invalid`
 */
export function parseValidity(option: string, text: string): number {
  const endsAt = momentOrDay(text, 'end')
  if (endsAt === undefined) return parseDurationOption(text, { takesDates: true })
  if (endsAt <= Date.now()) throw invalid(`${option} "${text}" is in the past: expected a later time`)
  return endsAt - Date.now()
}

/** What {@link parsePastTime} reads, for the help. */
export const pastTimeFormats =
  'a time (2026-05-11T10:17:41Z), a date in the local time zone (2026-05-11), or a duration before now (2h, 3d)'

/**
 * Parses a time in the past, or a duration before now.
 * @param edge whether a date, or a whole second as the commands print it, means its first or its last millisecond
 * @throws ClusterError `invalid`
 */
export function parsePastTime(option: string, text: string, edge: 'start' | 'end'): number {
  const ms = momentOrDay(text, edge)
  if (ms !== undefined) return edge === 'end' && !/:\d\d\.\d/.test(text) ? ms + 999 : ms
  if (/^\s*[\d.]+ ?[a-zµ]/i.test(text)) return Date.now() - parseDurationOption(text, { direction: 'past', takesDates: true })
  throw invalid(`${option} takes a time like 2026-05-11T10:17:41Z, a date like 2026-05-11, or a duration like 2h or 3d, not "${text}"`)
}

/**
 * Parses weeks, days and the units of Go: `2w`, `1d12h`, also in words, as in `3 days`. A day has 24 hours. Whole months or years
 * (`3 months`, `3mo`, `1y`) are those of the calendar, from now on in `direction`.
 * @param options.takesDates the caller reads dates too, so the error suggests one
 */
export function parseDurationOption(
  text: string,
  { direction = 'future', takesDates = false }: { readonly direction?: 'future' | 'past'; readonly takesDates?: boolean } = {}
): number {
  const [, count, unit = ''] = /^\s*(\d{1,4})\s*(mo|months?|y|yrs?|years?)\s*$/i.exec(text) ?? []
  if (count !== undefined) return monthsMs(Number(count) * (/^y/i.test(unit) ? 12 : 1) * (direction === 'past' ? -1 : 1))
  const short = text
    .replace(/\s/g, '')
    .replace(/(?<=\d)(weeks?|days?|h(ou)?rs?|min(ute)?s?|sec(ond)?s?)(?![a-z])/gi, word => word.charAt(0).toLowerCase())
  try {
    return parseDuration(short)
  } catch {
    throw invalid(`"${text}" is not a duration: expected text like 12h, 3d or 2w${takesDates ? ', or a date like 2027-05-11' : ''}`)
  }
}

/** The time between now and the same day of another month; the last day of that month if it has no such day. */
function monthsMs(months: number): number {
  const now = new Date()
  const then = new Date(now)
  then.setMonth(now.getMonth() + months)
  if (then.getDate() !== now.getDate()) then.setDate(0)
  return Math.abs(then.getTime() - now.getTime())
}

/** Parses the values of `--meta`. @throws ClusterError `invalid` */
export function parseMetadata(texts: readonly string[]): Record<string, string> {
  const entries = texts.map(text => {
    const at = text.indexOf('=')
    if (at < 1) throw invalid(`--meta takes key=value, not "${text}"`)
    return [text.slice(0, at), text.slice(at + 1)]
  })
  return Object.fromEntries(entries)
}

const sizeUnits = ['', 'k', 'm', 'g', 't', 'p']

/** Parses bytes such as `500`, `10GB` (powers of 1000) or `10GiB` (powers of 1024). @throws ClusterError `invalid` */
export function parseSize(option: string, text: string): number {
  const [, number = '', unit = '', binary = ''] = /^\s*(\d+(?:\.\d+)?)\s*([kmgtp]?)(i?)b?\s*$/i.exec(text) ?? []
  const bytes = Math.round(Number(number) * (binary === '' ? 1_000 : 1_024) ** sizeUnits.indexOf(unit.toLowerCase()))
  if (number === '' || !Number.isSafeInteger(bytes)) throw invalid(`${option} "${text}" is not a size: expected text like 10GB or 500MiB`)
  // Ambiguous: in much of Europe, the dot separates thousands.
  if (/^[1-9]\d{0,2}\.\d{3}$/.test(number) && (unit === '' || number.endsWith('.000')))
    throw invalid(`${option} "${text}" can mean two sizes: write it without a separator of thousands`)
  return bytes
}

/** Parses bytes a second, such as `10MB` or `10MB/s`. @throws ClusterError `invalid` */
export function parseRate(option: string, text: string, onNote: (text: string) => void): number {
  const bytes = parseSize(option, text.replace(/\/s$/, ''))
  if (bytes < 1_000) throw invalid(`${option} "${text}" is less than 1 kB a second: expected text like 10MB`)
  // Links are sold in bits, but a refusal would stop the nightly jobs that have this spelling.
  if (/b\s*\/s$/.test(text))
    onNote(`${option} "${text}" is taken as bytes a second. If you mean bits, write ${formatSize(bytes / 8).replace(' ', '')}.`)
  return bytes
}

const written = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(:\d\d(?:\.\d+)?)? ?(UTC|Z|[+-]\d\d:?\d\d)?)?$/i

/**
 * Parses RFC 3339, times as the commands print them, and dates. Without a time zone, that of this machine is used.
 * @returns `undefined` if the text is not a time
 */
function momentOrDay(text: string, edge: 'start' | 'end'): number | undefined {
  const bare = text.trim()
  const exact = parseTime(bare)
  if (exact !== undefined) return exact ?? 0
  const [, date = '', minutes, seconds = ':00', zone] = written.exec(bare) ?? []
  // `Date` would accept the 30th of February as a day in March.
  if (parseTime(`${date}T00:00:00Z`) === undefined) return undefined
  if (minutes !== undefined) {
    const time = `${date}T${minutes}${seconds}`
    if (parseTime(`${time}Z`) === undefined) return undefined
    if (zone === undefined) return Date.parse(time)
    const offset = /^[+-]/.test(zone) ? `${zone.slice(0, 3)}:${zone.slice(-2)}` : 'Z'
    return parseTime(`${time}${offset}`) ?? undefined
  }
  const day = new Date(`${date}T00:00:00`)
  if (edge === 'end') {
    // Not 24 hours later, because days on which clocks change are longer or shorter.
    day.setDate(day.getDate() + 1)
    return day.getTime() - 1_000
  }
  return day.getTime()
}
