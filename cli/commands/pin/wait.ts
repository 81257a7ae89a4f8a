/** What commands print about a new pin, immediately or after waiting for its copies. */
import { type CopyLevel, copyLevels, followOptionsOf } from '../../../src/api/copy-levels.ts'
import { pinToJson } from '../../../src/api/json/pins.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { RootTurn } from '../../../src/runtime/turn.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Pin, PinOptions, PinProgress } from '../../../src/types.ts'
import { noteLine, Progress, printJson, printLine } from '../../output.ts'
import { changedCopies, copyLines, fetchingCopies } from './progress.ts'

/** Time between two lines about a fetch, if there is no terminal. */
const logMs = 30_000

/** `default` stands for `--wait` without a value, which leaves the level to the peer. */
type WaitChoice = CopyLevel | 'default'

export const waitOption = {
  choices: ['default', ...copyLevels] as const,
  // yargs checks the choices afterwards.
  coerce: (text: string) => (text === 'true' ? 'default' : text) as WaitChoice,
  describe:
    'Wait for the minimum number of copies, for every available holder, or for all. --wait alone means min, or available if pin_wait says so'
}

export function printAgreed(pin: Pin, { json }: { readonly json: boolean }): void {
  const holders = pin.allocations.length === 0 ? 'every peer' : counted(pin.allocations.length, 'peer')
  if (json) printJson(pinToJson(pin))
  else printLine(`${pin.cid}  agreed, assigned to ${holders}`)
}

/** Warns if `--allocations` had no effect, or if a peer in it was not allocated. Empty allocations mean every peer. */
export function warnIfNotAllocated({ cid, allocations }: Pick<Pin, 'cid' | 'allocations'>, { userAllocations = [] }: PinOptions): void {
  const missing = userAllocations.filter(peer => !allocations.includes(peer))
  if (missing.length === 0) return
  const count = new Set(userAllocations).size
  noteLine(
    allocations.length === 0
      ? `${cid} is assigned to every peer, so --allocations has no effect: to choose its peers, also give --rmin ${count} --rmax ${count}`
      : `${cid} is not assigned to ${missing.join(', ')}: "flotilla pin explain ${cid}" shows why`
  )
}

/** Waits for the copies, with progress on a terminal. */
export async function waitAndPrint(
  client: FlotillaClient,
  pin: Pin,
  { waitFor, json }: { readonly waitFor: WaitChoice; readonly json: boolean }
): Promise<void> {
  const { pinned } = await waitForCopies(client, pin, { waitFor, isQuiet: json })
  if (json) printJson(pinToJson(pin))
  else printLine(`${pin.cid}  pinned by ${counted(pinned, 'peer')}`)
}

/**
 * Waits for the copies. Unless `isQuiet`, it shows their progress: among several roots, once this one is first.
 * @throws ClusterError as `ClusterApi.follow`
 */
export async function waitForCopies(
  client: FlotillaClient,
  { cid }: Pick<Pin, 'cid'>,
  { waitFor, isQuiet, turn }: { waitFor: WaitChoice; isQuiet: boolean; turn?: Pick<RootTurn, 'isFirst' | 'signal'> }
): Promise<PinProgress> {
  using display = new CopiesDisplay()
  let last: PinProgress | undefined
  for await (const progress of client.follow(cid, { ...(waitFor !== 'default' && followOptionsOf(waitFor)), signal: turn?.signal })) {
    last = progress
    if (!isQuiet && turn?.isFirst !== false) display.show(progress)
  }
  if (!last?.done)
    throw new ClusterError({ code: 'outcome_unknown' }, 'the peer no longer reports the progress; the pin continues: see flotilla status')
  return last
}

/** Shows the progress of each copy: with bars on a terminal, elsewhere with a line for each change of a status, and at intervals. */
export class CopiesDisplay implements Disposable {
  readonly #progress = new Progress({ logMs })
  readonly #printed = new Map<string, string>()

  show({ copies = [], pinned, wanted }: PinProgress): void {
    if (!process.stderr.isTTY) for (const line of changedCopies(copies, this.#printed)) noteLine(line)
    const lines = [`${pinned} of ${wanted} copies`, ...copyLines(copies, process.stderr.columns || 80)]
    this.#progress.showLines(lines, fetchingCopies(copies))
  }

  [Symbol.dispose](): void {
    this.#progress[Symbol.dispose]()
  }
}
