/**
 * Estimates how much new content fits, by letting the allocator fill the members' room in small steps.
 *
 * A formula would promise too much for unequal members: small ones get more than their share of the copies, so room on the largest is
 * left over. Uploads are taken to arrive at the members in turn, as from a balancer, because each member keeps a copy of those that it gets.
 */
import type { Capacity, Cid, PeerId } from '../../../src/types.ts'
import { allocate, type Candidate } from '../../placement/allocator.ts'
import { isBetterHolder } from '../../placement/locations.ts'
import { kuboKeyOf, takersAmong } from '../../placement/move-estimates.ts'
import type { Factors } from '../../placement/replication.ts'
import { roomUntil } from '../../reports/member-space.ts'

/** A member in the calculation. Its `freeBytes` are the room that is left, for content like that which it has. */
type Disk = Pick<Candidate, 'id' | 'isAlive' | 'location'> & { freeBytes: number }

/** The pins that stand for all new content. Their random holders cause an error of a few percent, and each costs a hash for each disk. */
const steps = { least: 100, hashes: 3_000 } as const

/** @returns `undefined` if the space of no member is known */
export function roomForNewContent(members: readonly Candidate[], { min, max }: Factors): Capacity | undefined {
  if (members.every(({ freeBytes }) => freeBytes === null)) return undefined
  // A pin on every peer also goes to cordoned and drained members.
  const takers = takersAmong(max === -1 ? members.map(member => ({ ...member, isCordoned: false, isDraining: false })) : members)
  const disks = takers.map(diskOf)
  const minCopies = Math.max(1, min)
  const copies = Math.max(minCopies, max === -1 ? disks.length : Math.min(max, disks.length))
  const { fitBytes, spreadBytes } = fill(disks, copies)
  // Fewer disks than `copies` are left, so each of them gets every further pin.
  const furtherBytes = roomsOf(disks)[minCopies - 1] ?? 0
  const counted = new Set(takers.map(kuboKeyOf))
  return {
    copies,
    fitBytes,
    spreadBytes,
    minCopies,
    minCopiesFitBytes: fitBytes + furtherBytes,
    uncounted: members.filter(member => !counted.has(kuboKeyOf(member))).map(({ id }) => id)
  }
}

function diskOf(member: Candidate): Disk {
  const { id, location = [], overhead = 1 } = member
  return { id, location, isAlive: true, freeBytes: Math.max(0, Math.floor((roomUntil('full', member) ?? 0) / overhead)) }
}

/** Uses up the room of `disks` until fewer than `copies` of them have any. */
function fill(disks: readonly Disk[], copies: number): Pick<Capacity, 'fitBytes' | 'spreadBytes'> {
  const byId = new Map(disks.map(disk => [disk.id, disk]))
  const stepBytes = Math.ceil(upperBound(disks, copies) / Math.max(steps.least, steps.hashes / disks.length))
  let fitBytes = 0
  let spreadBytes: number | undefined
  for (let step = 0; ; step++) {
    const open = disks.filter(({ freeBytes }) => freeBytes > 0)
    if (open.length < copies) return { fitBytes, spreadBytes: spreadBytes ?? fitBytes }
    const hasChoice = open.length > copies
    const ids = hasChoice ? holdersAt(step, open, copies) : open.map(({ id }) => id)
    if (spreadBytes === undefined && disks.some(({ id, freeBytes }) => freeBytes === 0 && isBetterHolder(id, ids, { byId })))
      spreadBytes = fitBytes
    const holders = open.filter(({ id }) => ids.includes(id))
    const bytes = Math.min(hasChoice ? stepBytes : Number.POSITIVE_INFINITY, ...roomsOf(holders))
    for (const holder of holders) holder.freeBytes -= bytes
    fitBytes += bytes
  }
}

function holdersAt(step: number, candidates: readonly Disk[], copies: number): readonly PeerId[] {
  const cid = String(step) as Cid // it is only hashed
  const preferred = candidates.filter((_, at) => at === step % candidates.length).map(({ id }) => id)
  return allocate({ cid, replicationMin: copies, replicationMax: copies, current: [], isUnchanged: false, preferred, candidates })
}

/** What would fit with ideal placement: however large some disks are, each has only one copy, and the others need room for the rest. */
function upperBound(disks: readonly Disk[], copies: number): number {
  const rooms = roomsOf(disks)
  const without = (largest: number): number => rooms.slice(largest).reduce((sum, bytes) => sum + bytes, 0) / (copies - largest)
  return Math.min(...rooms.slice(0, copies).map((_, largest) => without(largest)))
}

/** The largest first. */
function roomsOf(disks: readonly Disk[]): readonly number[] {
  return disks.map(({ freeBytes }) => freeBytes).sort((a, b) => b - a)
}
