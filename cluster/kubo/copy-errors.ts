/** Why a copy has failed. Decisions use the code, which is stored and sent beside the text. The text is for people, and may be reworded. */
import { ClusterError, type Fault, isFault } from '../../src/errors.ts'
import { kuboFaultOf } from './kubo-faults.ts'

/** Records store the position of a code, so new ones are added at the end. */
export const copyErrorCodes = [
  // Any other cause, and the codes of later versions.
  'other',
  // A user has stopped the fetch.
  'cancelled',
  // No block has arrived in time.
  'not_provided',
  // The content has a block that is too large to be copied.
  'oversized_block',
  // A block of a copy is missing or corrupt.
  'bad_block',
  // Blocks exist, but Kubo cannot read them. It fetches only blocks that are missing.
  'unreadable',
  // The peer has stopped the fetch, because the content does not fit on the disk.
  'disk_full',
  // `KuboFault` explains these three.
  'write_failed',
  'database_failed',
  'login_refused'
] as const

export type CopyErrorCode = (typeof copyErrorCodes)[number]

/** What is wrong with the blocks of a copy. */
export interface Damage {
  readonly code: 'bad_block' | 'unreadable'
  readonly text: string
}

/** A failure whose cause the peer has found itself. The code is not in `fault`, because that is part of the API. */
export class CopyError extends ClusterError {
  readonly copyCode: CopyErrorCode

  constructor(copyCode: CopyErrorCode, message: string, fault: Fault = { code: 'refused' }) {
    super(fault, message)
    this.copyCode = copyCode
  }
}

/** @param wait says for how long no block has arrived */
export function notProvided(wait: string): CopyError {
  return new CopyError('not_provided', `${wait}: no reachable node seems to have the content`, { code: 'timeout' })
}

export function unreadableCopy(reason: string): Damage {
  return { code: 'unreadable', text: `Kubo cannot read its blocks: ${reason}` }
}

export function codeOfError(error: unknown): CopyErrorCode {
  if (error instanceof CopyError) return error.copyCode
  return (isFault(error, 'kubo_error') && kuboFaultOf(error.message)) || 'other'
}

export function isDamage(code: CopyErrorCode | undefined): boolean {
  return code === 'bad_block' || code === 'unreadable'
}

/** Whether the error of one pin shows that its Kubo can make no other pin either. */
export function failsEveryPin(code: CopyErrorCode | undefined): boolean {
  return code === 'write_failed' || code === 'database_failed' || code === 'login_refused'
}

/** Whether a pin has failed because of the Kubo that tried it. */
export function isFaultOfKubo(code: CopyErrorCode | undefined): boolean {
  return code === 'disk_full' || failsEveryPin(code)
}

/** The code of an error that another peer has sent. */
export function receivedCode(code: string | undefined): CopyErrorCode {
  return copyErrorCodes.find(known => known === code) ?? 'other'
}

/**
 * STORED(0.4.0): its records of an error have only the text. This finds the code. The patterns are the sentences of the old releases, so
 * they never change.
 */
export function codeOfLegacyText(text: string, { isDamaged = false } = {}): CopyErrorCode {
  if (isDamaged) {
    // Up to 0.2.0, unreadable blocks had another prefix.
    const isUnreadable = /^Kubo cannot read its blocks: |different hash than requested|failed to decode|unexpected EOF|input\/output error/
    if (isUnreadable.test(text)) return 'unreadable'
    // Version 0.1.0 also took a refused check for damage.
    return / is (missing|corrupt)$/.test(text) ? 'bad_block' : 'other'
  }
  if (text.startsWith('it was cancelled: ')) return 'cancelled'
  if (text.includes('no reachable node seems to have the content')) return 'not_provided'
  if (text.endsWith('add the content again in smaller blocks')) return 'oversized_block'
  if (text.startsWith('the disk of its Kubo has ')) return 'disk_full'
  return kuboFaultOf(text) ?? 'other'
}
