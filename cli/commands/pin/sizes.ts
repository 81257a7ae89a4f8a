/** The sizes in `flotilla pin ls`. */

import { sizedPinsMax } from '../../../src/api/pin-sizes.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Pin } from '../../../src/types.ts'
import { noteLine, Progress } from '../../output.ts'

export interface SizedPin extends Pin {
  /** See `PinSize.size`. Absent unless sizes were asked for. */
  readonly size?: number | null
}

/** The most pins for `--largest`, because they are kept in memory. */
export const largestMax = 10_000

export async function* withSizes(client: FlotillaClient, pins: AsyncIterable<Pin> | Iterable<Pin>): AsyncIterable<SizedPin> {
  for await (const batch of batches(pins, sizedPinsMax)) {
    const sizes = await Array.fromAsync(client.pinSizes(batch.map(({ cid }) => cid)))
    yield* batch.map((pin, at) => ({ ...pin, size: sizes[at]?.size ?? null }))
  }
}

/** The `count` largest pins, the largest first. It warns of pins whose size is unknown, because one of them may be larger. */
export async function largestOf(pins: AsyncIterable<SizedPin>, count: number): Promise<readonly SizedPin[]> {
  using line = new Progress()
  let largest: readonly SizedPin[] = []
  let [read, unknown] = [0, 0]
  for await (const batch of batches(pins, sizedPinsMax)) {
    const known = batch.filter(({ size }) => size !== null)
    largest = [...largest, ...known].sort((one, other) => (other.size ?? 0) - (one.size ?? 0)).slice(0, count)
    read += batch.length
    unknown += batch.length - known.length
    line.show(`${counted(read, 'pin')} compared`)
  }
  if (unknown > 0) noteLine(`${counted(unknown, 'pin')} left out: no holder that answers has a copy, or it is still being measured`)
  return largest
}
