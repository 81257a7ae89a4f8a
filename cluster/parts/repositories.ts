/** Builds what this peer knows of the Kubo repositories, and garbage collection on all peers. */
import { holds } from '../placement/allocator.ts'
import { GarbageCollector } from '../repositories/garbage-collector.ts'
import { GcSessions } from '../repositories/gc-sessions.ts'
import { Repositories } from '../repositories/repositories.ts'
import type { CopiesParts } from './copies.ts'
import type { Core } from './core.ts'

export function buildRepositories({ self, clock, network, pinset, agreed, ipfs, tasks }: Core, { statuses }: CopiesParts): Repositories {
  const { consensus, members } = agreed
  const { kubo, tracker, isLost } = ipfs
  const collection = new GarbageCollector({
    kubo,
    tracker,
    pinset,
    statuses,
    isLost,
    isOurs: pin => holds(self, pin),
    readBarrier: options => consensus.readBarrier(options)
  })
  const runs = new GcSessions({ collection, clock, tasks })
  return new Repositories({ rpc: network, kubo, collection, runs, members })
}
