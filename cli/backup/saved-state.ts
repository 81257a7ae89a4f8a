/** What `backup create` and `backup restore` do with the agreed state beside the pins: tokens, deny rules, published pinsets and names. */

import {
  emptied,
  isPostponed,
  itemOfRow,
  joinedPages,
  type RestoredItem,
  restoredItemJson,
  type SavedKind,
  type SavedName,
  type SavedSigner,
  type SavedState,
  type SavedToken,
  type SaveStateOptions,
  savedPages,
  savedStateJson,
  stateUnder
} from '../../src/api/backup.ts'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { type Json, objectOf } from '../../src/api/json/fields.ts'
import { currentVersion } from '../../src/api/names.ts'
import { invalid, isFault } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Secret } from '../../src/secret.ts'
import { parseCid } from '../../src/text/codec.ts'
import { counted } from '../../src/text/counted.ts'
import { formatTime } from '../../src/text/time.ts'
import type { Cid } from '../../src/types.ts'
import { canAsk } from '../confirm.ts'
import { type PassphraseOptions, readPassphrase } from './passphrase.ts'
import type { Manifest } from './repository/documents.ts'
import { type Keys, openKeys, sealKeys } from './sealed-keys.ts'

/** STORED(0.3.0): its backups have format 1. A state with rows has format 2, so that a release which would drop them refuses it. */
const versions = { withoutRows: 1, withRows: 2 }
type Noun = SavedKind | 'row'
const nouns: Readonly<Record<Noun, string>> = {
  token: 'token',
  deny_rule: 'deny rule',
  list: 'published pinset',
  name: 'name',
  row: 'settings row'
}

export interface Saved {
  /** The state as the snapshot stores it. `null` if the state could not be read. */
  readonly document: Json | null
  /** The time of the cluster, in Unix milliseconds. Absent if the state could not be read. */
  readonly takenAt?: number
  readonly origins: readonly string[]
  readonly continues: readonly string[]
  readonly keys: Manifest['keys']
  /** The counts of the saved items, such as "2 tokens, 1 name". */
  readonly summary: string
  readonly notes: readonly string[]
  readonly isWhole: boolean
  /** The content that the names lead to. */
  readonly namedCids: ReadonlySet<Cid>
  /** Whether it has a token or a name. */
  readonly hasItems: boolean
}

interface FetchOptions extends Pick<SaveStateOptions, 'prefix' | 'allowsUnconfirmed'>, Abortable {
  readonly passphrase?: Secret<string> | undefined
  readonly waived?: Manifest['waived']
}

/** Reads the state. Keys are requested only with a passphrase, and are in the document only encrypted. */
export async function fetchState(
  api: Pick<ClusterApi, 'saveState'>,
  { prefix, passphrase, waived, allowsUnconfirmed, signal }: FetchOptions
): Promise<Saved> {
  if (waived === 'state') return withoutState([])
  let pages: readonly SavedState[]
  try {
    pages = await Array.fromAsync(api.saveState({ prefix, withKeys: passphrase !== undefined, allowsUnconfirmed, signal }))
  } catch (error) {
    if (!isFault(error, 'unauthorized') || !error.fault.isKnown) throw error
    return withoutState([`Tokens, names, published pinsets and deny rules are not saved: ${error.message}.`])
  }
  const [first, ...others] = pages
  if (first === undefined) throw invalid('the peer has answered without a state')
  const state = joinedPages(first, others)
  const signers = signersOf(state)
  const keys = Object.fromEntries(signers.flatMap(({ ipns, key }) => (key === undefined ? [] : [[ipns, key] as const])))
  const sealed = passphrase && signers.length > 0 ? await sealKeys(keys, passphrase) : null
  const leftOut = `${counted(signers.length, 'private key')} left out: after a restore, IPNS names and the links of followers would change.`
  return {
    document: {
      version: state.rows ? versions.withRows : versions.withoutRows,
      ...savedStateJson.write(withKeys(state, {})),
      keys: sealed
    },
    takenAt: state.takenAt,
    origins: state.origins,
    continues: state.continues ?? [],
    keys: signers.length === 0 ? 'none' : sealed === null ? 'left_out' : 'saved',
    summary: countsOf({
      token: state.tokens.length,
      deny_rule: state.denyRules.length,
      list: state.lists.length,
      name: state.names.filter(({ removedAt }) => removedAt === null).length,
      ...(state.rows && { row: state.rows.length })
    }),
    notes: sealed === null && signers.length > 0 ? [leftOut] : [],
    namedCids: new Set(state.names.flatMap(name => (name.removedAt === null && currentVersion(name)?.cid) || [])),
    isWhole: true,
    hasItems: state.tokens.length + state.names.length > 0
  }
}

