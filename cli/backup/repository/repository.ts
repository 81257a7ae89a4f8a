/** A backup that is open for one command: its lock, its snapshots, and the way to its blocks. */
import { homedir } from 'node:os'
import { join } from 'node:path'
import { refused, tryParse } from '../../../src/errors.ts'
import { type Clock, systemClock } from '../../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../../src/runtime/lifetime.ts'
import { environment, pathIn } from '../../config/environment.ts'
import { archivedPack, type Catalog, nextSequence, readCatalog, type Snapshot, startFile } from './catalog.ts'
import { documentBytes, newId } from './documents.ts'
import { SnapshotDraft } from './draft.ts'
import { LocalIndex } from './local-index.ts'
import { Lock, type LockKind, staleMs } from './lock.ts'
import { type Root, readPart, readRoots } from './parts.ts'
import { StoredBlocks } from './stored-blocks.ts'
import { strictTarget } from './strict-target.ts'
import type { Target } from './target.ts'

export interface RepositoryOptions extends Abortable {
  /** `create` makes the backup if the target is empty. `list` takes no lock, and writes nothing. */
  readonly purpose: LockKind | 'list'
  /** Only for a prune and its dry run, which stop at a read error: the ids of the snapshots that go even if they cannot be read. */
  readonly remove?: readonly string[] | undefined
  /** Called if the target has no snapshot. If it has no backup at all, nothing has been written yet. It may throw. */
  readonly onEmpty?: (() => void) | undefined
  /** For a line that is overwritten. */
  readonly onProgress?: (text: string) => void
  /** For a line that stays. */
  readonly onNote?: (text: string) => void
  readonly clock?: Clock
  /** Of the local index. Default: below `XDG_CACHE_HOME`. */
  readonly cacheFolder?: string
  /** Smaller packs than the default. */
  readonly packBytes?: number
}

const markerFile = 'flotilla-backup.json'
/** Always the same bytes, so that two first runs at once do not disagree. */
const marker = { format: 'flotilla-backup', version: 1 }

export class Repository implements AsyncDisposable {
  readonly target: Target
  readonly options: RepositoryOptions & Required<Pick<RepositoryOptions, 'clock' | 'onProgress'>>
  readonly lock: Lock | undefined
  #catalog: Catalog

  private constructor(target: Target, options: Repository['options'], { lock, catalog }: { lock: Lock | undefined; catalog: Catalog }) {
    this.target = target
    this.options = options
    this.lock = lock
    this.#catalog = catalog
  }

