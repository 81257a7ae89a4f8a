/**
 * The calls of the typed client: `ClusterApi` over the REST API of a flotilla peer or, for the calls that it has, of ipfs-cluster. It throws
 * the fault that the peer threw. It runs in Node.js (`node-client.ts`) and in browsers (`../browser.ts`).
 *
 * Regular calls are inherited. This file has the irregular ones, a few checks around regular ones, and methods that `ClusterApi` lacks.
 */

import type { OfOwner, ReadOptions, UnconfirmedOptions } from '../api/call-options.ts'
import type { ClusterApi } from '../api/cluster-api.ts'
import { type CopyLevel, followOptionsOf } from '../api/copy-levels.ts'
import type { PinCall, RequestCall, StatusesOptions, UnpinCall } from '../api/core.ts'
import { type CallerRights, type CustomerRemoval, callerJson, customerRemovalJson } from '../api/customers.ts'
import { type Change, type FeedOptions, type FeedPage, pagesFromJson, writeFeedOptions } from '../api/feed.ts'
import { type AddedFile, type AddOptions, addedFileJson, writeAddOptions } from '../api/json/add.ts'
import { missingBlockJson, refusedBlocksJson, wantedBlocksJson } from '../api/json/blocks.ts'
import { outcomeJson, requestedChangeToJson } from '../api/json/changes.ts'
import { indexHeader } from '../api/json/fault.ts'
import type { Codec } from '../api/json/fields.ts'
import { importProgressJson } from '../api/json/import.ts'
import { type Alert, alertJson, type ConnectionGraph, graphJson, type Metric, metricJson } from '../api/json/monitoring.ts'
import { queryOf, writeImportOptions, writePinFilter, writePinOptions } from '../api/json/options.ts'
import { pinJson, pinStatusJson, resolvedJson } from '../api/json/pins.ts'
import { requestJson } from '../api/json/requests.ts'
import { list, texts } from '../api/json/values.ts'
import { type ImportNameOptions, type Name, type NameKey, nameJson } from '../api/names.ts'
import { type PinPage, pagesOf } from '../api/pin-page.ts'
import { pinsPageJson, writePinQuery } from '../api/search.ts'
import {
  hasFilter,
  purgedJson,
  purgeJson,
  type RestoreOptions,
  type RestoreOutcome,
  requireSelection,
  restoreJson,
  restoreOutcomeJson,
  type TrashedRequest,
  type TrashFilter,
  type TrashQuery,
  trashedJson,
  trashQueryJson,
  type WholeTrash
} from '../api/trash.ts'
import type { Block, KuboOfPeer, MissingBlock, ReadBlocksOptions, WantedBlock } from '../blocks/types.ts'
import { ClusterError, invalid, isFault } from '../errors.ts'
import { exportBytes } from '../pin-files/lines.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import { Secret } from '../secret.ts'
import { refusePasswords } from '../sites/passwords.ts'
import { utf8Bytes } from '../text/bytes.ts'
import { isPath, parseCid } from '../text/codec.ts'
import { formatTime } from '../text/time.ts'
import type {
  ChangeOutcome,
  Cid,
  ImportOptions,
  ImportProgress,
  IpfsPath,
  MachineDuty,
  OwnedRequest,
  PeerId,
  Pin,
  PinFilter,
  PinOptions,
  PinProgress,
  PinQuery,
  PinStatus,
  PinsPage,
  StateExport,
  WishedChange
} from '../types.ts'
import { blockStreamType, decodeBlocks, encodeBlocks } from './block-stream.ts'
import type { Call, HttpCalls } from './calls.ts'
import { bytesOfJson, DeclaredClient, isDone } from './declared-client.ts'
import { type Deployed, type DeployOptions, deploy } from './deploy.ts'
import { blobOf, type CidInput, type Content, type ContentStream, formOf, isContent, isStream, unnamed, withCidText } from './inputs.ts'
import { type FeedNews, resumingFeed } from './resuming-feed.ts'
import { isLeftOut } from './site-files.ts'
import type { UploadProgress } from './transport.ts'

/** CIDs in one request, so that its head fits into the 4 KiB that a peer accepts. */
const cidsMax = 40
const queryBytesMax = 2_048

type RequestChoice = Pick<RequestCall, 'request' | 'version'>
type Owner = Pick<OfOwner, 'owner'>

/** A file for {@link ClientCalls.upload}, with a relative path such as `site/index.html`. */
export interface FileToAdd {
  readonly path: string
  readonly content: Blob
}

