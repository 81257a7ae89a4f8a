/** The call that estimates the sizes of pins. It is not in `CoreApi`, because programs implement that interface as it was released. */
import type { Abortable } from '../runtime/lifetime.ts'
import type { Cid } from '../types.ts'
import type { Scoped } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, doc, serverOnly } from './descriptions.ts'
import { blockCidsJson } from './json/blocks.ts'
import { field, object } from './json/fields.ts'
import { cid, count, nullable } from './json/values.ts'
import * as param from './params.ts'

/** Pins in one call. */
export const sizedPinsMax = 200

export interface PinSize {
  readonly cid: Cid
  /** Bytes of one copy, as a holder has measured them, or else as the root states them. `null` if no holder knows, or it is not pinned. */
  readonly size: number | null
}

export interface PinSizesApi {
  /**
   * Asks one holder of each pin for its size, and yields them in the order of `cids`. Content is read only if its root states no size.
   * @throws ClusterError `invalid` for more than {@link sizedPinsMax}; `not_ready`
   */
  pinSizes(cids: readonly Cid[], options?: Scoped & Abortable): AsyncIterable<PinSize>
}

const pinSizeJson = object<PinSize>({ cid: field('cid', cid), size: field('size', nullable(count)) })
component(pinSizeJson, 'PinSize', 'The estimated size of a pin.', {
  size: 'bytes of one copy, as a holder has measured them, or else as the root states them; `null` if no holder knows'
})

const bodyLimit = serverOnly({ bytesMax: 1 << 20, tooLong: `the body is too long: one call takes at most ${sizedPinsMax} CIDs` })

export const pinSizesCalls: Declarations<PinSizesApi> = {
  pinSizes: {
    route: 'POST /sizes',
    doc: doc('estimates the sizes of pins', { id: 'pin_sizes' }),
    right: 'read',
    customers: 'scoped',
    args: [param.jsonBody(blockCidsJson, bodyLimit, doc(`up to ${sizedPinsMax} CIDs`))],
    isStrict: true,
    yields: pinSizeJson
  }
}
