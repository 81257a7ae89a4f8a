/** Lays the values that are set for the whole cluster over the settings of this peer. */
import { type AgreedPolicy, tagsIn } from '../../src/policy.ts'
import type { Factors } from '../placement/replication.ts'
import type { PeerSettings } from './settings.ts'

/** These values change while the peer runs, so a part must read them at each use. Reading one in a build function throws, see `later.ts`. */
export function liveSettings(own: PeerSettings, agreed: AgreedPolicy): PeerSettings {
  return {
    ...own,
    pins: {
      get replicationMin() {
        return agreed().replicationMin ?? own.pins.replicationMin
      },
      get replicationMax() {
        return agreed().replicationMax ?? own.pins.replicationMax
      }
    },
    placement: {
      ...own.placement,
      get spreadOver() {
        const { allocateBy } = agreed()
        return allocateBy ? tagsIn(allocateBy) : own.placement.spreadOver
      }
    },
    restoring: {
      ...own.restoring,
      get delayMs() {
        const { isRepinningDisabled = own.restoring.delayMs === null, repinDelayMs = own.restoring.delayMs } = agreed()
        return isRepinningDisabled ? null : (repinDelayMs ?? own.policy.keys.repinDelayMs.own)
      }
    },
    get unpinDelayMs() {
      return agreed().unpinDelayMs ?? own.unpinDelayMs
    },
    get scrubIntervalMs() {
      return agreed().scrubIntervalMs ?? own.scrubIntervalMs
    },
    get invitesOnly() {
      const { admission } = agreed()
      return admission === undefined ? own.invitesOnly : admission === 'invitation'
    },
    get demotesSilentVoters() {
      return agreed().demotesSilentVoters ?? own.demotesSilentVoters
    },
    get isTokenRequired() {
      return agreed().isTokenRequired ?? own.isTokenRequired
    }
  }
}

/** The factors for pins that name none. The result follows later changes. */
export function liveFactors({ pins }: PeerSettings): Factors {
  return {
    get min() {
      return pins.replicationMin
    },
    get max() {
      return pins.replicationMax
    }
  }
}