  /**
   * @param storage is disposed of with the repository, or at once if this fails
   * @throws ClusterError `refused` if the target is no backup of this version, or is locked; `storage_failed`
   */
  static async open(storage: Target, given: RepositoryOptions): Promise<Repository> {
    const { purpose, remove, onEmpty, signal, clock = systemClock, onProgress = () => {}, onNote = () => {} } = given
    await using stack = new AsyncDisposableStack()
    stack.use(storage)
    await requireBackup(storage, { mayCreate: purpose === 'create', onEmpty, signal })
    const target = purpose === 'prune' || remove !== undefined ? strictTarget(storage, remove ?? []) : storage
    const lock = purpose === 'list' ? undefined : stack.use(new Lock({ target, clock }, purpose))
    await lock?.take({ signal, onNote })
    onProgress(`listing ${target.location}`)
    const repository = new Repository(target, { ...given, clock, onProgress }, { lock, catalog: await readCatalog(target, { signal }) })
    if (repository.snapshots.length === 0) onEmpty?.()
    if (archivedPack(repository.#catalog))
      onNote(
        `Packs of ${target.location} are in an archive class, which a restore cannot read: move them back, and end that lifecycle rule.`
      )
    // Servers refuse a deletion in many ways, some of which look like a passing failure.
    if (purpose === 'create' && lock?.isAlone) await repository.removeLeftovers({ signal: deadline(10_000, signal) }).catch(() => {})
    stack.move()
    return repository
  }

  /** The oldest first. */
  get snapshots(): readonly Snapshot[] {
    return this.#catalog.snapshots
  }

  /** Lists the target again, for a command that has changed it and goes on under the same lock. */
  async reload(): Promise<void> {
    this.#catalog = await readCatalog(this.target, this.options)
  }

  /** Verified. Empty if the snapshot has no such part. */
  readPart(snapshot: Snapshot, part: string): AsyncIterable<Uint8Array> {
    return readPart(this.target, snapshot, part, this.options)
  }

  roots(snapshot: Snapshot): AsyncIterable<Root> {
    return readRoots(this.target, snapshot, this.options)
  }

  /** Brings the local index up to date. Check and prune judge the target itself, so they start with an empty one. */
  async openBlocks(): Promise<StoredBlocks> {
    const { target } = this
    const { purpose, onProgress, signal, cacheFolder: folder = defaultCacheFolder() } = this.options
    const isCached = purpose === 'create' || purpose === 'restore'
    const index = await LocalIndex.open({ folder, ...(isCached && { location: target.location }) })
    await using stack = new AsyncDisposableStack()
    const isRestore = purpose === 'restore' || purpose === 'list'
    const blocks = stack.use(new StoredBlocks({ target, index, onProgress }, { catalog: this.#catalog, isRestore }))
    await blocks.sync({ signal })
    this.#catalog = blocks.catalog
    stack.move()
    return blocks
  }

  /** @param series.prefix empty for all pins */
  async begin(
    blocks: StoredBlocks,
    { cluster, origins = [], prefix }: { readonly cluster: string; readonly origins?: readonly string[]; readonly prefix: string }
  ): Promise<SnapshotDraft> {
    const { target } = this
    const { clock, packBytes, signal } = this.options
    const { snapshots, unfinished } = blocks.catalog
    const wallMs = clock.wallMs()
    const id = newId(wallMs)
    const sequence = nextSequence([...snapshots, ...unfinished.map(({ start }) => start)])
    const start = { time: new Date(wallMs).toISOString(), sequence, cluster, origins: [...origins], prefix }
    await target.put(`snapshots/${id}/${startFile}`, documentBytes(start), { signal })
    return new SnapshotDraft({ target, blocks, clock }, { id, start, packBytes, signal })
  }

  /** Deletes the stale locks and the half-written files of killed runs. A run that was only suspended then fails, and has spoiled nothing. */
  async removeLeftovers(options: Abortable): Promise<void> {
    const { target, lock } = this
    const temporary = await Array.fromAsync(target.list('tmp/', options))
    // A small one may be the first file of a command that has no lock yet.
    const old = temporary
      .filter(({ bytes, modifiedMs }) => modifiedMs < (lock?.targetMs ?? 0) - (bytes > 1_000 ? 0 : staleMs))
      .map(({ name }) => `tmp/${name}`)
    for (const name of [...old, ...(lock?.leftovers ?? [])]) await target.delete(name, options)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.lock?.[Symbol.asyncDispose]()
    await this.target[Symbol.asyncDispose]()
  }
}

async function requireBackup(
  target: Target,
  { mayCreate, onEmpty, signal }: Pick<RepositoryOptions, 'onEmpty' | 'signal'> & { readonly mayCreate: boolean }
): Promise<void> {
  const { location } = target
  let bytes = await target.get(markerFile, { signal })
  if (bytes === undefined) {
    let other: string | undefined
    for await (const { name } of target.list('', { signal })) {
      if (/^tmp\/[\da-f]{16}$/.test(name)) continue
      other = name
      break
    }
    if (other === undefined) onEmpty?.()
    if (other === undefined && !mayCreate)
      throw refused(`there is no backup in ${location}: check the path, or make one with flotilla backup create`)
    if (other === undefined) return await target.put(markerFile, Buffer.from(`${JSON.stringify(marker)}\n`), { signal })
    // Another first run may have been faster.
    bytes = await target.get(markerFile, { signal })
    if (bytes === undefined)
      throw refused(
        `${location} is not a backup: it has "${other}", but no ${markerFile}. ${mayCreate ? 'Use an empty or a new folder' : 'Check the path'}`
      )
  }
  const { format, version } = tryParse(() => JSON.parse(bytes.toString())) ?? {}
  if (format === marker.format && Number.isInteger(version) && version > marker.version)
    throw refused(`the backup in ${location} has the format ${version}, and this flotilla reads ${marker.version}: upgrade flotilla`)
  if (format !== marker.format || version !== marker.version)
    throw refused(`${location}/${markerFile} is damaged: if this is a backup of flotilla, the file must hold ${JSON.stringify(marker)}`)
}

/** `undefined` for a user without a home, as in some containers. */
function defaultCacheFolder(): string | undefined {
  const base = pathIn(environment(), 'XDG_CACHE_HOME') ?? tryParse(() => join(homedir(), '.cache'))
  return base && join(base, 'flotilla', 'backup')
}
