/**
 * The calls of the typed client: `ClusterApi` over the REST API of a flotilla peer or, for the calls that it has, of ipfs-cluster. It throws
 * the fault that the peer threw. It runs in Node.js (`client.ts`) and in browsers (`browser.ts`).
 */

import {
  backupReportJson,
  type RestoredItem,
  type RestoreStateOptions,
  restoredItemJson,
  type SavedPage,
  type SavedState,
  type SaveStateOptions,
  savedPageJson,
  savedStateJson
} from '../api/backup.ts'
import { type BalanceOptions, type BalancePlan, balancePlanJson, lastBalanceJson } from '../api/balance.ts'
import type { OfOwner, ReadOptions } from '../api/call-options.ts'
import type { ClusterApi } from '../api/cluster-api.ts'
import type {
  CollectOptions,
  EventsOptions,
  FollowOptions,
  InviteOptions,
  PinCall,
  RepositoriesOptions,
  RequestCall,
  StatusesOptions
} from '../api/core.ts'
import {
  type CallerRights,
  type ChangedToken,
  type CustomerRemoval,
  callerJson,
  changedTokenJson,
  customerRemovalJson,
  type ListedToken,
  type MadeToken,
  newTokenJson,
  type RemovedToken,
  type RotatedToken,
  type RotateOptions,
  removedTokenJson,
  rotatedTokenJson,
  type TokenEdit,
  type TokenOptions,
  tokenJson
} from '../api/customers.ts'
import { type Change, type FeedOptions, type FeedPage, pagesFromJson, writeFeedOptions } from '../api/feed.ts'
import { type CopiesOutside, outsideCopiesJson, type Publication, type PublishOptions, publicationJson } from '../api/followers.ts'
import { type AddedFile, type AddOptions, addedFileJson, writeAddOptions } from '../api/json/add.ts'
import { balanceStatusJson } from '../api/json/balance-status.ts'
import { blockCidsJson, blockFindingJson, missingBlockJson, refusedBlocksJson, wantedBlocksJson } from '../api/json/blocks.ts'
import { outcomeJson, requestedChangeToJson } from '../api/json/changes.ts'
import { indexHeader } from '../api/json/fault.ts'
import type { Codec, Json } from '../api/json/fields.ts'
import { importProgressJson } from '../api/json/import.ts'
import { invitationJson, newInvitationJson } from '../api/json/invitations.ts'
import { type Alert, alertJson, type ConnectionGraph, eventJson, graphJson, type Metric, metricJson } from '../api/json/monitoring.ts'
import { durationText, queryOf, writeImportOptions, writePinFilter, writePinOptions } from '../api/json/options.ts'
import { overviewJson } from '../api/json/overview.ts'
import { peerInfoJson, versionJson } from '../api/json/peers.ts'
import { pinJson, pinProgressJson, pinStatusJson, resolvedJson } from '../api/json/pins.ts'
import { placementJson, planJson } from '../api/json/placement.ts'
import { activityJson } from '../api/json/problems.ts'
import { collectedJson, repositorySizeJson } from '../api/json/repositories.ts'
import { requestJson } from '../api/json/requests.ts'
import { secretStatusJson } from '../api/json/secret.ts'
import { shortageJson } from '../api/json/shortage.ts'
import { list, texts } from '../api/json/values.ts'
import {
  checkedNameJson,
  type ImportNameOptions,
  type Name,
  type NameEdit,
  type NameKey,
  type NameProgress,
  nameJson,
  nameKeyJson,
  nameProgressJson,
  type SetNameOptions,
  type TrackNameOptions,
  writeNameOptions
} from '../api/names.ts'
import { type PinPage, pagesOf } from '../api/pin-page.ts'
import { pinsPageJson, writePinQuery } from '../api/search.ts'
import { type DenyPreview, type DenyRule, denyPreviewJson, denyRuleJson, type ListedDenyRule, listedDenyRuleJson } from '../api/takedown.ts'
import {
  hasFilter,
  purgedJson,
  purgeJson,
  type RestoreOptions,
  type RestoreOutcome,
  restoreJson,
  restoreOutcomeJson,
  type TrashedRequest,
  type TrashFilter,
  type TrashQuery,
  trashedJson,
  trashQueryJson
} from '../api/trash.ts'
import type { Block, FoundBlock, KuboOfPeer, MissingBlock, ReadBlocksOptions, WantedBlock } from '../blocks/types.ts'
import { ClusterError, invalid, isFault } from '../errors.ts'
import { exportBytes } from '../pin-files/lines.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import { utf8Bytes } from '../text/bytes.ts'
import { isPath } from '../text/codec.ts'
import { formatTime } from '../text/time.ts'
import type {
  ActivitySlot,
  BackupReport,
  BalanceStatus,
  ChangeOutcome,
  Cid,
  ClusterEvent,
  ImportOptions,
  ImportProgress,
  IpfsPath,
  ListedInvitation,
  MachineDuty,
  MadeInvitation,
  Overview,
  OwnedRequest,
  PeerId,
  PeerInfo,
  Pin,
  PinFilter,
  PinOptions,
  PinPlacement,
  PinProgress,
  PinQuery,
  PinStatus,
  PinsPage,
  PlannedPeer,
  SecretStatus,
  Shortage,
  StateExport,
  WishedChange
} from '../types.ts'
import { blockStreamType, decodeBlocks, encodeBlocks } from './block-stream.ts'
import type { Call, HttpCalls } from './calls.ts'
import { type Deployed, type DeployOptions, deploy } from './deploy.ts'
import { type FeedNews, resumingFeed } from './resuming-feed.ts'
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

