/** The rules for whether a member's Kubo answers, and whether the member can take a copy now. Placement, waits and `health` share them. */
import { isLoginRefusal } from '../kubo/kubo-faults.ts'
import type { ReportedSpace } from './member-space.ts'

/** What the rule needs to know of a member. One whose free space is unknown keeps its pins, and gets no new ones. */
export interface MemberState extends ReportedSpace {
  /** The size of its Kubo's repository, with garbage, as last reported. */
  readonly usedBytes?: number | undefined
  /** The space that a byte of its content takes, if small files make that more than a byte. */
  readonly overhead?: number | undefined
  /** This peer is connected to it. */
  readonly isAlive: boolean
  /** It answers, but applies no changes, and so does not learn of new pins. */
  readonly isStalled?: boolean
  /** Why its Kubo fails the heartbeat. Absent while Kubo answers. */
  readonly kuboOutage?: string | undefined
  /** Its Kubo answers, but has been unable to begin a pin for seconds, as during a garbage collection. */
  readonly isKuboBlocked?: boolean | undefined
  /** See `GcGuard.isCollecting`. */
  readonly isCollecting?: boolean | undefined
  /** See `KuboTracker.kuboPinError`. */
  readonly kuboPinError?: string | undefined
  /** See `SwarmGuard.isOutside`. */
  readonly isInOtherSwarm?: boolean | undefined
  /** It is being removed from the cluster: its pins go to other peers, and it gets no new ones. */
  readonly isLeaving?: boolean
  /** It keeps its pins and gets no new ones. A member in maintenance is cordoned too. */
  readonly isCordoned?: boolean
  /** Its pins go to other peers as far as these have free space, and it gets no new ones. */
  readonly isDraining?: boolean
}

/** A reason why a member takes no new copies. */
export interface Unavailability {
  /** Follows the name of the member in a sentence. Customers read it too, so it contains no address. */
  readonly text: string
  /** A sick member cannot begin the copies that it was given either. The others still try to fetch theirs. */
  readonly isSick: boolean
  applies(member: MemberState): boolean
}

/** The first reason that applies counts, so those of sick members come first. */
export const reasons = {
  unreachable: { text: 'does not answer', isSick: true, applies: ({ isAlive }) => !isAlive },
  stalled: { text: 'is behind the agreed changes', isSick: true, applies: ({ isStalled }) => isStalled === true },
  loginRefused: {
    text: 'cannot log in to its Kubo',
    isSick: true,
    applies: ({ kuboOutage }) => kuboOutage !== undefined && isLoginRefusal(kuboOutage)
  },
  kuboDown: { text: 'gets no answer from its Kubo', isSick: true, applies: ({ kuboOutage }) => kuboOutage !== undefined },
  kuboBlocked: {
    text: 'waits for a garbage collection or another long command in its Kubo',
    isSick: true,
    applies: ({ isKuboBlocked }) => isKuboBlocked === true
  },
  otherSwarm: { text: 'has a Kubo in another swarm', isSick: false, applies: ({ isInOtherSwarm }) => isInOtherSwarm === true },
  leaving: { text: 'is leaving', isSick: false, applies: ({ isLeaving }) => isLeaving === true },
  drained: { text: 'is being drained', isSick: false, applies: ({ isDraining }) => isDraining === true },
  cordoned: { text: 'is cordoned', isSick: false, applies: ({ isCordoned }) => isCordoned === true },
  full: { text: 'is full', isSick: false, applies: ({ freeBytes }) => freeBytes !== null && freeBytes <= 0 },
  kuboFailing: { text: 'has a Kubo that fails to store pins', isSick: false, applies: ({ kuboPinError }) => kuboPinError !== undefined },
  spaceUnknown: { text: 'does not know the free space of its Kubo', isSick: false, applies: ({ freeBytes }) => freeBytes === null },
  collecting: { text: 'collects garbage', isSick: false, applies: ({ isCollecting }) => isCollecting === true }
} as const satisfies Record<string, Unavailability>

const orderedReasons: readonly Unavailability[] = Object.values(reasons)

/** Why a member cannot take a copy now, or `undefined` if it can. */
export function unavailabilityOf(member: MemberState): Unavailability | undefined {
  return orderedReasons.find(reason => reason.applies(member))
}

/**
 * The member as it will be after its garbage collection. That ends by itself, so it only delays a copy: it refuses no pin, overrides no
 * choice of holders, and changes no estimate and no verdict that pins cannot move.
 */
export function afterCollection<Member extends MemberState>(member: Member): Member {
  return member.isCollecting || member.isKuboBlocked ? { ...member, isCollecting: false, isKuboBlocked: false } : member
}

/**
 * Whether calls reach the Kubo of a member: the member answers, and its Kubo passes the heartbeat. Such a Kubo can give blocks even if it
 * takes no copy. A member that has not reported yet is worth a call, so this alone is no evidence of a copy.
 */
export function isKuboUp({ isAlive, kuboOutage }: Pick<MemberState, 'isAlive' | 'kuboOutage'>): boolean {
  return isAlive && kuboOutage === undefined
}
