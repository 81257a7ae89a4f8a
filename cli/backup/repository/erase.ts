/**
 * Takes blocks out of all snapshots, and keeps the snapshots. It stores the remainder of each pin that contains one, then writes the
 * erasure that puts the remainders in the place of those pins. The blocks are then unused, and a compacting prune deletes them.
 * So a crash at any point loses nothing else, and the same command finishes the work.
 */
import { inlineBytes, rawCid } from '../../../src/blocks/cids.ts'
import { linksOf } from '../../../src/blocks/links.ts'
import { RemainderBuilder, type RemainderStore } from '../../../src/blocks/remainder.ts'
import type { Block } from '../../../src/blocks/types.ts'
import { flawOf } from '../../../src/blocks/verify.ts'
import { refused, tryParse } from '../../../src/errors.ts'
import type { Cid } from '../../../src/types.ts'
import { nextSequence, type Snapshot } from './catalog.ts'
import { documentBytes, newId } from './documents.ts'
import { remainderAfter } from './erasures.ts'
import { packLinks, unpackLinks } from './index-file.ts'
import { PackWriter } from './pack-writer.ts'
import { isReadable, type Root } from './parts.ts'
import { planPrune } from './prune.ts'
import type { Repository } from './repository.ts'
import type { StoredBlocks } from './stored-blocks.ts'
import { Survey } from './survey.ts'

export interface ErasurePlan {
  /** The pins that contain one of the blocks. */
  readonly pins: readonly ErasedPin[]
  /** The ids of the snapshots with such a pin. */
  readonly snapshots: readonly string[]
  /** Run it also without pins: packs may have the blocks although no snapshot does. */
  run(): Promise<Erased>
}

export interface ErasedPin extends Pick<Root, 'cid' | 'name'> {
  /** `null` if nothing is left of the pin. */
  readonly remainder: Cid | null
}

export interface Erased {
  readonly freedBytes: number
  /** Packs that were not rewritten, because a repair needs them. They may still have erased blocks. */
  readonly damagedPacks: readonly string[]
  /** The bucket has kept the deleted packs as old versions. */
  readonly hasOldVersions: boolean
}

/** Limits for what a plan holds in memory, and for the file that every later command reads. */
const replacedMax = 200_000
const newBytesMax = 512 << 20

/** Changes nothing. @param cids in any version and codec @throws ClusterError `refused` if a snapshot cannot be read */
export async function planErasure(repository: Repository, cids: readonly Cid[]): Promise<ErasurePlan> {
  await using blocks = await repository.openBlocks()
  const { snapshots } = repository
  const search = new Search(repository, blocks, withReplacements(cids, snapshots))
  for (const snapshot of snapshots) await search.add(snapshot)
  return {
    pins: [...search.pins.values()],
    snapshots: Object.keys(search.snapshots),
    async run() {
      if (search.pins.size > 0) await writeErasure(repository, search)
      return compact(repository, snapshots)
    }
  }
}

/** The raw CIDs of the blocks. Erasing a folder also erases what an earlier erasure has left of it. */
function withReplacements(cids: readonly Cid[], snapshots: readonly Snapshot[]): ReadonlySet<Cid> {
  const erased = new Set(cids.map(rawCid))
  const earlier = [...new Set(snapshots.flatMap(({ erasures }) => erasures))].sort((one, other) => one.sequence - other.sequence)
  for (const { replaced } of earlier)
    for (const [cid, replacement] of replaced) if (replacement !== null && erased.has(rawCid(cid))) erased.add(rawCid(replacement))
  return erased
}

async function writeErasure(repository: Repository, { erased, replaced, snapshots, newBlocks }: Search): Promise<void> {
  const { target, options } = repository
  const { clock, packBytes, signal } = options
  const id = newId(clock.wallMs())
  const writer = new PackWriter({ target }, { runId: id, packBytes, signal })
  try {
    for (const block of newBlocks) await writer.put(block, packLinks(linksOf(block)))
    await writer.flush()
  } finally {
    await writer.settled()
  }
  const sequence = nextSequence(repository.snapshots.flatMap(({ erasures }) => erasures))
  const document = { sequence, erased: [...erased], replaced: Object.fromEntries(replaced), snapshots }
  await target.put(`erasures/${id}.json`, documentBytes(document), { signal })
}

