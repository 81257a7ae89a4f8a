/**
 * `POST /peers`, by which clients of ipfs-cluster add a running peer. Here peers join by themselves, with an invitation or the secret, so
 * this route only returns the peer if it is a member.
 */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { invalid, refused, tryParse } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { parsePeerId } from '../../src/text/codec.ts'
import type { PeerInfo } from '../../src/types.ts'
import { boundedChunks } from './json-body.ts'

/** A peer id needs about sixty bytes. */
const bodyBytesMax = 4_096
const unreadable = 'error decoding request body: expected {"peer_id":"12D3Koo…"}'

/** @throws ClusterError `invalid`; `refused` if the peer is not a member */
export async function memberNamedIn(
  body: AsyncIterable<Uint8Array>,
  api: Pick<ClusterApi, 'peers'>,
  { signal }: Abortable
): Promise<PeerInfo> {
  const wanted = parsePeerId(await peerNamedIn(body))
  for await (const peer of api.peers({ signal })) if (peer.id === wanted) return peer
  throw refused(
    `${wanted} is no member, and cannot be added from here: give its machine what "flotilla peers add" prints, for "flotilla init --join"`
  )
}

async function peerNamedIn(body: AsyncIterable<Uint8Array>): Promise<string> {
  const chunks = await boundedChunks(body, { bytesMax: bodyBytesMax, tooLong: unreadable })
  const peer = tryParse((): unknown => JSON.parse(Buffer.concat(chunks).toString()).peer_id)
  if (typeof peer === 'string') return peer
  throw invalid(unreadable)
}
