/** Dials peers at their addresses, and explains a failure so that an operator can act on it. */
import { lookup } from 'node:dns/promises'
import { networkInterfaces } from 'node:os'
import type { Connection, Libp2p } from '@libp2p/interface'
import { type Multiaddr as Libp2pMultiaddr, multiaddr } from '@multiformats/multiaddr'
import { ClusterError, messageOf } from '../../src/errors.ts'
import { type Abortable, deadline, unlessAborted } from '../../src/runtime/lifetime.ts'
import { parsePeerId, tryPeerId } from '../../src/text/codec.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { unreachablePeer } from './link.ts'
import { Connected, wrongSecret } from './protector.ts'

/** Timeout of one address, from the first packet to the end of the handshake. */
const dialMs = 4_000
/** If an address has not answered after this time, the next one is tried in parallel (Happy Eyeballs). */
const headStartMs = 250
export const addressesMax = 16

export interface DialOptions {
  readonly signal: AbortSignal
  /** The peer that has to answer there. */
  readonly expected?: PeerId | undefined
  /** Timeout of the TCP connect. Default: `dialMs`. */
  readonly connectMs?: number
  /** Called if another peer than the expected one answers. Its connection stays open. */
  readonly onOtherPeer?: (peer: PeerId) => void
}

/**
 * Dials one address. If it ends in `/p2p/<id>` (or the old `/ipfs/<id>`), the peer that answers must have that id.
 *
 * @throws ClusterError `refused` if waiting will not help: another secret, or another peer than expected; `peer_unreachable` otherwise;
 *   the message is one sentence; `signal.reason` when that is aborted
 */
export async function dial(host: Libp2p, address: Multiaddr, options: DialOptions): Promise<Connection> {
  const { transportAddress, id } = split(address)
  const expected = options.expected ?? id
  const makeError: MakeError = (reason, { cause, isFinal = false } = {}) =>
    isFinal
      ? new ClusterError({ code: 'refused' }, `${address}: ${reason}`, { cause })
      : unreachablePeer(expected ?? null, `${address}: ${reason}`, cause)
  const signal = deadline(dialMs, options.signal)
  const targets = await resolve(transportAddress, { signal, makeError })
  const attempts = targets.map(target => (stop: AbortSignal) => connect(host, target, { ...options, expected, signal: stop, makeError }))
  const outcome = await firstOf(attempts, signal)
  options.signal.throwIfAborted()
  if ('won' in outcome) return outcome.won
  throw outcome.errors[0]
}

/**
 * Resolves a DNS address without a peer id: there may be a different peer at each of its IP addresses. Any other address leads to one peer,
 * and is returned as it is.
 *
 * @throws ClusterError `peer_unreachable` if the name cannot be resolved; the message is one sentence
 */
