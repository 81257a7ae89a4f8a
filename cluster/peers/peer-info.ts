/** The ids, addresses and versions of all peers. Each peer describes itself, so a listing calls every member. */

import { z } from 'zod'
import { messageOf } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { KuboIdentity, Multiaddr, PeerId, PeerInfo, PeerLinks, PeerServices } from '../../src/types.ts'
import type { ClusterMember, ConsensusStatus } from '../consensus/consensus.ts'
import { empty, endpoint, typed } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import { refusalOfRelease } from './oldest-release.ts'

export interface PeersParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly status: () => ConsensusStatus
  readonly addresses: () => readonly Multiaddr[]
  readonly kubo: () => KuboIdentity
  readonly links: () => PeerLinks
  /** Empty until its ports are open. */
  readonly services: () => PeerServices
  readonly name: string
  readonly version: string
}

/** Name of the protocol between peers, as clients see it. */
const rpcProtocolVersion = '/flotilla/1'

export class Peers {
  readonly #parts: PeersParts

  constructor(parts: PeersParts) {
    this.#parts = parts
  }

  start(): void {
    peerInfoEndpoint.serve(this.#parts.rpc, () => this.own())
  }

  own(): PeerInfo {
    const { rpc, status, addresses, kubo, links, services, name, version } = this.#parts
    const members = status().members
    return {
      id: rpc.self,
      name,
      addresses: addresses(),
      clusterPeers: members.map(({ id }) => id),
      clusterPeersAddresses: members.filter(({ id }) => id !== rpc.self).flatMap(({ addresses }) => addresses),
      version,
      rpcProtocolVersion,
      error: '',
      ipfs: kubo(),
      links: links(),
      services: services()
    }
  }

  /** Yields each peer once it has answered. Peers that do not answer come last. */
  async *all({ signal }: Abortable = {}): AsyncIterable<PeerInfo> {
    const asked = new Map(
      this.#parts.status().members.map(member => [member.id, this.#ask(member, { signal }).then(info => ({ id: member.id, info }))])
    )
    const failed: PeerInfo[] = []
    while (asked.size > 0) {
      const { id, info } = await Promise.race(asked.values())
      asked.delete(id)
      if (info.error === '') yield info
      else failed.push(info)
    }
    yield* failed.toSorted((a, b) => (a.id < b.id ? -1 : 1))
  }

  async #ask({ id, name, addresses }: ClusterMember, options: Abortable): Promise<PeerInfo> {
    try {
      return await peerInfoEndpoint.call(this.#parts.rpc, id, null, options)
    } catch (error) {
      const unknown = { clusterPeers: [], clusterPeersAddresses: [], version: '', rpcProtocolVersion: '' }
      return { id, name, addresses, ...unknown, error: messageOf(error), ipfs: { id: null, addresses: [], error: '' } }
    }
  }
}

/** @throws ClusterError `refused` if the release of the member is too old; the errors of a call if it does not answer */
export async function requireSupportedRelease(rpc: PeersParts['rpc'], peer: PeerId, options: Abortable): Promise<void> {
  const refusal = refusalOfRelease(await peerInfoEndpoint.call(rpc, peer, null, options))
  if (refusal !== undefined) throw refusal
}

const peerInfo = z.object({
  id: z.string(),
  name: z.string(),
  addresses: z.array(z.string()),
  clusterPeers: z.array(z.string()),
  clusterPeersAddresses: z.array(z.string()),
  version: z.string(),
  rpcProtocolVersion: z.string(),
  error: z.string(),
  ipfs: z.object({ id: z.string().nullable(), addresses: z.array(z.string()), error: z.string() }),
  /** This field and the next are optional so that the answer of any release can be read, and its version checked. */
  links: z.object({ peers: z.array(z.string()), kubos: z.array(z.string()) }).optional(),
  services: z.record(z.string(), z.array(z.string())).optional()
})

const peerInfoEndpoint = endpoint('peer/id', { request: empty, response: typed<PeerInfo>(peerInfo), timeoutMs: 15_000 })
