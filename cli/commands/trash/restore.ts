/** Restores the selected requests, and reports each one that is not back with its content. */

import { type ContentState, type RestoreOutcome, type RestoreResult, restoreOutcomeJson } from '../../../src/api/trash.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { refused } from '../../../src/errors.ts'
import { counted, Failed, incompleteExitCode, noteLine, ProgressLine, printJson, printLine } from '../../output.ts'
import type { Selection } from './selection.ts'

/** A restored request counts under the state of its content. */
type Kind = ContentState | Exclude<RestoreResult, 'restored'>
/** `missing`: given CIDs and entries for which nothing was selected. */
type Counts = Record<Kind | 'missing', number>

const labels: Readonly<Record<Kind, string>> = {
  present: 'restored',
  gone: 'restored, content gone',
  unknown: 'restored, content unknown',
  exists: 'already pinned',
  expired: 'expired, not restored',
  failed: 'failed'
}

/** @throws Failed, or ClusterError `refused` if the selection is empty */
export async function restore(
  client: FlotillaClient,
  selection: Selection,
  { json, expired }: { readonly json: boolean; readonly expired: boolean }
): Promise<void> {
  const counts: Counts = { present: 0, gone: 0, unknown: 0, exists: 0, expired: 0, failed: 0, missing: 0 }
  using progress = new ProgressLine()
  let total = 0
  try {
    for await (const filter of selection.filters) {
      const missing = new Set<string>(filter.cids ?? filter.entries)
      // In a long list, the lines of successes would hide the others.
      const showsAll = missing.size > 0 && !selection.isList
      for await (const outcome of client.restoreTrash({ ...filter, withExpired: expired })) {
        const kind = outcome.result === 'restored' ? (outcome.content ?? 'unknown') : outcome.result
        counts[kind]++
        missing.delete(filter.cids ? outcome.request.cid : outcome.request.entry)
        const isShown = json || showsAll || kind !== 'present'
        if (isShown) progress.clear()
        if (json) printJson(restoreOutcomeJson.write(outcome))
        else if (isShown) printLine(lineOf(outcome, kind))
        if (++total % 100 === 0) progress.show(`${total} done, ${counts.gone + counts.failed} of them gone or failed`)
      }
      progress.clear()
      counts.missing += missing.size
      for (const item of missing) {
        const message = `nothing in the trash matches ${item}`
        if (json) printJson({ error: { code: 'refused', message } })
        else noteLine(`flotilla: ${message}`)
      }
    }
  } catch (error) {
    progress.clear()
    if (total > 0) for (const line of [...summaryOf(counts), 'It was interrupted: the same command restores the rest.']) noteLine(line)
    throw error
  }
  if (total + counts.missing === 0) throw refused(nothingSelected(selection))
  if (total > 0) for (const line of summaryOf(counts)) (json ? noteLine : printLine)(line)
  if (counts.present + counts.gone + counts.unknown + counts.exists === 0) throw new Failed()
  if (counts.failed + counts.gone + counts.missing > 0) throw new Failed(undefined, { exitCode: incompleteExitCode })
}

export function nothingSelected({ isAll }: Selection): string {
  return isAll ? 'the trash is empty' : 'nothing in the trash matches: "flotilla trash ls" lists it'
}

function lineOf({ request: { cid, name }, error }: RestoreOutcome, kind: Kind): string {
  return [cid, labels[kind], name, error && `(${error})`].filter(text => text !== '').join('  ')
}

function summaryOf({ present, gone, unknown, exists, expired, failed }: Counts): readonly string[] {
  const restored = present + gone + unknown
  const details: readonly (readonly [number, string])[] = [
    [present < restored ? present : 0, 'with all content in a Kubo'],
    [gone, 'without content: no Kubo has all of it. Add it again or run "flotilla backup restore", unless another IPFS node provides it'],
    [unknown, 'with unknown content: a Kubo did not answer. "flotilla status CID" shows when it is back']
  ]
  const others: readonly (readonly [number, string])[] = [
    [exists, 'not needed: the same owner has a request for the CID, which stays as it is.'],
    [expired, 'expired, and not restored: --expired brings them back without an expiry.'],
    [failed, 'failed, and still in the trash.']
  ]
  return [
    `${counted(restored, 'request')} restored${restored === 0 ? '.' : present === restored ? ', with all content.' : ':'}`,
    ...details.filter(([count]) => count > 0).map(([count, text]) => `- ${count} ${text}`),
    ...others.filter(([count]) => count > 0).map(([count, text]) => `${count} ${text}`)
  ]
}
