/**
 * The calls about names. Each change reads the name, decides, signs, and has the row agreed together with the requests of its versions. If
 * another change came first, it starts again.
 *
 * New content is first pinned by a staged request, which expires. So a call that dies at any moment leaves either the old version or the new.
 */

import type { Scoped, Signed, Staging } from '../../../src/api/call-options.ts'
import type { AgreedPin, PinCall } from '../../../src/api/core.ts'
import { underPrefix } from '../../../src/api/customers.ts'
import {
  currentVersion,
  defaultTrackedBytes,
  type ImportNameOptions,
  type Name,
  type NameCall,
  type NameEdit,
  type NameKey,
  type NameProgress,
  type NameRestoration,
  type NamesApi,
  type NameVersion,
  namesMax,
  newStagingId,
  noSuchName,
  ownerNamesMax,
  parseDomain,
  pathOfVersion,
  requireLabel,
  type SetNameOptions,
  stagingKey,
  type TrackNameOptions
} from '../../../src/api/names.ts'
import { dagPbCodec, partsOf } from '../../../src/blocks/cids.ts'
import { ClusterError, invalid, isFault, refused } from '../../../src/errors.ts'
import { type PinRequest, requestsOf } from '../../../src/pin-requests.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import { Secret } from '../../../src/secret.ts'
import { isPath } from '../../../src/text/codec.ts'
import { parsePath, pathText, tryPath } from '../../../src/text/ipfs-path.ts'
import type { Cid, IpfsPath, PinProgress } from '../../../src/types.ts'
import type { WaitOptions } from '../../copies/wait.ts'
import type { EmitEvent } from '../../events/events.ts'
import type { Owners } from '../../pins/owners.ts'
import type { DenialHook } from '../../pins/pin-hooks.ts'
import type { Pins } from '../../pins/pins.ts'
import { capped } from '../../pins/request-edits.ts'
import { type Factors, factorsOf } from '../../placement/replication.ts'
import type { Pinset } from '../../state/pinset.ts'
import { ownRecord, type RecordOptions, sequenceByClock, signName } from '../ipns/ipns-record.ts'
import { SigningKey, tryIpnsName } from '../ipns/keys.ts'
import {
  newName,
  pruned,
  requestEdits,
  requireOptions,
  rollbackTarget,
  type Serve,
  servingKept,
  versionContentOf,
  withNewVersion,
  withSettings
} from './name-edits.ts'
import { type AgreedName, type AgreedVersion, nameTable, versionKey } from './name-table.ts'
import type { Removal, RemovedNames } from './removed-names.ts'

export interface NamesParts {
  readonly pinset: Pick<Pinset, 'table' | 'get'>
  readonly pins: Pick<Pins, 'pin' | 'unpin' | 'changeWithTable'>
  readonly removed: RemovedNames
  readonly denials: Pick<DenialHook, 'requireAllowed' | 'takedownOf'>
  readonly owners: Pick<Owners, 'prefixOf' | 'isUnder'>
  /** Waits until this peer has all agreed changes. @throws ClusterError `no_leader`, `not_ready`, `older_peers` */
  readonly requireWritable: (options: Abortable) => Promise<void>
  /** @throws ClusterError `not_enough_peers` if new content could not get these copies */
  readonly requirePeers: (factors: Factors) => void
  readonly wait: (cid: Cid, options: WaitOptions) => AsyncIterable<PinProgress>
  /** @throws ClusterError `refused` if the path leads nowhere */
  readonly resolve: (path: IpfsPath, options: Abortable) => Promise<Cid>
  /** The name of a member whose Kubo has a key with this label. */
  readonly memberWithKey: (label: string, options: Abortable) => Promise<string | undefined>
  /** Finds the highest sequence number among the network's records for a key. Without `isThorough` it is quick, and never throws. */
  readonly highestSequence: (id: string, options: { readonly isThorough: boolean } & Abortable) => Promise<number | undefined>
  /** Cluster time, in whole Unix milliseconds. */
  readonly nowMs: () => number
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly emit: EmitEvent
}

/** A name in a backup. */
export type SavedName = Omit<AgreedName, 'record' | 'revision'>

export interface RestoredName {
  /** `raised`: the name existed, and only its sequence number has grown. `served`: it had the saved version, but no current one. */
  readonly result: 'created' | 'raised' | 'served' | 'kept'
  /** The saved domains that were left out, because they belong to other names now. */
  readonly leftOutDomains: readonly string[]
}

interface Decision {
  /** `null` deletes the row. */
  readonly name: AgreedName | null
  readonly serve?: Serve
}

interface SignOptions extends RecordOptions {
  readonly above?: number | undefined
  readonly sequence?: number | undefined
  /** It is needed whenever the current version changes. Default: that of the last record. */
  readonly value?: string | undefined
}

