/** What events and problems say about removed requests, with the command that restores them. */

import { counted } from '../../../src/text/counted.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { Port } from '../../../src/types.ts'
import { type DetectedProblem, detected } from '../../health/problem.ts'

/** Selects removals in the trash. Times are Unix milliseconds, both inclusive. */
interface Selection {
  readonly by: string
  readonly since: number
  readonly until?: number | undefined
}

export interface RemovalSummary extends Selection {
  readonly port: Port | undefined
  readonly count: number
  readonly isInTrash: boolean
}

export interface MassRemovalSummary extends Omit<Selection, 'by'> {
  /** `null` if the trash could not take the requests, so that their authors are not known. */
  readonly by: string | null
  /** Tells the mass removals of one author apart. */
  readonly key: number
  readonly requests: number
  /** The number of these requests whose content the Kubos keep. */
  readonly held: number
}

const portNames: Readonly<Record<Port, string>> = { rest: 'the REST API', proxy: 'the IPFS proxy', pinning: 'the pinning service' }
const whyNoTrash = 'a member has a version without the trash, or etcd is full'

/** The event has the author in a field of its own. */
export function removalText({ port, count, isInTrash, ...selection }: RemovalSummary): string {
  const what = `${requestsWere(count)} removed${port ? ` through ${portNames[port]}` : ''}${selection.by === '' ? ' without a login' : ''}`
  const them = count === 1 ? 'it' : 'them'
  return isInTrash ? `${what}: "${restoreCommand(selection)}" restores ${them}` : `${what}, and cannot be restored: ${whyNoTrash}`
}

/** @param lost those that are not in the trash */
export function otherRemovalsText({ count, lost }: { readonly count: number; readonly lost: number }): string {
  const what = `${requestsWere(count)} removed by more authors than the events can name`
  return lost === 0 ? `${what}: "flotilla trash ls" lists them` : `${what}, and ${lost} of them cannot be restored: ${whyNoTrash}`
}

export function massRemovalProblem({ by, key, since, until, requests, held }: MassRemovalSummary): DetectedProblem {
  const figures = { requests, held, since_ms: since, ...(until !== undefined && { until_ms: until }) }
  const attributes = { about: `${key} ${JSON.stringify(by)}`, urgency: 'act', figures } as const
  // Automatic collections mostly keep the content for a day, but not that of an author who replaces pins.
  const stopCollections =
    'collect no garbage, and stop Kubos that run with --enable-gc. Automatic collections may go on, unless you run "flotilla ipfs gc pause --for 24h"'
  if (by === null) {
    return detected(
      'mass-removal',
      attributes,
      `At least ${requestsWere(requests)} removed and ${requests === 1 ? 'is' : 'are'} not in the trash: ${whyNoTrash}`,
      `If that was a mistake, ${stopCollections}`,
      'Then import a backup',
      'For the authors, see "flotilla events"'
    )
  }
  const what = `${by === '' ? 'Callers without a login have' : `${by} has`} removed ${counted(requests, 'pin request')}`
  // The command comes first, because a chat message shortens long lines.
  const undo = `To undo it: "${restoreCommand({ by, since, until })}"`
  const advice = held < requests ? `Until then, ${stopCollections}` : 'The Kubos keep the content for flotilla.unpin_delay'
  const risk = held < requests ? ', whose content a garbage collection would delete' : ''
  return {
    ...detected('mass-removal', attributes, `${what}${risk}`, undo, advice, 'If it was meant, this message ends after a day'),
    removedBy: by
  }
}

function restoreCommand({ by, since, until }: Selection): string {
  // After a space, a name that begins with a hyphen would be read as an option.
  const author = `--by${by.startsWith('-') ? '=' : ' '}${escapedShellWord(by)}`
  return `flotilla trash restore ${author} --since ${formatTime(since)}${until === undefined ? '' : ` --until ${formatTime(until)}`}`
}

/**
 * Quotes a word for the shell. It also escapes what would not arrive unchanged: the quotes around a command, control characters, and what a
 * chat message defuses.
 */
function escapedShellWord(text: string): string {
  if (/^[\w.,:/+-]+$/.test(text)) return text
  if (!/['"@<>\p{C}]/u.test(text)) return `'${text}'`
  const escaped = (character: string) => Buffer.from(character).toString('hex').replace(/../g, '\\x$&')
  return `$'${text.replace(/['"@<>\\\p{C}]/gu, escaped)}'`
}

/** Such as `2 pin requests were`. */
export function requestsWere(requests: number): string {
  return `${counted(requests, 'pin request')} ${requests === 1 ? 'was' : 'were'}`
}
