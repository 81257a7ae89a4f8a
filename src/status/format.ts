/** Formats numbers, sizes and times for display, in the reader's time zone. */
import { scaledSize } from '../text/size.ts'
import type { Transfer } from '../types.ts'

export function formatCount(n: number): string {
  return n.toLocaleString('en')
}

/** `1 pin`, `2 pins`. */
export function plural(n: number, one: string, more = `${one}s`): string {
  return `${formatCount(n)} ${n === 1 ? one : more}`
}

const numberWords = ['no', 'one', 'two', 'three', 'four', 'five', 'six']

export function numberWord(n: number): string {
  return numberWords[n] ?? formatCount(n)
}

export function formatBytes(n: number): string {
  const { value, unit } = scaledSize(n)
  return `${value < 9.95 && unit !== 'B' ? value.toFixed(1).replace('.0', '') : formatCount(Math.round(value))} ${unit}`
}

const [minuteMs, hourMs] = [60_000, 3_600_000]
export const dayMs = 86_400_000

/** Such as `23 minutes`. */
export function durationInWords(ms: number): string {
  const minutes = Math.max(0, Math.round(ms / minuteMs))
  if (minutes < 1) return ms < 5_000 ? 'a moment' : plural(Math.round(ms / 1_000), 'second')
  if (minutes < 90) return plural(minutes, 'minute')
  return minutes < 2_880 ? plural(Math.round(minutes / 60), 'hour') : plural(Math.round(minutes / 1_440), 'day')
}

/** `48 MB/s, about 3 minutes left`, as far as these are known. */
export function formatEstimate({ bytesPerSecond, leftMs }: Pick<Transfer, 'bytesPerSecond' | 'leftMs'>): string {
  const rate = bytesPerSecond !== undefined && `${formatBytes(bytesPerSecond)}/s`
  return [rate, leftMs !== undefined && `about ${durationInWords(Math.max(5_000, leftMs))} left`].filter(Boolean).join(', ')
}

/** `120 of 500 pins, 1.2 GB, 48 MB/s, about 3 minutes left` */
export function formatTransfer(transfer: Transfer): string {
  return [formatDone(transfer), formatEstimate(transfer)].filter(Boolean).join(', ')
}

/** `120 of 500 pins, 1.2 GB` */
export function formatDone({ pins, pinsLeft, bytes }: Transfer): string {
  const count = pinsLeft === undefined ? `${plural(pins, 'pin')} so far` : `${formatCount(pins)} of ${plural(pins + pinsLeft, 'pin')}`
  return bytes > 0 ? `${count}, ${formatBytes(bytes)}` : count
}

export const formatLocalTime: (ms: number) => string = timeFormat({ hour: '2-digit', minute: '2-digit' })
export const formatDate: (ms: number) => string = timeFormat({ day: 'numeric', month: 'short', year: 'numeric' })

/** The format is made at its first use, because loading its tables would slow the start of every command. */
function timeFormat(options: Intl.DateTimeFormatOptions): (ms: number) => string {
  let format: Intl.DateTimeFormat | undefined
  return ms => {
    format ??= new Intl.DateTimeFormat('en-GB', options)
    return format.format(ms)
  }
}

export function formatDateTime(ms: number): string {
  return `${formatDate(ms)}, ${formatLocalTime(ms)}`
}

/** `Today`, `Yesterday`, or the date. */
export function relativeDay(ms: number): string {
  const day = formatDate(ms)
  return day === formatDate(Date.now()) ? 'Today' : day === formatDate(Date.now() - dayMs) ? 'Yesterday' : day
}

/** A relative time within the last hour, the time of day for today, otherwise the date. */
export function timeAgo(ms: number): string {
  const age = Date.now() - ms
  if (age < minuteMs) return 'just now'
  if (age < hourMs) return `${Math.floor(age / minuteMs)} min ago`
  return formatDate(ms) === formatDate(Date.now()) ? formatLocalTime(ms) : formatDate(ms)
}

/** `tern, heron and egret`. */
export function joinNames(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}

/** `a, b, c and 997 others`. @param total the number of all, if `names` has only the first */
export function someNames(names: readonly string[], total = names.length): string {
  const shown = names.slice(0, total > 4 ? 3 : 4).map(name => sanitize(name, 40))
  return joinNames(total > shown.length ? [...shown, plural(total - shown.length, 'other')] : shown)
}

/** The beginning and the end of a CID or an id. */
export function shortId(id: string): string {
  return id.length < 16 ? id : `${id.slice(0, 7)}…${id.slice(-5)}`
}

/** Makes untrusted text safe to show: replaces control, invisible and bidi characters with U+FFFD, and truncates it to `max` characters. */
export function sanitize(text: string, max = 300): string {
  const visible = text.replace(/[\p{Cc}\u200b\u2028-\u202e\u2060-\u2069\ufeff]/gu, '\ufffd')
  const truncated = visible.length > max ? [...visible.slice(0, max + 1)].slice(0, max) : undefined
  return truncated === undefined ? visible : `${truncated.join('')}…`
}

export function fraction(part: number, whole: number): number {
  return whole > 0 ? Math.min(1, part / whole) : 0
}
