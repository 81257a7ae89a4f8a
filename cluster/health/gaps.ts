/** Pairs of members that do not reach each other, as problems. Members report whom they reach only through another one, and whom not at all. */
import type { PeerHealth, PeerId, ProblemCode, Urgency } from '../../src/types.ts'
import { settingsAtFault } from './kubo-problems.ts'
import { type Found, found } from './problem.ts'
import type { Report } from './report.ts'

/** A link that is lost for a shorter time may just be made again. */
const missedMs = 10_000
/** The most pairs in one sentence. */
const namedMax = 4

const wayOnForKubos = 'one must reach the swarm port of the other (4001 unless Addresses.Swarm says otherwise)'
const wayOn = 'let one of them take connections from the other (cluster.listen_multiaddress, port 9096 by default)'

export function gaps(peers: readonly PeerHealth[], reportOf: (peer: PeerId) => Report | undefined): Found[] {
  // A peer that this one does not reach is a problem of its own, and its last report may be old.
  const present = new Map(peers.flatMap(({ id, name, role }) => (role === 'unreachable' ? [] : [[id as string, name]])))
  const missed = new Pairs(present)
  const relayed = new Pairs(present)
  const kubos = new Pairs(present)
  for (const id of present.keys()) {
    const report = reportOf(id as PeerId) // a key of `present` is the id of a peer
    for (const [other, ms] of report?.away ?? []) if (ms >= missedMs) missed.add(id, other)
    for (const [other, relay] of report?.relayed ?? []) relayed.add(id, other, peers.find(({ id }) => id === relay)?.name ?? relay)
    for (const other of report?.kubosThroughPeers ?? []) kubos.add(id, other)
  }
  return [
    ...missed.tell(
      'peers-not-connected',
      { urgency: 'act', way: wayOn },
      names => `${names} do not reach each other, and no other peer reaches both, so pins can be late or fail there`
    ),
    ...relayed.tell(
      'peers-relayed',
      { urgency: 'later', way: wayOn },
      (names, through) => `${names} do not reach each other directly, and are connected through ${through}`
    ),
    ...kubos.tell(
      'kubos-relayed',
      { urgency: 'later', way: wayOnForKubos, causes: ids => settingsAtFault(ids, present, reportOf) },
      names => `The Kubos of ${names} are connected only through their peers, which is slower`
    )
  ]
}

interface Advice {
  readonly urgency: Urgency
  readonly way: string
  /** Sentences about settings of these peers that may be the cause. */
  readonly causes?: (peers: readonly PeerId[]) => readonly string[]
}

/** Pairs of present peers. Both ends may report a pair. */
class Pairs {
  readonly #present: ReadonlyMap<string, string>
  readonly #known = new Map<string, { readonly ids: readonly PeerId[]; readonly names: string; readonly through: Set<string> }>()

  constructor(present: ReadonlyMap<string, string>) {
    this.#present = present
  }

  /** @param through the name of the member between them, if there is one. Each end may have chosen another one */
  add(one: string, other: string, through?: string): void {
    const names = [this.#present.get(one), this.#present.get(other)]
    if (names.includes(undefined)) return
    const key = [one, other].sort().join()
    const pair = this.#known.get(key) ?? { ids: [one, other] as PeerId[], names: names.sort().join(' and '), through: new Set() }
    this.#known.set(key, pair)
    if (through !== undefined) pair.through.add(through)
  }

  /** @returns a problem for all pairs that have the same members between them */
  tell(code: ProblemCode, { urgency, way, causes }: Advice, describe: (names: string, through: string) => string): Found[] {
    const groups = Map.groupBy(this.#known.values(), ({ through }) => [...through].sort().join(' and '))
    return [...groups].map(([through, pairs]) => {
      const names = pairs.map(({ names }) => names).sort()
      const more = names.length - namedMax
      const rest = more > 0 ? [more === 1 ? '1 more pair' : `${more} more pairs`] : []
      const basis = { about: through, urgency, peers: [...new Set(pairs.flatMap(({ ids }) => ids))], figures: { pairs: pairs.length } }
      return found(code, basis, describe([...names.slice(0, namedMax), ...rest].join(', '), through), way, ...(causes?.(basis.peers) ?? []))
    })
  }
}