function withoutState(notes: readonly string[]): Saved {
  const nothing = { document: null, origins: [], continues: [], namedCids: new Set<Cid>(), isWhole: false, hasItems: false }
  return { ...nothing, keys: 'none', summary: 'only pins and content', notes }
}

/** The yargs options for restoring the state. */
export const restoreStateOptions = {
  'without-keys': { type: 'boolean', describe: 'Give names and published pinsets new keys: for a rehearsal, or if the passphrase is lost' },
  'bring-back-removed': {
    type: 'boolean',
    describe: 'Also restore tokens, deny rules, names and published pinsets that were removed from this cluster after the backup'
  }
} as const

export interface OpenStateOptions extends PassphraseOptions {
  readonly withoutKeys?: boolean | undefined
  readonly bringBackRemoved?: boolean | undefined
  readonly prefix?: string | undefined
  /** Whether only chosen CIDs are restored. Of the state, only the deny rules are restored then. */
  readonly isOneCid?: boolean | undefined
  readonly isTrial?: boolean | undefined
  /** The states of later snapshots, the latest first. */
  readonly later?: readonly LaterState[] | undefined
  /** Awaited if the restore brings private keys, with the origins of the saved cluster. It throws to refuse that. */
  readonly onKeys?: ((origins: readonly string[]) => Promise<void>) | undefined
}

/** The state in a later snapshot of the saved cluster, or of one that was restored from it. */
export interface LaterState {
  readonly id: string
  /** `undefined` if it cannot be read. */
  readonly document: unknown
  /** Whether that cluster had all tokens of the backup. If so, a token that this state lacks was revoked. */
  readonly hadAllTokens: boolean
}

export interface StateOutcome {
  /** A summary, then a line for each item that differs from the backup. */
  readonly lines: readonly string[]
  readonly outcomes: readonly Json[]
  /** `false` if something has a conflict. */
  readonly isWhole: boolean
}

type Restorer = Pick<ClusterApi, 'restoreState'>

export interface OpenState {
  /**
   * Deny rules, which keep content out, tokens, whose prefixes tell an import who owns a pin, and rows, whose settings place the pins.
   * @returns in `denied` the rules that could not be added, or were only tried: the caller must keep their content out
   */
  restoreBefore(api: Restorer, options?: Abortable): Promise<StateOutcome & { readonly denied: readonly Cid[] }>
  /**
   * It restores names and published pinsets, and tries the postponed rows again. Its outcome has all rows. Call it once all pins are
   * imported: followers drop what a list lacks.
   * @param options.lacksPins some were not made for lack of content, of which followers may have the last copy. Pinsets then wait
   * @param options.hasFailed no Kubo has pinned some, so the restore is not at its end
   */
  restoreAfter(
    api: Restorer,
    options: { readonly isRestored: (cid: Cid) => Promise<boolean>; readonly lacksPins?: boolean; readonly hasFailed?: boolean } & Abortable
  ): Promise<StateOutcome>
}

