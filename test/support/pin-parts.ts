/** Parts for tests that build `Pins` and its neighbours by hand, and are about neither clocks nor uploads. */

import type { PinsParts } from '../../cluster/pins/pins.ts'
import type { DeadlineTime } from '../../cluster/reports/cluster-time.ts'

/** The time of a cluster whose clocks agree. */
export function timeOf(nowMs: () => number = () => Date.now()): DeadlineTime {
  return { latestMs: nowMs, passedMs: nowMs, awaitClocks: async () => {} }
}

export const uploads: PinsParts['uploads'] = {
  completeUnchecked: async () => {},
  pinWithoutLinks: async () => false,
  lacksBlock: async () => false,
  noteArrival: async () => {},
  receiversOf: () => [],
  isSmall: () => false,
  readAhead: () => undefined,
  offer() {}
}
