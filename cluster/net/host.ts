/** The libp2p node: TCP, the private network, noise and yamux. */
import { createServer } from 'node:net'
import { identify } from '@libp2p/identify'
import type { ConnectionGater, Libp2p, MessageStream, Upgrader } from '@libp2p/interface'
import { ping } from '@libp2p/ping'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'
import { type ClusterError, cannotStart, messageOf, reasonOf } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isLoopback } from '../../src/text/address.ts'
import { parsePeerId } from '../../src/text/codec.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import type { PeerIdentity } from './identity.ts'
import { type AcceptTls, provingMs, SharedListener } from './listener.ts'
import { patchedNoise } from './noise.ts'
import { protector } from './protector.ts'
import { addressOf, HandshakeSlots, type Slot } from './slots.ts'

export interface HostSettings {
  readonly identity: PeerIdentity
  /** 32 bytes. `null`: any peer that can reach this one may connect. */
  readonly secret: Uint8Array | null
  /** Further secrets that are accepted while the secret is replaced. */
  readonly otherSecrets: readonly Uint8Array[]
  readonly listen: readonly Multiaddr[]
  /** The addresses that are announced to others. Empty: those that this peer listens on. */
  readonly announce: readonly Multiaddr[]
}

export interface Host {
  readonly node: Libp2p
  /** Where this peer can be dialled, each with `/p2p/<id>`, those of the loopback interface last. */
  addresses(): readonly Multiaddr[]
  /** Where this peer listens, without wildcards and `/p2p/<id>`, regardless of what is announced. */
  listened(): readonly Multiaddr[]
  /** Changes the secrets: the first is used for dialling, all are accepted. Connections made with any other are closed, unless `isExempt`. */
  useSecrets(secrets: readonly Uint8Array[], isExempt: (peer: PeerId) => boolean): void
}

/** The secret with which each open connection was made and, once it is proven, the identity of the other side. */
type Proofs = Map<object, { readonly connection: MessageStream; readonly secret: Uint8Array; peer?: PeerId }>

export interface HostParts {
  readonly log: Log
  /** Called before the node listens, so that the first peer to connect finds the protocols. The upgrader turns streams into connections. */
  readonly prepare: (node: Libp2p, upgrader: Upgrader) => Promise<void>
  /** Whether a member is known to be at that address, in the form of `addressOf`. */
  readonly isMember: (address: string) => boolean
  /** Takes the connections of the carrier. */
  readonly acceptTls: AcceptTls
}

/** @throws ClusterError `cannot_start` if an address cannot be listened on; nothing is left open then */
export async function openHost(
  { identity, secret, otherSecrets, listen, announce }: HostSettings,
  { log, prepare, isMember, acceptTls }: HostParts
): Promise<Host> {
  const usable = listen.filter(address => !isUnsupported(address))
  if (usable.length < listen.length) {
    // ipfs-cluster's generated configuration has a QUIC address, which neither system can use.
    log.warn({ addresses: listen.filter(isUnsupported) }, 'listen addresses ignored: peers talk over TCP only')
  }
  if (usable.length === 0) throw cannotListen(listen.join(', '), 'peers need at least one TCP address, as in /ip4/0.0.0.0/tcp/9096')
  if (secret === null) log.warn({}, 'no cluster secret: everybody who can reach this peer may talk to it')
  for (const address of usable) await probe(address)
  let listening = { addresses: (): string[] => [] }
  const upgrading = Promise.withResolvers<Upgrader>()
  const slots = new HandshakeSlots(isMember)
  const listener = new SharedListener({ slots, acceptTls })
  const taken = new WeakMap<object, Slot>()
  let secrets = secret === null ? [] : [secret, ...otherSecrets]
  const proofs: Proofs = new Map()
  const node = await createLibp2p({
    start: false,
    privateKey: identity.privateKey,
    addresses: { listen: [...usable] },
    transports: [listener.transport()],
    connectionEncrypters: [patchedNoise()],
    // A window of 1 MiB limits the bytes that an unread stream holds, and those that a heartbeat has to wait for.
    streamMuxers: [yamux({ streamOptions: { maxStreamWindowSize: 1 << 20, initialStreamWindowSize: 256 << 10 } })],
    ...(secret && {
      connectionProtector: protector(
        () => secrets,
        (connection, secret) => {
          taken.get(connection)?.proven()
          proofs.set(connection, { connection, secret })
          connection.addEventListener('close', () => proofs.delete(connection))
        }
      )
    }),
    connectionManager: {
      // No limit here, because `HandshakeSlots` enforces one. libp2p would refuse the newest connections and keep the silent ones.
      inboundConnectionThreshold: Number.POSITIVE_INFINITY,
      maxIncomingPendingConnections: Number.POSITIVE_INFINITY,
      inboundUpgradeTimeout: provingMs
    },
    connectionGater: gater({ slots, listener, taken, proofs }),
    // This monitor is for non-members, and opens a stream for each ping, which is expensive. Members are watched by `FailureDetector`.
    connectionMonitor: { pingInterval: 300_000, pingTimeout: { minTimeout: 10_000, maxTimeout: 15_000 } },
    services: {
      // Only answered, for Go clients. Peers learn about each other from their hello frames.
      identify: identify({ runOnConnectionOpen: false }),
      ping: ping(),
      // libp2p hides public addresses, even from this program, until a third party has confirmed them. So they are read from the transports.
      listening: ({ transportManager }) => (listening = { addresses: () => transportManager.getAddrs().map(String) }),
      upgrading: ({ upgrader }) => upgrading.resolve(upgrader)
    }
  })
  try {
    await prepare(node, await upgrading.promise)
    await node.start()
  } catch (error) {
    await node.stop()
    throw cannotListen(usable.join(', '), messageOf(error), error)
  }
  const own = announce.length > 0 ? () => announce : () => listening.addresses()
  return {
    node,
    addresses: () =>
      own()
        .map(address => withId(address, identity.id))
        .toSorted(loopbackLast),
    listened: () => listening.addresses().map(address => address as Multiaddr), // libp2p's own text
    useSecrets(present, isExempt) {
      secrets = [...present]
      for (const { connection, secret, peer } of [...proofs.values()]) {
        const isValid = secrets.some(valid => Buffer.compare(valid, secret) === 0)
        if (!isValid && !(peer !== undefined && isExempt(peer))) connection.abort(new Error('its secret is not valid any more'))
      }
    }
  }
}

