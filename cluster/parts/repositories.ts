/** Builds what this peer knows of the Kubo repositories, and garbage collection on all peers. */
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { Network } from '../net/network.ts'
import { holds } from '../placement/allocator.ts'
import { CarefulCollection } from '../repositories/careful-collection.ts'
import { GarbageRuns } from '../repositories/garbage-runs.ts'
import { Repositories } from '../repositories/repositories.ts'
import type { Pinset } from '../state/pinset.ts'
import type { ConsensusParts } from './consensus.ts'
import type { CopiesParts } from './copies.ts'
import type { Basis } from './settings.ts'
import type { IpfsParts } from './tracker.ts'

interface Given {
  readonly network: Network
  readonly pinset: Pinset
  readonly agreed: ConsensusParts
  readonly ipfs: IpfsParts
  readonly copies: CopiesParts
  readonly tasks: Tasks
}

export function buildRepositories(
  { self, clock }: Basis,
  { network, pinset, agreed: { consensus, members }, ipfs: { kubo, tracker, isLost }, copies: { statuses }, tasks }: Given
): Repositories {
  const collection = new CarefulCollection({
    kubo,
    tracker,
    pinset,
    statuses,
    isLost,
    isOurs: pin => holds(self, pin),
    readBarrier: options => consensus.readBarrier(options)
  })
  const runs = new GarbageRuns({ collection, clock, tasks })
  return new Repositories({ rpc: network, kubo, collection, runs, members })
}
