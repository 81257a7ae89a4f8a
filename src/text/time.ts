/** Times as RFC 3339, as Go writes them. Go's zero time, in year 1, stands for "never" and "unknown". */

/** Go's zero time. @see https://pkg.go.dev/time#Time.IsZero */
const zeroTime = '0001-01-01T00:00:00Z'
const zeroMs = Date.parse(zeroTime)

/** The first and the last instant that RFC 3339 can write in UTC, in Unix milliseconds. */
const firstMs = Date.parse('0000-01-01T00:00:00Z')
export const lastMs = Date.parse('9999-12-31T23:59:59.999Z')

/** The nearest time that can be written. */
function writable(ms: number): number {
  return ms >= firstMs ? Math.min(ms, lastMs) : firstMs
}

/**
 * Unix milliseconds as RFC 3339 in UTC, without a fraction if it is 0; `null` is the zero time. Times outside of the years 0 to 9999 become
 * the nearest valid time, so that one invalid pin does not break a list.
 */
export function formatTime(ms: number | null): string {
  if (ms === null) return zeroTime
  if (ms === formatted.ms) return formatted.text
  const text = new Date(writable(ms)).toISOString()
  formatted = { ms, text: text.endsWith('.000Z') ? `${text.slice(0, -5)}Z` : text }
  return formatted.text
}

/** The last result: in lists, a pin and its copies mostly have the same time. */
let formatted = { ms: 0, text: '1970-01-01T00:00:00Z' }

/** Years with six digits are what JavaScript writes outside of 0 to 9999. Older versions have written them. */
const rfc3339 = /^(\d{4}|[+-]\d{6})-(\d\d)-(\d\d)[Tt](\d\d):(\d\d):(\d\d)([.,]\d+)?([Zz]|[+-]\d\d:\d\d)$/

/**
 * Unix milliseconds of an RFC 3339 text with any offset. Decimals after the third are cut off. The result is `null` for the zero time, and
 * `undefined` if the text is not a time. Times that are in the year 10000 in UTC become the last valid time.
 */
export function parseTime(text: string): number | null | undefined {
  // A shortcut for pins that never expire, which are most of an import.
  if (text === zeroTime) return null
  const match = rfc3339.exec(text)
  if (match === null) return undefined
  const [, year, month, day = '', hour] = match
  // `Date.parse` accepts the 30th of February and the hour 24, and continues in the next day. Days up to 28 exist in every month, so most
  // times need no further check.
  if (hour === '24' || (day > '28' && Number(day) > daysIn(Number(year), Number(month)))) return undefined
  const ms = Date.parse(text.toUpperCase().replace(',', '.'))
  if (Number.isNaN(ms)) return undefined
  return ms === zeroMs ? null : writable(ms)
}

function daysIn(year: number, month: number): number {
  if (month === 2) return year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0) ? 29 : 28
  return month === 4 || month === 6 || month === 9 || month === 11 ? 30 : 31
}
