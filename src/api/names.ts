/**
 * Names that the cluster keeps: a label, an IPNS key, domains, and versions, each of which is a pin request. Times are Unix milliseconds.
 * docs/reference/names.md has the rules.
 */

import { type ClusterError, invalid, refused, tryParse } from '../errors.ts'
import { stagedKeyPrefix } from '../pin-requests.ts'
import { Secret } from '../secret.ts'
import { latin1Bytes } from '../text/bytes.ts'
import { isPath } from '../text/codec.ts'
import { parseTarget } from '../text/ipfs-path.ts'
import type { Cid, IpfsPath, PinProgress } from '../types.ts'
import type { ReadOptions, Scoped, Signed } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, describeFields, doc, serverOnly } from './descriptions.ts'
import { type Codec, field, object, onlyField, optional } from './json/fields.ts'
import { pinProgressJson } from './json/pins.ts'
import { choice, cid, count, flag, integer, list, nullable, orEmpty, parsed, text, texts, time } from './json/values.ts'
import * as param from './params.ts'
import type { Right } from './rights.ts'

export interface Name {
  /** A customer's label begins with its prefix. */
  readonly label: string
  /** The IPNS name, in base 36. `null` for a tracked name, which has no key. */
  readonly id: string | null
  /** The domains are in lower case and Punycode, without a trailing dot. */
  readonly domains: readonly string[]
  /** Versions that stay pinned, the current one included. */
  readonly keep: number
  /** The newest first. */
  readonly versions: readonly NameVersion[]
  /** The number of the version that is served. `null` before the first, and for a removed name. */
  readonly current: number | null
  /** The highest sequence number that the key is known to have signed. `null`: none. */
  readonly sequence: number | null
  /** When the signed record expires. `null` if there is none. */
  readonly validUntil: number | null
  /** This is the TTL of its records. `null` means the default. */
  readonly ttlMs: number | null
  /** Copies of each new version; 0: the default of the cluster. */
  readonly replicationMin: number
  readonly replicationMax: number
  /** `null` unless it follows a name of somebody else. */
  readonly tracking: Tracking | null
  readonly createdAt: number
  readonly createdBy: string
  /** A removed name has only its key, so that setting it again gives the same IPNS name. */
  readonly removedAt: number | null
  /** Set if the name is removed, and {@link NamesApi.restoreName} can undo that. */
  readonly isRestorable?: boolean | undefined
}

export interface NameRestoration {
  readonly name: Name
  /** One sentence for each domain and each version that did not come back. */
  readonly warnings: readonly string[]
}

export interface Tracking {
  /** `/ipns/…` */
  readonly source: IpfsPath
  /** Larger versions are not pinned. */
  readonly bytesMax: number
}

/** `unpinned`: its request was removed. `denied`: its content was taken down. Only a takedown can end the current version's request. */
export const versionStates = ['pinned', 'unpinned', 'denied'] as const
export type VersionState = (typeof versionStates)[number]

export interface NameVersion {
  /** Counts from 1, and is never used twice for a name. */
  readonly number: number
  /** The pinned root. */
  readonly cid: Cid
  /** What is served below the root, such as `/docs`; usually empty. It is not percent-encoded. */
  readonly path: string
  readonly message: string
  readonly createdAt: number
  /** The user or the token; empty if the port needed neither, or if the caller may not know it. */
  readonly createdBy: string
  readonly state: VersionState
}

/** What is absent stays as it is. */
export interface NameSettings {
  readonly keep?: number | undefined
  /** Added to those that the name has. Only an administrator may add one. */
  readonly domains?: readonly string[] | undefined
  readonly replicationMin?: number | undefined
  readonly replicationMax?: number | undefined
  /** How long resolvers may cache a record. */
  readonly ttlMs?: number | undefined
}

export interface SetNameOptions extends NameSettings {
  readonly message?: string | undefined
  /** How long the new record is valid. Renewals have the default. */
  readonly lifetimeMs?: number | undefined
  /** Whether the new record also has the fields that Kubo before 0.22 needs. Default: true. */
  readonly isV1Compatible?: boolean | undefined
  /** Of the new record; it must be above {@link Name.sequence}. Default: the next. */
  readonly sequence?: number | undefined
  /** {@link Staging.id} of the upload. The call removes that request, also if it fails. */
  readonly staging?: string | undefined
  /** Fails instead of creating the name. */
  readonly mustExist?: boolean | undefined
}

export interface NameEdit extends NameSettings {
  /** Only an administrator may remove one. */
  readonly withoutDomains?: readonly string[] | undefined
}