/** Used only to observe each inbound connection, and each peer that has proven its identity. It denies nothing. */
function gater(parts: { slots: HandshakeSlots; listener: SharedListener; taken: WeakMap<object, Slot>; proofs: Proofs }): ConnectionGater {
  const { slots, listener, taken, proofs } = parts
  const onIdentified = (peer: { toString(): string }, connection: object): boolean => {
    taken.get(connection)?.free()
    const proof = proofs.get(connection)
    if (proof !== undefined) proof.peer = parsePeerId(peer.toString())
    return false
  }
  return {
    denyInboundConnection(connection) {
      const close = () => connection.abort(new Error('it was silent for too long, and its slot is needed'))
      const slot = listener.slotOf(connection) ?? slots.take(addressOf(connection.remoteAddr.bytes) ?? '', close)
      taken.set(connection, slot)
      connection.addEventListener('close', () => slot.free())
      return false
    },
    denyInboundEncryptedConnection: onIdentified,
    denyOutboundEncryptedConnection: onIdentified
  }
}

/** Tries to listen with Node's own server first: libp2p reports a failure as a message only, without the system's error code. */
async function probe(address: Multiaddr): Promise<void> {
  const [, kind, host, transport, port] = address.split('/')
  if (transport !== 'tcp' || (kind !== 'ip4' && kind !== 'ip6') || host === undefined || port === '0') return
  const server = createServer()
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  server.once('error', reject).listen({ host, port: Number(port) }, () => server.close(() => resolve()))
  try {
    await promise
  } catch (error) {
    throw cannotListen(address, reasonOf(error, reasons), error)
  }
}

const reasons: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is in use',
  EADDRNOTAVAIL: 'this machine does not have the address',
  EACCES: 'the system does not allow the port'
}

function cannotListen(addresses: string, reason: string, cause?: unknown): ClusterError {
  return cannotStart(`cannot listen for peers on ${addresses}: ${reason} (cluster.listen_multiaddress)`, cause)
}

/** Whether the address is for UDP, or for a protocol over TCP that this peer does not speak. */
function isUnsupported(address: Multiaddr): boolean {
  return !/^\/(ip4|ip6|dns|dns4|dns6)\/[^/]+\/tcp\/\d+(\/(p2p|ipfs)\/[^/]+)?$/.test(address)
}

export function hasId(address: string): boolean {
  return /\/(p2p|ipfs)\/[^/]+$/.test(address)
}

function withId(address: string, id: PeerId): Multiaddr {
  return (hasId(address) ? address : `${address}/p2p/${id}`) as Multiaddr // libp2p's own text, or parsed before
}

function loopbackLast(a: Multiaddr, b: Multiaddr): number {
  return Number(isLoopback(a)) - Number(isLoopback(b))
}
