/** The signed record of an IPNS name: from the agreed state if the name is the cluster's, otherwise from Kubo. */
import { hash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import type { FastifyReply } from 'fastify'
import type { ContentApi } from '../../src/api/gateway.ts'
import { ClusterError } from '../../src/errors.ts'
import { begin } from '../http/reply.ts'
import type { Name } from './roots.ts'
import type { GatewayUpstream } from './upstream.ts'

export interface IpnsAnswer {
  readonly record: Uint8Array
  readonly etag: string
  readonly maxAgeSeconds: number
}

export const ipnsRecordType = 'application/vnd.ipfs.ipns-record'
/** For a record without a TTL, as the specification of the router says. */
const defaultMaxAgeSeconds = 60

/** @returns `undefined` if the key is not one of the cluster */
export function ownRecordOf(content: Pick<ContentApi, 'ownName'>, { name }: Name): IpnsAnswer | undefined {
  const record = content.ownName(name)?.record
  return (
    record && {
      record: record.bytes,
      etag: `"${hash('sha256', record.bytes, 'base64url')}"`,
      maxAgeSeconds: Math.floor(record.ttlMs / 1_000)
    }
  )
}

export function sendRecord(
  reply: FastifyReply,
  { record, etag, maxAgeSeconds }: IpnsAnswer,
  { hasUsers }: { readonly hasUsers: boolean }
): void {
  const headers = { ETag: etag, Vary: 'Accept', 'Cache-Control': `${hasUsers ? 'private' : 'public'}, max-age=${maxAgeSeconds}` }
  if (reply.request.headers['if-none-match']?.includes(etag)) begin(reply, 304, headers).end()
  else begin(reply, 200, { ...headers, 'Content-Type': ipnsRecordType, 'Content-Length': record.length }).end(record)
}

/**
 * @returns `undefined` if Kubo finds no record
 * @throws ClusterError `kubo_unreachable`, `kubo_error`
 */
export async function kuboRecordOf(
  upstream: Pick<GatewayUpstream, 'ask'>,
  { name }: Name,
  signal: AbortSignal
): Promise<IpnsAnswer | undefined> {
  const request = { method: 'GET', path: `/ipns/${name}`, headers: { host: '127.0.0.1', accept: ipnsRecordType }, holders: [] }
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
