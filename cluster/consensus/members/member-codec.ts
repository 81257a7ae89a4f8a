/** Members and their configurations. The core carries the name and addresses of a member as opaque bytes. */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { parseMultiaddr, parsePeerId } from '../../../src/text/codec.ts'
import type { Configuration, Member } from '../../raft/types.ts'
import type { ClusterMember } from '../consensus.ts'

const context = z.tuple([z.string(), z.array(z.string())])

export type Newcomer = ClusterMember

/** A member as Raft knows it. */
export interface RaftMember extends ClusterMember {
  readonly isVoter: boolean
}

export function toMember({ id, name, addresses }: Newcomer, isVoter: boolean): Member {
  return { id, isVoter, context: encode([name, [...addresses]]) }
}

export function fromMember({ id, isVoter, context: data }: Member): RaftMember {
  const [name, addresses] = context.parse(decode(data))
  return { id: parsePeerId(id), isVoter, name, addresses: addresses.map(parseMultiaddr) }
}

export function fromConfiguration({ members }: Configuration): RaftMember[] {
  return members.map(fromMember)
}

/** The configuration with `newcomer` as a learner, or with its name and addresses updated; `undefined` if nothing would change. */
export function withNewcomer(configuration: Configuration, newcomer: Newcomer): Configuration | undefined {
  const present = configuration.members.find(({ id }) => id === newcomer.id)
  const next = toMember(newcomer, present?.isVoter ?? false)
  if (present !== undefined && Buffer.compare(present.context, next.context) === 0) return undefined
  return { members: [...configuration.members.filter(({ id }) => id !== newcomer.id), next] }
}

/** The configuration in which `id` is a voter, or a learner; `undefined` if it is that already, or no member. */
export function withRole({ members }: Configuration, id: string, role: 'voter' | 'learner'): Configuration | undefined {
  const isVoter = role === 'voter'
  const changed = members.find(member => member.id === id && member.isVoter !== isVoter)
  return changed && { members: [...members.filter(member => member !== changed), { ...changed, isVoter }] }
}

/** The configuration without `id`; `undefined` if that is no member. */
export function withoutMember({ members }: Configuration, id: string): Configuration | undefined {
  const others = members.filter(member => member.id !== id)
  return others.length === members.length ? undefined : { members: others }
}