export interface UploadOptions extends AddOptions, Abortable {
  readonly onProgress?: ((progress: UploadProgress) => void) | undefined
}

export class ClientCalls implements ClusterApi, AsyncDisposable {
  readonly #calls: HttpCalls

  constructor(calls: HttpCalls) {
    this.#calls = calls
  }

  async id(options: Abortable = {}): Promise<PeerInfo> {
    return this.#calls.document('/id', options, peerInfoJson)
  }

  async version(options: Abortable = {}): Promise<string> {
    return this.#calls.document('/version', options, versionJson)
  }

  peers(options: Abortable = {}): AsyncIterable<PeerInfo> {
    return this.#calls.lines('/peers', options, peerInfoJson)
  }

  async removePeer(peer: PeerId, { force, signal }: { force?: boolean | undefined } & Abortable = {}): Promise<void> {
    await this.#calls.perform(`/peers/${peer}`, { method: 'DELETE', query: queryOf({ force }), isLong: true, signal })
  }

  async setDuty(peer: PeerId, duty: MachineDuty, { forMs, signal }: { forMs?: number | undefined } & Abortable = {}): Promise<void> {
    const query = queryOf({ duty, 'for-ms': forMs })
    await this.#calls.perform(`/peers/${peer}/duty`, { method: 'POST', query, signal })
  }

  async plan({ drained, signal }: { drained?: PeerId | undefined } & Abortable = {}): Promise<readonly PlannedPeer[]> {
    return this.#calls.document('/peers/plan', { query: queryOf({ drained }), isLong: true, signal }, planJson)
  }

  async planBalance({ includesOlder, signal }: BalanceOptions & Abortable = {}): Promise<BalancePlan> {
    const query = queryOf({ 'include-older': includesOlder })
    return this.#calls.document('/balance/plan', { query, isRecent: true, isLong: true, signal }, balancePlanJson)
  }

  async startBalance({ includesOlder, signal }: BalanceOptions & Abortable = {}): Promise<BalanceStatus> {
    const query = queryOf({ 'include-older': includesOlder })
    return this.#calls.document('/balance', { method: 'POST', query, isRecent: true, isLong: true, signal }, balanceStatusJson)
  }

  async stopBalance({ signal }: Abortable = {}): Promise<void> {
    await this.#calls.perform('/balance', { method: 'DELETE', isRecent: true, signal })
  }

  async balance({ signal }: Abortable = {}): Promise<BalanceStatus | null> {
    return this.#calls.document('/balance', { isRecent: true, signal }, lastBalanceJson)
  }

  async leave({ force, signal }: { force?: boolean | undefined } & Abortable = {}): Promise<void> {
    await this.#calls.perform('/peers/self', { method: 'DELETE', query: queryOf({ force }), isLong: true, signal })
  }

  async invite({ forMs, peer, withLine, signal }: InviteOptions & Abortable = {}): Promise<MadeInvitation> {
    const query = queryOf({ for: durationText(forMs), peer, line: withLine })
    return this.#calls.document('/invitations', { method: 'POST', query, isRecent: true, signal }, newInvitationJson)
  }

  async invitations(options: Abortable = {}): Promise<readonly ListedInvitation[]> {
    return this.#calls.document('/invitations', { ...options, isRecent: true }, list(invitationJson))
  }

  async revokeInvitation(id: string, { signal }: Abortable = {}): Promise<void> {
    await this.#calls.perform(`/invitations/${encodeURIComponent(id)}`, { method: 'DELETE', isRecent: true, signal })
  }

  async addToken(name: string, { signal, ...options }: TokenOptions & Abortable = {}): Promise<MadeToken> {
    const { may, prefix, forMs, pinsMax, bytesMax, copiesMax } = options
    const query = queryOf({
      may,
      prefix,
      for: durationText(forMs),
      'max-pins': pinsMax,
      'max-bytes': bytesMax,
      'max-copies': copiesMax,
      name
    })
    const made = await this.#calls.document('/tokens', { method: 'POST', query, isRecent: true, signal }, newTokenJson)
    // COMPAT(0.2.0): such a peer ignores the option. Nobody has seen the secret yet.
    if (copiesMax === undefined || made.copiesMax === copiesMax) return made
    await this.removeToken(name, { signal })
    throw new ClusterError({ code: 'older_peers' }, 'the peer has a version that cannot limit the copies of a token: upgrade it')
  }