/** Checks the saved state and decrypts its keys. It changes nothing. @throws ClusterError `invalid`, also for a wrong passphrase */
export async function openState(document: unknown, options: OpenStateOptions): Promise<OpenState> {
  const nothing = async () => ({ lines: [], outcomes: [], isWhole: true })
  const later = (options.later ?? []).flatMap(({ document, ...one }) => (document == null ? [] : { ...one, state: readState(document) }))
  const unread = (options.later ?? []).flatMap(({ id, document }) =>
    document == null ? `The later snapshot ${id} cannot be read: add its deny rules, and revoke the tokens that it lacks, again.` : []
  )
  /** Whatever part is restored, content that was taken down must stay so. */
  const sendRules = async (api: Restorer, own: readonly SavedState[], { signal }: Abortable = {}) => {
    const items = new Map<string, RestoredItem>()
    for (const one of [...own, ...later.map(({ state }) => state).filter(({ prefix }) => prefix === '')]) {
      const denyRules = one.denyRules.filter(({ cid }) => items.get(cid)?.status !== 'restored')
      // The time of the marks goes with the rules, because it too must precede the pins of every restore.
      for (const item of await send(api, { ...emptied(one), marksSince: one.marksSince, denyRules }, 'deny_rule', { ...options, signal }))
        if (!items.has(item.name) || item.status !== 'superseded') items.set(item.name, item)
    }
    const rules = [...items.values()]
    const isLacked = ({ status }: RestoredItem) => status === 'conflict' || (options.isTrial && status === 'restored')
    return { rules, denied: rules.filter(isLacked).map(({ name }) => parseCid(name)) }
  }
  if (document == null)
    return {
      async restoreBefore(api, call) {
        const { rules, denied } = await sendRules(api, [], call)
        const notes = ['This snapshot has no tokens, names, published pinsets or deny rules.', ...unread]
        return { ...outcomeOf(rules, { ...options, notes }), denied }
      },
      restoreAfter: nothing
    }
  const json = objectOf(document, 'state')
  const all = readState(json)
  const chosen = options.isOneCid ? emptied(all) : stateUnder(all, options.prefix ?? '')
  const needsKeys = signersOf(chosen).length > 0 && json.keys != null && !options.withoutKeys
  const state = withKeys(chosen, needsKeys ? await keysOf(objectOf(json.keys, 'keys'), options) : {})
  if (needsKeys) await options.onKeys?.(all.origins)
  const none = emptied(state)
  let lacksItems = false
  let settledRows: readonly RestoredItem[] = []
  return {
    async restoreBefore(api, { signal } = {}) {
      const { rules, denied } = await sendRules(api, [all], { signal })
      const witnesses = options.bringBackRemoved ? [] : later.filter(({ hadAllTokens }) => hadAllTokens)
      const tokens = options.isOneCid ? [] : await sendTokens(api, state, witnesses, { ...options, signal })
      lacksItems = [...rules, ...tokens].some(isPostponed)
      const warning = `Tokens that the saved cluster revoked after ${formatTime(state.takenAt)} are valid again: check "flotilla token ls".`
      const isWarned = !options.isTrial && tokens.some(({ status }) => status === 'restored')
      const rows = await sendRows(api, state, { ...options, signal }).catch(leaveRowsForLater)
      settledRows = rows.filter(row => !isPostponed(row))
      const notes = [...unread, ...(isWarned ? [warning] : []), ...(options.isTrial ? [] : postponedSettingsNotes(rows))]
      return { ...outcomeOf([...rules, ...tokens], { ...options, notes }), denied }
    },
    async restoreAfter(api, { isRestored, lacksPins, hasFailed, signal }) {
      if (options.isOneCid) return nothing()
      const names = await sendNames(api, state, { ...options, isRestored, signal })
      const settled = new Set(settledRows.map(({ name }) => name))
      const open = state.rows?.filter(row => !settled.has(itemOfRow(row).name))
      const rows = [...settledRows, ...(await sendRows(api, { ...state, rows: open }, { ...options, signal }))]
      // The cluster takes the completion of the pinsets for the end of the restore.
      const isUnfinished = hasFailed || lacksItems || [...names, ...rows].some(isPostponed)
      const detail =
        'is not restored yet, because its followers would drop the pins that were left out: run this again with --pin-incomplete'
      const lists = lacksPins
        ? state.lists.map(({ name }): RestoredItem => ({ kind: 'list', name, status: 'conflict', detail }))
        : await send(api, { ...none, lists: state.lists }, 'list', { ...options, isUnfinished, signal })
      return outcomeOf([...names, ...rows, ...lists], { ...options, notes: [] })
    }
  }
}

