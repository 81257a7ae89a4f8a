/** Random values for the JSON of the REST API, for property tests. */

import { lastMs } from '../../src/text/time.ts'
import type { Multiaddr } from '../../src/types.ts'
import { testCid } from './cids.ts'
import fc from './fast-check.ts'
import { peerIds } from './peer-ids.ts'

export function instants() {
  return fc.integer({ min: 1, max: lastMs })
}

export function someCids() {
  return fc.integer({ min: 0, max: 1_000 }).map(testCid)
}

export function metadata() {
  // Includes keys such as "__proto__", which must not be lost.
  return fc.dictionary(fc.oneof(fc.string({ minLength: 1, unit: 'grapheme' }), fc.constant('__proto__')), fc.string({ unit: 'grapheme' }), {
    noNullPrototype: true,
    maxKeys: 4
  })
}

export function addresses() {
  return fc.array(
    fc.nat({ max: 65_535 }).map(port => `/ip4/10.0.0.1/tcp/${port}/p2p/${peerIds[0]}` as Multiaddr),
    { maxLength: 3 }
  )
}
