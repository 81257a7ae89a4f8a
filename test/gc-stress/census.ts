/**
 * The opposite of the auditor: it finds what a Kubo has without a reason, and the pins that it lacks. It compares the Kubos with the pins that
 * the cluster lists, so calls that have failed leave no doubt. Like the auditor, it reads only offline.
 */

import { CID } from 'multiformats/cid'
import { holds } from '../../cluster/placement/allocator.ts'
import { blockCid, emptyFolderCid, isRaw, rawCid } from '../../src/blocks/cids.ts'
import { linksOf } from '../../src/blocks/links.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { cidAt, readBlock } from './auditor.ts'
import type { World } from './client.ts'
import { type Member, pinsInKubo } from './cluster.ts'

export const differences = {
  garbage: 'blocks of garbage',
  extraPins: "pins that are neither the cluster's nor manual",
  missingPins: 'pins too few'
} as const
export type Difference = keyof typeof differences

/** For each kind, since when each CID has differed in every count, in Unix milliseconds. */
type Ages = Record<Difference, Map<Cid, number>>

export class Census {
  readonly #world: World
  readonly #ages = new Map<Member, Ages>()
  /** The raw CIDs of the blocks that clients have stored, while a Kubo has them. A peer also stores a few blocks of its own. */
  #stored = new Set<Cid>()
  /** By the raw CID of a block. */
  readonly #links = new Map<Cid, readonly Cid[]>()

  constructor(world: World) {
    this.#world = world
  }

  /** Looks at every member that runs. @returns false if a fault or a busy MFS has prevented that */
  async count(): Promise<boolean> {
    const { cluster, ledger } = this.#world
    const beganAt = Date.now()
    const members = cluster.members.filter(({ upSince }) => upSince <= beganAt)
    try {
      const pins = await Array.fromAsync((members[0] as Member).daemon.client.allocations({ consistency: 'linearizable' })) // Most run.
      // A pin may have come and gone since the last count.
      const roots = new Set([...pins.map(({ cid }) => cid), ...ledger.takeTouched()])
      const needed = await this.#blocksBelow(roots)
      const found = await Promise.all(members.map(member => this.#countAt(member, pins, needed)))
      if (members.length === cluster.members.length) this.#forgetAllBut(new Set(found.flat()))
      return true
    } catch (error) {
      if (error !== busyMfs && cluster.wasWholeSince(beganAt)) throw error
      return false
    }
  }

  /** The CIDs that have differed at `member` ever since `at`. */
  lastingSince(member: Member, difference: Difference, at: number): readonly Cid[] {
    return [...(this.#ages.get(member)?.[difference] ?? [])].flatMap(([cid, since]) => (since <= at ? cid : []))
  }

  /** @returns the blocks of its Kubo */
  async #countAt(member: Member, pins: readonly Pin[], neededAnywhere: ReadonlySet<Cid>): Promise<readonly Cid[]> {
    const { manualPins, ledger } = this.#world
    const manual = [...manualPins].filter(([, pin]) => pin.member === member)
    const mfs = await cidAt(member, '/')
    if (!mfs) throw busyMfs
    const inKubo = await pinsInKubo(member)
    const allocated = pins.filter(pin => holds(member.id, pin)).map(({ cid }) => cid)
    const extraPins = inKubo.difference(new Set([...allocated, ...member.firstPins, ...manual.map(([{ cid }]) => cid)]))
    const owed = new Set(
      ledger.debts.values().flatMap(({ reason, root }) => (reason === 'pinned' || reason === 'restored' ? [root.cid] : []))
    )
    const wanted = [...allocated.filter(cid => owed.has(cid)), ...manual.flatMap(([{ cid }, { debt }]) => (debt ? cid : []))]

    // The empty folder has a pin, and MFS links to it at times.
    const neededHere = await this.#blocksBelow([parseCid(mfs), emptyFolderCid, ...manual.map(([{ cid }]) => cid)])
    const blocks = Array.from((await member.kubo.call('refs/local')).text.matchAll(/(?<="Ref":")\w+/g), ([cid]) => cid as Cid) // Kubo has made them.
    // The root of an extra pin is reported as that.
    const isGarbage = (cid: Cid) => this.#stored.has(cid) && !neededAnywhere.has(cid) && !neededHere.has(cid) && !extraPins.has(cid)

    const agesOf = (difference: Difference, cids: Iterable<Cid>) =>
      new Map(Array.from(cids, cid => [cid, this.#ages.get(member)?.[difference].get(cid) ?? Date.now()]))
    this.#ages.set(member, {
      garbage: agesOf('garbage', blocks.filter(isGarbage)),
      extraPins: agesOf('extraPins', extraPins),
      missingPins: agesOf('missingPins', member.firstPins.union(new Set(wanted)).difference(inKubo))
    })
    return blocks
  }

  /** The raw CIDs of the roots, and of all that they link to as far as any Kubo has the blocks. */
  async #blocksBelow(roots: Iterable<Cid>): Promise<ReadonlySet<Cid>> {
    const members = [...this.#world.cluster.members]
    const found = new Set<Cid>()
    const open = Array.from(roots, blockCid)
    for (const cid of open) {
      const raw = rawCid(cid)
      if (found.has(raw)) continue
      found.add(raw)
      this.#stored.add(raw)
      if (isRaw(cid)) continue
      const bytes = this.#links.has(raw) ? undefined : await readBlock(CID.parse(cid), members, { attempts: 1 })
      if (bytes) this.#links.set(raw, linksOf({ cid, bytes }).map(blockCid))
      open.push(...(this.#links.get(raw) ?? []))
    }
    return found
  }

  #forgetAllBut(blocks: ReadonlySet<Cid>): void {
    this.#stored = this.#stored.intersection(blocks)
    for (const cid of this.#links.keys()) if (!blocks.has(cid)) this.#links.delete(cid)
  }
}

const busyMfs = new Error('MFS is busy')