/** With `source`, the call adds a version to a name that still tracks it. The caller checks the size. */
type SetCall = SetNameOptions & NameCall & { readonly source?: IpfsPath }

/** A staged request lasts this long, and a call that waits for copies renews it after a third of that. */
export const stagedMs = 3_600_000
/** Each conflict means that another change of the name, or of a pin of its versions, was agreed. */
const attemptsMax = 200
/** How long a rollback waits for a copy of its version. */
const copyMs = 10_000

export class Names implements Omit<NamesApi, 'names' | 'name'> {
  readonly #parts: NamesParts
  readonly #defaults: Factors
  readonly #locks = new Mutexes<string>()

  /** @param defaults the replication of the cluster */
  constructor(parts: NamesParts, defaults: Factors) {
    this.#parts = parts
    this.#defaults = defaults
  }

  async *list({ withRemoved, scope }: { readonly withRemoved?: boolean | undefined } & Scoped): AsyncIterable<Name> {
    const all = [...this.#parts.pinset.table(nameTable).rows.values()]
    const own = all.filter(({ label, removedAt }) => label.startsWith(scope?.prefix ?? '') && (withRemoved || removedAt === null))
    for (const { label } of own.sort((one, other) => (one.label < other.label ? -1 : 1))) {
      // The name is read again, so that its versions are not older than their pins.
      const name = this.#parts.pinset.table(nameTable).anyByLabel(label)
      if (name && (withRemoved || name.removedAt === null)) yield await this.#shown(name, { scope })
    }
  }

  async get(given: string, call: Scoped): Promise<Name | null> {
    const name = this.#parts.pinset.table(nameTable).byLabel(this.#labelOf(given, call))
    return name ? this.#shown(name, call) : null
  }

  async checkName(given: string, call: SetCall = {}): Promise<Name | null> {
    const name = await this.#check(given, call)
    const { min, max } = factorsOf(name, this.#defaults)
    const { replicationMin, replicationMax } = capped({ replicationMin: min, replicationMax: max }, call.scope)
    this.#parts.requirePeers({ min: replicationMin, max: replicationMax })
    return this.get(name.label, call)
  }

  /** Makes or renews a staged request. */
  async stage(cid: Cid | IpfsPath, staging: Staging, call: PinCall): Promise<AgreedPin> {
    const { label: given, id, keep } = staging
    const { pinset, pins } = this.#parts
    // A bad label is refused when the name is set. Here an error would leave Kubo's own pin of an upload behind.
    const label = this.#labelOf(given, call)
    const name = pinset.table(nameTable).anyByLabel(label)
    // The versions that this one pushes out make room under a quota.
    const kept =
      name &&
      withNewVersion({ ...name, keep: keep ?? name.keep }, { cid: cid as Cid, path: '', message: '', createdAt: 0, createdBy: '' }).versions
    const drops = name && [...new Set(name.versions.map(version => version.cid))].filter(old => !kept?.some(one => one.cid === old))
    const { scope, author, signal, turn, isUploaded, uploadedPaths, isQuiet, origins = [] } = call
    return pins.pin(cid, {
      scope,
      author,
      signal,
      turn,
      isUploaded,
      uploadedPaths,
      isQuiet,
      origins,
      name: label,
      expireInMs: stagedMs,
      ...(await this.placeStaged(staging, call)),
      service: { key: stagingKey(id), user: scope?.name ?? author?.name ?? '', drops }
    })
  }

  /** A staged request goes to the holders of the current version, which have most of its blocks. */
  async placeStaged({ label, keep }: Staging, call: PinCall): Promise<PinCall> {
    const { pinset } = this.#parts
    const name = pinset.table(nameTable).anyByLabel(this.#labelOf(label, call))
    const current = name && currentVersion(name)
    const held = current && (await pinset.get(current.cid))
    const stored = keep === undefined ? name : undefined
    return {
      replicationMin: call.replicationMin || (stored?.replicationMin ?? 0),
      replicationMax: call.replicationMax || (stored?.replicationMax ?? 0),
      userAllocations: call.userAllocations?.length ? call.userAllocations : (held?.allocations ?? []),
      isPlacedByHand: !!call.userAllocations?.length,
      previousVersion: held?.cid
    }
  }

  async *setName(given: string, target: Cid | IpfsPath, call: SetCall = {}): AsyncIterable<NameProgress> {
    const { pinset, pins, resolve, emit } = this.#parts
    const { staging: id = newStagingId(), scope, author, signal } = call
    const request = stagingKey(id)
    const content = versionContentOf(isPath(target) && parsePath(target).namespace === 'ipns' ? await resolve(target, { signal }) : target)
    let switched: { readonly before: AgreedName | undefined; readonly after: AgreedName } | undefined
    try {
      const { label } = await this.#check(given, call)
      const highest = this.#highestOf(pinset.table(nameTable).anyByLabel(label), call)
      for await (const copies of this.#replicate(content, { label, id }, call))
        yield { copies, name: null, isNewVersion: false, done: false }
      const value = await this.#recordValueOf(content, call)
      switched = await this.#switch(label, { ...content, request, value, above: await highest }, call)
    } finally {
      // The unpin does not get the signal, whose abort may have caused the failure. If the unpin fails too, the request expires.
      if (switched === undefined) await pins.unpin(content.cid, { request, isRollback: true, scope, author }).catch(() => {})
    }
    const { before, after } = switched
    const isNewVersion = after.lastNumber !== before?.lastNumber
    const what = isNewVersion ? `has version ${after.current}, ${pathOfVersion(content)}` : `was set again to version ${after.current}`
    emit('name set', `the name ${after.label} ${what}${describeSettings(before, after)}`, { author })
    yield { copies: null, name: await this.#shown(after, call), isNewVersion, done: true }
  }

  async rollBackName(given: string, call: { readonly to?: number | undefined } & NameCall = {}): Promise<Name> {
    const { pinset, denials, emit } = this.#parts
    const label = await this.#enter(given, call)
    const above = await this.#highestOf(pinset.table(nameTable).byLabel(label), call)
    const { before, after } = await this.#change(label, call, async present => {
      const name = existing(label, present)
      const version = rollbackTarget(name, call.to)
      await denials.requireAllowed({ cid: version.cid, mode: 'recursive' })
      await this.#requireCopy(label, version, call)
      const value = await this.#recordValueOf(version, call)
      return { name: this.#signed({ ...name, current: version.number }, { above, value }), serve: servingKept(label, version) }
    })
    emit('name rolled back', `the name ${label} went from version ${before?.current ?? 'none'} to ${after.current}`, {
      author: call.author
    })
    return this.#shown(after, call)
  }

  async changeName(given: string, call: NameEdit & NameCall): Promise<Name> {
    const label = await this.#enter(given, call)
    const { before, after } = await this.#change(label, call, present => {
      // The versions of a tracked name are pinned outside any quota.
      if (present?.tracking && !isAdministrator(call)) throw unauthorized(`only an administrator can change the tracked name ${label}`)
      const name = pruned(this.#withSettings(existing(label, present), call))
      return { name: name.ttlMs === present?.ttlMs ? name : this.#signed(name, {}) }
    })
    this.#parts.emit('name changed', `the name ${label} was changed${describeSettings(before, after)}`, { author: call.author })
    return this.#shown(after, call)
  }

  async removeName(given: string, call: { readonly forgetsKey?: boolean | undefined } & NameCall = {}): Promise<Name> {
    const { forgetsKey, author } = call
    const label = await this.#enter(given, call)
    if (forgetsKey) this.#requireKeyRight(label, call, 'delete')
    const { removed } = this.#parts
    const { before = newName(label, this.#created(call)), after } = await this.#change(label, call, async present => {
      const name = forgetsKey && present ? present : existing(label, present)
      if (forgetsKey || name.key === null) return { name: null }
      await removed.remember(name, { isByAdministrator: isAdministrator(call), signal: call.signal })
      return { name: { ...name, domains: [], versions: [], current: null, record: null, removedAt: this.#parts.nowMs() } }
    })
    const key = before.key === null ? '' : forgetsKey ? `, and its key ${before.id} deleted` : '; its key is kept'
    const domains = before.domains.length > 0 ? ` (it had ${before.domains.join(', ')})` : ''
    this.#parts.emit('name removed', `the name ${label} was removed${key}${domains}`, { author })
    if (forgetsKey) await removed.forget(label, call)
    return { ...(await this.#shown(before, call)), ...(removed.removalOf(after) && { isRestorable: true }) }
  }

  /** The requests come back first and the name last, so the same call finishes an interrupted one. */
  async restoreName(given: string, call: NameCall = {}): Promise<NameRestoration> {
    const { pinset, removed, emit } = this.#parts
    const label = await this.#enter(given, call)
    const above = await this.#highestOf(pinset.table(nameTable).anyByLabel(label), call)
    let warnings: readonly string[] = []
    const { before, after } = await this.#change(label, call, async present => {
      if (present === undefined) throw noSuchName(label)
      const removal = this.#undoableRemoval(present, call)
      const missing = await this.#restoreVersions(present, removal, call)
      const taken = removal.domains.filter(domain => pinset.table(nameTable).byDomain(domain))
      warnings = [...taken.map(domain => `the domain ${domain} stays with the name that has taken it meanwhile`), ...missing.values()]
      const domains = removal.domains.filter(domain => !taken.includes(domain))
      const current = removal.current !== null && missing.has(removal.current) ? null : removal.current
      const restored = { ...present, domains, versions: removal.versions, current, removedAt: null }
      const version = currentVersion(restored)
      const name = this.#signed(restored, { above, value: version && (await this.#recordValueOf(version, call)) })
      return { name, ...(version && { serve: servingKept(label, version) }) }
    })
    emit('name restored', `the removal of the name ${label} was undone${describeSettings(before, after)}`, { author: call.author })
    await removed.forget(label, call)
    return { name: await this.#shown(after, call), warnings }
  }

  #undoableRemoval(name: AgreedName, call: NameCall): Removal {
    const { label, removedAt } = name
    if (removedAt === null) throw refused(`the name ${label} is not removed: "flotilla name show ${label}" says what it serves`)
    const removal = this.#parts.removed.removalOf(name)
    if (removal === undefined)
      throw refused(`the name ${label} was removed over 30 days ago, or by a release that kept no record of it: deploy it again`)
    // Otherwise a customer, or the next holder of its prefix, could bind a domain that an administrator has taken away.
    if (removal.isByAdministrator && removal.domains.length > 0 && !isAdministrator(call))
      throw unauthorized(`an administrator has removed the name ${label} with its domains, so only an administrator can restore it`)
    return removal
  }

  /** @returns a warning for each version that cannot be served, by its number */
  async #restoreVersions(name: AgreedName, removal: Removal, call: NameCall): Promise<ReadonlyMap<number, string>> {
    const { label } = name
    const errors = await this.#parts.removed.restoreRequests(name, removal, call)
    const { versions } = await this.#shown({ ...name, versions: removal.versions }, call)
    const missing = new Map<number, string>()
    for (const { number, state } of versions.filter(version => version.state !== 'pinned')) {
      const reason = state === 'denied' ? 'it was taken down' : (errors.get(number) ?? 'it was unpinned earlier, or purged from the trash')
      missing.set(number, `version ${number} of the name ${label} is not pinned: ${reason}`)
    }
    const current = currentVersion(removal)
    if (current === undefined || missing.has(current.number)) return missing
    await this.#requireCopy(label, current, call).catch(error => {
      if (!isFault(error, 'refused')) throw error
      missing.set(current.number, `${error.message}. Once it is back, "flotilla name rollback ${label} ${current.number}" serves it`)
    })
    return missing
  }

  /** Removes the names of a customer, but not those under a longer prefix. @returns the CIDs of their versions */
  async removeUnder(prefix: string, call: Signed): Promise<readonly Cid[]> {
    const { pinset, owners } = this.#parts
    const cids: Cid[] = []
    for (const name of [...pinset.table(nameTable).all()].filter(({ label }) => owners.prefixOf(label) === prefix)) {
      const { versions } = await this.#shown(name, {})
      await this.removeName(name.label, call)
      cids.push(...versions.flatMap(({ cid, state }) => (state === 'pinned' ? [cid] : [])))
    }
    return cids
  }

  async importName(given: string, file: NameKey, call: ImportNameOptions & NameCall = {}): Promise<Name> {
    const { pinset, highestSequence, nowMs, emit } = this.#parts
    const key = SigningKey.import(file.reveal())
    const id = key.ipnsName
    const label = await this.#enter(given, call)
    const decide = (present: AgreedName | undefined) => {
      this.#requireSameKey(label, id, call)
      const name = present ?? { ...this.#newName(label, call), id, key: new Secret(key.secret) }
      return pruned(this.#withSettings({ ...name, removedAt: null }, call))
    }
    decide(pinset.table(nameTable).anyByLabel(label))
    await this.#requireNoKuboKey(label, call)
    const found = await highestSequence(id, { isThorough: true, signal: call.signal }).catch(error => {
      if (call.sequence === undefined || call.signal?.aborted) throw error
      return undefined
    })
    const { before, after } = await this.#change(label, call, present => {
      const known = [found, call.sequence, present?.sequence].filter(sequence => typeof sequence === 'number')
      // An expired record is not found. Kubo counts up from 0, so the time in seconds is above whatever it has signed.
      const sequence = known.length > 0 ? Math.max(...known) : sequenceByClock(0, nowMs())
      return { name: this.#signed({ ...decide(present), sequence }, {}) }
    })
    const text = `the key ${id} was imported as the name ${label}, at sequence number ${after.sequence}${describeSettings(before, after)}`
    emit('name imported', text, { author: call.author })
    return this.#shown(after, call)
  }

  async exportName(given: string, call: NameCall = {}): Promise<NameKey> {
    const label = this.#labelOf(given, call)
    this.#requireKeyRight(label, call, 'export')
    const name = this.#parts.pinset.table(nameTable).anyByLabel(label)
    if (name === undefined) throw noSuchName(label)
    if (name.key === null) throw refused(`the name ${label} has no key${name.tracking ? `: it tracks ${name.tracking.source}` : ''}`)
    this.#parts.emit('name exported', `the key of the name ${label} was exported`, { author: call.author })
    return new Secret(new SigningKey(name.key.reveal()).export('protobuf'))
  }

  async trackName(given: string, path: IpfsPath, call: TrackNameOptions & NameCall = {}): Promise<Name> {
    const { bytesMax } = call
    if (bytesMax !== undefined && !(Number.isSafeInteger(bytesMax) && bytesMax > 0))
      throw invalid('the size limit is a number of bytes above 0')
    const source = sourceOf(path)
    const label = await this.#enter(given, call)
    await this.#requireNoKuboKey(label, call)
    const { before, after } = await this.#change(label, call, present => {
      if (present?.key) throw refused(`the name ${label} has a key of its own: choose another label`)
      const name = present ?? this.#newName(label, call)
      const tracking = { source, bytesMax: bytesMax ?? name.tracking?.bytesMax ?? defaultTrackedBytes }
      return { name: pruned(this.#withSettings({ ...name, tracking, removedAt: null }, call)) }
    })
    this.#parts.emit('name tracked', `the name ${label} tracks ${source}${describeSettings(before, after)}`, { author: call.author })
    return this.#shown(after, call)
  }

  /**
   * Signs a fresh record for the current version.
   * @param options.above a sequence number that the record must exceed, besides that of the name
   * @returns `false` if the name has been changed since it was read
   */
  async renew(name: AgreedName, { above, signal }: { readonly above?: number | undefined } & Abortable = {}): Promise<boolean> {
    await this.#parts.requireWritable({ signal })
    const write = { label: name.label, basedOn: name.revision, name: this.#signed(name, { above }) }
    return this.#parts.pins.changeWithTable(nameTable, write, new Map(), { signal })
  }

  /**
   * Creates a name as it was saved, and pins its current version if that has no request. A name that exists keeps all that it has, and a
   * removed one stays removed unless `revives` is set; only the sequence number may grow.
   *
   * @throws ClusterError `refused` if the label has another key, the key another label, or the content was taken down
   */
  async restore(
    saved: SavedName,
    call: { readonly isTrial?: boolean | undefined; readonly revives?: boolean } & Signed = {}
  ): Promise<RestoredName> {
    const { pinset, emit } = this.#parts
    const { label, id } = saved
    await this.#parts.requireWritable(call)
    let restored: RestoredName = { result: 'kept', leftOutDomains: [] }
    const decide = async (present: AgreedName | undefined): Promise<Decision> => {
      this.#requireSameKey(label, id, {})
      const sequence = (present?.sequence ?? -1) > (saved.sequence ?? -1) ? (present?.sequence ?? null) : saved.sequence
      const wanted = currentVersion(saved)
      // The name has the saved version but no current one if an earlier restore lacked the content.
      if (present?.current === null && present.versions.some(({ number, cid }) => number === wanted?.number && cid === wanted.cid)) {
        restored = { result: 'served', leftOutDomains: [] }
        return this.#serving({ ...present, current: saved.current, sequence }, call)
      }
      if (present !== undefined && !(call.revives && present.removedAt !== null)) {
        const isRaised = (saved.sequence ?? -1) > (present.sequence ?? -1)
        restored = { result: isRaised ? 'raised' : 'kept', leftOutDomains: [] }
        return { name: isRaised ? this.#signed({ ...present, sequence: saved.sequence }, {}) : present }
      }
      if (present === undefined) this.#newName(label, {}, { isSaved: true })
      const leftOutDomains = saved.domains.filter(domain => pinset.table(nameTable).byDomain(domain))
      restored = { result: 'created', leftOutDomains }
      const domains = saved.domains.filter(domain => !leftOutDomains.includes(domain))
      const lastNumber = Math.max(saved.lastNumber, present?.lastNumber ?? 0)
      return this.#serving({ ...saved, domains, lastNumber, sequence, record: null, revision: 0 }, call)
    }
    await decide(pinset.table(nameTable).anyByLabel(label))
    if (call.isTrial || restored.result === 'kept') return restored
    await this.#change(label, call, decide)
    emit('name restored', `the name ${label} was restored from a backup`, { author: call.author })
    return restored
  }

  /** Signs a restored name, and keeps its current version pinned. */
  async #serving(restored: AgreedName, call: { readonly isTrial?: boolean | undefined } & Abortable): Promise<Decision> {
    const current = currentVersion(restored)
    if (current === undefined) return { name: restored }
    await this.#parts.denials.requireAllowed({ cid: current.cid, mode: 'recursive' })
    // A trial has restored no content in which a path could be resolved.
    const name = this.#signed(restored, { value: call.isTrial ? undefined : await this.#recordValueOf(current, call) })
    const { min: replicationMin, max: replicationMax } = factorsOf(name, this.#defaults)
    const made = {
      name: name.label,
      user: current.createdBy,
      created: current.createdAt,
      meta: {},
      origins: [],
      replicationMin,
      replicationMax
    }
    return { name, serve: (requests, key) => ({ request: requests.find(one => one.key === key) ?? { ...made, key } }) }
  }

  /** Refuses what {@link setName} would refuse at its end. */
  async #check(given: string, call: SetCall): Promise<AgreedName> {
    const label = await this.#enter(given, call)
    const name = this.#settable(label, this.#parts.pinset.table(nameTable).anyByLabel(label), call)
    await this.#requireNoKuboKey(label, call)
    return name
  }

  /** The name with the settings of a set call. It has no key yet if it is new. */
  #settable(label: string, present: AgreedName | undefined, call: SetCall): AgreedName {
    const name = call.mustExist ? existing(label, present) : (present ?? this.#newName(label, call))
    if (name.tracking?.source !== call.source)
      throw refused(
        name.tracking
          ? `the name ${label} takes its versions from ${name.tracking.source}: choose another label, or remove it first`
          : `the name ${label} no longer tracks ${call.source}`
      )
    if (call.sequence !== undefined && call.sequence <= (name.sequence ?? -1)) throw sequenceTooLow(label, name.sequence ?? 0)
    return this.#withSettings({ ...name, removedAt: null }, call)
  }

  /** Pins the content, and waits for its minimum of copies. */
  async *#replicate({ cid }: Pick<AgreedVersion, 'cid'>, staging: Staging, call: SetCall): AsyncIterable<PinProgress> {
    const { pinset, wait, clock } = this.#parts
    const { scope, author, signal } = call
    const request = stagingKey(staging.id)
    const pin = async () => {
      const { keep, replicationMin, replicationMax } = this.#settable(
        staging.label,
        pinset.table(nameTable).anyByLabel(staging.label),
        call
      )
      await this.stage(cid, { ...staging, keep }, { replicationMin, replicationMax, scope, author, signal })
      return clock.monotonicMs()
    }
    let pinnedMs = await pin()
    for await (const copies of wait(cid, { request, signal })) {
      if (clock.monotonicMs() - pinnedMs > stagedMs / 3) pinnedMs = await pin()
      yield copies
    }
  }

  /** A request that was restored from the trash may have lost its content. One copy is enough, so that a rollback works while holders are down. */
  async #requireCopy(label: string, { cid, number }: AgreedVersion, { signal }: Abortable): Promise<void> {
    const { wait, clock } = this.#parts
    const startMs = clock.monotonicMs()
    try {
      for await (const { done } of wait(cid, { request: versionKey(label, number), until: 'min', isOneEnough: true, signal })) {
        if (done) return
        if (clock.monotonicMs() - startMs >= copyMs) break
      }
    } catch (error) {
      // The change itself refuses a version without a request.
      if (isFault(error, 'not_pinned')) return
      if (!isFault(error, 'pin_failed') && !isFault(error, 'not_enough_peers')) throw error
    }
    throw refused(`no peer that answers has a whole copy of version ${number} of the name ${label}: see "flotilla status ${cid}"`)
  }

  #switch(
    label: string,
    {
      cid,
      path,
      request,
      value,
      above
    }: Pick<AgreedVersion, 'cid' | 'path'> & { readonly request: string; readonly value: string; readonly above: number | undefined },
    call: SetCall
  ) {
    const { denials } = this.#parts
    return this.#change(label, call, async present => {
      await denials.requireAllowed({ cid, mode: 'recursive' })
      const settable = this.#settable(label, present, call)
      const key = settable.key === null && settable.tracking === null ? new SigningKey(SigningKey.newSeed()) : undefined
      const keyed = key ? { ...settable, id: key.ipnsName, key: new Secret(key.secret) } : settable
      const name = withNewVersion(keyed, { cid, path, message: call.message ?? '', ...this.#created(call) })
      const serve: Serve = (requests, versionKey) => {
        const staged = requests.find(({ key }) => key === request)
        if (staged === undefined) throw new ClusterError({ code: 'not_pinned', cid }, `${cid} was unpinned before it became a version`)
        const { user, created } = requests.find(({ key }) => key === versionKey) ?? staged
        return { request: { ...staged, user, created }, replaces: staged }
      }
      return { name: this.#signed(name, { ...call, above, value }), serve }
    })
  }

  /** @returns `after` is a blank name if the row was deleted */
  async #change(
    label: string,
    { author, signal }: Signed,
    decide: (present: AgreedName | undefined) => Decision | Promise<Decision>
  ): Promise<{ readonly before: AgreedName | undefined; readonly after: AgreedName }> {
    const { pinset, pins } = this.#parts
    using _lock = await this.#locks.lock(label, { signal })
    for (let attempt = 1; attempt <= attemptsMax; attempt++) {
      const before = pinset.table(nameTable).anyByLabel(label)
      const { name, serve } = await decide(before)
      const write = { label, basedOn: before?.revision ?? 0, name }
      if (await pins.changeWithTable(nameTable, write, requestEdits(before, name, serve), { author, signal }))
        return { before, after: name ?? newName(label, this.#created({ author })) }
    }
    throw new ClusterError({ code: 'conflict' }, `the name ${label} was changed by others ${attemptsMax} times while this change was tried`)
  }

  /**
   * A record is public, so it names a folder by its own CID: a path would reveal the root, and with it everything beside the folder.
   * @throws ClusterError `refused` if the path leads nowhere
   */
  async #recordValueOf(version: Pick<AgreedVersion, 'cid' | 'path'>, { signal }: Abortable): Promise<string> {
    const path = pathOfVersion(version) as IpfsPath // it begins with /ipfs/
    if (version.path === '') return path
    const cid = await this.#parts.resolve(path, { signal })
    // In other codecs a path can end inside a block, where nothing has a CID.
    return partsOf(version.cid).codec === dagPbCodec ? `/ipfs/${cid}` : path
  }

  /** Returns the name with a new record, if it has a key and a version. */
  #signed(name: AgreedName, { above, sequence: given, value, lifetimeMs, isV1Compatible }: SignOptions): AgreedName {
    const version = currentVersion(name)
    if (name.key === null || version === undefined) return name
    const last = Math.max(name.sequence ?? -1, above ?? -1)
    if (given !== undefined && given <= last) throw sequenceTooLow(name.label, last)
    const sequence = given ?? last + 1
    value ??= version.path !== '' && name.record ? ownRecord(name.record.bytes).value : pathOfVersion(version)
    const data = { value, sequence, nowMs: this.#parts.nowMs(), ttlMs: name.ttlMs ?? undefined }
    return { ...name, sequence, record: signName(new SigningKey(name.key.reveal()), { ...data, lifetimeMs, isV1Compatible }) }
  }

  /** Looks up the name's highest sequence number in the network: a Kubo that still has the key may have raised it. Never rejects. */
  async #highestOf(name: AgreedName | undefined, { signal }: Abortable): Promise<number | undefined> {
    return name?.id ? this.#parts.highestSequence(name.id, { isThorough: false, signal }).catch(() => undefined) : undefined
  }

  /** Begins a change. @returns the label */
  async #enter(given: string, call: SetNameOptions & NameCall): Promise<string> {
    requireOptions(call)
    await this.#parts.requireWritable(call)
    return this.#labelOf(given, call)
  }