/** As {@link FileToAdd}, with content in any form but a stream. */
export interface NamedContent {
  readonly path: string
  readonly content: Content
}

/** The pinned file or folder of an upload. */
export interface Uploaded extends AddedFile {
  readonly cid: Cid
}

export interface WaitOptions extends Abortable {
  /** The pin's minimum of copies, also those of every holder that is available, or those of all holders. Default: as {@link ClientCalls.follow}. */
  readonly until?: CopyLevel | undefined
  readonly onProgress?: ((progress: PinProgress) => void) | undefined
}

export interface UploadOptions extends AddOptions, Abortable {
  readonly onProgress?: ((progress: UploadProgress) => void) | undefined
}

/** Uploads only what a version of the name lacks. @returns the root, or `undefined` if all files have to be sent */
type UploadChanges = (name: Name | null, files: readonly FileToAdd[], options: UploadOptions) => Promise<AddedFile | undefined>

export class ClientCalls extends DeclaredClient implements AsyncDisposable {
  readonly #calls: HttpCalls
  readonly #uploadChanges: UploadChanges | undefined

  /** @param uploadChanges browsers have none */
  constructor(calls: HttpCalls, uploadChanges?: UploadChanges) {
    super(calls)
    this.#calls = calls
    this.#uploadChanges = uploadChanges
  }

  override async setDuty(
    peer: PeerId,
    duty: MachineDuty,
    { forMs, signal }: { forMs?: number | undefined } & Abortable = {}
  ): Promise<void> {
    const query = queryOf({ duty, 'for-ms': forMs })
    await this.#calls.perform(`/peers/${peer}/duty`, { method: 'POST', query, signal })
  }

  /** The identity and the rights of this client; for a token also its limits and usage. */
  async caller(options: Abortable = {}): Promise<CallerRights> {
    return this.#calls.document('/caller', options, callerJson)
  }

  override removeCustomer(
    name: string,
    { isTrial, signal }: { isTrial?: boolean | undefined } & Abortable = {}
  ): AsyncIterable<CustomerRemoval> {
    const call: Call = { method: isTrial ? 'GET' : 'DELETE', isLong: true, mayPause: true, isLast: isDone, signal }
    return this.#calls.lines(`/customers/${encodeURIComponent(name)}${isTrial ? '/removal' : ''}`, call, customerRemovalJson)
  }

  override answerFollower(): ReturnType<ClusterApi['answerFollower']> {
    throw invalid('followers are answered at the port of the gateway: ask there')
  }

  /** With `request`, it changes that request, which keeps the options that are not given; `expireAt: null` removes its expiry. */
  override async pin(
    input: CidInput,
    { signal, ...options }: PinOptions & RequestChoice & Pick<PinCall, 'existing'> & Abortable = {}
  ): Promise<Pin> {
    const target = withCidText(input)
    // Callers that use this class as a `ClusterApi` may pass all options of a `PinCall`.
    const { request, version, existing }: PinCall = options
    refuseLocal(options, [
      'isUploaded',
      'isUnchecked',
      'isComplete',
      'isQuiet',
      'timestamp',
      'replaces',
      'service',
      'staging',
      'rollBackTo'
    ])
    if (request === undefined) refuseLocal({ existing: existing === 'renew', version }, ['existing', 'version'])
    const call: Call = { method: 'POST', query: writePinOptions(options), isRepeatable: true, signal }
    if (existing === 'keep') call.query?.set('existing', existing)
    if (request === undefined) return this.#calls.document(`/pins${pathOf(target)}`, call, pinJson)
    if (options.pinUpdate) throw invalid('an update cannot change one request: leave out pinUpdate or request')
    if (version !== undefined) call.query?.set('version', `${version}`)
    if (options.name === '') call.query?.set('name', '')
    if (options.expireAt === null && options.expireInMs === undefined) call.query?.set('expire-at', formatTime(null))
    return this.#calls.document(requestsPath(target, request), call, pinJson)
  }

  override async unpin(input: CidInput, options: RequestChoice & Owner & Pick<UnpinCall, 'isAll'> & Abortable = {}): Promise<Pin> {
    const target = withCidText(input)
    refuseLocal(options, ['isRollback'])
    const { request, owner, isAll, version, signal } = options
    const query = queryOf({ version, all: isAll || undefined, owner: owner === undefined ? undefined : checkedName(owner, 'owner') })
    const call: Call = { method: 'DELETE', query, signal }
    if (request !== undefined || owner !== undefined) return this.#calls.document(requestsPath(target, request), call, pinJson)
    return this.#calls.document(`/pins${pathOf(target)}`, { ...call, ...(!isPath(target) && { cid: target }) }, pinJson)
  }

