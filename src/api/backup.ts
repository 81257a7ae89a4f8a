/** What a backup saves beside pins and content, and what the cluster knows of its backups. docs/reference/backup-format.md has the rules. */

import { invalid } from '../errors.ts'
import { Secret } from '../secret.ts'
import { latin1Bytes } from '../text/bytes.ts'
import { type BackupReport, backupFailures } from '../types.ts'
import type { Signed, UnconfirmedOptions } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, describeFields, doc, serverOnly } from './descriptions.ts'
import { runFields } from './json/backup-status.ts'
import { type Codec, field, object, optional, wrongType } from './json/fields.ts'
import { choice, flag, list, nullable, parsed, storedText, text, textMap, texts, time, whole } from './json/values.ts'
import { type Name, type NameVersion, nameJson, nameVersionJson } from './names.ts'
import * as param from './params.ts'
import { type Right, rights } from './rights.ts'
import { type DenyRule, denyRuleJson } from './takedown.ts'

export const savedKinds = ['token', 'deny_rule', 'list', 'name'] as const
export type SavedKind = (typeof savedKinds)[number]

/** The agreed state beside the pins, or one page of it. Times are Unix milliseconds. */
export interface SavedState {
  /** Identifies the saved cluster, and then those from which it was restored. A cluster that is one of them knows what was removed since. */
  readonly origins: readonly string[]
  /** Those of the origins whose backup was restored into the saved cluster wholly, and to the end. Absent if there is none. */
  readonly continues?: readonly string[] | undefined
  readonly takenAt: number
  /** Since when the saved cluster has marked the pins that were placed by hand. Only the last page has it. STORED(0.6.0): its backups have none. */
  readonly marksSince?: number | undefined
  /** Only what belongs to this prefix was saved. Empty: everything. */
  readonly prefix: string
  readonly tokens: readonly SavedToken[]
  readonly denyRules: readonly DenyRule[]
  readonly lists: readonly SavedList[]
  readonly names: readonly SavedName[]
  /** The rows of all other tables that are saved. The field is absent if there are none. */
  readonly rows?: readonly SavedRow[] | undefined
}

export interface SavedRow {
  readonly table: string
  readonly key: string
  /** CBOR, in base64. */
  readonly value: string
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

export interface SaveStateOptions extends UnconfirmedOptions {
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
  /** It is set only for a {@link SavedRow}. The set of kinds is released, so a row has the kind `list`, with which it is completed. */
  readonly table?: string | undefined
}

export function itemOfRow({ table, key }: SavedRow): Pick<RestoredItem, 'kind' | 'name' | 'table'> {
  return { kind: 'list', name: `${table}/${key}`, table }
}

/** Whether the cluster lacks the item only because of an obstacle, so that the next restore must try it again. */
export function isPostponed({ status, detail }: RestoredItem): boolean {
  return status === 'conflict' && detail.startsWith('was left out')
}

/** Daily backups may miss one day. */
export const defaultBackupWithinMs = 2 * 86_400_000

export const backupTargetIdPattern = /^[\da-f]{8}$/

export interface ExpectBackupsOptions {
  /** Only for this target. With `null`, the cluster forgets it until its next backup. */
  readonly targetId?: string | undefined
}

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

/** What belongs to `prefix`. Deny rules, published pinsets and rows belong to the whole cluster. */
export function stateUnder(state: SavedState, prefix: string): SavedState {
  if (prefix === '') return state
  const longer = prefix.length > state.prefix.length ? prefix : state.prefix
  return {
    ...emptied({ ...state, prefix: longer }),
    ...marksOf(state),
    tokens: state.tokens.filter(token => token.prefix.startsWith(prefix)),
    names: state.names.filter(({ label }) => label.startsWith(prefix))
  }
}

/** Pages with one kind each, deny rules first. The last one is empty. */
export function* savedPages(state: SavedState): Generator<SavedPage, void, undefined> {
  for (const part of ['denyRules', 'tokens', 'names', 'rows', 'lists'] as const) {
    const items = state[part] ?? []
    for (let at = 0; at < items.length; at += savedPageMax)
      yield { ...emptied(state), [part]: items.slice(at, at + savedPageMax), done: false }
  }
  yield { ...emptied(state), ...marksOf(state), done: true }
}

export function joinedPages(first: SavedState, others: readonly SavedState[]): SavedState {
  const pages = [first, ...others]
  const rows = pages.flatMap(page => page.rows ?? [])
  return {
    ...emptied(first),
    ...marksOf(others.at(-1) ?? first),
    tokens: pages.flatMap(page => page.tokens),
    denyRules: pages.flatMap(page => page.denyRules),
    lists: pages.flatMap(page => page.lists),
    names: pages.flatMap(page => page.names),
    ...(rows.length > 0 && { rows })
  }
}

function marksOf({ marksSince }: SavedState): Pick<SavedState, 'marksSince'> {
  return marksSince === undefined ? {} : { marksSince }
}

export interface BackupApi {
  /**
   * What a backup saves beside the pins: tokens, deny rules, published pinsets and names, as of one moment. No change is missing that was
   * agreed before the call, except with `allowsUnconfirmed`. The last page has `done`.
   * @throws ClusterError `no_leader`, `not_ready`
   */
  saveState(options?: SaveStateOptions & Signed): AsyncIterable<SavedPage>