  /** An IPNS name that the caller does not have stays as it is: no name has such a label. */
  #labelOf(given: string, { scope }: Scoped): string {
    const prefix = scope?.prefix ?? ''
    const id = tryIpnsName(given)
    if (id === undefined) return underPrefix(prefix, given)
    const label = this.#parts.pinset.table(nameTable).anyById(id)?.label
    return label?.startsWith(prefix) ? label : id
  }

  /** @throws ClusterError `invalid` for the label; `refused` at a limit */
  #newName(label: string, call: NameCall, { isSaved = false } = {}): AgreedName {
    const { rows } = this.#parts.pinset.table(nameTable)
    const prefix = call.scope?.prefix
    if (tryIpnsName(label) !== undefined) throw noSuchName(label)
    // The token that made a saved label valid may be gone.
    if (!isSaved) requireLabel(label, this.#parts.owners.prefixOf(label) ?? prefix)
    const full = 'removed ones count until their keys are deleted too'
    if (rows.size >= namesMax) throw refused(`a cluster has at most ${namesMax} names; ${full}`)
    if (prefix !== undefined && [...rows.keys()].filter(other => other.startsWith(prefix)).length >= ownerNamesMax)
      throw refused(`a customer has at most ${ownerNamesMax} names; ${full}`)
    return newName(label, this.#created(call))
  }

  #created({ author }: Signed): Pick<AgreedName, 'createdAt' | 'createdBy'> {
    return { createdAt: this.#parts.nowMs(), createdBy: (author?.name ?? '').slice(0, 100).toWellFormed() }
  }

  #withSettings(name: AgreedName, call: NameEdit & NameCall): AgreedName {
    const changed = withSettings(name, call, { names: this.#parts.pinset.table(nameTable), isAdministrator: isAdministrator(call) })
    factorsOf(changed, this.#defaults)
    const cap = call.scope?.copiesMax ?? null
    if (cap !== null && [call.replicationMin, call.replicationMax].some((copies = 0) => copies === -1 || copies > cap))
      throw refused(`the token ${call.scope?.name} allows ${cap} copies of a pin: ask for fewer`)
    return changed
  }

  /** A key cannot be taken back, so a token does not get the keys of names under another token's longer prefix. */
  #requireKeyRight(label: string, call: NameCall, verb: string): void {
    const { scope } = call
    const isOwner = scope !== undefined && (this.#parts.owners.prefixOf(label) ?? scope.prefix).length <= scope.prefix.length
    if (!isOwner && !isAdministrator(call))
      throw unauthorized(`only an administrator, or the customer who owns a name, can ${verb} its key`)
  }

  #requireSameKey(label: string, id: string | null, { scope }: Scoped): void {
    const names = this.#parts.pinset.table(nameTable)
    const present = names.anyByLabel(label)
    if (present !== undefined && present.id !== id) {
      const which = present.removedAt === null ? `the name ${label} exists` : `the key of the removed name ${label} is kept`
      throw refused(`${which}, and this key is a different one: choose another label, or first use "flotilla name rm" with --delete-key`)
    }
    const other = id === null ? undefined : names.anyById(id)
    if (other === undefined || other.label === label) return
    const which = other.label.startsWith(scope?.prefix ?? '')
      ? `the ${other.removedAt === null ? '' : 'removed '}name ${other.label}`
      : 'another name'
    throw refused(`this key already belongs to ${which}`)
  }

  async #requireNoKuboKey(label: string, { signal }: Abortable): Promise<void> {
    if (this.#parts.pinset.table(nameTable).byLabel(label)) return
    const member = await this.#parts.memberWithKey(label, { signal })
    if (member === undefined) return
    const ways = 'choose another label, or move it in with "ipfs key export", "ipfs key rm" and "flotilla name import"'
    throw refused(`the Kubo of ${member} has a key called ${label}: ${ways}`)
  }

  /** Copies the fields of the name one by one, so that the key cannot be among them. */
  async #shown(name: AgreedName, { scope }: Scoped): Promise<Name> {
    const { pinset, owners } = this.#parts
    const { label, id, domains, keep, current, sequence, ttlMs, replicationMin, replicationMax, tracking, createdAt, removedAt } = name
    const seen = (user: string) => (scope === undefined || owners.isUnder(user, scope.prefix) ? user : '')
    const shown = async (version: AgreedVersion): Promise<NameVersion> => {
      const { cid, number } = version
      const pin = await pinset.get(cid)
      const key = versionKey(label, number)
      const isPinned = pin !== undefined && requestsOf(pin).some((request: PinRequest) => request.key === key)
      const isDenied = (await this.#parts.denials.takedownOf({ cid, mode: 'recursive' })) !== undefined
      return { ...version, createdBy: seen(version.createdBy), state: isDenied ? 'denied' : isPinned ? 'pinned' : 'unpinned' }
    }
    return {
      label,
      id,
      domains,
      keep,
      versions: await Promise.all(name.versions.map(shown)),
      current,
      sequence,
      validUntil: name.record?.validUntil ?? null,
      ttlMs,
      replicationMin,
      replicationMax,
      tracking,
      createdAt,
      createdBy: seen(name.createdBy),
      removedAt,
      ...(this.#parts.removed.removalOf(name) && { isRestorable: true })
    }
  }
}

function existing(label: string, name: AgreedName | undefined): AgreedName {
  if (name === undefined || name.removedAt !== null) throw noSuchName(label)
  return name
}

function isAdministrator({ may = 'administer', scope }: NameCall): boolean {
  return may === 'administer' && scope === undefined
}

function unauthorized(message: string): ClusterError {
  return new ClusterError({ code: 'unauthorized', isKnown: true }, message)
}

function sequenceTooLow(label: string, last: number): ClusterError {
  return refused(`the name ${label} is at sequence number ${last}: give a higher one, or none`)
}

/** @returns the path with its key in base 36, or its domain in lower case @throws ClusterError `invalid` */
function sourceOf(path: IpfsPath): IpfsPath {
  const parsed = tryPath(path)
  if (parsed?.namespace !== 'ipns' || path.length > 500 || /\p{Cc}/u.test(path) || !path.isWellFormed())
    throw invalid('a tracked name follows /ipns/KEY or /ipns/DOMAIN')
  const { root: name } = parsed
  // A DNSLink may have underscores, unlike the host of a site.
  const root = tryIpnsName(name) ?? (/^[\w-]+(\.[\w-]+)+$/.test(name) ? name.toLowerCase() : parseDomain(name))
  return pathText({ ...parsed, root, hasTrailingSlash: false })
}

/** The changed settings, as the end of an event. */
function describeSettings(before: AgreedName | undefined, after: AgreedName): string {
  const old = before ?? newName(after.label, after)
  const copiesOf = ({ replicationMin, replicationMax }: AgreedName) => `${replicationMin} to ${replicationMax}`
  const changes = [
    old.domains.join() !== after.domains.join() && `domains: ${after.domains.join(', ') || 'none'}`,
    old.keep !== after.keep && `keep: ${after.keep}`,
    old.ttlMs !== after.ttlMs && `TTL: ${after.ttlMs} ms`,
    copiesOf(old) !== copiesOf(after) && `copies: ${copiesOf(after)}`
  ].filter(Boolean)
  return changes.length === 0 ? '' : ` (${changes.join('; ')})`
}