  override async *changePins(
    changes: AsyncIterable<WishedChange>,
    options: { key?: string | undefined } & Owner & Abortable = {}
  ): AsyncIterable<ChangeOutcome> {
    refuseLocal(options)
    const { key, owner, signal } = options
    const path = owner === undefined ? '/pins/changes' : `/owners/${encodeURIComponent(checkedName(owner, 'owner'))}/changes`
    const headers = key === undefined ? {} : { 'idempotency-key': key }
    yield* this.#calls.send(path, bytesOfChanges(changes), { headers, isLong: true, signal }, outcomeJson)
  }

  override async requests(cid: CidInput, options: ReadOptions = {}): Promise<readonly OwnedRequest[]> {
    refuseLocal(options)
    return super.requests(withCidText(cid), options)
  }

  /** The requests for those of `cids` that are pinned. Much faster than {@link requests} for each. */
  async *requestsFor(cids: readonly CidInput[], { consistency, signal }: ReadOptions = {}): AsyncIterable<OwnedRequest> {
    for (let at = 0; at < cids.length; at += cidsMax) {
      const query = queryOf({ cids: cids.slice(at, at + cidsMax).map(String), consistency })
      yield* this.#calls.lines('/requests', { query, signal }, requestJson)
    }
  }

  override async *trash({ consistency, signal, ...filter }: TrashQuery & Owner & ReadOptions = {}): AsyncIterable<TrashedRequest> {
    refuseLocal(filter)
    const json = trashQueryJson.write({ ...filter, namePrefix: filter.namePrefix || undefined, cursor: filter.cursor || undefined })
    const call = { query: queryOf({ consistency }), isLong: true, mayPause: true, signal }
    const query = new URLSearchParams(call.query)
    for (const [name, value] of Object.entries(json)) query.set(name.replace('_', '-'), `${value}`)
    // A `GET` can fail over to another peer, but its query cannot express every list.
    const isShort = `${query}`.length <= queryBytesMax && filter.cids?.length !== 0 && filter.entries === undefined
    yield* isShort
      ? this.#calls.lines('/trash', { ...call, query }, trashedJson)
      : this.#calls.send('/trash/search', bytesOfJson(json), call, trashedJson)
  }

  override restoreTrash({ signal, ...options }: RestoreOptions & Owner & Abortable = {}): AsyncIterable<RestoreOutcome> {
    return this.#changeTrash('/trash/restore', { options, body: restoreJson, signal }, restoreOutcomeJson)
  }

  override async *emptyTrash({ signal, ...options }: TrashFilter & Owner & WholeTrash & Abortable = {}): AsyncIterable<number> {
    requireSelection(options)
    yield* this.#changeTrash('/trash/empty', { options, body: purgeJson, signal }, purgedJson)
  }

