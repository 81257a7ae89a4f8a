/** A pin as Kubo knows it. */
import type { Cid, PinMode } from '../../src/types.ts'

export interface KuboPin {
  readonly cid: Cid
  readonly mode: PinMode
}

export interface NamedPin extends KuboPin {
  readonly name: string
  /** Kubo does not announce the root to the network at once, whatever its settings say. */
  readonly isQuiet?: boolean
}

/** Kubo refuses longer names. */
const nameBytesMax = 255

/** The name that a pin gets in Kubo: it is only a label, so a long one is cut, without splitting a character. */
export function nameInKubo(name: string): string {
  const bytes = Buffer.from(name)
  if (bytes.length <= nameBytesMax) return name
  let end = nameBytesMax
  while (((bytes[end] ?? 0) & 0xc0) === 0x80) end--
  return bytes.toString('utf8', 0, end)
}

/** Begins the description of an unreadable copy. Descriptions of damage are stored in records, so later versions have to recognise them. */
export const unreadablePrefix = 'Kubo cannot read its blocks: '

/** In records up to 0.2.0, only these errors count as unreadable blocks, and they have another prefix. */
const legacyUnreadable = /different hash than requested|failed to decode|unexpected EOF|input\/output error/

/** Whether blocks exist, but cannot be read. Kubo fetches only blocks that are missing. */
export function isUnreadable(description: string): boolean {
  return description.startsWith(unreadablePrefix) || legacyUnreadable.test(description)
}

/** Whether a result of `Kubo.missing` describes damage. Records of version 0.1.0 may instead hold the error of a refused check. */
export function isDamage(description: string): boolean {
  return / is (missing|corrupt)$/.test(description) || isUnreadable(description)
}