export async function resolveAll(address: Multiaddr, { signal }: Abortable = {}): Promise<readonly Multiaddr[]> {
  const { transportAddress, id } = split(address)
  if (id !== undefined || !/^\/dns[46]?\//.test(transportAddress)) return [address]
  const makeError: MakeError = (reason, { cause } = {}) => unreachablePeer(null, `${address}: ${reason}`, cause)
  const targets = await resolve(transportAddress, { signal: deadline(dialMs, signal), makeError })
  const found = targets.map(target => String(target) as Multiaddr)
  // The name may have both an A and an AAAA record for each peer. Without IPv6 here, the second would look like a peer that is down.
  const reachable = hasIpv6() ? found : found.filter(target => !target.startsWith('/ip6/'))
  return reachable.length > 0 ? reachable : found
}

/**
 * Dials the addresses of one peer, each with a head start over the next. The first that answers wins.
 *
 * @throws ClusterError `peer_unreachable` if none did, with the reason of each
 */
export async function dialPeer(
  host: Libp2p,
  peer: PeerId,
  addresses: readonly Multiaddr[],
  { signal, ...options }: Omit<DialOptions, 'expected'>
): Promise<Connection> {
  if (addresses.length === 0) throw unreachablePeer(peer, 'no address of it is known')
  const attempts = addresses
    .slice(0, addressesMax)
    .map(address => (stop: AbortSignal) => dial(host, address, { ...options, signal: stop, expected: peer }))
  const outcome = await firstOf(attempts, signal)
  signal.throwIfAborted()
  if ('won' in outcome) return outcome.won
  const reasons = new Set(outcome.errors.map(error => messageOf(error).replace(`peer ${peer} does not answer: `, '')))
  throw unreachablePeer(peer, [...reasons].join('; '), new AggregateError(outcome.errors))
}

type MakeError = (reason: string, options?: { cause?: unknown; isFinal?: boolean }) => ClusterError

type Outcome<T> = { readonly won: T } | { readonly errors: readonly unknown[] }

/** Starts the attempts at staggered times. A failure starts the next one at once; a success aborts the others. */
export async function firstOf<T>(attempts: readonly ((stop: AbortSignal) => Promise<T>)[], signal: AbortSignal): Promise<Outcome<T>> {
  const errors: unknown[] = []
  const won = new AbortController()
  const stop = AbortSignal.any([signal, won.signal])
  const { promise, resolve } = Promise.withResolvers<Outcome<T>>()
  let started = 0
  let timer: NodeJS.Timeout | undefined
  const next = (): void => {
    clearTimeout(timer)
    const attempt = attempts[started]
    if (attempt === undefined || stop.aborted) return
    started++
    timer = setTimeout(next, headStartMs)
    attempt(stop).then(
      value => resolve({ won: value }),
      error => {
        errors.push(error)
        if (errors.length === attempts.length || (stop.aborted && errors.length === started)) resolve({ errors })
        else next()
      }
    )
  }
  next()
  if (started === 0) resolve({ errors: [signal.reason] })
  try {
    return await promise
  } finally {
    clearTimeout(timer)
    won.abort(new Error('another address answered'))
  }
}

async function connect(
  host: Libp2p,
  target: Libp2pMultiaddr,
  { signal, expected, connectMs = dialMs, onOtherPeer, makeError }: DialOptions & { makeError: MakeError }
): Promise<Connection> {
  let stage: Stage = 'connecting'
  /** During a secret rotation a peer has two secrets. The first is the one that the others most probably know. */
  const secrets = { count: 1, refused: 0 }
  const timeout = new AbortController()
  const timer = setTimeout(() => timeout.abort(new DOMException('not connected in time', 'TimeoutError')), connectMs)
  const onProgress = (event: { type: string }) => {
    if (event instanceof Connected) {
      secrets.count = event.secrets
      event.choice = secrets.refused
    }
    if (event.type === wrongSecret) stage = 'wrong_secret'
    if (stage !== 'connecting' || (!(event instanceof Connected) && event.type !== 'upgrader:encrypt-outbound-connection')) return
    stage = 'connected'
    clearTimeout(timer)
  }
  let connection: Connection | undefined
  try {
    while (connection === undefined) {
      try {
        // Without the id: libp2p reports a wrong one as a message only, and does not say which peer answered.
        connection = await host.dial(target, { signal: AbortSignal.any([signal, timeout.signal]), onProgress })
      } catch (error) {
        if (error instanceof Error && error.name === 'InvalidPeerIdError') throw selfDialError(host, target)
        const isWrongSecret = (stage as Stage) === 'wrong_secret'
        if (!isWrongSecret || ++secrets.refused >= secrets.count)
          throw makeError(explain(error, { stage, connectMs }), { cause: error, isFinal: isWrongSecret })
        stage = 'connected'
      }
    }
  } finally {
    clearTimeout(timer)
  }
  const answering = connection.remotePeer.toString()
  if (expected === undefined || answering === expected) return connection
  onOtherPeer?.(parsePeerId(answering))
  // The connection stays open: it may serve that other peer. libp2p keeps one connection for an address, so they do not add up.
  throw makeError(`another peer answers there, ${answering}: its identity is not the expected one`, { isFinal: true })
}

/** Resolves the name at every attempt. Done here, not by libp2p, to get all its addresses and to tell slow DNS from a dead host. */
async function resolve(
  transportAddress: string,
  { signal, makeError }: { signal: AbortSignal; makeError: MakeError }
): Promise<readonly Libp2pMultiaddr[]> {
  let targets = [transportAddress]
  const [, kind = '', name = '', rest = ''] = /^\/(dns[46]?)\/([^/]+)(.*)$/.exec(transportAddress) ?? []
  if (name !== '') {
    const family = kind === 'dns4' ? 4 : kind === 'dns6' ? 6 : 0
    const found = await unlessAborted(lookup(name, { all: true, family }), signal).catch(error => {
      throw makeError(explain(error, { stage: 'resolving', connectMs: dialMs }), { cause: error })
    })
    targets = found.map(({ address, family }) => `/ip${family}/${address}${rest}`)
  }
  try {
    return targets.map(target => multiaddr(target))
  } catch (error) {
    throw makeError('this is not an address: expected text like /ip4/10.0.0.7/tcp/9096 or /dns4/peer-1/tcp/9096', { cause: error })
  }
}

/** The error for dialling this peer itself. Callers recognize it by the peer id in its fault. */
function selfDialError(host: Libp2p, target: Libp2pMultiaddr): ClusterError {
  const self = host.peerId.toString() as PeerId // libp2p's own text
  return new ClusterError({ code: 'peer_unreachable', peer: self }, `${target}: this peer itself answers there`)
}

function hasIpv6(): boolean {
  const interfaces = Object.values(networkInterfaces()).flatMap(addresses => addresses ?? [])
  return interfaces.some(({ family, internal, address }) => family === 'IPv6' && !internal && !address.startsWith('fe80:'))
}

function split(address: Multiaddr): { readonly transportAddress: string; readonly id: PeerId | undefined } {
  const [, transportAddress = address, id = ''] = /^(.*)\/(?:p2p|ipfs)\/([^/]+)$/.exec(address) ?? []
  return { transportAddress, id: tryPeerId(id) }
}

/** How far a dial got. `wrong_secret`: the other side is known to have another secret, however the dial ends. */
type Stage = 'resolving' | 'connecting' | 'connected' | 'wrong_secret'

const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'nothing listens there (connection refused)',
  ENOTFOUND: 'the name cannot be resolved',
  EAI_AGAIN: 'the name cannot be resolved now',
  EHOSTUNREACH: 'there is no route to the host',
  ENETUNREACH: 'there is no route to the network',
  ETIMEDOUT: 'the host does not answer'
}

function explain(error: unknown, { stage, connectMs }: { stage: Stage; connectMs: number }): string {
  if (stage === 'wrong_secret')
    return 'something listens there, but no peer of this network: it has another secret, or is not a flotilla peer'
  const { code, name } = error as NodeJS.ErrnoException
  const isTimeout = name === 'TimeoutError' || name === 'AbortError'
  if (stage === 'connected') {
    // An aborted handshake does not prove another secret: a frozen, overloaded or stopping peer looks the same.
    return isTimeout
      ? `something listens there, but does not finish the handshake within ${dialMs / 1_000} s: it hangs, or is not a flotilla peer`
      : 'something listens there, but breaks off the handshake: it is stopping, or is not a flotilla peer'
  }
  const known = reasons[code ?? '']
  if (known !== undefined) return known
  if (name === 'NoValidAddressesError') return 'peers are reached over TCP only'
  if (isTimeout) return stage === 'resolving' ? 'the name is not resolved in time' : `no answer within ${connectMs / 1_000} s`
  return messageOf(error)
}
