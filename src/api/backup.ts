/** What a backup saves beside pins and content, and what the cluster knows of its backups. docs/reference/backup-state.md has the rules. */
import type { Secret } from '../secret.ts'
import type { BackupReport } from '../types.ts'
import type { Signed } from './call-options.ts'
import type { Name, NameVersion } from './names.ts'
import type { Right } from './rights.ts'
import type { DenyRule } from './takedown.ts'

export const savedKinds = ['token', 'deny_rule', 'list', 'name'] as const
export type SavedKind = (typeof savedKinds)[number]

/** The agreed state beside the pins, or one page of it. Times are Unix milliseconds. */
export interface SavedState {
  /** Identifies the saved cluster, and then those from which it was restored. A cluster that is one of them knows what was removed since. */
  readonly origins: readonly string[]
  /** Those of the origins whose backup was restored into the saved cluster wholly, and to the end. Absent if there is none. */
  readonly continues?: readonly string[] | undefined
  readonly takenAt: number
  /** Only what belongs to this prefix was saved. Empty: everything. */
  readonly prefix: string
  readonly tokens: readonly SavedToken[]
  readonly denyRules: readonly DenyRule[]
  readonly lists: readonly SavedList[]
  readonly names: readonly SavedName[]
}

export interface SavedPage extends SavedState {
  readonly done: boolean
}

/** Repeats the fields of the cluster's `AgreedToken` on purpose: this is a stored format, which must not change when that type does. */
export interface SavedToken {
  readonly name: string
  /** SHA-256 of the secret, in hexadecimal. The secret cannot be derived from it. */
  readonly hash: string
  readonly may: Right
  readonly prefix: string
  readonly expireAt: number | null
  readonly pinsMax: number | null
  readonly bytesMax: number | null
  readonly createdAt: number
  readonly createdBy: string
  readonly copiesMax?: number | undefined
  /** The secret before the last rotation, and the end of its grace period. */
  readonly previous?: { readonly hash: string; readonly until: number } | undefined
}

/** What signs IPNS records. */
export interface SavedSigner {
  /** The IPNS name, which follows from the key. Empty for a tracked name, which has none. */
  readonly ipns: string
  /** That of the last record. `null`: there was none. */
  readonly sequence: number | null
  /** Absent unless keys were asked for. A restore then makes a new one. */
  readonly key?: Secret<Uint8Array> | undefined
}

/** A published pinset. Its key is the 32 bytes of an Ed25519 seed. */
export interface SavedList extends SavedSigner {
  readonly name: string
  readonly prefix: string
  readonly metadata: Readonly<Record<string, string>>
  readonly hasNames: boolean
  readonly addresses: readonly string[]
  readonly createdAt: number
  readonly createdBy: string
}

/** Also a removed name, which has only its key. The pins of its versions are saved with all others. */
export interface SavedName extends SavedSigner, Omit<Name, 'id' | 'versions' | 'validUntil'> {
  readonly versions: readonly Omit<NameVersion, 'state'>[]
  /** The number of the newest version that there ever was. */
  readonly lastNumber: number
}

export interface SaveStateOptions {
  /** Only the tokens and the names under this prefix. */
  readonly prefix?: string | undefined
  /** Includes the private keys. */
  readonly withKeys?: boolean | undefined
}

export interface RestoreStateOptions {
  /** Only tells what would happen. */
  readonly isTrial?: boolean | undefined
  /** Also brings back what was removed from this cluster. */
  readonly withRemoved?: boolean | undefined
  /** This page is the last with items of these kinds. From then on, the cluster takes one that it lacks as removed on purpose. */
  readonly completes?: readonly SavedKind[] | undefined
}

/**
 * `present`: the cluster has it already. `superseded`: it was changed or removed on purpose since, and stays so. `conflict`: it could not
 * be restored, or only in part.
 */
export const restoredStatuses = ['restored', 'present', 'superseded', 'conflict'] as const

export interface RestoredItem {
  readonly kind: SavedKind
  readonly name: string
  readonly status: (typeof restoredStatuses)[number]
  /** What differs from the backup, and the way on. Empty if nothing does. */
  readonly detail: string
}

/** Whether the cluster lacks the item only because of an obstacle, so that the next restore must try it again. */
export function isPostponed({ status, detail }: RestoredItem): boolean {
  return status === 'conflict' && detail.startsWith('was left out')
}

/** Daily backups may miss one day. */
export const defaultBackupWithinMs = 2 * 86_400_000

/** The most items of each kind in a page. */
export const savedPageMax = 100

/** The state without items. */
export function emptied({
  origins,
  continues,
  takenAt,
  prefix
}: Pick<SavedState, 'origins' | 'continues' | 'takenAt' | 'prefix'>): SavedState {
  return { origins, ...(continues && { continues }), takenAt, prefix, tokens: [], denyRules: [], lists: [], names: [] }
}

/** What belongs to `prefix`. Deny rules and published pinsets belong to the whole cluster. */
export function stateUnder(state: SavedState, prefix: string): SavedState {
  if (prefix === '') return state
  const longer = prefix.length > state.prefix.length ? prefix : state.prefix
  return {
    ...emptied({ ...state, prefix: longer }),
    tokens: state.tokens.filter(token => token.prefix.startsWith(prefix)),
    names: state.names.filter(({ label }) => label.startsWith(prefix))
  }
}

/** Pages with one kind each, deny rules first. The last one is empty. */
export function* savedPages(state: SavedState): Generator<SavedPage, void, undefined> {
  for (const part of ['denyRules', 'tokens', 'names', 'lists'] as const)
    for (let at = 0; at < state[part].length; at += savedPageMax)
      yield { ...emptied(state), [part]: state[part].slice(at, at + savedPageMax), done: false }
  yield { ...emptied(state), done: true }
}

export function joinedPages(first: SavedState, others: readonly SavedState[]): SavedState {
  const pages = [first, ...others]
  return {
    ...emptied(first),
    tokens: pages.flatMap(page => page.tokens),
    denyRules: pages.flatMap(page => page.denyRules),
    lists: pages.flatMap(page => page.lists),
    names: pages.flatMap(page => page.names)
  }
}

export interface BackupApi {
  /**
   * What a backup saves beside the pins: tokens, deny rules, published pinsets and names, as of one moment. No change is missing that was
   * agreed before the call. The last page has `done`.
   * @throws ClusterError `no_leader`, `not_ready`
   */
  saveState(options?: SaveStateOptions & Signed): AsyncIterable<SavedPage>

  /**
   * Adds the items of one page of {@link saveState} that the cluster lacks, and tells what became of each. It replaces and removes nothing,
   * and is idempotent. Restore published pinsets only after the pins: followers drop what a list lacks.
   * @throws ClusterError `invalid` before anything is changed; `older_peers`, `no_leader`, `not_ready`
   */
  restoreState(page: SavedState, options?: RestoreStateOptions & Signed): Promise<readonly RestoredItem[]>

  /** Records the end of a backup for {@link overview}. A limited one is ignored. @throws ClusterError `older_peers`, `no_leader`, `not_ready` */
  reportBackup(report: BackupReport, options?: Signed): Promise<void>

  /**
   * Sets how long the cluster waits for the end of the next backup before that is a problem. `null`: no backups are expected.
   * @throws ClusterError `invalid`; as {@link reportBackup}
   */
  expectBackups(withinMs: number | null, options?: Signed): Promise<void>
}
