/** Finds pairs of members that cannot reach each other. Each member reports which others it reaches only through a relay, or not at all. */

import { namedPeersMax, peerNames } from '../../../src/text/name-lists.ts'
import type { PeerHealth, PeerId, ProblemCode, Urgency } from '../../../src/types.ts'
import { type DetectedProblem, detected, type ReportOf } from '../problem.ts'
import { lacksKeyOf, settingsAtFault } from './kubo-problems.ts'

/** A link that has been down for less than this may just be reconnecting. */
const missedMs = 10_000

/** Kubo dials no address of a node to which it is connected, so the tunnel outlasts its cause. */
const adviceForKubos =
  'let one reach the swarm port of the other (4001 unless Addresses.Swarm says otherwise), and then restart one of these Kubos'
const adviceForPeers = 'let one of them accept connections from the other (cluster.listen_multiaddress, port 9096 by default)'
const adviceForNat =
  'If that port is published by a container or a router, set cluster.announce_multiaddress to the address outside, and restart that peer'

export function connectivityProblems(peers: readonly PeerHealth[], reportOf: ReportOf): DetectedProblem[] {
  // A peer that this one cannot reach is a separate problem, and its last report may be stale.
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
  const noRoute = (names: string) => `${names} do not reach each other, and no other peer reaches both, so pins can be late or fail there`
  const viaRelay = (names: string, through: string) => `${names} do not reach each other directly, and are connected through ${through}`
  const viaPeers = (names: string) => `The Kubos of ${names} are connected only through their peers, which is slower`
  const causes = (ids: readonly PeerId[]) => settingsAtFault(ids, present, reportOf)
  return [
    ...keylessKubos(peers, reportOf),
    ...missed.problems('peers-not-connected', { urgency: 'act', remedy: adviceForPeers, causes: () => [adviceForNat] }, noRoute),
    ...relayed.problems('peers-relayed', { urgency: 'later', remedy: adviceForPeers, causes: () => [adviceForNat] }, viaRelay),
    ...kubos.problems('kubos-relayed', { urgency: 'later', remedy: adviceForKubos, causes }, viaPeers)
  ]
}

/** Kubos without a `swarm.key` beside Kubos with one. The last report of an absent member counts, because its content is still private. */
function keylessKubos(peers: readonly PeerHealth[], reportOf: ReportOf): DetectedProblem[] {
  const keyless = peers.filter(one => peers.some(other => lacksKeyOf(one.id, other.id, reportOf)))
  const keyed = peers.filter(other => keyless.some(one => lacksKeyOf(one.id, other.id, reportOf)))
  if (keyless.length === 0) return []
  return [
    detected(
      'kubo-lacks-swarm-key',
      { urgency: 'act', peers: keyless.map(({ id }) => id) },
      `The Kubo of ${peerNames(keyless)} has no swarm.key, so it gets no copies from the private swarm of ${peerNames(keyed)}, and its peer refuses uploads`,
      'Copy swarm.key into its repository, and restart it',
      'From 0.37 on, Kubo starts with that file only after "ipfs config profile apply autoconf-off"',
      'If no private swarm is intended, remove that file from the other Kubos instead'
    )
  ]
}

interface Advice {
  readonly urgency: Urgency
  readonly remedy: string
  /** Sentences about settings of these peers that may be the cause. */
  readonly causes?: (peers: readonly PeerId[]) => readonly string[]
}

/** Unordered pairs of reachable peers. Both ends may report the same pair. */
class Pairs {
  readonly #present: ReadonlyMap<string, string>
  readonly #known = new Map<string, { readonly ids: readonly PeerId[]; readonly names: string; readonly through: Set<string> }>()

  constructor(present: ReadonlyMap<string, string>) {
    this.#present = present
  }

  /** @param through the name of the relay, if there is one. The two ends may use different relays */
  add(one: string, other: string, through?: string): void {
    const names = [this.#present.get(one), this.#present.get(other)]
    if (names.includes(undefined)) return
    const key = [one, other].sort().join()
    const pair = this.#known.get(key) ?? { ids: [one, other] as PeerId[], names: names.sort().join(' and '), through: new Set() }
    this.#known.set(key, pair)
    if (through !== undefined) pair.through.add(through)
  }

  /** @returns one problem for each group of pairs with the same relays */
  problems(
    code: ProblemCode,
    { urgency, remedy, causes }: Advice,
    describe: (names: string, through: string) => string
  ): DetectedProblem[] {
    const groups = Map.groupBy(this.#known.values(), ({ through }) => [...through].sort().join(' and '))
    return [...groups].map(([through, pairs]) => {
      const names = pairs.map(({ names }) => names).sort()
      const more = names.length - namedPeersMax
      const rest = more > 0 ? [more === 1 ? '1 more pair' : `${more} more pairs`] : []
      const attributes = { about: through, urgency, peers: [...new Set(pairs.flatMap(({ ids }) => ids))], figures: { pairs: pairs.length } }
      return detected(
        code,
        attributes,
        describe([...names.slice(0, namedPeersMax), ...rest].join(', '), through),
        remedy,
        ...(causes?.(attributes.peers) ?? [])
      )
    })
  }
}
