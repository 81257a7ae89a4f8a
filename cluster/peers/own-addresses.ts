/** Stores the new addresses of a running peer in the cluster. Otherwise the others would dial the old ones until it restarts. */
import { ClusterError, messageOf } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { ClusterMember, Consensus } from '../consensus/consensus.ts'

export interface OwnAddressesParts {
  /** Its addresses are read anew at each use. */
  readonly me: ClusterMember
  readonly consensus: Pick<Consensus, 'status' | 'publishAddresses'>
  readonly log: Log
}

export function ownAddressesWorker({ me, consensus, log }: OwnAddressesParts): Worker {
  return {
    name: 'own addresses',
    intervalMs: 3_000,
    isDelayed: true,
    async work(signal) {
      const { isReady, isAvailable, members } = consensus.status()
      const stored = members.find(({ id }) => id === me.id)?.addresses
      if (!isReady || !isAvailable || stored === undefined) return
      const { addresses } = me
      // An address that has only vanished stays stored, because its interface may be down for a moment.
      if (addresses.every(address => stored.includes(address))) return
      try {
        await consensus.publishAddresses({ signal })
        log.info({ addresses }, 'addresses changed')
      } catch (error) {
        if (!(error instanceof ClusterError)) throw error
        log.info({ reason: messageOf(error) }, 'new addresses not stored yet')
      }
    }
  }
}