  /** The identity and the rights of this client; for a token also its limits and usage. */
  async caller(options: Abortable = {}): Promise<CallerRights> {
    return this.#calls.document('/caller', { ...options, isRecent: true }, callerJson)
  }

  async tokens(options: Abortable = {}): Promise<readonly ListedToken[]> {
    return this.#calls.document('/tokens', { ...options, isRecent: true }, list(tokenJson))
  }

  async token(name: string, options: Abortable = {}): Promise<ListedToken> {
    return this.#calls.document(`/tokens/${encodeURIComponent(name)}`, { ...options, isRecent: true }, tokenJson)
  }

  async changeToken(name: string, { signal, ...edit }: TokenEdit & Abortable): Promise<ChangedToken> {
    const { may, forMs, pinsMax, bytesMax, copiesMax, endsGrace } = edit
    const limits = { for: forMs === null ? null : durationText(forMs), 'max-pins': pinsMax, 'max-bytes': bytesMax, 'max-copies': copiesMax }
    const given = Object.entries(limits).map(([key, value]) => [key, value === null ? 'unlimited' : value])
    const call: Call = {
      method: 'POST',
      query: queryOf({ may, ...Object.fromEntries(given), 'end-grace': endsGrace }),
      isRecent: true,
      signal
    }
    return this.#calls.document(`/tokens/${encodeURIComponent(name)}`, call, changedTokenJson)
  }

  async rotateToken(name: string, { graceMs, signal }: RotateOptions & Abortable = {}): Promise<RotatedToken> {
    const call: Call = { method: 'POST', query: queryOf({ grace: durationText(graceMs) }), isRecent: true, signal }
    return this.#calls.document(`/tokens/${encodeURIComponent(name)}/rotate`, call, rotatedTokenJson)
  }

  removeCustomer(name: string, { isTrial, signal }: { isTrial?: boolean | undefined } & Abortable = {}): AsyncIterable<CustomerRemoval> {
    const call: Call = { method: isTrial ? 'GET' : 'DELETE', isRecent: true, isLong: true, mayPause: true, isLast: isDone, signal }
    return this.#calls.lines(`/customers/${encodeURIComponent(name)}${isTrial ? '/removal' : ''}`, call, customerRemovalJson)
  }

  async removeToken(name: string, { signal }: Abortable = {}): Promise<RemovedToken> {
    const call: Call = { method: 'DELETE', isRecent: true, signal }
    return this.#calls.document(`/tokens/${encodeURIComponent(name)}`, call, removedTokenJson)
  }

  async publish(name: string, { prefix, metadata, hasNames, addresses, signal }: PublishOptions & Abortable = {}): Promise<Publication> {
    const query = queryOf({ prefix, metadata: metadata && JSON.stringify(metadata), names: hasNames, addresses })
    const call: Call = { method: 'POST', query, isRecent: true, signal }
    return this.#calls.document(`/publications/${encodeURIComponent(name)}`, call, publicationJson)
  }

  async publications(options: Abortable = {}): Promise<readonly Publication[]> {
    return this.#calls.document('/publications', { ...options, isRecent: true }, list(publicationJson))
  }

  async unpublish(name: string, { signal }: Abortable = {}): Promise<void> {
    await this.#calls.perform(`/publications/${encodeURIComponent(name)}`, { method: 'DELETE', isRecent: true, signal })
  }

  async outsideCopies(cid: Cid, options: Abortable = {}): Promise<CopiesOutside | null> {
    return this.#calls.document(`/publications/copies/${cid}`, { ...options, isRecent: true }, outsideCopiesJson)
  }

  answerFollower(): ReturnType<ClusterApi['answerFollower']> {
    throw invalid('followers are answered at the port of the gateway: ask there')
  }

  /** With `request`, it changes that request, which keeps the options that are not given; `expireAt: null` removes its expiry. */
  async pin(target: Cid | IpfsPath, { signal, ...options }: PinOptions & RequestChoice & Abortable = {}): Promise<Pin> {
    // Callers that use this class as a `ClusterApi` may pass all options of a `PinCall`.
    const { request, version, existing }: PinCall = options
    refuseLocal(options, ['isUploaded', 'uploadBegan', 'isQuiet', 'timestamp', 'replaces', 'service', 'staging', 'rollBackTo'])
    if (request === undefined) refuseLocal({ existing: existing === 'renew', version }, ['existing', 'version'])
    const call: Call = { method: 'POST', query: writePinOptions(options), isRepeatable: true, signal }
    if (request === undefined) return this.#calls.document(`/pins${pathOf(target)}`, call, pinJson)
    if (options.pinUpdate) throw invalid('an update cannot change one request: leave out pinUpdate or request')
    if (version !== undefined) call.query?.set('version', `${version}`)
    if (options.name === '') call.query?.set('name', '')
    if (options.expireAt === null && options.expireInMs === undefined) call.query?.set('expire-at', formatTime(null))
    return this.#calls.document(requestsPath(target, request), { ...call, isRecent: true }, pinJson)
  }

