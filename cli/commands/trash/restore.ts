/** Restores the selected requests, and reports each one that is not back with its content. */

import { type ContentState, type RestoreOutcome, type RestoreResult, restoreOutcomeJson } from '../../../src/api/trash.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { refused } from '../../../src/errors.ts'
import { isVersion } from '../../../src/pin-requests.ts'
import { counted } from '../../../src/text/counted.ts'
import { Failed, incompleteExitCode, noteLine, Progress, printJson, printLine } from '../../output.ts'
import { restorableNames, undoLines } from '../names/restore.ts'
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
  using progress = new Progress()
  const report = new RestoreReport(progress, { json })
  const labels = new Set<string>()
  try {
    for await (const filter of selection.filters) {
      const missing = new Set<string>(filter.cids ?? filter.entries)
      // In a long list, the lines of successes would hide the others.
      const showsAll = missing.size > 0 && !selection.isList
      for await (const outcome of client.restoreTrash({ ...filter, withExpired: expired })) {
        missing.delete(filter.cids ? outcome.request.cid : outcome.request.entry)
        report.add(outcome, { showsAll })
        if (outcome.result === 'restored' && isVersion({ key: outcome.request.id })) labels.add(outcome.request.name)
      }
      report.addMissing(missing)
    }
  } catch (error) {
    report.interrupt()
    throw error
  }
  if (report.isEmpty) throw refused(nothingSelected(selection))
  const removed = labels.size > 0 ? (await restorableNames(client)).filter(({ label }) => labels.has(label)) : []
  for (const line of undoLines(removed)) noteLine(`A removed name stays offline although its pins are restored. ${line}`)
  report.finish()
}

/** Prints the outcomes as they come, and their summary at the end. */
class RestoreReport {
  readonly #counts: Counts = { present: 0, gone: 0, unknown: 0, exists: 0, expired: 0, failed: 0, missing: 0 }
  readonly #progress: Progress
  readonly #json: boolean
  #total = 0

  constructor(progress: Progress, { json }: { readonly json: boolean }) {
    this.#progress = progress
    this.#json = json
  }

  get isEmpty(): boolean {
    return this.#total + this.#counts.missing === 0
  }

  add(outcome: RestoreOutcome, { showsAll }: { readonly showsAll: boolean }): void {
    const kind = outcome.result === 'restored' ? (outcome.content ?? 'unknown') : outcome.result
    this.#counts[kind]++
    if (this.#json) printJson(restoreOutcomeJson.write(outcome))
    else if (showsAll || kind !== 'present') printLine(lineOf(outcome, kind))
    if (++this.#total % 100 === 0)
      this.#progress.show(`${this.#total} done, ${this.#counts.gone + this.#counts.failed} of them gone or failed`)
  }

  addMissing(missing: ReadonlySet<string>): void {
    this.#counts.missing += missing.size
    for (const item of missing) {
      const message = `nothing in the trash matches ${item}`
      if (this.#json) printJson({ error: { code: 'refused', message } })
      else noteLine(`flotilla: ${message}`)
    }
  }

  interrupt(): void {
    if (this.#total > 0)
      for (const line of [...summaryOf(this.#counts), 'It was interrupted: the same command restores the rest.']) noteLine(line)
  }

  /** @throws Failed if nothing is back, or if a request has failed, lacks content or was not found */
  finish(): void {
    if (this.#total > 0) for (const line of summaryOf(this.#counts)) (this.#json ? noteLine : printLine)(line)
    const { present, gone, unknown, exists, failed, missing } = this.#counts
    if (present + gone + unknown + exists === 0) throw new Failed()
    if (failed + gone + missing > 0) throw new Failed(undefined, { exitCode: incompleteExitCode })
  }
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
