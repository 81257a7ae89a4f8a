/** A client in the profile `collections` that keeps publishing new versions of one site. The blocks that they share are only in the cluster. */
import type { PinCall } from '../../src/api/core.ts'
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import { newBlock } from './content.ts'
import { hourMs, minuteMs } from './kept-blocks.ts'
import type { Owner } from './owner.ts'
import type { World } from './world.ts'

export const siteChanges = [
  'pin and removal',
  'two versions in a row',
  'update',
  'upload of the changes',
  'upload that is pinned late',
  'upload that is never pinned',
  'pin that never arrives',
  'removal and restore'
] as const
export type SiteChange = (typeof siteChanges)[number] | 'fetch of more than an hour'

export interface SiteParts {
  readonly world: World
  readonly owner: Owner
  readonly random: Random
}

/** A pin whose blocks all exist has a copy within this time. It covers the pause before a retry. */
const arrivalMs = 30 * minuteMs

export class Site {
  readonly #parts: SiteParts
  readonly #name: string
  #versions = 0
  /** The version that is pinned. */
  #root: Block | undefined

  constructor(parts: SiteParts, name: string) {
    this.#parts = parts
    this.#name = name
  }

  /** Returns when the site has a complete copy again. One that has lost blocks within the rules is published anew. */
  async change(change: SiteChange): Promise<void> {
    const { world } = this.#parts
    const old = this.#root ?? (await this.#publish())
    world.note(`${this.#name}: ${change}`)
    await this.#changes[change](old)
    await this.#awaitCopy()
    world.count(change)
  }

  readonly #changes: Readonly<Record<SiteChange, (old: Block) => Promise<void>>> = {
    'pin and removal': old => this.#replaceFromOutside(old),
    'two versions in a row': async old => {
      const first = this.#replaceFromOutside(old)
      const { world, random } = this.#parts
      await world.until(() => !world.log.pins.has(old.cid), { limitMs: arrivalMs, everyMs: 1_000 })
      await world.clock.sleep(random.between(1, 15_000))
      await Promise.all([first, this.#replaceFromOutside(this.#root ?? old)])
    },
    update: old => this.#replaceFromOutside(old, { options: { pinUpdate: old.cid } }),
    'fetch of more than an hour': old => this.#replaceFromOutside(old, { leaves: 8, gapMs: 9 * minuteMs }),
    'upload of the changes': async old => {
      const next = this.#versionAfter(old)
      await this.#parts.owner.upload(changesOf(next, old))
      await this.#replace(old, next)
    },
    'upload that is pinned late': async old => {
      const { world, owner, random } = this.#parts
      const next = this.#versionAfter(old)
      await owner.upload(blocksOf(next))
      await owner.unpin(old)
      await world.clock.sleep(random.between(1, world.plan.lastsHours ? hourMs - minuteMs : 1.5 * minuteMs))
      await this.#pin(next)
    },
    'upload that is never pinned': old => this.#parts.owner.upload(changesOf(this.#versionAfter(old), old)),
    'pin that never arrives': async old => {
      const { world, owner, random } = this.#parts
      const next = this.#versionAfter(old)
      if (random.chance(0.5)) world.provider.blocks.set(next.cid, 'readable')
      await owner.pin(next)
      await world.clock.sleep(random.between(1, minuteMs))
      // Such pins would soon take all slots of the trackers.
      if (random.chance(0.7)) await owner.unpin(next)
    },
    'removal and restore': async old => {
      const { world, owner, random } = this.#parts
      const holders = world.kubos.filter(({ pins }) => pins.has(old.cid))
      await owner.trash(old)
      const isCollected = () =>
        world.kubos.some(({ isCollecting, blocks, pins }) => isCollecting && blocks.has(old.cid) && !pins.has(old.cid))
      if (await world.until(isCollected, { limitMs: random.pick([1_000, minuteMs]), everyMs: 500 }))
        world.count('restores during a collection')
      // A restore would interrupt the collection.
      if (random.chance(0.5)) await world.until(() => !isCollected(), { limitMs: minuteMs, everyMs: 500 })
      const robbed = holders.find(kubo => kubo.repoBytes < 0.82 * kubo.storageMaxBytes && blocksOf(old).some(block => !kubo.canRead(block)))
      if (robbed) world.fail('a removed pin can be restored for a day', `${robbed.id} has room, and has deleted blocks of ${old.cid}`)
      world.count(`restored as ${await owner.restore(old)}`)
    }
  }

  async #publish(): Promise<Block> {
    const root = this.#versionAfter(undefined, 4)
    this.#parts.world.provider.add(root, null)
    await this.#pin(root)
    await this.#awaitCopy()
    return root
  }

  /** The outside source gets the changed blocks one by one, the root first. */
  async #replaceFromOutside(
    old: Block,
    { options = {}, leaves = 2, gapMs = 0 }: { options?: PinCall; leaves?: number; gapMs?: number } = {}
  ) {
    const { world, random } = this.#parts
    const next = this.#versionAfter(old, leaves)
    const pauseMs = gapMs || random.pick([1, 3_000, 15_000])
    await this.#replace(old, next, options)
    for (const { cid } of changesOf(next, old)) {
      await world.clock.sleep(pauseMs)
      world.provider.blocks.set(cid, 'readable')
    }
  }

  async #replace(old: Block, next: Block, options: PinCall = {}): Promise<void> {
    const { world, owner, random } = this.#parts
    await this.#pin(next, options)
    await world.clock.sleep(random.between(1, random.pick([20, 5_000])))
    await owner.unpin(old)
  }

  async #pin(root: Block, options: PinCall = {}): Promise<void> {
    const { world, owner, random } = this.#parts
    const copies = random.pick([1, 1, 2])
    // Placement alone would always choose the emptiest member.
    const chosen = copies === 1 && !owner.isCustomer ? random.any(world.members) : undefined
    await owner.pin(root, { replicationMin: copies, replicationMax: copies, ...(chosen && { userAllocations: [chosen.id] }), ...options })
    this.#root = root
  }

  async #awaitCopy(): Promise<void> {
    const { world, owner } = this.#parts
    const { kubos, provider } = world
    const root = this.#root as Block // each change leaves a version
    const isLost = () => blocksOf(root).some(block => ![provider, ...kubos].some(kubo => kubo.canRead(block)))
    const hasCopy = () => kubos.some(({ pins }) => pins.has(root.cid))
    if (!(await world.until(() => hasCopy() || isLost(), { limitMs: arrivalMs, everyMs: 1_000 })))
      world.fail('every pin reaches its copies', `${root.cid} has no copy, although all its blocks exist`)
    for (const { cid } of blocksOf(root)) provider.blocks.delete(cid)
    if (hasCopy()) return
    world.count('versions lost within the rules')
    await owner.unpin(root)
    this.#root = undefined
  }

  /** A new folder, and up to two of the old ones. Those come last, so that a fetch gets to their blocks last. */
  #versionAfter(old: Block | undefined, leaves = 2): Block {
    const name = `${this.#name}-v${++this.#versions}`
    const files = Array.from({ length: leaves }, (_, number) => newBlock(`${name}-file-${number}`))
    return newBlock(name, [newBlock(`${name}-folder`, files), ...(old?.links.slice(0, 2) ?? [])])
  }
}

function changesOf(next: Block, old: Block): readonly Block[] {
  return blocksOf(next).filter(block => !blocksOf(old).includes(block))
}