  async unpin(target: Cid | IpfsPath, options: RequestChoice & Owner & Abortable = {}): Promise<Pin> {
    refuseLocal(options, ['isRollback'])
    const { request, owner, version, signal } = options
    const query = queryOf({ version, owner: owner === undefined ? undefined : checkedName(owner, 'owner') })
    const call: Call = { method: 'DELETE', query, signal, ...(!isPath(target) && { cid: target }) }
    if (request === undefined && owner === undefined) return this.#calls.document(`/pins${pathOf(target)}`, call, pinJson)
    return this.#calls.document(requestsPath(target, request), { ...call, isRecent: true }, pinJson)
  }

  async *changePins(
    changes: AsyncIterable<WishedChange>,
    options: { key?: string | undefined } & Owner & Abortable = {}
  ): AsyncIterable<ChangeOutcome> {
    refuseLocal(options)
    const { key, owner, signal } = options
    const path = owner === undefined ? '/pins/changes' : `/owners/${encodeURIComponent(checkedName(owner, 'owner'))}/changes`
    const headers = key === undefined ? {} : { 'idempotency-key': key }
    yield* this.#calls.send(path, bytesOfChanges(changes), { headers, isRecent: true, isLong: true, signal }, outcomeJson)
  }

  async requests(cid: Cid, options: ReadOptions = {}): Promise<readonly OwnedRequest[]> {
    refuseLocal(options)
    const { consistency, signal } = options
    return this.#calls.document(requestsPath(cid), { query: queryOf({ consistency }), isRecent: true, signal }, list(requestJson))
  }

  /** The requests for those of `cids` that are pinned. Much faster than {@link requests} for each. */
  async *requestsFor(cids: readonly Cid[], { consistency, signal }: ReadOptions = {}): AsyncIterable<OwnedRequest> {
    for (let at = 0; at < cids.length; at += cidsMax) {
      const query = queryOf({ cids: cids.slice(at, at + cidsMax), consistency })
      yield* this.#calls.lines('/requests', { query, isRecent: true, signal }, requestJson)
    }
  }

  async *trash({ consistency, signal, ...filter }: TrashQuery & Owner & ReadOptions = {}): AsyncIterable<TrashedRequest> {
    refuseLocal(filter)
    const json = trashQueryJson.write({ ...filter, namePrefix: filter.namePrefix || undefined, cursor: filter.cursor || undefined })
    const call = { query: queryOf({ consistency }), isRecent: true, isLong: true, mayPause: true, signal }
    const query = new URLSearchParams(call.query)
    for (const [name, value] of Object.entries(json)) query.set(name.replace('_', '-'), `${value}`)
    // A `GET` can fail over to another peer, but its query cannot express every list.
    const isShort = `${query}`.length <= queryBytesMax && filter.cids?.length !== 0 && filter.entries === undefined
    yield* isShort
      ? this.#calls.lines('/trash', { ...call, query }, trashedJson)
      : this.#calls.send('/trash/search', bytesOfJson(json), call, trashedJson)
  }

  restoreTrash({ signal, ...options }: RestoreOptions & Owner & Abortable = {}): AsyncIterable<RestoreOutcome> {
    return this.#changeTrash('/trash/restore', { options, body: restoreJson, signal }, restoreOutcomeJson)
  }

  async *emptyTrash({ signal, ...options }: TrashFilter & Owner & Abortable = {}): AsyncIterable<number> {
    // Mostly an unset variable.
    if (Object.keys(options).some(name => name in purgeJson.fields) && Object.values(options).every(value => value === undefined))
      throw invalid('every filter is undefined: give one a value, or pass no filter to empty the whole trash')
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
    yield* this.#calls.send(path, bytesOfJson(json), { isRecent: true, isLong: true, mayPause: true, signal }, answer)
  }

  previewDeny(cid: Cid, { waitMs, signal }: { readonly waitMs?: number | undefined } & Abortable = {}): AsyncIterable<DenyPreview> {
    const query = queryOf({ 'search-timeout': waitMs === undefined ? undefined : `${Math.round(waitMs)}ms` })
    return this.#calls.lines(`/deny/${cid}/preview`, { query, isRecent: true, isLast: isDone, signal }, denyPreviewJson)
  }