function readState(document: unknown): SavedState {
  const json = objectOf(document, 'state')
  if (json.version !== versions.withoutRows && json.version !== versions.withRows)
    throw invalid('the state in this backup has a format that this version does not know: upgrade flotilla')
  return savedStateJson.read(json, 'state')
}

async function keysOf(sealed: Json, options: PassphraseOptions): Promise<Keys> {
  const passphrase =
    (await readPassphrase(options, { isNew: false })) ?? (canAsk() ? await readPassphrase({ askPassphrase: true }, { isNew: false }) : null)
  // Going on would make new keys, which then stand in the way of the old ones.
  if (!passphrase) throw invalid('this backup has encrypted keys: give --passphrase-file, or --without-keys if the passphrase is lost')
  return openKeys(sealed, passphrase)
}

function signersOf({ lists, names }: SavedState): readonly SavedSigner[] {
  return [...lists, ...names].filter(({ ipns }) => ipns !== '')
}

/** The state with exactly these keys. */
function withKeys(state: SavedState, keys: Keys): SavedState {
  const keyed = <T extends SavedSigner>(item: T): T => ({ ...item, key: Object.hasOwn(keys, item.ipns) ? keys[item.ipns] : undefined })
  return { ...state, lists: state.lists.map(keyed), names: state.names.map(keyed) }
}

/** @param state has only items of `kind` */
async function send(
  api: Restorer,
  state: SavedState,
  kind: SavedKind,
  options: OpenStateOptions & { readonly isUnfinished?: boolean } & Abortable
): Promise<RestoredItem[]> {
  const { isTrial, bringBackRemoved: withRemoved, signal } = options
  const items: RestoredItem[] = []
  for (const { done, ...page } of savedPages(state)) {
    // Once a kind is complete, the next restore would take a postponed item for one that was removed.
    const completes = done && !options.isUnfinished && !items.some(isPostponed) ? [kind] : []
    items.push(...(await api.restoreState(page, { isTrial, withRemoved, completes, signal })))
  }
  return items
}

/**
 * Leaves out the tokens whose secret a later state no longer has. One that was rotated gets neither secret: the old one may have leaked,
 * and the new one may be that of the intruder because of whom an earlier snapshot is restored.
 */
async function sendTokens(
  api: Restorer,
  state: SavedState,
  later: readonly { readonly id: string; readonly state: SavedState }[],
  options: OpenStateOptions & Abortable
): Promise<readonly RestoredItem[]> {
  const witnesses = later.map(({ id, state }) => ({
    id,
    prefix: state.prefix,
    hashes: new Map(state.tokens.map(one => [one.name, one.hash]))
  }))
  const withdrawn = new Map<string, Pick<RestoredItem, 'status' | 'detail'>>()
  for (const { name, prefix, hash } of state.tokens) {
    const witness = witnesses.find(one => prefix.startsWith(one.prefix))
    if (witness === undefined || witness.hashes.get(name) === hash) continue
    const isRotated = witness.hashes.has(name)
    const why = isRotated ? 'another secret for it: add it anew' : 'it no longer'
    const detail = `is not restored, because the snapshot ${witness.id} has ${why}. With --bring-back-removed its old secret works again`
    withdrawn.set(name, { status: isRotated ? 'conflict' : 'superseded', detail })
  }
  const only = (isWanted: (token: SavedToken) => boolean) => ({ ...emptied(state), tokens: state.tokens.filter(isWanted) })
  // The trial tells which of the withdrawn tokens the cluster lacks.
  const tried =
    withdrawn.size === 0
      ? []
      : await send(
          api,
          only(({ name }) => withdrawn.has(name)),
          'token',
          { ...options, isTrial: true }
        )
  const sent = await send(
    api,
    only(({ name }) => !withdrawn.has(name)),
    'token',
    options
  )
  return [...sent, ...tried.map(item => (item.status === 'restored' ? { ...item, ...withdrawn.get(item.name) } : item))]
}

