/**
 * Offline access to the folder of a stopped or crashed peer: exports and imports pins, and recovers from a lost majority. The caller must
 * hold the folder's lock.
 */
import { randomBytes } from 'node:crypto'
import { refused } from '../src/errors.ts'
import { systemClock } from '../src/runtime/clock.ts'
import type { PeerId, Pin } from '../src/types.ts'
import { type ClusterMetadata, readMetadata } from './consensus/etcd/cluster-metadata.ts'
import { folderIdentityOf } from './consensus/folder-identity.ts'
import { readAppendTime } from './consensus/log/append-time.ts'
import { type LogPosition, StoppedLog } from './consensus/log/stopped-log.ts'
import type { RaftMember } from './consensus/members/member-codec.ts'
import { tables } from './features/features.ts'
import { ExportImport } from './pins/export-import.ts'
import { nothingDenied } from './pins/pin-hooks.ts'
import type { Factors } from './placement/replication.ts'
import { encodeOperation } from './state/operations.ts'
import { Pinset } from './state/pinset.ts'
import { salvagePins } from './state/salvage.ts'
import { KeySpaces } from './state/store/key-spaces.ts'
import { openStore, type StoreSettings } from './state/store/open-store.ts'
import type { Store } from './state/store/store.ts'
import { StoreCheck } from './state/store-check.ts'
import { isAdmissionNote } from './state/tables/invitations.ts'
import { type Note, noteRows, recoveryPrefix } from './state/tables/notes.ts'
import type { SkippedEntry } from './state/tables/skipped.ts'
import { openFolder } from './wiring/open-folder.ts'

export interface StoppedPeerSettings {
  readonly self: { readonly id: PeerId; readonly name: string }
  /** Folder of the store; created if it is missing. */
  readonly dataFolder: string
  readonly store: StoreSettings
  /** Replication factors of pins that have none. */
  readonly factors: Factors
}

/** What a folder holds. */
export interface FolderContents {
  readonly clusterId: string
  readonly log: LogPosition
  /** When the last entry was stored, in Unix milliseconds, if that is known. */
  readonly lastEntryAt: number | undefined
  readonly members: readonly RaftMember[]
  readonly pins: number
  readonly stateHash: string
  /** Past actions that bypassed consensus, such as a forced recovery. Oldest first. */
  readonly notes: readonly Note[]
  /** Log entries that no peer could decode, and that no operator has dealt with yet. */
  readonly skipped: readonly SkippedEntry[]
}

/** The pins that can still be read from a damaged folder. */
export async function* salvage({ dataFolder, store: settings }: Pick<StoppedPeerSettings, 'dataFolder' | 'store'>): AsyncIterable<Pin> {
  await using store = await openStore(dataFolder, { ...settings, isSalvage: true })
  yield* salvagePins(await KeySpaces.open(store))
}

export class StoppedPeer implements AsyncDisposable {
  readonly #store: Store
  readonly #state: KeySpaces
  readonly #pinset: Pinset
  readonly #settings: StoppedPeerSettings
  #log: StoppedLog | undefined
  /** Set if the folder mirrors etcd, and so has no log. */
  #metadata: ClusterMetadata | undefined

  private constructor({ store, state, pinset }: { store: Store; state: KeySpaces; pinset: Pinset }, settings: StoppedPeerSettings) {
    this.#store = store
    this.#state = state
    this.#pinset = pinset
    this.#settings = settings
  }

  /** @throws ClusterError `cannot_start` if the folder is in use, or belongs to another peer; StoreDamage */
  static async open(settings: StoppedPeerSettings): Promise<StoppedPeer> {
    await using opened = new AsyncDisposableStack()
    const store = opened.use(await openFolder(settings.dataFolder, { self: settings.self.id, ...settings.store }))
    const state = await KeySpaces.open(store)
    const pinset = new Pinset({ state, store, tables })
    await using check = new StoreCheck({ store, state, folder: settings.dataFolder, clock: systemClock, onDamage: () => {} })
    await check.passed()
    await pinset.start()
    const peer = new StoppedPeer({ store, state, pinset }, settings)
    const identity = await folderIdentityOf(store, settings.self.id)
    if (identity?.engine === 'etcd') peer.#metadata = await readMetadata(state, identity.clusterId)
    else peer.#log = await StoppedLog.open({ store, state, machine: pinset }, settings.self.id)
    await peer.#log?.catchUp()
    opened.move()
    return peer
  }

