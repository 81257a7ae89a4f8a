/**
 * The blocks that programs can count on, judged by the log, the Kubos and the answers that clients have had. Each block that an automatic
 * collection deletes is checked against them.
 */
import type { PinChange } from '../../cluster/state/draft.ts'
import type { Cid } from '../../src/types.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import type { Call, ModelKubo } from '../support/kubo-model/model-kubo.ts'
import { simulatedContent } from './content.ts'
import type { World } from './world.ts'

export const minuteMs = 60_000
export const hourMs = 60 * minuteMs
export const customerPrefix = 'customer/'

/** A peer may measure a time from a slightly earlier moment. */
const slackMs = 5_000
const invariant = 'an automatic collection takes nothing that a program counts on'

/** Why a pin can count on a block. The first three tell what the block was when the pin was agreed. */
type Basis = 'was pinned' | 'was in its hour' | 'was kept for an earlier version' | 'a restore has called present' | 'it has had'

interface AgreedPin {
  readonly root: Block
  readonly isOfCustomer: boolean
  readonly agreedMs: number
  readonly countsOn: Map<Cid, Basis>
  /** The blocks that each Kubo has got for it. One that a Kubo gets again after a collection is no progress. */
  readonly fetched: Set<`${string} ${Cid}`>
  isComplete: boolean
  lastBlockMs: number
  /** The longest time without a new block that has ended. A new block cannot undo a collection. */
  stalledMs: number
  /** How long before it the earliest version was agreed from which it has taken a block over. */
  readonly inheritedMs: number
}

interface Upload {
  readonly storedMs: number
  readonly isOfCustomer: boolean
}

interface Disk {
  /** As of the last change. */
  blocks: ReadonlySet<Cid>
  /** Blocks that were stored without a pin, and have not been pinned since. */
  readonly uploads: Map<Cid, Upload>
  nearlyFullMs: number
}

export class KeptBlocks {
  readonly #world: World
  readonly #pins = new Map<Cid, AgreedPin>()
  readonly #disks = new Map<ModelKubo, Disk>()

  constructor(world: World) {
    this.#world = world
  }

  committed(changes: readonly PinChange[]): void {
    for (const { cid, before, after } of changes) {
      if (after === undefined) this.#pins.delete(cid)
      else if (before === undefined) this.#agreed(simulatedContent.blockOf(cid), after.name.startsWith(customerPrefix))
    }
  }

  uploaded(kubo: ModelKubo, blocks: readonly Block[], { isOfCustomer }: Pick<Upload, 'isOfCustomer'>): void {
    for (const { cid } of blocks) this.#diskOf(kubo).uploads.set(cid, { storedMs: this.#nowMs, isOfCustomer })
  }