/** A name whose content is missing comes back without a current version, so that its key and its domains are not lost. */
async function sendNames(
  api: Restorer,
  state: SavedState,
  options: OpenStateOptions & Parameters<OpenState['restoreAfter']>[1]
): Promise<readonly RestoredItem[]> {
  const missing = new Map<string, Cid>()
  const names: SavedName[] = []
  for (const name of state.names) {
    const cid = currentVersion(name)?.cid
    if (cid !== undefined && !(await options.isRestored(cid))) missing.set(name.label, cid)
    // A removed name is nothing but its key.
    if (name.removedAt === null || name.key !== undefined) names.push(missing.has(name.label) ? { ...name, current: null } : name)
  }
  return (await send(api, { ...emptied(state), names }, 'name', options)).map(item => {
    if (!missing.has(item.name) || item.status === 'superseded' || item.status === 'present') return item
    const detail = `serves nothing, because ${missing.get(item.name)} is not restored: restore again, deploy it again, or "flotilla name rollback" it`
    return { ...item, status: 'conflict', detail: item.detail === '' ? detail : `${item.detail}. It ${detail}` }
  })
}

async function sendRows(api: Restorer, state: SavedState, options: OpenStateOptions & Abortable): Promise<readonly RestoredItem[]> {
  const { rows } = state
  if (rows === undefined || rows.length === 0) return []
  return send(api, { ...emptied(state), rows }, 'list', { ...options, isUnfinished: true })
}

/** A damaged row, or a member that lacks its table, must not keep the pins from being restored. The second attempt reports the error. */
function leaveRowsForLater(error: unknown): readonly RestoredItem[] {
  if (isFault(error, 'invalid') || isFault(error, 'older_peers')) return []
  throw error
}

/** A restore can take days, so the operator learns before the first pin that it may be better to begin again. */
function postponedSettingsNotes(rows: readonly RestoredItem[]): readonly string[] {
  const settings = rows.find(row => row.table === 'config' && isPostponed(row))
  return settings ? [`Pins are placed without the saved settings. Their row ${settings.detail}.`] : []
}

function nounOf({ kind, table }: RestoredItem): Noun {
  return table === undefined ? kind : 'row'
}

function outcomeOf(items: readonly RestoredItem[], { isTrial, notes }: OpenStateOptions & { notes: readonly string[] }): StateOutcome {
  const summary = (label: string, status: RestoredItem['status']) => {
    const kinds = Map.groupBy(
      items.filter(item => item.status === status),
      nounOf
    )
    return kinds.size === 0 ? [] : [`${label}: ${countsOf(Object.fromEntries([...kinds].map(([kind, { length }]) => [kind, length])))}.`]
  }
  const details = items.filter(({ detail }) => detail !== '').map(item => `The ${nouns[nounOf(item)]} ${item.name} ${item.detail}.`)
  return {
    lines: [...summary(isTrial ? 'Would restore' : 'Restored', 'restored'), ...summary('Already there', 'present'), ...details, ...notes],
    outcomes: items.map(restoredItemJson.write),
    isWhole: items.every(({ status }) => status !== 'conflict')
  }
}

function countsOf(counts: Partial<Record<Noun, number>>): string {
  return Object.entries(counts)
    .map(([kind, count]) => counted(count, nouns[kind as Noun]))
    .join(', ')
}