  async *#changeTrash<T>(
    path: string,
    { options, body, signal }: { readonly options: TrashFilter; readonly body: typeof purgeJson } & Abortable,
    answer: Codec<T>
  ): AsyncIterable<T> {
    refuseLocal(options)
    // In a program without types, a filter that is misspelled or null would select the whole trash.
    for (const [name, value] of Object.entries(options)) {
      if (value === null) throw invalid(`${name} is null: give it a value, or leave it out`)
      if (value !== undefined && !(name in body.fields) && name !== 'author') throw invalid(`${name} is no option of this call`)
    }
    const json = body.write({ ...options, isAll: hasFilter(options) ? undefined : true })
    yield* this.#calls.send(path, bytesOfJson(json), { isLong: true, mayPause: true, signal }, answer)
  }

  override readBlocks(
    wanted: readonly WantedBlock[],
    { ahead, isUnverified, signal }: ReadBlocksOptions = {}
  ): AsyncIterable<Block | MissingBlock> {
    const call: Call = {
      method: 'POST',
      body: bytesOfJson(wantedBlocksJson.write(wanted)),
      query: queryOf({ ahead, unverified: isUnverified }),
      signal
    }
    return this.#calls.decoded('/blocks/read', call, chunks => decodeBlocks(chunks, missingBlockJson))
  }

  override async writeBlocks(blocks: readonly Block[], { peer, signal }: KuboOfPeer = {}): Promise<readonly MissingBlock[]> {
    const body = encodeBlocks(blocks, missingBlockJson)
    const call: Call = { method: 'POST', body, type: blockStreamType, query: queryOf({ peer }), signal }
    return this.#calls.document('/blocks/write', call, refusedBlocksJson)
  }

  override async resolve(path: IpfsPath, { signal }: Abortable = {}): Promise<Cid> {
    return this.#calls.document('/resolve', { query: queryOf({ path }), signal }, resolvedJson)
  }

  override names({
    withRemoved,
    consistency,
    signal
  }: { readonly withRemoved?: boolean | undefined } & ReadOptions = {}): AsyncIterable<Name> {
    return this.#calls.lines('/names', { query: queryOf({ removed: withRemoved, consistency }), signal }, nameJson)
  }

  override async name(name: string, { consistency, signal }: ReadOptions = {}): Promise<Name | null> {
    const query = queryOf({ consistency })
    // An empty name is sent too, because without one the peer would list all names.
    query.set('name', name)
    const call = { query, isLast: () => true, signal }
    let found: Name | null = null
    for await (found of this.#calls.lines('/names', call, nameJson));
    return found
  }

  override async rollBackName(name: string, { to, signal }: { readonly to?: number | undefined } & Abortable = {}): Promise<Name> {
    return super.rollBackName(name, { to, signal }).catch(error => {
      // Unlike other calls, this one must not simply be repeated: it would go back by one more version.
      if (to !== undefined || !isFault(error, 'outcome_unknown')) throw error
      throw new ClusterError(error.fault, `it is not known whether ${name} was rolled back: see its history first`, { cause: error })
    })
  }

  /** @param key the file of `ipfs key export` */
  override async importName(label: string, key: NameKey | Uint8Array, options?: ImportNameOptions & Abortable): Promise<Name> {
    return super.importName(label, key instanceof Uint8Array ? new Secret(key) : key, options)
  }

  /**
   * Uploads files as a site, waits for the minimum of copies, and then switches the name to it. A missing name is created.
   * In Node.js, only what has changed is sent. A password in `_headers` is refused as `invalid`.
   *
   * @param files all that is published, with paths below the top of the site, such as `index.html`
   * @throws ClusterError as {@link setName} and {@link add}. The name is then unchanged, unless the code is `outcome_unknown`
   */
  async deploy(name: string, files: Iterable<FileToAdd>, options: DeployOptions = {}): Promise<Deployed> {
    const isPublished = ({ path }: FileToAdd) => !path.split('/').some(part => isLeftOut(part, { hidden: true }))
    // Kubo needs the files of a folder in a row.
    const sorted = [...files].filter(isPublished).sort((one, other) => (one.path < other.path ? -1 : 1))
    if (sorted.length === 0) throw invalid('the site has no files: build it first, or choose another folder')
    await refusePasswords(sorted, async ({ content }) => new Uint8Array(await content.arrayBuffer()))
    const onProgress = (sent: UploadProgress) => options.onProgress?.({ step: 'upload', ...sent })
    const upload = async (staged: UploadOptions, before: Name | null) => {
      const call = { ...staged, isWrapped: true, onProgress }
      return (await this.#uploadChanges?.(before, sorted, call)) ?? (await this.upload(sorted, call)).at(-1)
    }
    return deploy(this, name, { bytes: sorted.reduce((sum, { content }) => sum + content.size, 0), upload }, options)
  }

  override async *allocations({ consistency, signal, ...filter }: PinFilter & ReadOptions = {}): AsyncIterable<Pin> {
    requireOwnerName(filter.owner)
    const query = writePinFilter(filter)
    if (consistency) query.set('consistency', consistency)
    yield* this.#calls.lines('/allocations', { query, signal }, pinJson)
  }

  override pinPages(options: ReadOptions = {}): AsyncIterable<PinPage> {
    return pagesOf(this.allocations(options))
  }

  override async findPins({ signal, ...query }: PinQuery & Abortable = {}): Promise<PinsPage> {
    requireOwnerName(query.owner)
    return this.#calls.document('/pins/page', { query: writePinQuery(query), signal }, pinsPageJson)
  }

  override requested(): ReturnType<ClusterApi['requested']> {
    throw invalid('requests are listed by the pinning service API: ask its port')
  }

  override async *statuses({
    filter,
    cids,
    local,
    consistency,
    signal
  }: Omit<StatusesOptions, 'cids'> & { readonly cids?: readonly CidInput[] | undefined } = {}): AsyncIterable<PinStatus> {
    const common = { local, consistency }
    if (cids === undefined) {
      yield* this.#calls.lines('/pins', { query: queryOf({ ...common, filter }), signal }, pinStatusJson)
      return
    }
    for (let at = 0; at < cids.length; at += cidsMax) {
      const some = cids.slice(at, at + cidsMax).join(',')
      yield* this.#calls.lines('/pins', { query: queryOf({ ...common, cids: some }), signal }, pinStatusJson)
    }
  }

  /** The feed of one peer, until its connection ends. {@link changes} reconnects by itself. */
  override feed({ signal, ...options }: FeedOptions = {}): AsyncIterable<FeedPage> {
    const call = { query: writeFeedOptions(options), isLast: () => true, signal }
    return pagesFromJson(this.#calls.lines('/changes', call, { read: line => line }))
  }

  /**
   * The changes in the cluster, until the caller leaves the loop. If the peer dies, the feed resumes at the next address without a gap.
   * Where that cannot be guaranteed, an item of the kind `reset` says which lists to read again. The first item is also a `reset`.
   */
  changes(options: FeedOptions = {}): AsyncIterable<Change | FeedNews> {
    return resumingFeed(rest => this.feed(rest), options)
  }

  override async exportState({ consistency, allowsUnconfirmed, signal }: ReadOptions & UnconfirmedOptions = {}): Promise<StateExport> {
    const call = { query: queryOf({ consistency, unconfirmed: allowsUnconfirmed }), signal }
    const reply = await this.#calls.request('/state/export', call)
    return { index: Number(reply.headers[indexHeader] ?? 0), pins: this.#calls.linesOf(reply, call, pinJson) }
  }

  override importPins(pins: AsyncIterable<Pin>, options: ImportOptions & Abortable = {}): AsyncIterable<ImportProgress> {
    return this.importBytes(exportBytes(pins), options)
  }

  /** As {@link importPins}, from the bytes of an export. The peer alone parses them. */
  importBytes(bytes: AsyncIterable<Uint8Array>, { signal, ...options }: ImportOptions & Abortable = {}): AsyncIterable<ImportProgress> {
    const path = options.isTrial ? '/state/import/trial' : '/state/import'
    return this.#calls.send(path, bytes, { query: writeImportOptions(options), isLast: isDone, signal }, importProgressJson)
  }

  /**
   * Adds files to the Kubo of the answering peer, and pins them in the cluster, all or none. Each file and folder is an item; the pinned
   * ones come last, when the pins are agreed.
   *
   * @param form a multipart form as `ipfs add` sends it; an error that it throws ends the upload
   * @param options.type the content type of the form, with its boundary
   */
  add(form: AsyncIterable<Uint8Array>, { type, signal, ...options }: AddOptions & { readonly type: string } & Abortable) {
    const call = { query: writeAddOptions(options), type, isLong: true, mayPause: true, isLast: isRoot(options), signal }
    return this.#calls.send<AddedFile>('/add', form, call, addedFileJson)
  }

  /**
   * Adds content as {@link add} does, and reports how much has been sent, unless it is a stream.
   * Files of a folder that was chosen in a browser keep their paths.
   *
   * @returns for a list, all files and folders, of which the pinned ones come last; otherwise the pinned item
   */
  upload(content: Content | ContentStream, options?: UploadOptions): Promise<Uploaded>
  upload(files: Iterable<File | NamedContent>, options?: UploadOptions): Promise<readonly AddedFile[]>
  async upload(
    given: Content | ContentStream | Iterable<File | NamedContent>,
    options: UploadOptions = {}
  ): Promise<Uploaded | readonly AddedFile[]> {
    if (isContent(given)) {
      const path = given instanceof File ? given.name : unnamed
      return rootOf(await this.#uploadFiles([{ path, content: given }], options))
    }
    if (!isStream(given)) return this.#uploadFiles(given, options)
    const { onProgress: _, ...rest } = options
    // Pages without HTTPS have no `randomUUID`.
    const boundary = crypto.getRandomValues(new Uint32Array(4)).join('-')
    return rootOf(await Array.fromAsync(this.add(formOf(given, boundary), { ...rest, type: `multipart/form-data; boundary=${boundary}` })))
  }

  async #uploadFiles(
    files: Iterable<File | NamedContent>,
    { onProgress, signal, ...options }: UploadOptions
  ): Promise<readonly AddedFile[]> {
    if (typeof files?.[Symbol.iterator] !== 'function') throw invalid('an upload is a string, bytes, a Blob, a stream or a list of files')
    const form = new FormData()
    for (const file of files) {
      const { path, content } = 'content' in file ? file : { path: relativePathOf(file), content: file }
      // Kubo decodes the names.
      form.append('file', blobOf(content), encodeURIComponent(path))
    }
    const call = { query: writeAddOptions(options), isLast: isRoot(options), signal }
    return Array.fromAsync(this.#calls.upload(form, { path: '/add', call, onProgress }, addedFileJson))
  }

  /** Waits until a pin has its copies. @returns the last progress @throws ClusterError as {@link follow} */
  async waitForCopies(cid: CidInput, { until, onProgress, signal }: WaitOptions = {}): Promise<PinProgress> {
    for await (const progress of this.follow(cid, { ...(until && followOptionsOf(until)), signal })) {
      onProgress?.(progress)
      if (progress.done) return progress
    }
    throw new ClusterError({ code: 'peer_unreachable', peer: null }, `the wait for ${cid} ended before it had its copies`)
  }

  /** Names for {@link metrics}. */
  async metricNames(options: Abortable = {}): Promise<readonly string[]> {
    return this.#calls.document('/monitor/metrics', options, texts)
  }

  /** The values of one metric from all members; empty if no member has it. */
  async metrics(name: string, options: Abortable = {}): Promise<readonly Metric[]> {
    return this.#calls.document(`/monitor/metrics/${encodeURIComponent(name)}`, options, list(metricJson))
  }

  async alerts(options: Abortable = {}): Promise<readonly Alert[]> {
    return this.#calls.document('/health/alerts', options, list(alertJson))
  }

  async graph(options: Abortable = {}): Promise<ConnectionGraph> {
    return this.#calls.document('/health/graph', options, graphJson)
  }

  /** Closes the connections. Running calls fail. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#calls[Symbol.asyncDispose]()
  }
}

async function* bytesOfChanges(changes: AsyncIterable<WishedChange>): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const change of changes) yield utf8Bytes(`${JSON.stringify(requestedChangeToJson(change))}\n`)
}

/** Refuses options that HTTP does not carry. Without them, the call would do something else than was asked. */
function refuseLocal(options: object, names: readonly string[] = []): void {
  const given = ['scope', 'seenCreated', ...names].find(name => ![undefined, false].includes(Reflect.get(options, name)))
  if (given !== undefined) throw invalid(`${given} is for programs in the process of a peer: leave it out`)
}

function requestsPath(target: Cid | IpfsPath, request?: string): string {
  if (isPath(target)) throw invalid('a request or an owner needs the CID of the pin, not a path')
  return `/pins${pathOf(target)}/requests${request === undefined ? '' : `/${encodeURIComponent(checkedName(request, 'request'))}`}`
}

/** A browser or a proxy resolves dots in a path, and the call would reach the route for all requests. */
function checkedName(name: string, option: string): string {
  if (/^\.{0,2}$/.test(name)) throw invalid(`"${name}" is no ${option}: give one, or leave the option out`)
  return name
}

/** `/<cid>`, or the path with every segment escaped. */
function pathOf(target: Cid | IpfsPath): string {
  return isPath(target) ? target.split('/').map(encodeURIComponent).join('/') : `/${parseCid(target)}`
}

/** ipfs-cluster sends trailers only if an upload has failed, and then no root. */
function isRoot({ isWrapped }: AddOptions): (file: AddedFile) => boolean {
  return ({ name, cid }) => cid !== null && (isWrapped ? name === '' : !name.includes('/'))
}

function rootOf(added: readonly AddedFile[]): Uploaded {
  return added.findLast(({ cid }) => cid !== null) as Uploaded // An answer without a root is refused as incomplete.
}

function relativePathOf(file: File): string {
  const { webkitRelativePath = '' } = file as { readonly webkitRelativePath?: string }
  return webkitRelativePath || file.name
}

/** An empty name mostly comes from an unset variable, and would select all pins. */
function requireOwnerName(owner: string | undefined): void {
  if (owner === '') throw invalid('the owner is empty: expected the name of a token with a prefix')
}
