/**
 * An archive on five members, with two copies of each pin. Each day brings a new dataset and a new version of an old one. While these are
 * fetched, garbage is collected or all members restart, each once a week, and one member dies. The idle rest of each day is left out.
 */
import assert from 'node:assert/strict'
import { messageOf } from '../../src/errors.ts'
import { AbortScope } from '../../src/runtime/lifetime.ts'
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf, bytesOf } from '../support/kubo-model/blocks.ts'
import type { ModelKuboParts } from '../support/kubo-model/model-kubo.ts'
import { ArchiveContent, ArchiveKubo, sizeOf } from './archive-kubo.ts'
import type { Member } from './member.ts'
import { archives, type Plan } from './plan.ts'
import type { World } from './world.ts'

/** The settings are the defaults of a peer. */
export const archivePlan: Plan = {
  peers: 5,
  isKuboShared: false,
  tracker: { concurrentPins: 10, recoverIntervalMs: 720_000 },
  repinDelayMs: 600_000,
  unpinDelayMs: 0,
  files: 0,
  steps: 0,
  kinds: []
}

const copies = 2
const dayMs = 86_400_000
const uploadMs = 30_000
const fetchedFactorMax = 1.2
const updateReadShareMax = 0.05

export function isArchive(profile: string): profile is keyof typeof archives {
  return profile in archives
}

export class Archive {
  readonly settings = {
    hasPipelines: false,
    scrubIntervalMs: 30 * dayMs,
    pins: { replicationMin: copies, replicationMax: copies },
    restoring: { delayMs: archivePlan.repinDelayMs, pinsAtOnce: 20, bytesPerSecond: 0 }
  }
  readonly #scale: (typeof archives)[keyof typeof archives]
  readonly #random: Random
  readonly #content = new ArchiveContent()
  readonly #kubos: ArchiveKubo[] = []
  readonly #pins = new Set<Block>()
  #world!: World
  /** The bytes that have had to reach a Kubo. */
  #neededBytes = 0

  constructor(profile: keyof typeof archives, random: Random) {
    this.#scale = archives[profile]
    this.#random = random
  }

