/** Reads what is left of the pins in a damaged store. Nothing is checked, so pins may be missing or wrong. */
import { tryParse } from '../../src/errors.ts'
import { cidFromBytes } from '../../src/text/codec.ts'
import type { Pin } from '../../src/types.ts'
import { pins } from './pin-rows.ts'
import { decodePin } from './record.ts'
import { requireRoundTrip } from './round-trip.ts'
import { damageOf } from './store/damage.ts'
import { prefixRange } from './store/keys.ts'
import type { Row, Rows } from './store/store.ts'

export async function* salvagePins(state: Rows): AsyncIterable<Pin> {
  const range = prefixRange(pins)
  let gte = range.gte
  // A scan ends at a block that the engine cannot read. The second one comes from the other side.
  for (const reverse of [false, true]) {
    try {
      for await (const row of state.rows({ ...range, gte }, { reverse })) {
        const pin = tryParse(() => pinOf(row))
        if (pin === undefined) continue
        gte = Buffer.concat([row[0], Uint8Array.of(0)])
        yield pin
      }
    } catch (error) {
      if (damageOf(error) === undefined) throw error
    }
  }
}

function pinOf([row, value]: Row): Pin {
  const pin = decodePin(cidFromBytes(row.subarray(pins.length)), value)
  requireRoundTrip(pin)
  // One damaged peer id would make an import refuse the whole file, and the new cluster has other peers anyway.
  return { ...pin, allocations: [] }
}