async function compact(repository: Repository, searched: readonly Snapshot[]): Promise<Erased> {
  await repository.reload()
  await using blocks = await repository.openBlocks()
  if (repository.snapshots.some(({ id }) => !searched.some(snapshot => snapshot.id === id)))
    throw refused(`a snapshot was added to ${repository.target.location} meanwhile, and may have the blocks: run the command again`)
  const plan = await planPrune(repository, blocks, { isCompact: true })
  await plan.run()
  const gone = new Set([...plan.unused, ...plan.rewritten])
  const damaged = [...blocks.catalog.packs.values()].filter(pack => pack.file && !gone.has(pack) && blocks.damageIn(pack).length > 0)
  return {
    freedBytes: plan.freedBytes,
    damagedPacks: damaged.map(({ name }) => name),
    hasOldVersions: repository.target.hasKeptDeleted?.() ?? false
  }
}

/** Finds the pins with an erased block by the index, and reads only the blocks above it. */
class Search implements RemainderStore {
  readonly erased: ReadonlySet<Cid>
  readonly replaced = new Map<Cid, Cid | null>()
  readonly snapshots: Record<string, number> = {}
  readonly pins = new Map<Cid, ErasedPin>()
  readonly newBlocks: Block[] = []
  readonly #repository: Repository
  readonly #blocks: StoredBlocks
  /** Takes the erased blocks for lacking, so a root that is not broken contains none. */
  readonly #survey: Survey
  readonly #builder = new RemainderBuilder(this)
  #newBytes = 0

  constructor(repository: Repository, blocks: StoredBlocks, erased: ReadonlySet<Cid>) {
    this.erased = erased
    this.#repository = repository
    this.#blocks = blocks
    this.#survey = new Survey(repository, blocks, ({ cid }) => !erased.has(rawCid(cid)))
  }

  async add(snapshot: Snapshot): Promise<void> {
    const { target, options } = this.#repository
    const { id } = snapshot
    if (!(await isReadable(target, snapshot, options)))
      throw refused(`nothing was erased, because the snapshot ${id} cannot be read: remove it with flotilla backup prune --remove ${id}`)
    let searched = 0
    for await (const { cid, isDirect, name, erased } of this.#repository.roots(snapshot)) {
      options.onProgress(`searching the snapshot ${id}: ${searched++} of ${snapshot.pins} pins`)
      const before = erased === undefined ? cid : erased.remainder
      if (before === null) continue
      const remainder = isDirect ? remainderAfter([this], { cid: before, isDirect }) : await this.#builder.build(before)
      // The original still leads to the files below a lost block of its remainder. Searching it also stores that block again.
      const isInOriginal = erased !== undefined && snapshot.verdict !== 0 && (await this.#builder.build(cid)) !== cid
      if (remainder === before && !isInOriginal) continue
      this.pins.set(cid, { cid, name, remainder })
      this.snapshots[id] = (this.snapshots[id] ?? snapshot.erasedPins) + Number(erased === undefined)
    }
  }

  async inspect(cid: Cid): ReturnType<RemainderStore['inspect']> {
    if (this.erased.has(rawCid(cid))) return 'drop'
    if (!(await this.#survey.isBroken({ cid, isDirect: false }))) return 'keep'
    const inline = inlineBytes(cid)
    if (inline !== undefined) return { bytes: inline, links: tryParse(() => linksOf({ cid, bytes: inline })) ?? [] }
    const stored = this.#blocks.findNow(cid)
    // The link to a block that is lacking for another reason stays, so that a check still reports it and a create can repair it.
    if (stored === undefined) return 'keep'
    const [block] = await Array.fromAsync(this.#blocks.read([cid], 0, this.#repository.options))
    const bytes = block && !flawOf(block) ? block.bytes : undefined
    if (bytes === undefined && stored.copies[0].isSound)
      throw refused(`nothing was erased, because the block ${cid} is damaged: run flotilla backup check, then this again`)
    return { bytes, links: unpackLinks(stored.links) }
  }

  async put(block: Block): Promise<void> {
    this.newBlocks.push(block)
    this.#newBytes += block.bytes.length
  }

  onReplaced(cid: Cid, replacement: Cid | null): void {
    this.replaced.set(cid, replacement)
    if (this.replaced.size > replacedMax || this.#newBytes > newBytesMax)
      throw refused('nothing was erased, because too many folders contain these blocks: give fewer CIDs at once, or those of whole pins')
  }
}
