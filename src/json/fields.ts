/**
 * Reads fields of JSON from outside. A missing field and `null` are the empty value, because Go programs write either. A wrong type is an
 * error with the name of the field.
 */
import { type ClusterError, invalid, messageOf } from '../errors.ts'
import { formatTime, parseTime } from '../text/time.ts'

export type Json = Readonly<Record<string, unknown>>

/** @throws ClusterError `invalid` if `value` is not a JSON object */
export function objectOf(value: unknown, what: string): Json {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw wrong(what, 'an object')
  return value as Json
}

export function textField(from: Json, key: string): string {
  const value = from[key] ?? ''
  if (typeof value !== 'string') throw wrong(key, 'text')
  return value
}

export function numberField(from: Json, key: string, absent = 0): number {
  const value = from[key] ?? absent
  if (typeof value !== 'number') throw wrong(key, 'a number')
  return value
}

/** As {@link numberField}, for counters: no fractions, and no numbers above 2^53, which JSON cannot represent exactly. */
export function wholeField(from: Json, key: string, absent = 0): number {
  const value = numberField(from, key, absent)
  if (!Number.isSafeInteger(value)) throw wrong(key, 'a whole number')
  return value
}

export function nullableNumberField(from: Json, key: string): number | null {
  return from[key] === undefined || from[key] === null ? null : numberField(from, key)
}

export function flagField(from: Json, key: string): boolean {
  const value = from[key] ?? false
  if (typeof value !== 'boolean') throw wrong(key, 'true or false')
  return value
}

/** One value of a closed set. `otherwise` if it is missing or unknown, because newer peers may have more values. */
export function choiceField<T extends string>(from: Json, key: string, choices: readonly T[], otherwise: T): T {
  const value = textField(from, key)
  return choices.find(choice => choice === value) ?? otherwise
}

/** A field that `parse` converts. A missing, `null` or empty field is `null`. */
export function parsedField<T>(from: Json, key: string, parse: (text: string) => T): T | null {
  const text = textField(from, key)
  return text === '' ? null : parsed(key, text, parse)
}

/** As {@link parsedField}, for mandatory fields. */
export function requiredField<T>(from: Json, key: string, parse: (text: string) => T): T {
  const value = parsedField(from, key, parse)
  if (value === null) throw invalid(`the field "${key}" is missing`)
  return value
}

export function listField<T>(from: Json, key: string, parse: (text: string) => T): readonly T[] {
  const values = from[key] ?? []
  if (!Array.isArray(values)) throw wrong(key, 'a list')
  return values.map(value => {
    if (typeof value !== 'string') throw wrong(key, 'a list of texts')
    return parsed(key, value, parse)
  })
}

/** As {@link textField}, for text that is stored. */
export function lastingTextField(from: Json, key: string): string {
  return lastingText(textField(from, key), key)
}

/** Refuses half a surrogate pair, which JSON can contain and UTF-8 cannot. */
function lastingText(text: string, key: string): string {
  if (!text.isWellFormed()) throw wrong(key, 'text that UTF-8 can write: it has half of a surrogate pair')
  return withoutMark(text)
}

/** Removes a byte-order mark at the beginning. It comes from the file from which the text was copied. */
export function withoutMark(text: string): string {
  return text.charCodeAt(0) === 0xfeff ? text.replace(/^\ufeff+/, '') : text
}

/** An object whose values are all texts. */
export function textsField(from: Json, key: string): Readonly<Record<string, string>> {
  const entries = Object.entries(objectOf(from[key] ?? {}, key))
  if (entries.some(([, value]) => typeof value !== 'string')) throw wrong(key, 'a map of texts')
  const texts = entries as [string, string][]
  const lasting = texts.length === 0 ? texts : texts.map(([name, value]) => [lastingText(name, key), lastingText(value, key)])
  // `fromEntries` defines fields; an assignment would lose a field with the name "__proto__".
  return Object.fromEntries(lasting)
}

/** A time that is always known. 0 is written as Go's zero time. */
export function instant(ms: number): string {
  return formatTime(ms === 0 ? null : ms)
}

/** RFC 3339, also with a blank before the hour and without a colon in the offset, as Python, databases and `date` write times. */
export function instantOf(text: string): number | null {
  const exact = parseTime(text)
  if (exact !== undefined) return exact
  const ms = parseTime(text.replace(' ', 'T').replace(/([+-]\d\d)(\d\d)$/, '$1:$2'))
  if (ms === undefined) throw invalid(`"${text}" is not a time like 2026-05-11T10:17:41Z`)
  return ms
}

/** Text from Kubo that is only displayed, so it is not checked. */
export function asItIs(text: string): string {
  return text
}

function parsed<T>(key: string, text: string, parse: (text: string) => T): T {
  try {
    return parse(text)
  } catch (error) {
    throw invalid(`the field "${key}": ${messageOf(error)}`, error)
  }
}

function wrong(key: string, expected: string): ClusterError {
  return invalid(`the field "${key}" is not ${expected}`)
}
