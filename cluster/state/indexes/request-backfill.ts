/**
 * STORED(0.2.0): backfills the request index of a state that was written without maintaining it. This takes one background scan of all
 * pins, after the start or after a snapshot of such a state.
 */

import { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import { cidFromBytes } from '../../../src/text/codec.ts'
import { pins } from '../pin-rows.ts'
import { decodePin } from '../record.ts'
import type { KeySpaces } from '../store/key-spaces.ts'
import { prefixRange } from '../store/keys.ts'
import type { Store, WriteOp } from '../store/store.ts'
import { requestWrites } from './request-rows.ts'

export interface BackfillParts {
  readonly store: Pick<Store, 'write'>
  readonly state: Pick<KeySpaces, 'current'>
  readonly pinset: { readonly lacksRequestRows: boolean; addedRequestRows(): void }
}

/** Occurs in the record of each pin that has a request. Other pins need not be decoded, which saves most of the time. */
const marker = 'pinsvc/'

export async function backfillRequestIndex({ store, state, pinset }: BackfillParts, stop: AbortSignal): Promise<void> {
  const slicer = new TimeSlicer()
  while (pinset.lacksRequestRows) {
    const space = state.current
    for await (const page of space.pages(prefixRange(pins))) {
      if (slicer.isOver) await slicer.next()
      // Another run may have finished. From then on the checksum covers the index, and no row may be added beside it.
      if (stop.aborted || !pinset.lacksRequestRows) return
      if (state.current !== space) break
      const writes = page.flatMap(([row, value]): readonly WriteOp[] => {
        if (!Buffer.from(value.buffer, value.byteOffset, value.length).includes(marker)) return []
        const cidBytes = row.subarray(pins.length)
        return requestWrites({ cidBytes, before: undefined, after: decodePin(cidFromBytes(cidBytes), value) })
      })
      // Pins that were changed meanwhile have their rows already. A stale row does no harm: it is only a hint.
      if (writes.length > 0) await store.write(space.writes(writes), { sync: false })
    }
    if (state.current === space) pinset.addedRequestRows()
  }
}

/** Runs {@link backfillRequestIndex} until it has succeeded once. */
export function backfillWorker(parts: BackfillParts): Worker {
  return {
    name: 'missing requests',
    intervalMs: 0,
    work: async (stop): Promise<Pause> => {
      await backfillRequestIndex(parts, stop)
      return 'done'
    }
  }
}
