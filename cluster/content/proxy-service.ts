/**
 * Connects the IPFS proxies of members by streams of the carrier, and chooses the members that take a call whose own Kubo is down, or lacks
 * the pin. The bytes are not looked at: the proxies at both ends decide what may be called.
 */
import type { Duplex } from 'node:stream'
import type { ContentApi } from '../../src/api/gateway.ts'
import type { FailoverApi } from '../../src/api/proxy-failover.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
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

export interface ProxyServiceParts extends Pick<ContentApi, 'locate'> {
  /** These calls are about this member alone, and are passed on as they are. */
  readonly ownKubo: Pick<FailoverApi, 'isKuboSuspected' | 'checkKubo' | 'isDiskHung' | 'isKuboSearching' | 'checkDisk' | 'readBarrier'>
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

export function proxyService(parts: ProxyServiceParts): FailoverApi {
  const { carrier, others, guard, holders, locate, isOwnKuboHashing, reads } = parts
  return {
    ...parts.ownKubo,
    async membersForRead(cid, { signal }) {
      using limit = new AbortScope([signal], { ms: locateMs })
      const location = cid && (await locate(cid, { isPinnedOnly: false, signal: limit.signal }).catch(() => undefined))
      const having = location?.kind === 'found' ? location.holders.map(({ peer }) => peer) : []
      const working = others().flatMap(({ id, isKuboUp }) => (isKuboUp ? id : []))
      return [...new Set([...having.filter(id => working.includes(id)), ...working])]
    },
    hasCopies: async paths => reads !== undefined && isOwnKuboHashing() && (await reads.hasCopies(paths)),
    holdersForRead: async (paths, options) => (reads ? holders.of(paths, options) : []),
    admitRead: async (paths, options) => reads?.admit(paths, options),
    membersForUpload() {
      const able = others().filter(({ canTakeCopy }) => canTakeCopy)
      return able.sort((a, b) => b.freeBytes - a.freeBytes).map(({ id }) => id)
    },
    async connect(member, { isUpload, port = 'proxy', ...options }) {
      if (isUpload) await guard.requireSubstitute(member, options)
      using limit = new AbortScope([options.signal], { ms: isUpload ? null : openMs })
      return endedWith(member, await carrier.open(member, services[port], limit), parts)
    },
    serve: (accept, { port = 'proxy' } = {}) =>
      carrier.serve(services[port], (stream, { from }) => {
        // Even a read would ask the public network for a private CID, and wait in vain.
        if (guard.refusal) throw guard.refusal
        accept(endedWith(from, stream, parts))
      })
  }
}

/** Breaks the stream if its member is lost. The connection to a frozen process stays open, and a call may be silent for any time. */
function endedWith(peer: PeerId, stream: Duplex, { rpc, clock }: ProxyServiceParts): Duplex {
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
