/** The options that the proxy of ipfs-cluster adds to `add`. Kubo ignores them. */
import { invalid } from '../../../src/errors.ts'
import type { PinOptions } from '../../../src/types.ts'
import { pinOptions, pinOptionsOf } from '../../options/pin-options.ts'
import { readOptions } from '../../options/read-options.ts'
import { readQuery } from '../http/target.ts'
import { parseKuboFlag } from './call.ts'

/** `mode` is not among them, because to Kubo it means the permissions of a file. */
export function isClusterOption(name: string): boolean {
  return /^(name|replication(-min|-max)?|expire-(in|at)|user-allocations|origins|meta-.+)$/s.test(name)
}

/** These would change what Kubo has to store, and Kubo gets each upload unchanged. */
const refused: readonly (readonly [name: string, hasEffect: (value: string) => boolean | undefined, advice: string])[] = [
  ['layout', value => value === 'trickle', 'use trickle=true'],
  ['format', value => value === 'car', 'call dag/import'],
  ['no-pin', parseKuboFlag, 'use pin=false'],
  ['shard', parseKuboFlag, 'leave it out, because content is not split over peers']
]

/**
 * @param bytesMax of these options together. Every peer stores them, and the head of a request to the proxy may have 1 MiB
 * @throws ClusterError `invalid`
 */
export function clusterOptionsIn(query: string, bytesMax: number): PinOptions {
  const values = readQuery(query)
  for (const [name, hasEffect, advice] of refused)
    if (values.get(name)?.some(hasEffect)) throw invalid(`the IPFS proxy does not support ipfs-cluster's option ${name}: ${advice}`)
  const given = [...values].flatMap(([name, [first = '']]) => (isClusterOption(name) ? [[name, first]] : []))
  const bytes = Buffer.byteLength(given.map(pair => pair.join('=')).join('&'))
  if (bytes > bytesMax)
    throw invalid(`the name, metadata and other options of the pin have ${bytes} bytes: shorten them to ${bytesMax}, or use an import`)
  return given.length === 0 ? {} : pinOptionsOf(readOptions(pinOptions(), Object.fromEntries(given)))
}
