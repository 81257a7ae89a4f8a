/** Real quotas over a pinset, in a cluster whose Kubos have everything. */
import { Quotas, type QuotasParts } from '../../cluster/features/customers/quotas.ts'
import { Usage, type UsageParts } from '../../cluster/features/customers/usage.ts'
import { systemClock as clock } from '../../src/runtime/clock.ts'
import { MemoryDisk } from './memory-store.ts'

/** Each CID has a thousand bytes. Nothing runs in the background. */
export function quotasOver(pinset: UsageParts['pinset'], expire: QuotasParts['expire'] = async () => 0): Quotas {
  const store = new MemoryDisk().open({ isOver: false })
  const usage = new Usage({
    pinset,
    store,
    clock,
    measure: async pins => pins.map(() => 1_000),
    canMeasure: () => true,
    tasks: new AbortController()
  })
  // The store is in memory, so this ends before the next change.
  void usage.start()
  const keptVersions: QuotasParts['keptVersions'] = { of: async () => [], bytesMaxOf: async () => 0 }
  return new Quotas({ pinset, usage, keptVersions, clock, expire, sizes: { estimate: async () => 1_000 } })
}