export interface ImportNameOptions extends NameSettings {
  /** The last sequence number that the key has signed. The cluster also looks for it in the network, and takes the higher one. */
  readonly sequence?: number | undefined
}

export interface TrackNameOptions extends Omit<NameSettings, 'ttlMs'> {
  /** Default: {@link defaultTrackedBytes}, or what the name has. */
  readonly bytesMax?: number | undefined
}

/** The last item has `name`, and the others `copies`. */
export interface NameProgress {
  readonly copies: PinProgress | null
  readonly name: Name | null
  /** With `name`: `false` if the target was the current version already. */
  readonly isNewVersion: boolean
  readonly done: boolean
}

/** A private key as `ipfs key export` writes it: `libp2p-protobuf-cleartext`, or for an import also `pem-pkcs8-cleartext`. */
export type NameKey = Secret<Uint8Array>

export const defaultKeep = 5
/** A name is removed in one etcd transaction, which takes two of its 128 operations for each version. */
export const keepMax = 50
export const domainsMax = 20
/** Removed names count too, until their keys are forgotten. */
export const namesMax = 10_000
export const ownerNamesMax = 1_000
/** Characters, without the prefix of a customer. */
export const labelMax = 100
/** Bytes of a message, and of a path below the root. */
export const versionTextMax = 200
/** A file with a key, in any format. */
export const keyFileBytesMax = 16 << 10
export const defaultTrackedBytes = 10e9

export function currentVersion<Version extends { readonly number: number }>(name: {
  readonly versions: readonly Version[]
  readonly current: number | null
}): Version | undefined {
  return name.versions.find(({ number }) => number === name.current)
}

/** The value of a record, such as `/ipfs/bafy…/docs`. */
export function pathOfVersion({ cid, path }: Pick<NameVersion, 'cid' | 'path'>): string {
  return `/ipfs/${cid}${path}`
}

export function noSuchName(label: string): ClusterError {
  return refused(`there is no name ${quoted(label)}: "flotilla name ls" lists them`)
}

/** @param prefix of the owner; `label` may begin with it @throws ClusterError `invalid` */
export function requireLabel(label: string, prefix = ''): void {
  const own = label.startsWith(prefix) ? label.slice(prefix.length) : label
  if (own.length > labelMax || !/^\w[\w.-]*(\/\w[\w.-]*)*$/.test(own))
    throw invalid(`${quoted(own)} is no label for a name: use up to ${labelMax} letters, digits and . _ - /, such as books`)
  if (label === 'self') throw invalid('"self" is the key of each Kubo: choose another label')
  if (/^(k[0-9a-z]{45,}|b[a-z2-7]{50,}|(Qm|12D3Koo|16Uiu2)[1-9A-Za-z]{40,})$/.test(label))
    throw invalid(`${quoted(label)} looks like an IPNS name or a CID: choose a label such as books`)
}

/** @returns the domain as {@link Name.domains} has it @throws ClusterError `invalid` */
export function parseDomain(text: string): string {
  const host = tryParse(() => new URL(text.includes('://') ? text : `http://${text}`).hostname.replace(/\.$/, '')) ?? ''
  const isDomain = host.length <= 253 && /^((?!-)[a-z0-9-]{1,63}(?<!-)\.)+(?=[a-z])[a-z0-9-]{1,63}(?<!-)$/.test(host)
  if (!isDomain) throw invalid(`${quoted(text)} is no domain: expected one such as books.example, without a wildcard`)
  if (/[\s/\\:@?#%]/.test(text)) throw invalid(`a domain has no scheme, port or path: write ${host}`)
  return host
}

export function newStagingId(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(8)), byte => byte.toString(16).padStart(2, '0')).join('')
}

/** The id of the request. @throws ClusterError `invalid` */
export function stagingKey(id: string): string {
  if (!/^[0-9a-f]{16}$/.test(id)) throw invalid('the id of a staged upload has 16 hexadecimal digits')
  return `${stagedKeyPrefix}${id}`
}

function quoted(text: string): string {
  return JSON.stringify(text.length > 220 ? `${text.slice(0, 220)}…` : text)
}

/** Options of a call that changes a name. */
export interface NameCall extends Scoped, Signed {
  /** The caller's right, set by the cluster. Not available over HTTP. Default: `administer` */
  readonly may?: Right | undefined
}

/**
 * The calls about names. `name` is a label, which may lack the caller's prefix, or an IPNS name. Changes can fail with ClusterError
 * `invalid`, `refused`, `unauthorized`, `no_leader` and `not_ready`.
 */