  async deny(cid: Cid, { reason, signal }: { readonly reason: string } & Abortable): Promise<DenyRule> {
    const call: Call = { method: 'POST', body: bytesOfJson({ reason }), isRecent: true, signal }
    return this.#calls.document(`/deny/${cid}`, call, denyRuleJson)
  }

  denyRules({ cid, signal }: { readonly cid?: Cid | undefined } & Abortable = {}): AsyncIterable<ListedDenyRule> {
    return this.#calls.lines('/deny', { query: queryOf({ cid }), isRecent: true, signal }, listedDenyRuleJson)
  }

  async removeDenyRule(cid: Cid, { signal }: Abortable = {}): Promise<void> {
    await this.#calls.perform(`/deny/${cid}`, { method: 'DELETE', isRecent: true, signal })
  }

  saveState({ prefix, withKeys, signal }: SaveStateOptions & Abortable = {}): AsyncIterable<SavedPage> {
    const call: Call = { query: queryOf({ prefix, keys: withKeys }), isRecent: true, isLast: isDone, signal }
    return this.#calls.lines('/backup/state', call, savedPageJson)
  }

  async restoreState(page: SavedState, { signal, ...options }: RestoreStateOptions & Abortable = {}): Promise<readonly RestoredItem[]> {
    const query = queryOf({ 'dry-run': options.isTrial, removed: options.withRemoved, completes: options.completes })
    const call: Call = { method: 'POST', query, body: bytesOfJson(savedStateJson.write(page)), isRecent: true, isLong: true, signal }
    return this.#calls.document('/backup/state', call, list(restoredItemJson))
  }

  readBlocks(wanted: readonly WantedBlock[], { ahead, isUnverified, signal }: ReadBlocksOptions = {}): AsyncIterable<Block | MissingBlock> {
    const call: Call = {
      method: 'POST',
      body: bytesOfJson(wantedBlocksJson.write(wanted)),
      query: queryOf({ ahead, unverified: isUnverified }),
      isRecent: true,
      signal
    }
    return this.#calls.decoded('/blocks/read', call, chunks => decodeBlocks(chunks, missingBlockJson))
  }

  findBlocks(cids: readonly Cid[], { peer, signal }: KuboOfPeer = {}): AsyncIterable<FoundBlock | MissingBlock> {
    const call: Call = { method: 'POST', body: bytesOfJson(blockCidsJson.write(cids)), query: queryOf({ peer }), isRecent: true, signal }
    return this.#calls.lines('/blocks/find', call, blockFindingJson)
  }

  async writeBlocks(blocks: readonly Block[], { peer, signal }: KuboOfPeer = {}): Promise<readonly MissingBlock[]> {
    const body = encodeBlocks(blocks, missingBlockJson)
    const call: Call = { method: 'POST', body, type: blockStreamType, query: queryOf({ peer }), isRecent: true, signal }
    return this.#calls.document('/blocks/write', call, refusedBlocksJson)
  }

