/** Parses the query of a pin as the routes of the REST API do. */
import { pinOptions, pinOptionsOf } from '../../proxy/options/pin-options.ts'
import { readOptions } from '../../proxy/options/read-options.ts'
import type { Query } from '../../src/api/json/options.ts'
import type { PinOptions } from '../../src/types.ts'

/** @throws ClusterError `invalid` */
export function readPinOptions(query: Query): PinOptions {
  return pinOptionsOf(readOptions(pinOptions(), query))
}