export interface NamesApi {
  /** By label. @param options.withRemoved also removed names, whose keys are kept @throws ClusterError `not_ready` */
  names(options?: { readonly withRemoved?: boolean | undefined } & Scoped & ReadOptions): AsyncIterable<Name>

  /** `null` if there is none, or it was removed. @throws ClusterError `not_ready` */
  name(name: string, options?: Scoped & ReadOptions): Promise<Name | null>

  /**
   * A dry run of {@link setName} before the content exists: fails as that would for the label, the options or the caller's rights.
   * @returns the name as it is now; `null` if it would be created
   */
  checkName(name: string, options?: SetNameOptions & NameCall): Promise<Name | null>

  /**
   * Pins `target`, waits for the minimum of copies, and then makes it the current version in one agreed step. A missing name is created
   * with a new key. Nothing is changed if the call fails, or if the caller stops reading before the last item.
   *
   * @param target of a path under `/ipfs/`, the root is pinned; one under `/ipns/` is resolved once
   * @throws ClusterError also as `pin` and `follow`
   */
  setName(name: string, target: Cid | IpfsPath, options?: SetNameOptions & NameCall): AsyncIterable<NameProgress>

  /**
   * Makes a kept version the current one, with a higher sequence number. Later versions stay.
   * @param options.to its number. Default: the one before the current
   * @throws ClusterError `refused` also if that version is no longer pinned
   */
  rollBackName(name: string, options?: { readonly to?: number | undefined } & NameCall): Promise<Name>

  /** Changes domains and settings. Versions beyond a lower `keep` go into the trash. */
  changeName(name: string, options: NameEdit & NameCall): Promise<Name>

  /**
   * Stops serving a name, frees its domains, and moves its versions into the trash. Its key is kept.
   * @param options.forgetsKey also deletes the key for good, also that of a name which was removed before
   * @returns the name as it was
   */
  removeName(name: string, options?: { readonly forgetsKey?: boolean | undefined } & NameCall): Promise<Name>

  /** Creates a name with an existing key, and without a version. For a name that has this key, it raises the sequence number. */
  importName(label: string, key: NameKey, options?: ImportNameOptions & NameCall): Promise<Name>

  /** The private key, also of a removed name. Only for administrators, and for the customer who owns the name. */
  exportName(name: string, options?: NameCall): Promise<NameKey>

  /** Creates or changes a name whose versions the leader takes from `source`, which is `/ipns/…`. Returns before the first version. */
  trackName(label: string, source: IpfsPath, options?: TrackNameOptions & NameCall): Promise<Name>

  /**
   * Undoes a removal of the last 30 days. The name gets its versions back from the trash, and those of its domains that no other name has
   * taken. If the version that it served has no copy, it comes back without a current one.
   * @throws ClusterError `unauthorized` if it had domains and an administrator has removed it, unless the caller is one too
   */
  restoreName(name: string, options?: NameCall): Promise<NameRestoration>
}

// ---- JSON ----

export const nameVersionJson = object<NameVersion>({
  number: field('number', count),
  cid: field('cid', cid),
  path: field('path', text),
  message: field('message', text),
  createdAt: field('created', time),
  createdBy: field('created_by', text),
  state: field('state', choice(versionStates, 'unpinned'))
})
component(nameVersionJson, 'NameVersion', 'A version of a name.', {
  path: 'what is served below the CID; usually empty',
  state: '`unpinned` if its request was removed, `denied` if its content was taken down'
})

const trackingJson = object<Tracking>({
  source: field(
    'source',
    parsed(path => path as IpfsPath)
  ), // the peer has checked it
  bytesMax: field('max_bytes', count)
})
describeFields(trackingJson, { max_bytes: 'larger versions are not pinned' })

export const nameJson = object<Name>({
  label: field('label', text),
  id: field('id', orEmpty(text)),
  domains: field('domains', texts),
  keep: field('keep', count),
  current: field('current', nullable(count)),
  versions: field('versions', list(nameVersionJson)),
  sequence: field('sequence', nullable(count)),
  validUntil: field('valid_until', orEmpty(time)),
  ttlMs: field('ttl_ms', nullable(count)),
  replicationMin: field('replication_factor_min', integer),
  replicationMax: field('replication_factor_max', integer),
  tracking: field('tracking', nullable(trackingJson)),
  createdAt: field('created', time),
  createdBy: field('created_by', text),
  removedAt: field('removed', orEmpty(time)),
  isRestorable: optional('restorable', flag)
})
component(nameJson, 'Name', 'A name that the cluster keeps, with its versions.', {
  label: "a customer's label begins with its prefix",
  id: 'the IPNS name, in base 36; empty for a tracked name',
  keep: 'how many versions stay pinned',
  current: 'the number of the version that is served; `null` before the first',
  versions: 'the newest first',
  sequence: 'the highest number that the key is known to have signed',
  valid_until: 'when the signed record expires; empty if there is none',
  ttl_ms: '`null`: the default',
  replication_factor_min: "copies of each new version; 0: the configuration's",
  tracking: 'the name of somebody else that this one follows',
  removed: 'when it was removed; only its key is left then',
  restorable: '`true` if its removal can be undone'
})