  async reportBackup(report: BackupReport, { signal }: Abortable = {}): Promise<void> {
    await this.#calls.perform('/backup/report', {
      method: 'POST',
      body: bytesOfJson(backupReportJson.write(report)),
      isRecent: true,
      signal
    })
  }

  async expectBackups(withinMs: number | null, { signal }: Abortable = {}): Promise<void> {
    const query = queryOf({ within: withinMs === null ? 'never' : durationText(withinMs) })
    await this.#calls.perform('/backup/expectation', { method: 'POST', query, isRecent: true, isRepeatable: true, signal })
  }

  async resolve(path: IpfsPath, { signal }: Abortable = {}): Promise<Cid> {
    return this.#calls.document('/resolve', { query: queryOf({ path }), isRecent: true, signal }, resolvedJson)
  }

  names({ withRemoved, consistency, signal }: { readonly withRemoved?: boolean | undefined } & ReadOptions = {}): AsyncIterable<Name> {
    return this.#calls.lines('/names', { query: queryOf({ removed: withRemoved, consistency }), isRecent: true, signal }, nameJson)
  }

  async name(name: string, { consistency, signal }: ReadOptions = {}): Promise<Name | null> {
    const call = { query: writeNameOptions(name, {}, { consistency }), isRecent: true, isLast: () => true, signal }
    let found: Name | null = null
    for await (found of this.#calls.lines('/names', call, nameJson));
    return found
  }

  async checkName(name: string, { signal, ...options }: SetNameOptions & Abortable = {}): Promise<Name | null> {
    const call: Call = { ...nameCall(writeNameOptions(name, { ...options, staging: undefined }), signal), isRepeatable: true }
    return this.#calls.document('/names/check', call, checkedNameJson)
  }

  setName(name: string, target: Cid | IpfsPath, { signal, ...options }: SetNameOptions & Abortable = {}): AsyncIterable<NameProgress> {
    const call: Call = { ...nameCall(writeNameOptions(name, options, { target }), signal), isLast: isDone }
    return this.#calls.lines('/names/set', call, nameProgressJson)
  }

  async rollBackName(name: string, { to, signal }: { readonly to?: number | undefined } & Abortable = {}): Promise<Name> {
    return this.#calls.document('/names/rollback', nameCall(writeNameOptions(name, {}, { to }), signal), nameJson).catch(error => {
      // Unlike other calls, this one must not simply be repeated: it would go back by one more version.
      if (to !== undefined || !isFault(error, 'outcome_unknown')) throw error
      throw new ClusterError(error.fault, `it is not known whether ${name} was rolled back: see its history first`, { cause: error })
    })
  }

  async changeName(name: string, { withoutDomains, signal, ...settings }: NameEdit & Abortable): Promise<Name> {
    const query = writeNameOptions(name, settings, { 'remove-domains': withoutDomains })
    return this.#calls.document('/names/edit', { ...nameCall(query, signal), isRepeatable: true }, nameJson)
  }

  async removeName(name: string, { forgetsKey, signal }: { readonly forgetsKey?: boolean | undefined } & Abortable = {}): Promise<Name> {
    const query = writeNameOptions(name, {}, { 'delete-key': forgetsKey })
    return this.#calls.document('/names', { ...nameCall(query, signal), method: 'DELETE' }, nameJson)
  }

  /** @param key the file of `ipfs key export` */
  async importName(label: string, key: NameKey | Uint8Array, { signal, ...options }: ImportNameOptions & Abortable = {}): Promise<Name> {
    const body = (async function* () {
      yield key instanceof Uint8Array ? key : key.reveal()
    })()
    const call: Call = { ...nameCall(writeNameOptions(label, options), signal), body, type: 'application/octet-stream' }
    return this.#calls.document('/names/import', call, nameJson)
  }

  async exportName(name: string, { signal }: Abortable = {}): Promise<NameKey> {
    return this.#calls.document('/names/export', { ...nameCall(writeNameOptions(name, {}), signal), isRepeatable: true }, nameKeyJson)
  }

  async trackName(label: string, source: IpfsPath, { bytesMax, signal, ...settings }: TrackNameOptions & Abortable = {}): Promise<Name> {
    const query = writeNameOptions(label, settings, { source, 'max-bytes': bytesMax })
    return this.#calls.document('/names/track', { ...nameCall(query, signal), isRepeatable: true }, nameJson)
  }

  /**
   * Uploads files as a site, waits for the minimum of copies, and then switches the name to it. A missing name is created.
   *
   * @param files all that is published, with paths below the top of the site, such as `index.html`
   * @throws ClusterError as {@link setName} and {@link add}. The name is then unchanged, unless the code is `outcome_unknown`
   */
  async deploy(name: string, files: Iterable<FileToAdd>, options: DeployOptions = {}): Promise<Deployed> {
    // Kubo needs the files of a folder in a row.
    const sorted = [...files].sort((one, other) => (one.path < other.path ? -1 : 1))
    if (sorted.length === 0) throw invalid('the site has no files: build it first, or choose another folder')
    const onProgress = (sent: UploadProgress) => options.onProgress?.({ step: 'upload', ...sent })
    const upload = async (staged: UploadOptions) => (await this.upload(sorted, { ...staged, isWrapped: true, onProgress })).at(-1)
    return deploy(this, name, { bytes: sorted.reduce((sum, { content }) => sum + content.size, 0), upload }, options)
  }

  async allocation(cid: Cid, { consistency, signal }: ReadOptions = {}): Promise<Pin> {
    return this.#calls.document(`/allocations/${cid}`, { query: queryOf({ consistency }), signal, cid }, pinJson)
  }

  allocations({ consistency, signal, ...filter }: PinFilter & ReadOptions = {}): AsyncIterable<Pin> {
    const query = writePinFilter(filter)
    if (consistency) query.set('consistency', consistency)
    const pins = this.#calls.lines('/allocations', { query, signal }, pinJson)
    return filter.owner === undefined ? pins : ofOwner(pins, filter.owner)
  }

  pinPages(options: ReadOptions = {}): AsyncIterable<PinPage> {
    return pagesOf(this.allocations(options))
  }

  async findPins({ signal, ...query }: PinQuery & Abortable = {}): Promise<PinsPage> {
    requireOwnerName(query.owner)
    const call = { query: writePinQuery(query), isRecent: true, signal }
    const { shortage, cid, owner, ...page } = await this.#calls.document('/pins/page', call, pinsPageJson)
    // COMPAT(0.2.0): such a peer ignores these three filters. This check and their echo in the page go after the next release.
    if (owner !== query.owner) throw ownerIgnored()
    if ((!query.shortage || shortage === query.shortage) && (!query.cid || cid === query.cid)) return page
    throw new ClusterError({ code: 'older_peers' }, 'the peer has a version that cannot choose pins by shortage or by CID: upgrade it')
  }

  async explain(cid: Cid, { signal }: Abortable = {}): Promise<PinPlacement> {
    return this.#calls.document(`/pins/${cid}/placement`, { signal, cid }, placementJson)
  }

  requested(): ReturnType<ClusterApi['requested']> {
    throw invalid('requests are listed by the pinning service API: ask its port')
  }

  async status(cid: Cid, { local, consistency, signal }: { local?: boolean | undefined } & ReadOptions = {}): Promise<PinStatus> {
    return this.#calls.document(`/pins/${cid}`, { query: queryOf({ local, consistency }), signal }, pinStatusJson)
  }

  async *statuses({ filter, cids, local, consistency, signal }: StatusesOptions = {}): AsyncIterable<PinStatus> {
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

  async recover(cid: Cid, { local, signal }: { local?: boolean | undefined } & Abortable = {}): Promise<PinStatus> {
    const call: Call = { method: 'POST', query: queryOf({ local }), isRepeatable: true, signal }
    return this.#calls.document(`/pins/${cid}/recover`, call, pinStatusJson)
  }

  async cancel(cid: Cid, { local, signal }: { local?: boolean | undefined } & Abortable = {}): Promise<PinStatus> {
    const call: Call = { method: 'DELETE', query: queryOf({ local }), isRepeatable: true, signal }
    return this.#calls.document(`/pins/${cid}/operation`, call, pinStatusJson)
  }

  recoverAll({ local, signal }: { local?: boolean | undefined } & Abortable = {}): AsyncIterable<PinStatus> {
    return this.#calls.lines('/pins/recover', { method: 'POST', query: queryOf({ local }), signal }, pinStatusJson)
  }

  follow(cid: Cid, { until, signal }: FollowOptions = {}): AsyncIterable<PinProgress> {
    return this.#calls.lines(
      `/pins/${cid}/progress`,
      { query: queryOf({ until }), isRecent: true, isLast: isDone, signal, cid },
      pinProgressJson
    )
  }

  events({ follow, limit, before, signal }: EventsOptions = {}): AsyncIterable<ClusterEvent> {
    return this.#calls.lines('/events', { query: queryOf({ follow, limit, before }), signal }, eventJson)
  }

  /** The feed of one peer, until its connection ends. {@link changes} reconnects by itself. */
  feed({ signal, ...options }: FeedOptions = {}): AsyncIterable<FeedPage> {
    const call = { query: writeFeedOptions(options), isRecent: true, isLast: () => true, signal }
    return pagesFromJson(this.#calls.lines('/changes', call, { read: line => line }))
  }

  /**
   * The changes in the cluster, until the caller leaves the loop. If the peer dies, the feed resumes at the next address without a gap.
   * Where that cannot be guaranteed, an item of the kind `reset` says which lists to read again. The first item is also a `reset`.
   */
  changes(options: FeedOptions = {}): AsyncIterable<Change | FeedNews> {
    return resumingFeed(rest => this.feed(rest), options)
  }

  repositories({ which, sizeOnly, limitMs, signal }: RepositoriesOptions = {}): ReturnType<ClusterApi['repositories']> {
    const query = queryOf({ which, 'size-only': sizeOnly, 'limit-ms': limitMs })
    return this.#calls.lines('/ipfs/repositories', { query, signal }, repositorySizeJson)
  }

  collectGarbage({ which, signal }: CollectOptions = {}): ReturnType<ClusterApi['collectGarbage']> {
    return this.#calls.lines('/ipfs/garbage', { method: 'POST', query: queryOf({ which }), signal }, collectedJson)
  }

  async exportState({ consistency, signal }: ReadOptions = {}): Promise<StateExport> {
    const call = { query: queryOf({ consistency }), signal }
    const reply = await this.#calls.request('/state/export', call)
    return { index: Number(reply.headers[indexHeader] ?? 0), pins: this.#calls.linesOf(reply, call, pinJson) }
  }

  importPins(pins: AsyncIterable<Pin>, options: ImportOptions & Abortable = {}): AsyncIterable<ImportProgress> {
    return this.importBytes(exportBytes(pins), options)
  }

  /** As {@link importPins}, from the bytes of an export. The peer alone parses them. */
  importBytes(bytes: AsyncIterable<Uint8Array>, { signal, ...options }: ImportOptions & Abortable = {}): AsyncIterable<ImportProgress> {
    // A separate route, because a peer of an earlier version would ignore an option and import the pins.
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
   * Adds files as {@link add} does, and reports how much has been sent. Files of a folder that was chosen in a browser keep their paths.
   *
   * @returns all files and folders; the pinned ones come last
   */
  async upload(files: Iterable<File | FileToAdd>, { onProgress, signal, ...options }: UploadOptions = {}): Promise<readonly AddedFile[]> {
    const form = new FormData()
    for (const file of files) {
      const { path, content } = 'content' in file ? file : { path: relativePathOf(file), content: file }
      // Kubo decodes the names.
      form.append('file', content, encodeURIComponent(path))
    }
    const call = { query: writeAddOptions(options), isLast: isRoot(options), signal }
    const added: AddedFile[] = []
    for await (const file of this.#calls.upload(form, { path: '/add', call, onProgress }, addedFileJson)) added.push(file)
    return added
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

  async secretStatus(options: Abortable = {}): Promise<SecretStatus> {
    return this.#calls.document('/secret/status', options, secretStatusJson)
  }

  async replaceSecret({ keepOld, signal }: { keepOld?: boolean | undefined } & Abortable = {}): Promise<SecretStatus> {
    const query = queryOf({ 'keep-old': keepOld })
    return this.#calls.document('/secret/replace', { method: 'POST', query, signal }, secretStatusJson)
  }

  async endOldSecret({ signal }: Abortable = {}): Promise<SecretStatus> {
    return this.#calls.document('/secret/end-old', { method: 'POST', signal }, secretStatusJson)
  }

  async shortage(options: Abortable = {}): Promise<Shortage | null> {
    return this.#calls.document('/health/pins', options, shortageJson)
  }

  async activity(options: Abortable = {}): Promise<readonly ActivitySlot[]> {
    return this.#calls.document('/health/activity', options, activityJson)
  }

  async overview(options: Abortable = {}): Promise<Overview> {
    return this.#calls.document('/health/overview', options, overviewJson)
  }

  /** Closes the connections. Running calls fail. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#calls[Symbol.asyncDispose]()
  }
}

function nameCall(query: URLSearchParams, signal: AbortSignal | undefined): Call {
  return { method: 'POST', query, isRecent: true, signal }
}

async function* bytesOfChanges(changes: AsyncIterable<WishedChange>): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const change of changes) yield utf8Bytes(`${JSON.stringify(requestedChangeToJson(change))}\n`)
}

async function* bytesOfJson(json: Json): AsyncGenerator<Uint8Array, void, undefined> {
  yield utf8Bytes(JSON.stringify(json))
}

/** Refuses options that HTTP does not carry. Without them, the call would do something else than was asked. */
function refuseLocal(options: object, names: readonly string[] = []): void {
  const given = ['scope', 'seenCreated', ...names].find(name => ![undefined, false].includes(Reflect.get(options, name)))
  if (given !== undefined) throw invalid(`${given} is for programs in the process of a peer: leave it out`)
}

function requestsPath(target: Cid | IpfsPath, request?: string): string {
  if (isPath(target)) throw invalid('a request or an owner needs the CID of the pin, not a path')
  return `/pins/${target}/requests${request === undefined ? '' : `/${encodeURIComponent(checkedName(request, 'request'))}`}`
}

/** A browser or a proxy resolves dots in a path, and the call would reach the route for all requests. */
function checkedName(name: string, option: string): string {
  if (/^\.{0,2}$/.test(name)) throw invalid(`"${name}" is no ${option}: give one, or leave the option out`)
  return name
}

/** `/<cid>`, or the path with every segment escaped. */
function pathOf(target: Cid | IpfsPath): string {
  return isPath(target) ? target.split('/').map(encodeURIComponent).join('/') : `/${target}`
}

/** ipfs-cluster sends trailers only if an upload has failed, and then no root. */
function isRoot({ isWrapped }: AddOptions): (file: AddedFile) => boolean {
  return ({ name }) => (isWrapped ? name === '' : !name.includes('/'))
}

function relativePathOf(file: File): string {
  const { webkitRelativePath = '' } = file as { readonly webkitRelativePath?: string }
  return webkitRelativePath || file.name
}

function isDone({ done }: { readonly done: boolean }): boolean {
  return done
}

/** COMPAT(0.2.0): such a peer ignores the owner and lists all pins, none of which says what has matched. */
async function* ofOwner(pins: AsyncIterable<Pin>, owner: string): AsyncGenerator<Pin, void, undefined> {
  requireOwnerName(owner)
  for await (const pin of pins) {
    if (pin.matched === undefined) throw ownerIgnored()
    yield pin
  }
}

/** An empty name mostly comes from an unset variable, and would select all pins. */
function requireOwnerName(owner: string | undefined): void {
  if (owner === '') throw invalid('the owner is empty: expected the name of a token with a prefix')
}

function ownerIgnored(): ClusterError {
  return new ClusterError({ code: 'older_peers' }, 'the peer has a version that cannot choose pins by owner: upgrade it')
}
