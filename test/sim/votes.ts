/** The profile `votes`: leaders take the votes of members that they do not reach, far sooner than a peer would, and the members ask for them back. */
import { majority, voters } from '../../cluster/raft/quorum.ts'
import type { NodeId } from '../../cluster/raft/types.ts'
import type { PeerId } from '../../src/types.ts'
import type { SimPeer } from './peer.ts'
import { leaderOf } from './trouble.ts'
import { Violation } from './violation.ts'
import type { World } from './world.ts'

const intervalMs = 300

export class Demotions {
  isOn = true
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  start(): void {
    const world = this.#world
    world.after(world.random.between(1, 2 * intervalMs), () => {
      const peer = world.random.any(world.running().filter(({ core }) => core.role === 'leader'))
      if (peer === undefined) for (const member of world.running()) this.#countUnaware(member)
      const ids = peer?.consensus?.members.map(({ id }) => id) ?? []
      if (this.isOn)
        peer?.consensus?.adjustVotes({ demotable: ids, promotable: ids.filter(id => world.peers.get(id)?.hasCore) }, {}).then(
          change => change && world.count(change.role === 'learner' ? 'vote taken' : 'vote restored'),
          () => world.count('vote not taken')
        )
      this.start()
    })
  }

  /** Checks a configuration that `leader` has just appended, and sometimes keeps the news from those who need it. */
  proposed(leader: SimPeer): void {
    const world = this.#world
    const [before = [], after = []] = leader.core.configurations.slice(-2).map(({ configuration }) => voters(configuration))
    if (after.length < Math.min(3, before.length)) throw new Violation('votes', `${leader.name} leaves ${after.length} voters`)
    const changed = [...world.peers.values()].find(({ id }) => before.includes(id) !== after.includes(id))
    if (changed === undefined) return
    const isPromoted = after.includes(changed.id)
    const isSilent = (id: NodeId) => id !== leader.id && !leader.rpc?.isConnected(id as PeerId)
    if (!isPromoted && !isSilent(changed.id)) throw new Violation('votes', `${leader.name} demotes a member that answers`)
    if (isPromoted && isSilent(changed.id) && majority(after.length) > majority(before.length))
      throw new Violation('votes', `${leader.name} raises the majority for a silent member`)
    // Of two demotions, only the second lowers the majority.
    if (!isPromoted && majority(after.length) === majority(before.length) && !after.some(isSilent))
      throw new Violation('votes', `${leader.name} takes a vote without lowering the majority`)
    if (!isPromoted || world.isCalm) return
    world.count('vote given')
    const fault = world.random.pick(['none', 'none', 'member is cut off', 'leader crashes'])
    if (fault === 'member is cut off') world.network.shape((from, to) => from === changed.id || to === changed.id)
    if (fault === 'leader crashes') world.after(world.random.below(50), () => world.isCalm || crashFor(world, leader))
  }

  /**
   * As few peers as Raft may need, and some learners: a majority of the committed voters, and of each later configuration that one of them
   * has in its log.
   */
  chooseMajority(): readonly SimPeer[] {
    const { peers, random, invariants } = this.#world
    const all = [...peers.values()].filter(({ hasCore }) => hasCore)
    const committed = invariants.committedConfiguration
    const isLearner = ({ id }: SimPeer) => committed.configuration.members.some(member => member.id === id && !member.isVoter)
    const chosen = new Set(all.filter(peer => isLearner(peer) && random.chance(0.5)))
    const lacksMajority = (ids: readonly NodeId[]) => [...chosen].filter(({ id }) => ids.includes(id)).length < majority(ids.length)
    for (;;) {
      const later = [...chosen].flatMap(({ core }) => core.configurations.filter(({ index }) => index > committed.index))
      const open = [committed, ...later].map(({ configuration }) => voters(configuration)).find(lacksMajority)
      const next = open && random.any(all.filter(peer => open.includes(peer.id) && !chosen.has(peer)))
      if (next === undefined) break
      chosen.add(next)
    }
    for (const peer of chosen) this.#countUnaware(peer)
    return [...chosen]
  }

  /** Whether the leader has lowered the majority as far as it can. */
  get areDone(): boolean {
    const { peers } = this.#world
    const status = leaderOf(peers)?.core.status()
    if (status === undefined || status.configurationIndex > status.commit) return false
    const ids = voters(status.configuration)
    const running = [...peers.values()].filter(({ id, isUp }) => isUp && ids.includes(id))
    return majority(ids.length) <= majority(Math.max(3, running.length))
  }

  /** Call it while there is no leader, because only an election depends on what a member takes itself for. */
  #countUnaware({ id, core }: SimPeer): void {
    const known = this.#world.running().flatMap(peer => peer.core.configurations)
    const [latest] = known.toSorted((one, other) => other.index - one.index)
    const isVoter = voters(latest?.configuration ?? core.configuration).includes(id)
    if (isVoter !== voters(core.configuration).includes(id)) this.#world.count(`unaware of its ${isVoter ? 'promotion' : 'demotion'}`)
  }
}

function crashFor(world: World, peer: SimPeer): void {
  peer.crash()
  world.after(world.random.pick([200, 6_000]), () => world.isCalm || peer.start())
}
