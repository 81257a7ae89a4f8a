/**
 * Connects the IPFS proxies of members by streams of the carrier, and chooses the members that take a call whose own Kubo is down, or lacks
 * the pin. The bytes are not looked at: the proxies at both ends decide what may be called.
 */
import type { Duplex } from 'node:stream'
import type { ContentApi } from '../../src/api/gateway.ts'
import type { FailoverApi, HolderSearch, RelayedPort } from '../../src/api/proxy-failover.ts'
import type { ReadPermit } from '../../src/api/read-permits.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { ReadPermits } from '../admission/read-permits.ts'
import type { SwarmGuard } from '../admission/swarm-guard.ts'
import type { Carrier } from '../net/carrier.ts'
import type { Rpc } from '../net/rpc.ts'
import type { ReadHolders } from './read-holders.ts'

const services = { proxy: 'ipfs-proxy', rest: 'rest-upload' } as const
/** A read does not wait longer for its holders: any other Kubo fetches the content from them. */
const locateMs = 500
/** A frozen member delays a read for no longer than this. */
const openMs = 5_000
/** A stream outlives a lost link for this time, because a link is often back at once. */
const lostMs = 3_000

export interface OtherMember {
  readonly id: PeerId
  readonly isKuboUp: boolean
  readonly canTakeCopy: boolean
  readonly freeBytes: number
}

export interface ProxyServiceParts
  extends Pick<FailoverApi, 'isKuboSuspected' | 'checkKubo' | 'isDiskHung' | 'isKuboSearching' | 'checkDisk' | 'readBarrier'>,
    Pick<ContentApi, 'locate'> {
  readonly carrier: Pick<Carrier, 'open' | 'serve'>
  readonly rpc: Pick<Rpc, 'isConnected' | 'onConnection'>
  /** The other members that are alive. */
  readonly others: () => readonly OtherMember[]
  readonly guard: Pick<SwarmGuard, 'requireSubstitute' | 'refusal'>
  readonly holders: Pick<ReadHolders, 'of'>
  readonly isOwnKuboHashing: () => boolean
  /** `undefined` if the proxy has another Kubo than this peer. Its pins and its space are unknown, so all reads pass to it. */
  readonly reads: Pick<ReadPermits, 'hasCopies' | 'admit'> | undefined
  readonly clock: Pick<Clock, 'sleep'>
}

export class ProxyService implements FailoverApi {
  readonly #parts: ProxyServiceParts

  constructor(parts: ProxyServiceParts) {
    this.#parts = parts
  }

  isKuboSuspected(): boolean {
    return this.#parts.isKuboSuspected()
  }

  checkKubo(): void {
    this.#parts.checkKubo()
  }

  isDiskHung(): boolean {
    return this.#parts.isDiskHung()
  }

  isKuboSearching(): boolean {
    return this.#parts.isKuboSearching()
  }

  checkDisk(): void {
    this.#parts.checkDisk()
  }

  readBarrier(options: Abortable): Promise<unknown> {
    return this.#parts.readBarrier(options)
  }

  async membersForRead(cid: Cid | undefined, { signal }: Abortable): Promise<readonly PeerId[]> {
    const { locate, others } = this.#parts
    using limit = new AbortScope([signal], { ms: locateMs })
    const location = cid && (await locate(cid, { isPinnedOnly: false, signal: limit.signal }).catch(() => undefined))
    const holders = location?.kind === 'found' ? location.holders.map(({ peer }) => peer) : []
    const working = others().flatMap(({ id, isKuboUp }) => (isKuboUp ? id : []))
    return [...new Set([...holders.filter(id => working.includes(id)), ...working])]
  }

  async hasCopies(paths: readonly string[]): Promise<boolean> {
    const { reads, isOwnKuboHashing } = this.#parts
    return reads !== undefined && isOwnKuboHashing() && (await reads.hasCopies(paths))
  }

  async holdersForRead(paths: readonly string[], options: HolderSearch): Promise<readonly PeerId[]> {
    return this.#parts.reads ? this.#parts.holders.of(paths, options) : []
  }

  async admitRead(paths: readonly string[], options?: { readonly canBeOffline?: boolean }): Promise<ReadPermit | undefined> {
    return this.#parts.reads?.admit(paths, options)
  }

  membersForUpload(): readonly PeerId[] {
    const able = this.#parts.others().filter(({ canTakeCopy }) => canTakeCopy)
    return able.sort((a, b) => b.freeBytes - a.freeBytes).map(({ id }) => id)
  }

  async connect(
    member: PeerId,
    { isUpload, port = 'proxy', ...options }: { readonly isUpload?: boolean } & RelayedPort & Abortable
  ): Promise<Duplex> {
    const { guard, carrier } = this.#parts
    if (isUpload) await guard.requireSubstitute(member, options)
    using limit = new AbortScope([options.signal], { ms: isUpload ? null : openMs })
    return this.#endedWith(member, await carrier.open(member, services[port], limit))
  }

  serve(accept: (connection: Duplex) => void, { port = 'proxy' }: RelayedPort = {}): Disposable {
    const { carrier, guard } = this.#parts
    return carrier.serve(services[port], (stream, { from }) => {
      // Even a read would ask the public network for a private CID, and wait in vain.
      if (guard.refusal) throw guard.refusal
      accept(this.#endedWith(from, stream))
    })
  }

  /** Breaks the stream if its member is lost. The connection to a frozen process stays open, and a call may be silent for any time. */
  #endedWith(peer: PeerId, stream: Duplex): Duplex {
    const { rpc, clock } = this.#parts
    const closed = new AbortController()
    const breakIfLost = () => {
      if (!rpc.isConnected(peer)) stream.destroy(new ClusterError({ code: 'peer_unreachable', peer }, `peer ${peer} has stopped answering`))
    }
    const subscription = rpc.onConnection((changed, isUp) => {
      if (changed === peer && !isUp) clock.sleep(lostMs, { signal: closed.signal }).then(breakIfLost, () => {})
    })
    return stream.once('close', () => {
      subscription[Symbol.dispose]()
      closed.abort()
    })
  }
}
