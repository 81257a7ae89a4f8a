/**
 * What is promised of every read, also of a local one: on one peer, a CID never goes back, whichever client asks and however often the peer was killed in
 * between; one's own acknowledged write is seen; and one version of a CID is one pin, everywhere and for ever. Pins of several CIDs share a
 * version if they were agreed together. With Raft, only the calls at one peer are, so two pins of one version from different peers show two logs.
 */

import type { Engine } from './etcd.ts'

/** One read of a peer's own state for a CID. */
export interface LocalRead {
  readonly key: string
  readonly peer: string
  readonly calledAt: number
  readonly returnedAt: number
  /** `null`: it is not pinned there. */
  readonly pin: VersionedPin | null
  /** The pin that this very answer says has ended: an unpin. */
  readonly ended?: VersionedPin | undefined
}

export interface VersionedPin {
  readonly name: string
  /** Its position in the agreed order. */
  readonly version: number
}

interface Calls {
  /** Names of the pins that were refused for certain. */
  readonly denied: ReadonlySet<string>
  /** The peer at which each pin was requested, by the pin's name. */
  readonly origins: ReadonlyMap<string, string>
  readonly engine?: Engine
}

/** @returns one sentence for each promise that is broken, at most ten */
export function brokenPromises(localReads: readonly LocalRead[], { denied, origins, engine = 'raft' }: Calls): string[] {
  const broken: string[] = []
  const nameOf = new Map<string, string>()
  const firstOfEntry = new Map<number, string>()
  const floors = new Map<string, number>()
  const events = localReads.flatMap(read => [
    { ms: read.calledAt, isCall: true, read },
    { ms: read.returnedAt, isCall: false, read }
  ])
  // In the same instant a call comes first: nothing says that the answer did.
  events.sort((a, b) => a.ms - b.ms || Number(b.isCall) - Number(a.isCall))
  const before = new Map<LocalRead, number>()
  for (const { isCall, read } of events) {
    const { key, peer, pin, ended } = read
    const register = `${peer} ${key}`
    const floor = floors.get(register) ?? 0
    if (isCall) {
      before.set(read, floor)
      continue
    }
    const known = before.get(read) ?? 0
    before.delete(read)
    for (const { name, version } of [pin, ended].filter(seen => seen != null)) {
      if (denied.has(name)) broken.push(`${peer} has pin ${name} of ${key}, which it was said would not happen`)
      const slot = `${version} of ${key}`
      const first = nameOf.get(slot) ?? name
      nameOf.set(slot, first)
      if (first !== name) broken.push(`version ${slot} is pin ${first}, and on ${peer} it is pin ${name}`)
      const sibling = firstOfEntry.get(version) ?? name
      firstOfEntry.set(version, sibling)
      if (engine === 'raft' && first === name && origins.get(sibling) !== origins.get(name))
        broken.push(`version ${version} is pin ${sibling}, and on ${peer} it is pin ${name}, which another peer was asked for`)
    }
    // A pin counts twice its version, its end one more: what is not there must have ended after the latest that was.
    const seen = pin ?? ended
    if (seen != null && 2 * seen.version < known) {
      const after = `after version ${known >> 1}${known & 1 ? ' had ended' : ''}`
      broken.push(`${peer} went back to pin ${seen.name} (version ${seen.version}) of ${key}, ${after}`)
    }
    const rank = pin !== null ? 2 * pin.version : ended !== undefined ? 2 * ended.version + 1 : known | 1
    floors.set(register, Math.max(floor, rank))
    if (broken.length >= 10) break
  }
  return broken
}