  /** Whether the folder belongs to no cluster. */
  get isEmpty(): boolean {
    return this.#log === undefined && this.#metadata === undefined
  }

  /** @throws ClusterError `refused` if the folder belongs to no cluster */
  async contents(): Promise<FolderContents> {
    const { clusterId, log, members } = this.#position()
    const { count, hash, skipped } = this.#pinset
    const notes: Note[] = []
    for await (const { note } of noteRows(this.#state)) if (!isAdmissionNote(note)) notes.push(note)
    const lastEntryAt = await readAppendTime(this.#store, log.lastIndex)
    return { clusterId, log, lastEntryAt, members, pins: count, stateHash: hash, notes, skipped }
  }

  /**
   * Makes this peer the only member of a new cluster with the same pins. For the case that the majority of the old cluster is lost.
   *
   * @throws ClusterError `refused` if the folder belongs to no cluster, or if no other peer has a vote
   */
  async recover(): Promise<void> {
    const log = this.#requireLog()
    const { clusterId } = log.identity
    const lost = log.members.filter(({ id, isVoter }) => isVoter && id !== this.#settings.self.id).map(({ id, name }) => name || id)
    if (lost.length === 0) throw refused('no other peer has a vote, so this peer needs no recovery: start it')
    const { lastTerm, lastIndex, commit } = log.position
    const text =
      `${recoveryPrefix} ${clusterId} at term ${lastTerm}, index ${lastIndex} (${commit} known to be committed) ` +
      `by ${this.#settings.self.id}, without ${lost.join(', ')}`
    const operation = encodeOperation({ type: 'note', note: { at: systemClock.wallMs(), text } })
    await log.recover({ clusterId: randomBytes(16).toString('hex'), operation })
  }

  /**
   * Exports and imports pins. This peer decides alone, without the other members.
   *
   * @throws ClusterError `refused` if the folder belongs to no cluster
   */
  get transfer(): ExportImport {
    this.#position()
    const { id } = this.#settings.self
    return new ExportImport(
      {
        consensus: { propose: async data => this.#requireLog().propose(data), readBarrier: async () => {} },
        pinset: this.#pinset,
        clock: systemClock,
        time: { passedMs: systemClock.wallMs },
        candidates: () => [{ id, isAlive: true, freeBytes: null }],
        completeHolders: async () => [],
        requireState: () => {},
        prefixOf: () => undefined,
        // Denied pins are taken down once the peer runs.
        hooks: () => ({ denials: nothingDenied })
      },
      this.#settings.factors
    )
  }

  /** Founds a new cluster of this peer alone, if the folder belongs to none. */
  async found(): Promise<void> {
    if (!this.isEmpty) return
    const clusterId = randomBytes(16).toString('hex')
    this.#log = await StoppedLog.found(
      { store: this.#store, state: this.#state, machine: this.#pinset },
      { clusterId, self: { ...this.#settings.self, addresses: [] } }
    )
  }

  /** The folder's cluster, log position and members. @throws ClusterError `refused` if it is empty */
  #position(): Pick<FolderContents, 'clusterId' | 'log' | 'members'> {
    if (this.#metadata !== undefined) {
      const { index, clusterId, members } = this.#metadata
      const log = { lastTerm: 0, lastIndex: index, commit: index, applied: index }
      return { clusterId: clusterId ?? '', log, members: members.map(member => ({ ...member, isVoter: false })) }
    }
    const { identity, position, members } = this.#requireLog()
    return { clusterId: identity.clusterId, log: position, members }
  }

  #requireLog(): StoppedLog {
    if (this.#metadata !== undefined)
      throw refused(
        'the folder is a copy of a cluster in etcd, so it cannot be changed alone: change the pins through a peer that runs, and restore etcd itself from a backup'
      )
    if (this.#log === undefined) throw refused('the folder is empty: there is nothing in it')
    return this.#log
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#store[Symbol.asyncDispose]()
  }
}
