/** Parts of a tracker for tests that are not about them: nothing is held or reported, and only `pin/add` fetches blocks. */
import type { TrackerParts } from '../../cluster/tracker/tracker.ts'
import { refused } from '../../src/errors.ts'

const refusal = refused('this Kubo fetches blocks only by pin/add')
const refuse = (): never => {
  throw refusal
}
const reject = async (): Promise<never> => refuse()

export const idleTrackerParts: Omit<TrackerParts, 'kubo' | 'store' | 'wanted' | 'wantedPin' | 'isSpare' | 'clock' | 'log'> = {
  holds: { async *held() {}, isHeld: async () => false },
  sizeOf: async () => null,
  space: () => null,
  scrubIntervalMs: () => 86_400_000,
  prefetchSources: {
    pinTimeoutMs: 600_000,
    kubo: { read: refuse, fetch: reject, sizeOf: reject, sizes: refuse },
    localBlocks: { sizeOf: reject },
    isDenied: () => false
  },
  supplierSources: {
    bitswap: { wantlist: async () => [], supply: reject },
    batches: { read: refuse },
    localBlocks: { walk: refuse },
    isDenied: () => false
  },
  graceMsMax: () => 600_000,
  onNoSpace: async () => false,
  emit() {},
  onIdle() {},
  onKuboChange() {}
}
