/** Compares a run of `create` with the one before: its pins, and its passphrase. */
import { text } from 'node:stream/consumers'
import type { Secret } from '../../src/secret.ts'
import type { Pin } from '../../src/types.ts'
import { RefusedRun } from './report.ts'
import type { Snapshot } from './repository/catalog.ts'
import type { Root } from './repository/parts.ts'
import type { Repository } from './repository/repository.ts'
import { rootPairs } from './repository/root-pairs.ts'
import { ignoring } from './repository/target.ts'
import { tryOpenKeys } from './sealed-keys.ts'

export interface Changes {
  readonly previous: Snapshot
  readonly came: number
  readonly went: number
  /** Of those that went, the pins whose content the cluster has had. */
  readonly wentWithContent: number
}

export interface PinWithPast {
  readonly pin: Pin
  /** The same pin in the earlier snapshot. */
  readonly before: Root | undefined
}

/** The roots of an earlier snapshot, read beside an export. If they cannot be read, the run goes on as if they had ended. */
export class EarlierPins {
  readonly #repository: Repository
  readonly #snapshot: Snapshot | undefined
  readonly #counts = { came: 0, stayed: 0, stayedWithContent: 0 }
  #isRead = false

  constructor(repository: Repository, snapshot: Snapshot | undefined) {
    this.#repository = repository
    this.#snapshot = snapshot
  }

  async *beside(pins: AsyncIterable<Pin>): AsyncGenerator<PinWithPast> {
    for await (const { before, after } of rootPairs(this.#roots(), pins)) if (after !== undefined) yield { pin: after, before }
  }

  /** Call it for each pin that the new snapshot lists. */
  count({ before }: PinWithPast): void {
    this.#counts[before === undefined ? 'came' : 'stayed']++
    if (before !== undefined && !before.isNeverHad) this.#counts.stayedWithContent++
  }

  /** `undefined` if there is no earlier snapshot, or if it was not read to its end. */
  get changes(): Changes | undefined {
    const previous = this.#snapshot
    if (previous === undefined || !this.#isRead) return undefined
    const { came, stayed, stayedWithContent } = this.#counts
    return { previous, came, went: previous.pins - stayed, wentWithContent: previous.pins - previous.neverHadPins - stayedWithContent }
  }

  async *#roots(): AsyncGenerator<Root> {
    try {
      if (this.#snapshot !== undefined) yield* this.#repository.roots(this.#snapshot)
      this.#isRead = true
    } catch (error) {
      ignoring('unreadable')(error)
    }
  }
}

/** Whether the earlier snapshot lists all the content of the pin as saved. */
export function wasWhole({ pin, before }: PinWithPast): boolean {
  return before !== undefined && before.missing === undefined && (!before.isDirect || pin.mode === 'direct')
}

/**
 * Tries the passphrase on the latest keys of this cluster and prefix. Other clusters and prefixes may have their own.
 * @throws RefusedRun if it is another one, because after a prune the copy that the operator keeps would open nothing
 */
export async function requireSamePassphrase(
  repository: Repository,
  passphrase: Secret<string>,
  { origins, prefix }: { readonly origins: readonly string[]; readonly prefix: string }
): Promise<void> {
  const isOwn = (snapshot: Snapshot) => snapshot.prefix === prefix && snapshot.origins.some(origin => origins.includes(origin))
  for (const snapshot of repository.snapshots.filter(one => one.keys === 'saved' && isOwn(one)).reverse()) {
    const state = await text(repository.readPart(snapshot, 'state')).catch(ignoring('unreadable'))
    if (state === undefined) continue
    if (await tryOpenKeys(JSON.parse(state).keys, passphrase)) return
    const advice = 'give the earlier one, in which blanks count, or add --change-passphrase once'
    throw new RefusedRun('passphrase', `no snapshot was made, because the passphrase is not that of the snapshot ${snapshot.id}: ${advice}`)
  }
}
