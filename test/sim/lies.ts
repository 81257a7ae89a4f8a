/** A peer that was removed goes on talking, and lies about who the members are. */
import { encode } from 'cborg'
import { encodeConfiguration } from '../../cluster/consensus/codec.ts'
import { toMember } from '../../cluster/consensus/members/member-codec.ts'
import { newcomer } from '../support/newcomer.ts'
import type { SimPeer } from './peer.ts'
import { leaderOf } from './trouble.ts'
import type { World } from './world.ts'

/** Behind everything that a run agrees on. */
const farIndex = 1_000_000_000

export function lie(world: World): void {
  const leader = leaderOf(world.peers)
  if (leader === undefined) return
  const { configuration, configurationIndex, commit } = leader.core.status()
  const isRemoved = ({ id }: SimPeer) => configurationIndex <= commit && !configuration.members.some(member => member.id === id)
  const liar = world.random.any(world.running().filter(isRemoved))
  // One of two voters is half of them: a peer that was away then has to believe it.
  if (liar === undefined || world.invariants.wasHalf(liar.id)) return
  for (const listener of world.running()) {
    if (listener === liar) continue
    // Once without the listener, so that it would stand by, and once with a peer that was never a member.
    const members = [toMember(newcomer(Number(liar.name.slice(1))), true), toMember(newcomer(99), true)]
    if (world.random.chance(0.3)) members.push(toMember(newcomer(Number(listener.name.slice(1))), true))
    world.count('lied to')
    const payload = encode([farIndex + world.now, encodeConfiguration({ members })])
    void liar.rpc?.call(listener.id, 'consensus/introduce', payload).catch(() => {}) // it may be refused, or get lost
  }
}
