/**
 * What the gateway asks the cluster: who has a CID, whether it may be served, and a connection to a holder's Kubo. Unlike `ClusterApi`, it
 * is not available over HTTP.
 */
import type { Duplex } from 'node:stream'
import type { Abortable } from '../runtime/lifetime.ts'
import type { Cid, PeerId } from '../types.ts'
import type { GatewayConfig, OwnName, Resolution } from './gateway-hosts.ts'
import type { ReadAdmission } from './read-permits.ts'

export interface ContentApi extends ReadAdmission {
  /** This peer. */
  readonly self: PeerId

  /**
   * Finds the members that can serve `cid` from their own Kubos. Both versions of a CID give the same answer. No Kubo fetches anything.
   *
   * @param options.isPinnedOnly only blocks of agreed pins are found. Otherwise any block that a member's Kubo has may be found
   * @throws ClusterError `not_ready`
   */
  locate(cid: Cid, options: { readonly isPinnedOnly: boolean } & Abortable): Promise<Location>

  /** The members that are alive. */
  members(): readonly Holder[]

  /** Whether the Kubo of a member is known to hash each block that it reads. Otherwise it may answer with corrupt bytes. */
  hashesOnRead(member: PeerId): boolean

  /** Whether a deny rule names the multihash of `cid`. */
  isDenied(cid: Cid): boolean

  /** Whether a pin of `cid`, in either version, was taken down for a rule that still exists, as far as the trash remembers. */
  wasTakenDown(cid: Cid): Promise<boolean>

  /** Without rules, the gateway need not look into responses. */
  hasDenyRules(): boolean

  /**
   * A name of the cluster that has a version. It is read from this peer's copy of the agreed state, and needs no leader.
   *
   * @param name its key in base36, one of its domains, or its label. The labels of customers are not public, and so are not found
   * @throws ClusterError `not_ready`
   */
  ownName(name: string): OwnName | undefined

  /** For the IPFS proxy: a name of the cluster that has a key, also a customer's, and also without a version. @param name its label or its IPNS name */
  ownKey(name: string): { readonly label: string } | undefined

  /** Whether {@link ownKey} finds any. */
  hasOwnKeys(): boolean

  /**
   * Where a name of the cluster, another IPNS key or a DNSLink domain leads. No Kubo fetches a block.
   *
   * @param name a key in base36, or a domain or label in lower case
   * @param options.allowsOldMiss a name that has not led to content is answered at once, and looked up again in the background
   */
  resolveName(name: string, options?: { readonly allowsOldMiss?: boolean } & Abortable): Promise<Resolution>

  /** The hosts that this peer's Kubo has configured. While it does not tell: the last known ones, or its defaults. */
  gatewayConfig(): Promise<GatewayConfig>

  /**
   * Says that the Kubo of `holder` has failed or stalled in a read, so that it looks for a bad block. Returns at once.
   * @param path decoded, such as `/ipfs/<cid>/a b`
   */
  reportFailedRead(holder: PeerId, path: string): void

  /**
   * Opens a connection to the gateway of another member's Kubo. It carries plain HTTP/1.1, and the caller closes it. If it breaks, it
   * emits `error`, not `end`.
   *
   * @throws ClusterError `peer_unreachable` if the member cannot be dialled, is still starting, or the gateway of its Kubo
   *   does not answer. The message is for operators: it names addresses
   */
  connect(holder: PeerId, options?: Abortable): Promise<Duplex>
}

export type Location =
  /**
   * `dag`: the block and all that it links to. `block`: only the block, because its pin is direct, or has it under another codec. Kubo
   * would fetch what such a block links to.
   */
  | { readonly kind: 'found'; readonly extent: 'dag' | 'block'; readonly holders: readonly Holder[] }
  | { readonly kind: 'absent' }
  /** A member that may have it does not answer, or has not indexed all its pins yet. `reason` is for the public: it names no member. */
  | { readonly kind: 'unknown'; readonly reason: string }

/** In the order in which to ask them: complete copies first, and this peer first among them. */
export interface Holder {
  readonly peer: PeerId
  /** Its Kubo answers, and is known to have what was found. */
  readonly isComplete?: boolean
  /** Its Kubo, if the holder has reported it. */
  readonly kubo?: { readonly id: string; readonly addresses: readonly string[] } | undefined
}
