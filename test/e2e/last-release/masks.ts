/**
 * Replaces what differs from run to run. A mask stands for one value in one format, and keeps the words and separators around it, so a
 * value that changes its type or its format is a difference.
 */
import type { Side } from './side.ts'
import type { Mask } from './steps.ts'

const hourMs = 3_600_000
const age = /\b(?:\d+m ?)?\d+[sm](?= ago\b)/g

/** The times of the script itself are in 2090 or later, and stay. Go and Unix write "no time" as the years 1 and 1970. */
const masks: readonly (readonly [RegExp, string | ((...parts: string[]) => string)])[] = [
  [/\b20[2-8]\d{5}T\d{6}Z-[0-9a-f]{8}\b/g, '<snapshot>'],
  [/\b20[2-8]\d-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g, (time = '') => `<ISO time${distanceOf(time)}>`],
  [/\b(20[2-8]\d-\d\d-\d\d) (\d\d:\d\d:\d\d)(?= UTC)/g, (_, day, time) => `<time${distanceOf(`${day}T${time}Z`)}>`],
  // A run may pass midnight.
  [/\b20[2-8]\d-\d\d-\d\d\b/g, '<date>'],
  [age, '<age>'],
  [/("\w+_age_ms"|"silent_ms"):\d+/g, '$1:"<age>"'],
  // Positions in the log depend on what the peers write in the background.
  [/("version"|"applied_index"):\d+/g, '$1:"<index>"'],
  [/(?<=as of index )\d+/g, '<index>'],
  [/(?<="cluster(?:_id)?":"|cluster +)[0-9a-f]{32}\b/g, '<cluster>'],
  [/(?<="state_hash":"1:|state hash +1:)[0-9a-f]{32}\b/g, '<hash>'],
  [/\b[0-9a-f]{28}(?=-base\b)/g, '<entry>'],
  [/x{1000,}/g, '<filler>'],
  // A peer remembers the final progress of a fetch only if it has asked Kubo for progress, which depends on timing.
  [/(?<="status":"pinned",[^{}]*),"progress":\{[^{}]*\}/g, ''],
  // The ids of requests.
  [/\b[0-9a-f]{16}\b/g, '<id>'],
  // Connections are listed in no particular order.
  [/(?<="(?:peers|kubos)":\[)"[^\]]*(?=\])/g, (ids = '') => ids.split(',').sort().join()],
  // The size of Kubo's own files varies by some kilobytes.
  [/("\w*(?:free|fit|spread)_bytes"|"weight"|"room"):(\d+)/g, (_, field, bytes) => `${field}:"<${(Number(bytes) / 1e9).toFixed(1)} GB>"`],
  [/("(?:used|before|after)_bytes"|"RepoSize"):[1-9]\d*/g, '$1:"<bytes>"']
]

/** @param own the masks of one step */
export function masked(text: string, { values, portNames }: Pick<Side, 'values' | 'portNames'>, own: readonly Mask[] = []): string {
  // Long values come first, because one may contain another. Short ones could be a part of anything.
  const named = [...values].filter(([, value]) => value.length > 5).sort(([, one], [, other]) => other.length - one.length)
  let result = text.replace(/(?<![\d.])\d+\.\d+\.\d+(?![\d.])/g, found => (found === values.get('version') ? '$version' : found))
  for (const [name, value] of named) result = result.replaceAll(value, () => `$${name}`)
  result = result.replace(/(?<=127\.0\.0\.1:|localhost:|\/tcp\/)\d+/g, port => portNames.get(Number(port)) ?? port)
  for (const [pattern, replacement] of [...own, ...masks])
    result = typeof replacement === 'string' ? result.replace(pattern, replacement) : result.replace(pattern, replacement)
  // The width of a column depends on the masked values in it.
  return /<age>|<bytes>/.test(result) ? result.replace(/(?<=\S) {2,}/g, '  ') : result
}

/** The distance from now in whole hours, which shows a wrong expiry, but not how long the script has run. */
function distanceOf(time: string): string {
  const hours = Math.round((Date.parse(time) - Date.now()) / hourMs)
  return hours === 0 ? '' : ` ${hours > 0 ? '+' : ''}${hours}h`
}
