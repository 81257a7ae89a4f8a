/** Changes the number of copies of many pins, for `flotilla pin edit`, and says what became of them. */

import { type ReplicationChange, type ReplicationOutcome, replicationPinsMax, type SelectedPin } from '../../../src/api/replication.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { refused, reworded } from '../../../src/errors.ts'
import { listedInFile } from '../../../src/pin-files/pin-files.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { counted } from '../../../src/text/counted.ts'
import { peerNames } from '../../../src/text/name-lists.ts'
import type { InputItems } from '../../input-items.ts'
import { noteLine, Progress, printJson, printLine, roughly } from '../../output.ts'
import { spooledInput } from '../../stored-input.ts'
import { formatFactors } from './requests.ts'

interface EditOptions extends Omit<ReplicationChange, 'pins'> {
  readonly owner: string | undefined
  /** The list is the cluster's own, so a pin that is missing was removed meanwhile, and is no mistake. */
  readonly isAll: boolean | undefined
  readonly json: boolean
}

/** Its keys are those of the JSON output. */
type Tally = Record<ReplicationOutcome['result'] | 'pins' | 'left_of_customers' | 'left_over_limit', number>

/** After any other fault, the following pins would fail too. */
const faultsOfOnePin = ['refused', 'conflict', 'not_enough_peers']
const shownFailuresMax = 10
const progressStep = 100
/** Without a terminal, a line of progress follows this many pins. */
const loggedStep = 100_000
const linesPerChunk = 1_000

/** The CIDs go to a temporary file first, so that the peer need not keep a snapshot open while all its pins are rewritten. */
export async function allPins(client: FlotillaClient, owner: string | undefined): Promise<InputItems<SelectedPin>> {
  let count = 0
  async function* chunks(): AsyncIterable<Uint8Array> {
    for await (const pins of batches(client.allocations({ owner, types: ['pin'], consistency: 'linearizable' }), linesPerChunk)) {
      count += pins.length
      yield Buffer.from(pins.map(({ cid }) => `${cid}\n`).join(''))
    }
  }
  const stored = await spooledInput(chunks())
  async function* items(): AsyncGenerator<SelectedPin> {
    if (count > 0) yield* listedInFile(stored.read().chunks)
  }
  return { count, isList: true, items: { [Symbol.asyncIterator]: items }, [Symbol.asyncDispose]: () => stored[Symbol.asyncDispose]() }
}

export async function editCopies(client: FlotillaClient, input: InputItems<SelectedPin>, options: EditOptions): Promise<void> {
  const { isAll, json, owner, ...change } = options
  const tally: Tally = { pins: 0, changed: 0, unchanged: 0, not_pinned: 0, failed: 0, left_of_customers: 0, left_over_limit: 0 }
  const mistakes = (): number => tally.failed + (isAll ? 0 : tally.not_pinned)
  if (change.replicationMax !== -1) await warnOfSilentMembers(client)
  using line = new Progress()
  const startedMs = performance.now()
  const advice = 'solve the problem and run it again'
  try {
    for await (const pins of batches(input.items, replicationPinsMax)) {
      for await (const outcome of client.setReplication({ ...change, pins }, { owner })) {
        const { cid, result, fault, error } = outcome
        if (result === 'failed' && !faultsOfOnePin.includes(fault ?? '')) throw refused(error)
        const before = mistakes()
        add(tally, outcome)
        if (mistakes() > before && before < shownFailuresMax) noteLine(`flotilla: ${cid}: ${error || 'it is not pinned'}`)
        if (tally.pins % progressStep !== 0) continue
        const progress = progressText(tally.pins, input.count, performance.now() - startedMs)
        if (!process.stderr.isTTY && tally.pins % loggedStep === 0) noteLine(progress)
        else line.show(progress)
      }
    }
  } catch (error) {
    throw tally.pins === 0 ? error : reworded(error, message => `${message} (after at least ${tally.pins} of ${input.count}: ${advice})`)
  }
  if (json) printJson(tally)
  else printLine(summaryOf(tally, options))
  for (const note of notesOf(tally)) noteLine(note)
  if (mistakes() > 0)
    throw refused(`${mistakes()} of ${counted(tally.pins, 'pin')} failed${mistakes() < tally.pins ? ', the others are done' : ''}`)
}

async function warnOfSilentMembers(client: FlotillaClient): Promise<void> {
  const { peers } = await client.overview()
  const silent = peers.filter(({ role, kuboError, isKuboUp }) => role === 'unreachable' || (kuboError !== '' && !isKuboUp))
  if (silent.length === 0) return
  noteLine(
    `${peerNames(silent)}: the peer or its Kubo does not answer, so pins that get fewer copies stay on the others. "flotilla peers balance" evens that out later`
  )
}

function add(tally: Tally, { result, leftOfCustomers, leftOverLimit }: ReplicationOutcome): void {
  tally.pins++
  tally[result]++
  tally.left_of_customers += leftOfCustomers
  tally.left_over_limit += leftOverLimit
}

function progressText(done: number, count: number, elapsedMs: number): string {
  return `${done} of ${counted(count, 'pin')}, about ${roughly((elapsedMs / done) * (count - done))} left`
}

function summaryOf({ pins, changed, unchanged, not_pinned: missing, failed }: Tally, options: EditOptions): string {
  const parts = [`${changed} changed to "${formatFactors(options)}"`, `${unchanged} as they were`]
  if (missing > 0) parts.push(`${missing} ${options.isAll ? 'removed meanwhile' : 'not pinned'}`)
  if (failed > 0) parts.push(`${failed} failed`)
  return `${counted(pins, 'pin')}: ${parts.join(', ')}`
}

function* notesOf({ changed, left_of_customers: ofCustomers, left_over_limit: overLimit }: Tally): Iterable<string> {
  if (ofCustomers > 0)
    yield `left as before: ${counted(ofCustomers, 'request')} of customers. To change those too, add --customers or --owner`
  if (overLimit > 0) yield `left as before: ${counted(overLimit, 'request')} of customers whose tokens allow fewer copies`
  if (changed > 0 && process.stderr.isTTY)
    yield 'The members now fetch or unpin copies. Once the count of pinned copies in "flotilla status --long" has settled, "flotilla ipfs gc" frees the space of unpinned ones.'
}