  restoredAsPresent(root: Block): void {
    for (const { cid } of blocksOf(root)) {
      if (!this.#world.kubos.some(({ blocks }) => blocks.has(cid)))
        this.#world.fail(invariant, `a restore calls ${root.cid} present, but ${cid} has been collected`)
      this.#pins.get(root.cid)?.countsOn.set(cid, 'a restore has called present')
    }
  }

  kuboChanged(kubo: ModelKubo, call: Call | null): void {
    const disk = this.#diskOf(kubo)
    const [before, after] = [disk.blocks, new Set(kubo.blocks.keys())]
    disk.blocks = after
    if (call?.command === 'repo/gc') this.#collected(kubo, before.difference(after), call)
    if (this.#mayBeNearlyFull(kubo)) disk.nearlyFullMs = Number.POSITIVE_INFINITY
    else disk.nearlyFullMs = Math.min(disk.nearlyFullMs, this.#nowMs)
    const added = after.difference(before)
    for (const pin of this.#pins.values()) {
      if (pin.isComplete) continue
      const blocks = blocksOf(pin.root)
      const fetchedBefore = pin.fetched.size
      for (const { cid } of blocks) if (added.has(cid)) pin.fetched.add(`${kubo.id} ${cid}`)
      if (pin.fetched.size > fetchedBefore) Object.assign(pin, { stalledMs: this.#stalledMs(pin), lastBlockMs: this.#nowMs })
      pin.isComplete = kubo.pins.has(pin.root.cid)
      if (pin.isComplete) for (const { cid } of blocks) pin.countsOn.set(cid, 'it has had')
    }
  }

  #agreed(root: Block, isOfCustomer: boolean): void {
    const { kubos } = this.#world
    const isComplete = kubos.some(({ pins }) => pins.has(root.cid))
    const countsOn = new Map<Cid, Basis>()
    let inheritedMs = 0
    for (const { cid } of blocksOf(root)) {
      const basis = isComplete ? 'it has had' : this.#basisOf(cid)
      const ageMs =
        basis === 'was kept for an earlier version' ? Math.min(...this.#pinsCountingOn(cid).map(pin => this.#claimAgeMs(pin))) : 0
      if (basis && ageMs < hourMs - slackMs) countsOn.set(cid, basis)
      inheritedMs = Math.max(inheritedMs, ageMs)
      for (const { uploads } of this.#disks.values()) uploads.delete(cid)
    }
    const agreedMs = this.#nowMs
    this.#pins.set(root.cid, {
      root,
      isOfCustomer,
      agreedMs,
      countsOn,
      fetched: new Set(),
      isComplete,
      lastBlockMs: agreedMs,
      stalledMs: 0,
      inheritedMs
    })
  }

  #pinsCountingOn(cid: Cid): readonly AgreedPin[] {
    const kubos = this.#world.kubos.filter(({ blocks }) => blocks.has(cid))
    return [...this.#pins.values()].filter(pin => kubos.length > 0 && kubos.every(kubo => this.#isCountedOn(pin, kubo, cid)))
  }

  #claimAgeMs({ inheritedMs, agreedMs }: AgreedPin): number {
    return inheritedMs + this.#nowMs - agreedMs
  }

  #basisOf(cid: Cid): Basis | undefined {
    const kubos = this.#world.kubos.filter(({ blocks }) => blocks.has(cid))
    const pins = this.#pinsCountingOn(cid)
    if (pins.some(({ isComplete }) => isComplete)) return 'was pinned'
    if (kubos.some(kubo => this.#isInItsHour(kubo, cid))) return 'was in its hour'
    return pins.length > 0 ? 'was kept for an earlier version' : undefined
  }

  #collected(kubo: ModelKubo, removed: ReadonlySet<Cid>, { peer }: Call): void {
    const world = this.#world
    world.count('automatic collections')
    world.count('collected blocks', removed.size)
    if (kubo.pinnedLists.length > 0) world.count('collections with a list')
    if (removed.size > 0) world.note(`${kubo.id} deletes ${[...removed].join(' ')}`)
    for (const cid of removed) {
      const what = `repo/gc of ${peer} has removed ${cid} from ${kubo.id}`
      const storedMs = this.#diskOf(kubo).uploads.get(cid)?.storedMs ?? 0
      if (this.#isInItsHour(kubo, cid)) world.fail(invariant, `${what}, where it was stored without a pin at ${storedMs / 1_000} s`)
      if ([world.provider, ...world.kubos].some(({ blocks }) => blocks.has(cid))) continue
      const pin = this.#pins.values().find(one => this.#isCountedOn(one, kubo, cid))
      if (pin) world.fail(invariant, `${what}: the last copy of a block of ${pin.root.cid}, which ${pin.countsOn.get(cid)}`)
    }
  }

  #isInItsHour(kubo: ModelKubo, cid: Cid): boolean {
    const upload = this.#diskOf(kubo).uploads.get(cid)
    const graceMs = upload?.isOfCustomer && this.#wasNearlyFull(kubo) ? minuteMs : hourMs
    return upload !== undefined && this.#nowMs - upload.storedMs < graceMs - slackMs
  }

  #isCountedOn(pin: AgreedPin, kubo: ModelKubo, cid: Cid): boolean {
    const basis = pin.countsOn.get(cid)
    if (basis === undefined || pin.isComplete) return basis !== undefined
    if (!this.#wasNearlyFull(kubo)) return this.#stalledMs(pin) < hourMs - slackMs
    if (pin.isOfCustomer && (basis === 'was in its hour' || this.#nowMs - pin.agreedMs >= hourMs - slackMs)) return false
    return this.#stalledMs(pin) < minuteMs - slackMs
  }

  #stalledMs({ stalledMs, lastBlockMs }: AgreedPin): number {
    return Math.max(stalledMs, this.#nowMs - lastBlockMs)
  }

  /** A collection goes by the space at its start. */
  #wasNearlyFull(kubo: ModelKubo): boolean {
    return this.#mayBeNearlyFull(kubo) || this.#diskOf(kubo).nearlyFullMs >= this.#nowMs - minuteMs
  }

  /** A peer also counts the space that its running pins will take. */
  #mayBeNearlyFull(kubo: ModelKubo): boolean {
    return kubo.repoBytes >= 0.88 * kubo.storageMaxBytes
  }

  #diskOf(kubo: ModelKubo): Disk {
    const disk = this.#disks.get(kubo) ?? { blocks: new Set(), uploads: new Map(), nearlyFullMs: Number.NEGATIVE_INFINITY }
    this.#disks.set(kubo, disk)
    return disk
  }

  get #nowMs(): number {
    return this.#world.agenda.now
  }
}
