/**
 * The searchable text of a pin: its case-folded name, and its facts, which are its holders and metadata entries. The lines of many pins are
 * concatenated, so that one `indexOf` scans thousands of pins. The texts have one character for each byte of UTF-8, and bytes that UTF-8
 * never uses are the separators.
 */
import { hash } from 'node:crypto'
import type { PeerId, Pin } from '../../../src/types.ts'

/** Begins each line. */
export const lineStart = '\xff'
/** Precedes each fact, follows the last one, and ends each name. */
const partEnd = '\xfe'
const between = '\xfd'
/** Longer metadata entries are indexed by their hash. */
const factMax = 64

/** Case folding, for any script. */
export function folded(text: string): string {
  if (isAscii(text)) return text.toLowerCase()
  // Via upper case, which turns ß into SS and unifies the two small sigmas. The dotted capital I leaves a combining dot, which is removed.
  return text.normalize('NFC').toUpperCase().toLowerCase().replaceAll('ς', 'σ').replaceAll('i\u0307', 'i').normalize('NFC')
}

function isAscii(text: string): boolean {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: all of ASCII
  return !/[^\x00-\x7f]/.test(text)
}

/** One character for each byte of UTF-8. */
export function bytesOf(text: string): string {
  return isAscii(text) ? text : Buffer.from(text).toString('latin1')
}

export function nameLine(name: string): string {
  return `${lineStart}${bytesOf(folded(name))}${partEnd}`
}

/** Finds lines of pins without a name. */
export const namelessNeedle = `${lineStart}${partEnd}`

export function factsLine({ type, allocations, metadata }: Pick<Pin, 'type' | 'allocations' | 'metadata'>): string {
  let line = lineStart
  // A meta-pin has no holders. For other pins, empty allocations mean every peer.
  if (type !== 'meta-pin') for (const peer of allocations.length === 0 ? [everybody] : allocations) line += partEnd + codeOf(peer)
  for (const key in metadata) line += `${partEnd}${entryOf(key, metadata[key] ?? '')}`
  return line + partEnd
}

const everybody = '*'
/** Short codes for the peers that were holders since this process started. */
const codes = new Map<string, string>()

function codeOf(peer: string): string {
  return codes.getOrInsertComputed(peer, () => `@${codes.size.toString(36)}`)
}

export function holderNeedles(peer: PeerId): readonly string[] {
  return [everybody, peer].map(holder => partEnd + codeOf(holder) + partEnd)
}

export function entryNeedle(key: string, value: string): string {
  return `${partEnd}${entryOf(key, value)}${partEnd}`
}

function entryOf(key: string, value: string): string {
  const text = `=${bytesOf(key)}${between}${bytesOf(value)}`
  return text.length <= factMax ? text : `#${hash('sha256', text, 'hex').slice(0, 32)}`
}
