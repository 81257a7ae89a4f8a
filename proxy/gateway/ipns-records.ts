/** Gets the signed record of an IPNS name from Kubo, for the router. */
import { buffer } from 'node:stream/consumers'
import { base36 } from 'multiformats/bases/base36'
import { base58btc } from 'multiformats/bases/base58'
import { ClusterError } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import { type IpnsAnswer, ipnsRecordType } from './router.ts'
import type { Upstream } from './upstream.ts'

/** For a record without a TTL, as the specification of the router says. */
const defaultMaxAgeSeconds = 60

/**
 * @returns `undefined` if Kubo finds no record
 * @throws ClusterError `kubo_unreachable`, `kubo_error`
 */
export async function ipnsRecordOf(upstream: Upstream, name: PeerId, signal: AbortSignal): Promise<IpnsAnswer | undefined> {
  // Kubo takes a name only as a CID: version 1, with the codec libp2p-key.
  const cid = base36.encode(Uint8Array.of(1, 0x72, ...base58btc.baseDecode(name)))
  const request = { method: 'GET', path: `/ipns/${cid}`, headers: { host: '127.0.0.1', accept: ipnsRecordType }, holders: [] }
  const answer = await upstream.ask(request, signal)
  // Kubo accepts no record above 10 KiB.
  const body = await buffer(answer)
  const { statusCode, headers } = answer
  if (statusCode === 200 && headers['content-type'] === ipnsRecordType) {
    const maxAgeSeconds = Number(/max-age=(\d+)/.exec(headers['cache-control'] ?? '')?.[1] ?? defaultMaxAgeSeconds)
    // Kubo leaves out the quotes.
    return { record: body, etag: `"${headers.etag?.replaceAll('"', '')}"`, maxAgeSeconds }
  }
  // Kubo has status 500 for a name without a record, so only the text tells that from a fault.
  if (statusCode === 404 || body.includes('routing: not found')) return undefined
  throw new ClusterError({ code: 'kubo_error', status: statusCode, kuboCode: 0 }, `Kubo could not look this name up: status ${statusCode}`)
}