export const nameRestorationJson = object<NameRestoration>({ name: field('name', nameJson), warnings: field('warnings', texts) })
describeFields(nameRestorationJson, { warnings: 'one for each domain and each version that did not come back' })

const nameProgressJson = object<NameProgress>({
  copies: field('copies', nullable(pinProgressJson)),
  name: field('name', nullable(nameJson)),
  isNewVersion: field('new_version', flag),
  done: field('done', flag)
})
component(nameProgressJson, 'NameProgress', 'The copies of a new version, and at last the name.', {
  new_version: '`false` if the target was the current version already'
})

const checkedNameJson = onlyField('name', nullable(nameJson))

const base64Key: Codec<NameKey> = {
  ...parsed(text => new Secret<Uint8Array>(latin1Bytes(atob(text)))),
  write: key => btoa(String.fromCharCode(...key.reveal()))
}

const nameKeyJson = onlyField('key', base64Key)

// ---- calls ----

/** A label travels in the query, because a reverse proxy may decode its slashes in a path. */
const label = param.text('name', doc('a label, or the IPNS name', { examples: ['books'] }))

/** Unlike in the options of a pin, 0 is a value: it goes back to the default. */
const copiesFormat: param.TextFormat<number> = serverOnly({
  schema: { type: 'integer', minimum: -1, maximum: 999_999_999 },
  read(given) {
    if (!/^(-1|\d{1,9})$/.test(given)) throw invalid('expected a whole number, -1 for every peer')
    return Number(given)
  }
})

const largeCountFormat = param.countFormat({ digitsMax: 16 })

const commonSettings = {
  keep: param.count('keep', doc('how many versions stay pinned', { absent: `it stays; at first ${defaultKeep}` })),
  domains: param.list('domains', parseDomain, doc('domains to add, comma-separated; only for administrators')),
  replicationMin: param.query(
    'replication-min',
    copiesFormat,
    doc("copies of each new version; -1 for every peer, 0 for the configuration's", { absent: 'unchanged' })
  ),
  replicationMax: param.query('replication-max', copiesFormat, doc('the most copies, likewise', { absent: 'unchanged' }))
}

const settings = {
  ...commonSettings,
  ttlMs: param.duration('ttl', doc('how long resolvers may cache a record', { absent: 'unchanged', examples: ['1m'] }))
}

const versionOptions = {
  ...settings,
  message: param.text('message', doc('a note on the version')),
  sequence: param.query('sequence', largeCountFormat, doc('of the new record', { absent: 'the next' })),
  lifetimeMs: param.duration('lifetime', doc('how long the new record is valid', { absent: '30 days', examples: ['720h'] })),
  mustExist: param.flag('must-exist', doc('`true`: fails instead of creating the name', { absent: '`false`' }))
}

const keyFile: param.BinaryBody<NameKey> = {
  in: 'binary',
  doc: doc('the file of `ipfs key export`'),
  limit: serverOnly({ bytesMax: keyFileBytesMax, tooLong: 'the body is too long for a key: expected the file of "ipfs key export"' }),
  read: bytes => new Secret(bytes),
  write: key => key.reveal()
}

const parseSource = serverOnly((given: string): IpfsPath => {
  const source = parseTarget(given)
  if (!isPath(source)) throw invalid('a CID never changes, expected /ipns/ with a key or a domain')
  return source
})