  /**
   * Adds the items of one page of {@link saveState} that the cluster lacks, and tells what became of each. It replaces and removes nothing,
   * and is idempotent. Restore published pinsets only after the pins: followers drop what a list lacks.
   * @throws ClusterError `invalid` before anything is changed; `no_leader`, `not_ready`
   */
  restoreState(page: SavedState, options?: RestoreStateOptions & Signed): Promise<readonly RestoredItem[]>

  /** Records the end of a backup for {@link overview}. A limited one is ignored. @throws ClusterError `no_leader`, `not_ready` */
  reportBackup(report: BackupReport, options?: Signed): Promise<void>

  /**
   * Sets how long the cluster waits for the end of the next backup before that is a problem. `null`: no backups are expected.
   * @throws ClusterError `invalid`; as {@link reportBackup}
   */
  expectBackups(withinMs: number | null, options?: ExpectBackupsOptions & Signed): Promise<void>
}

// ---- JSON ----

const hash = parsed(given => {
  if (!/^[0-9a-f]{64}$/.test(given)) throw invalid('expected 64 hexadecimal digits')
  return given
})

/** Base64. The error does not quote it. */
export const privateKeyJson: Codec<Secret<Uint8Array>> = {
  schema: text.schema,
  write: key => btoa(String.fromCharCode(...key.reveal())),
  read(json, name) {
    const given = text.read(json, name)
    if (given.length > 16_384 || given.length % 4 !== 0 || !/^[\w+/]+={0,2}$/.test(given) || given.includes('_'))
      throw wrongType(name, 'a key in base64')
    return new Secret(latin1Bytes(atob(given)))
  }
}

const savedTokenJson = object<SavedToken>({
  name: field('name', storedText),
  hash: field('hash', hash),
  may: field('may', choice(rights, 'read')),
  prefix: field('prefix', storedText),
  expireAt: field('expires', nullable(time)),
  pinsMax: field('max_pins', nullable(whole)),
  bytesMax: field('max_bytes', nullable(whole)),
  copiesMax: optional('max_copies', whole),
  createdAt: field('created', time),
  createdBy: field('created_by', storedText),
  previous: optional('previous', object<NonNullable<SavedToken['previous']>>({ hash: field('hash', hash), until: field('until', time) }))
})
component(savedTokenJson, 'SavedToken', 'A token in a backup.', {
  hash: 'SHA-256 of its secret',
  previous: 'the secret before the last rotation, and the end of its grace period'
})

const signerJson = object<SavedSigner>({
  ipns: field('ipns', text),
  sequence: field('sequence', nullable(whole)),
  key: optional('key', privateKeyJson)
})

const savedListJson = object<SavedList>({
  name: field('name', storedText),
  prefix: field('prefix', storedText),
  metadata: field('metadata', textMap),
  hasNames: field('names', flag),
  addresses: field('addresses', texts),
  createdAt: field('created', time),
  createdBy: field('created_by', storedText),
  ...signerJson.fields
})
component(savedListJson, 'SavedList', 'A published pinset in a backup.', {
  sequence: 'that of its last record',
  key: 'its private key in base64, only if asked for; without it a restore makes a new one'
})

const { id: _id, validUntil: _validUntil, ...nameFields } = nameJson.fields
const { state: _state, ...versionFields } = nameVersionJson.fields

const savedNameJson = object<SavedName>({
  ...nameFields,
  versions: field('versions', list(object<SavedName['versions'][number]>(versionFields))),
  lastNumber: field('last_number', whole),
  ...signerJson.fields
})
component(savedNameJson, 'SavedName', 'A name in a backup.', {
  ipns: 'empty for a tracked name',
  last_number: 'that of the newest version that there ever was',
  key: 'as for a published pinset'
})

const savedRowJson = object<SavedRow>({ table: field('table', storedText), key: field('key', storedText), value: field('value', text) })

export const savedStateJson = object<SavedState>({
  origins: field('origins', list(storedText)),
  continues: optional('continues', list(storedText)),
  takenAt: field('taken', time),
  marksSince: optional('marks_since', time),
  prefix: field('prefix', storedText),
  tokens: field('tokens', list(savedTokenJson)),
  denyRules: field('deny_rules', list(denyRuleJson)),
  lists: field('lists', list(savedListJson)),
  names: field('names', list(savedNameJson)),
  rows: optional('rows', list(savedRowJson))
})
component(savedStateJson, 'SavedState', 'The agreed state beside the pins, or one page of it.', {
  origins: 'identifies the saved cluster, and those from which it was restored',
  marks_since: 'only in the last page: later pins are marked if they were placed by hand. Restore it before the pins',
  prefix: 'only what belongs to it was saved',
  rows: 'rows of other agreed tables; a value is CBOR in base64'
})

const savedPageJson = object<SavedPage>({ ...savedStateJson.fields, done: field('done', flag) })
describeFields(savedPageJson, { done: 'the last page' })

export const restoredItemJson = object<RestoredItem>({
  kind: field('kind', choice(savedKinds, 'name')),
  name: field('name', text),
  status: field('status', choice(restoredStatuses, 'conflict')),
  detail: field('detail', text),
  table: optional('table', text)
})
component(restoredItemJson, 'RestoredItem', 'What became of one item of a saved state.', {
  status:
    '`present`: the cluster has it; `superseded`: it was changed or removed on purpose since; `conflict`: it could not be restored as it was',
  detail: 'what differs from the backup, and the way on',
  table: 'only for one of `rows`, whose kind is `list`'
})

const backupReportJson = object<BackupReport>({
  scope: field('scope', choice(['whole', 'limited'], 'limited')),
  ...runFields,
  targetId: optional('target_id', text),
  command: optional('command', choice(['check', 'prune'], 'check')),
  failure: optional('failure', choice(backupFailures, 'failed')),
  damagedSnapshots: optional('damaged_snapshots', whole),
  heldSnapshots: optional('held_snapshots', whole)
})
component(backupReportJson, 'BackupReport', 'How a backup has ended.', {
  scope: '`limited`: only a part of the cluster was saved, and the run counts as no backup',
  missing_pins: 'pins whose content was not saved',
  target: '`folder`, or `s3://` and the bucket',
  target_id: 'eight hexadecimal digits; with it, the cluster follows this target by itself',
  command: 'absent for `create`; otherwise `scope` is `limited`',
  held_snapshots: 'kept only because many pins went after them'
})

// ---- calls ----

const pageLimit = serverOnly({ bytesMax: 8 << 20, tooLong: 'the body is too long: send one page at a time', isSecret: true })
const reportLimit = serverOnly({ bytesMax: 4 << 10, tooLong: 'the body is too long for the report of a backup' })

const within: param.QueryParam<number | null> = {
  ...param.query('within', param.nullAs('never', param.durationFormat), doc('a duration such as `192h`, or `never`', { absent: '`48h`' })),
  fallback: defaultBackupWithinMs
}

const parseKind = serverOnly((given: string): SavedKind => {
  const kind = savedKinds.find(known => known === given)
  if (kind === undefined) throw invalid(`expected ${savedKinds.join(', ')}`)
  return kind
})

export const backupCalls: Declarations<BackupApi> = {
  saveState: {
    route: 'GET /backup/state',
    doc: doc('exports tokens, deny rules, published pinsets and names, in pages', { id: 'save_state' }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    isEndless: true,
    options: {
      prefix: param.text('prefix', doc('only the tokens and the names under it', { absent: 'everything' })),
      withKeys: param.flag('keys', doc('includes the private keys, not encrypted', { absent: '`false`' })),
      allowsUnconfirmed: param.unconfirmed
    },
    isStrict: true,
    yields: savedPageJson,
    isUncached: true,
    client: { endsWithDone: true }
  },
  restoreState: {
    route: 'POST /backup/state',
    doc: doc('imports one such page, and takes nothing away', {
      id: 'restore_state',
      errors: { 409: 'others have kept changing the same record' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [param.jsonBody(savedStateJson, pageLimit, doc('a page of `GET /backup/state`'))],
    options: {
      isTrial: param.flag('dry-run', doc('only tells what would happen', { absent: '`false`' })),
      withRemoved: param.flag('removed', doc('also brings back what was removed from this cluster', { absent: '`false`' })),
      completes: param.list(
        'completes',
        parseKind,
        doc('the kinds of item that this page completes. If such an item is missing later, it counts as removed', { absent: 'none' })
      )
    },
    isStrict: true,
    returns: list(restoredItemJson),
    client: { isLong: true }
  },
  // With a lower right, a stolen token could hide that backups have stopped.
  reportBackup: {
    route: 'POST /backup/report',
    doc: doc('tells the cluster how a backup has ended', {
      id: 'report_backup',
      errors: { 409: 'others have kept changing the same record' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [param.jsonBody(backupReportJson, reportLimit, doc('the run that has just ended'))],
    isStrict: true
  },
  expectBackups: {
    route: 'POST /backup/expectation',
    doc: doc('sets how long the cluster waits for a backup before it warns', {
      id: 'expect_backups',
      errors: { 409: 'the target is unknown, or others have kept changing the same record' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [within],
    options: { targetId: param.text('target', doc('the id of one target; `never` forgets it', { absent: 'all targets' })) },
    isStrict: true,
    client: { isRepeatable: true }
  }
}
