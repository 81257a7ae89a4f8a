/** What the restores of all kinds of items share: their outcomes, the rule for removed items, and keys with their sequence numbers. */
import type { RestoredItem, RestoreStateOptions, SavedKind, SavedSigner, SavedState } from '../../../src/api/backup.ts'
import type { Signed } from '../../../src/api/call-options.ts'
import { invalid, tryParse } from '../../../src/errors.ts'
import { SigningKey } from '../ipns/keys.ts'
import type { BackupLedger } from './ledger.ts'

/** `detail` completes a sentence that begins with the item, such as "The token acme". */
export type Outcome = Pick<RestoredItem, 'status' | 'detail'>

export const restored: Outcome = { status: 'restored', detail: '' }
export const present: Outcome = { status: 'present', detail: '' }
export const removed: Outcome = {
  status: 'superseded',
  detail: 'was left out, because it was removed from this cluster or left out before: --bring-back-removed restores it'
}
const perhapsRemoved = conflict(
  'was left out, because too many prefixes were restored to know whether it was removed since: --bring-back-removed restores it'
)
/** This margin is added to the time since the backup, in case the clock of the saved cluster was ahead. */
export const marginMs = 3_600_000
/** A restore skips no further, so that numbers are left for later records. */
const sequenceMax = Number.MAX_SAFE_INTEGER - 2 ** 32

/** The page that is being restored, and what this cluster knows about the cluster that it was saved from. */
export class RestoreCall {
  readonly page: SavedState
  readonly options: RestoreStateOptions & Signed
  readonly #ledger: BackupLedger

  constructor(ledger: BackupLedger, page: SavedState, options: RestoreStateOptions & Signed) {
    this.#ledger = ledger
    this.page = page
    this.options = options
  }

  /** Whether the saved cluster itself has put another item in the place of the saved one. */
  isReplaced(own: { readonly createdAt: number }, saved: { readonly createdAt: number }): boolean {
    return own.createdAt !== saved.createdAt && this.#ledger.isOrigin(this.page)
  }

  /** @returns `undefined` if the item, which the cluster lacks, is to be added */
  removal(kind: SavedKind, item: Parameters<BackupLedger['hasHad']>[1]): Outcome | undefined {
    const hasHad = !this.options.withRemoved && this.#ledger.hasHad(kind, item, this.page)
    if (hasHad === undefined) return perhapsRemoved
    return hasHad ? removed : undefined
  }
}

/** The saved key, or a new one. @throws ClusterError `invalid` */
export function signerOf({ key, ipns }: Pick<SavedSigner, 'key' | 'ipns'>): { readonly secret: Uint8Array; readonly id: string } {
  const secret = key?.reveal() ?? SigningKey.newSeed()
  const id = tryParse(() => new SigningKey(secret).ipnsName)
  if (id === undefined || (key !== undefined && id !== ipns)) throw invalid('its key is damaged')
  return { secret, id }
}

export function raised(sequence: number, skipped: number): number {
  return Math.max(sequence, Math.min(sequence + skipped, sequenceMax))
}

export function conflict(detail: string): Outcome {
  return { status: 'conflict', detail }
}