export const namesCalls: Declarations<NamesApi> = {
  names: { route: null, optionsAt: 0, right: 'read', customers: 'scoped' },
  name: { route: null, optionsAt: 1, right: 'read', customers: 'scoped' },
  setName: {
    route: 'POST /names/set',
    doc: doc('pins content, waits for its copies, and makes it the current version of a name', {
      id: 'set_name',
      errors: {
        409: 'the label or a domain is taken, or fewer peers than the minimum can take the pin'
      }
    }),
    right: 'pin',
    customers: 'scoped',
    isSigned: true,
    takesRight: true,
    isEndless: true,
    args: [label, param.parsed('target', parseTarget, doc('a CID, or a path such as `/ipfs/<cid>/docs`'))],
    options: { ...versionOptions, staging: param.text('staging', doc('as given to `POST /add`; that temporary request is removed')) },
    isStrict: true,
    yields: nameProgressJson,
    client: { endsWithDone: true }
  },
  checkName: {
    route: 'POST /names/check',
    doc: doc('checks whether a name could be set, and changes nothing', {
      id: 'check_name',
      errors: { 409: 'the label or a domain is taken' }
    }),
    right: 'pin',
    customers: 'scoped',
    isSigned: true,
    takesRight: true,
    args: [label],
    options: versionOptions,
    isStrict: true,
    returns: checkedNameJson,
    client: { isRepeatable: true }
  },
  rollBackName: {
    route: 'POST /names/rollback',
    doc: doc('makes a kept version the current one', {
      id: 'roll_back_name',
      errors: { 409: 'there is no such name or version, or the version is no longer pinned' }
    }),
    right: 'pin',
    customers: 'scoped',
    isSigned: true,
    args: [label],
    options: { to: param.count('to', doc('the number of a version', { absent: 'the one before the current' })) },
    isStrict: true,
    returns: nameJson
  },
  changeName: {
    route: 'POST /names/edit',
    doc: doc('changes the domains and the settings of a name', {
      id: 'change_name',
      errors: { 409: 'there is no such name, or a domain is taken' }
    }),
    right: 'pin',
    customers: 'scoped',
    isSigned: true,
    takesRight: true,
    args: [label],
    options: { ...settings, withoutDomains: param.list('remove-domains', parseDomain, doc('domains to remove; only for administrators')) },
    isStrict: true,
    returns: nameJson,
    client: { isRepeatable: true }
  },
  removeName: {
    route: 'DELETE /names',
    doc: doc('stops serving a name, and moves its versions into the trash', {
      id: 'remove_name',
      errors: { 409: 'there is no such name' }
    }),
    right: 'pin',
    customers: 'scoped',
    isSigned: true,
    takesRight: true,
    args: [label],
    options: { forgetsKey: param.flag('delete-key', doc('`true`: also deletes the key, for good', { absent: 'the key is kept' })) },
    isStrict: true,
    returns: nameJson
  },
  restoreName: {
    route: 'POST /names/restore',
    doc: doc('undoes the removal of a name', { id: 'restore_name', errors: { 409: 'there is no such removal of the last 30 days' } }),
    right: 'pin',
    customers: 'scoped',
    isSigned: true,
    takesRight: true,
    args: [label],
    isStrict: true,
    returns: nameRestorationJson
  },
  importName: {
    route: 'POST /names/import',
    doc: doc('creates a name with an existing key', {
      id: 'import_name',
      errors: { 409: 'the label or a domain is taken' }
    }),
    right: 'pin',
    customers: 'scoped',
    isSigned: true,
    takesRight: true,
    args: [label, keyFile],
    options: {
      ...settings,
      sequence: param.query('sequence', largeCountFormat, doc('the last number that the key has signed', { absent: 'it is looked up' }))
    },
    isStrict: true,
    returns: nameJson
  },
  // The method is not `GET`, so that no cache keeps the answer, and no link leads to it.
  exportName: {
    route: 'POST /names/export',
    doc: doc('gives the private key of a name to an administrator, or to the customer who owns it', {
      id: 'export_name',
      errors: { 409: 'there is no such name, or it has no key' }
    }),
    right: 'pin',
    customers: 'scoped',
    isSigned: true,
    takesRight: true,
    args: [label],
    isStrict: true,
    returns: nameKeyJson,
    client: { isRepeatable: true }
  },
  // The leader pins the versions of a tracked name, so no quota would apply to a customer.
  trackName: {
    route: 'POST /names/track',
    doc: doc('pins each new version of a name of somebody else', {
      id: 'track_name',
      errors: { 409: 'the label or a domain is taken' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [
      label,
      param.parsed('source', parseSource, doc('`/ipns/` with a key or a DNSLink domain', { examples: ['/ipns/books.example'] }))
    ],
    options: {
      ...commonSettings,
      bytesMax: param.query('max-bytes', largeCountFormat, doc('larger versions are not pinned', { absent: 'unchanged, initially 10 GB' }))
    },
    isStrict: true,
    returns: nameJson,
    client: { isRepeatable: true }
  }
}