  newKubo(id: string, parts: Pick<ModelKuboParts, 'clock' | 'swarm'>): ArchiveKubo {
    const kubo = new ArchiveKubo(id, { ...parts, blockOf: this.#content.blockOf })
    this.#kubos.push(kubo)
    return kubo
  }

  async run(world: World): Promise<void> {
    this.#world = world
    const { days } = this.#scale
    await this.#fill()
    world.spawn(this.#uploadSmallFiles())
    for (let day = 1; day <= days; day++) {
      await this.#checked(`the version of day ${day}`, () => this.#updateDataset())
      await this.#checked(`the dataset of day ${day}`, () => this.#addDataset(day % 7))
      if (day % 7 === 3) await this.#collect()
      if (day === Math.ceil(days / 2)) await this.#checked('the repair', () => this.#loseMember())
    }
    world.count('GB needed', Math.round(this.#neededBytes / 1e9))
    world.count('GB fetched', Math.round(this.#moved('link') / 1e9))
  }

  get #running(): readonly Member[] {
    return this.#world.members.filter(({ peer, kubo }) => peer && kubo.isUp)
  }

  get #peer() {
    return this.#running[0]?.peer ?? assert.fail('no peer runs')
  }

  #moved(device: 'link' | 'disk'): number {
    return this.#kubos.reduce((sum, { moved }) => sum + moved[device], 0)
  }

  /** The sizes follow Zipf's law. The holders have their copies from the start. */
  async #fill(): Promise<void> {
    const { members, clock } = this.#world
    const { pins, meanBytes, collectionMs } = this.#scale
    for (const kubo of this.#kubos) Object.assign(kubo, { collectionMs, storageMaxBytes: 40e12, diskBytes: 40e12 })
    await Promise.all(members.map(member => member.start()))
    await clock.sleep(5_000)
    const shares = Array.from({ length: pins }, (_, rank) => 1 / (rank + 1 + pins / 300))
    const unitBytes = (pins * meanBytes) / shares.reduce((sum, share) => sum + share)
    for (const share of shares) {
      const root = this.#content.dataset(share * unitBytes)
      const first = this.#random.any(members) as Member
      const second = this.#random.any(members.filter(other => other !== first)) as Member
      for (const { kubo } of [first, second]) kubo.add(root, null)
      const options = { isUploaded: true, isPlacedByHand: false, userAllocations: [first.id, second.id] }
      await Promise.all([first, second].map(({ peer }) => peer?.pin(root.cid, options)))
      this.#pins.add(root)
    }
  }

  /** Each event is judged by itself, or the bytes of the repair would hide all waste. */
  async #checked(what: string, event: () => Promise<void>): Promise<void> {
    const world = this.#world
    const before = { needed: this.#neededBytes, fetched: this.#moved('link') }
    world.note(what)
    await event()
    await this.#untilCopied(what)
    const factor = (this.#moved('link') - before.fetched) / (this.#neededBytes - before.needed)
    if (factor > fetchedFactorMax) world.fail('work is not repeated', `${what} has fetched ${factor.toFixed(2)} times the necessary bytes`)
  }

  async #untilCopied(what: string): Promise<void> {
    const holdersOf = ({ cid }: Block) => this.#kubos.filter(kubo => kubo.isUp && kubo.pins.has(cid))
    const isCopied = () => this.#pins.values().every(root => holdersOf(root).length >= copies)
    const isWhole = (root: Block) => holdersOf(root).every(kubo => blocksOf(root).every(block => kubo.canRead(block)))
    const isDone = await this.#world.until(isCopied, { limitMs: 2 * dayMs, everyMs: 10_000 })
    if (!isDone || !this.#pins.values().every(isWhole)) this.#world.fail('every pin reaches its copies', `after ${what}`)
  }

  async #addDataset(weekday: number): Promise<void> {
    const { provider, clock } = this.#world
    const root = this.#content.dataset(18e9)
    provider.add(root, null)
    this.#pins.add(root)
    this.#neededBytes += copies * sizeOf(root)
    const { allocations } = await this.#peer.pin(root.cid)
    await clock.sleep(25_000)
    if (weekday === 1) await this.#restartAll()
    if (weekday === 2) await this.#collect(this.#running.find(({ id }) => id === allocations[0]))
  }

  async #updateDataset(): Promise<void> {
    const old = this.#random.any([...this.#pins].filter(root => sizeOf(root) > 10e9)) as Block
    const root = this.#content.changed(old)
    const readBytes = this.#moved('disk')
    this.#world.provider.add(root, null)
    for (const block of new Set(blocksOf(root)).difference(new Set(blocksOf(old)))) this.#neededBytes += copies * bytesOf(block)
    await this.#peer.pin(root.cid, { pinUpdate: old.cid })
    await Array.fromAsync(this.#peer.follow(root.cid))
    await this.#peer.unpin(old.cid)
    this.#pins.add(root).delete(old)
    const share = (this.#moved('disk') - readBytes) / (copies * sizeOf(root))
    if (share > updateReadShareMax)
      this.#world.fail('work is not repeated', `a new version has read ${Math.round(100 * share)} % of its bytes`)
  }

  /** The leader goes last, as the manual says. */
  async #restartAll(): Promise<void> {
    const { clock } = this.#world
    const { leader } = await this.#peer.overview()
    for (const member of this.#running.toSorted((a, b) => Number(a.id === leader) - Number(b.id === leader))) {
      await member.stop()
      member.kubo.kill()
      await clock.sleep(8_000)
      member.kubo.start()
      await member.start()
      await clock.sleep(6_000)
    }
  }

  /** Collects on one member that is fetching, or else on all, which must then lose their garbage. */
  async #collect(fetching?: Member): Promise<void> {
    const garbage = this.#content.leaf()
    const asked = fetching ? [fetching] : this.#running
    for (const { kubo } of asked) kubo.add(garbage, null)
    await Array.fromAsync((fetching?.peer ?? this.#peer).collectGarbage({ which: fetching ? 'local' : 'all' }))
    for (const { id } of asked.filter(({ kubo }) => kubo.canRead(garbage))) {
      if (!fetching) this.#world.fail('garbage is collected', `${id} was skipped`)
      this.#world.count('skipped collections')
    }
  }

  async #loseMember(): Promise<void> {
    const member = this.#random.any(this.#running) as Member
    for (const root of this.#pins) if (member.kubo.pins.has(root.cid)) this.#neededBytes += sizeOf(root)
    member.kill()
    member.kubo.kill()
  }

  /** Clients avoid a member whose own Kubo collects, and one that restarts ends their calls. */
  async #uploadSmallFiles(): Promise<void> {
    const world = this.#world
    for (; ; await world.clock.sleep(this.#scale.collectionMs / 4)) {
      const member = this.#random.any(this.#running.filter(({ kubo }) => !kubo.isCollecting))
      if (!member?.peer) return world.fail('small uploads keep working', 'every Kubo collects, or waits to')
      const { peer, kubo } = member
      const file = this.#content.leaf(1_000)
      kubo.add(file, null)
      const upload = async () => {
        using limit = new AbortScope([], { ms: uploadMs })
        await peer.pin(file.cid, { isUploaded: true, signal: limit.signal })
        await Array.fromAsync(peer.follow(file.cid, { signal: limit.signal }))
        world.count('small uploads')
      }
      world.spawn(upload().catch(error => member.peer === peer && world.fail('small uploads keep working', messageOf(error))))
    }
  }
}
