/** The libp2p node: TCP, the private network, noise and yamux. */
import { createServer } from 'node:net'
import { identify } from '@libp2p/identify'
import type { ConnectionGater, Libp2p, Upgrader } from '@libp2p/interface'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'
import { ClusterError, messageOf, reasonOf } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isLoopback } from '../../src/text/address.ts'
import { parsePeerId } from '../../src/text/codec.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import type { PeerIdentity } from './identity.ts'
import { quietNoise } from './noise.ts'
import { protector } from './protector.ts'
import { ShownSecrets } from './shown-secrets.ts'
import { addressOf, type Place, Slots } from './slots.ts'

export interface HostSettings {
  readonly identity: PeerIdentity
  /** 32 bytes. `null`: everybody who can reach the network is let in. */
  readonly secret: Uint8Array | null
  /** Further secrets that are accepted while the secret is replaced. */
  readonly otherSecrets?: readonly Uint8Array[]
  readonly listen: readonly Multiaddr[]
  /** The addresses that others are told. Empty: those that this peer listens on. */
  readonly announce: readonly Multiaddr[]
}

export interface Host {
  readonly node: Libp2p
  /** Where this peer can be dialled, each with `/p2p/<id>`, those of the loopback interface last. */
  addresses(): readonly Multiaddr[]
  /** Where this peer listens, without wildcards and `/p2p/<id>`, whatever others are told. */
  listened(): readonly Multiaddr[]
  /**
   * Changes the secrets. The first is used for dialling, and all are accepted. Connections that were made with any other secret end,
   * except those to peers that `keeps` names.
   */
  useSecrets(secrets: readonly Uint8Array[], keeps: (peer: PeerId) => boolean): void
}

interface Listening {
  addresses(): readonly string[]
}

export interface HostParts {
  readonly log: Log
  /**
   * Called before the node listens, so that the first peer that connects finds the protocols already. The upgrader makes connections of
   * other streams than those of the transports.
   */
  readonly prepare?: (node: Libp2p, upgrader: Upgrader) => Promise<void>
  /** Whether a member is known to be at that address, in the form of `addressOf`. */
  readonly isMember?: (address: string) => boolean
}

/**
 * @throws ClusterError `cannot_start` if an address cannot be listened on; nothing is left open then
 */
export async function openHost(
  { identity, secret, otherSecrets = [], listen, announce }: HostSettings,
  { log, prepare = async () => {}, isMember = () => false }: HostParts
): Promise<Host> {
  const usable = listen.filter(address => !isForeign(address))
  if (usable.length < listen.length) {
    // ipfs-cluster's generated configuration has a QUIC address, which neither system can use.
    log.warn({ addresses: listen.filter(isForeign) }, 'listen addresses ignored: peers talk over TCP only')
  }
  if (usable.length === 0) throw cannotListen(listen.join(', '), 'peers need at least one TCP address, as in /ip4/0.0.0.0/tcp/9096')
  if (secret === null) log.warn({}, 'no cluster secret: everybody who can reach this peer may talk to it')
  for (const address of usable) await probe(address)
  let listening: Listening = { addresses: () => [] }
  const upgrading = Promise.withResolvers<Upgrader>()
  const places = new Slots(isMember)
  const taken = new WeakMap<object, Place>()
  let secrets = secret === null ? [] : [secret, ...otherSecrets]
  const shown = new ShownSecrets()
  const node = await createLibp2p({
    start: false,
    privateKey: identity.privateKey,
    addresses: { listen: [...usable] },
    transports: [tcp({ dialOpts: { noDelay: true }, listenOpts: { noDelay: true } })],
    connectionEncrypters: [quietNoise()],
    // A window of 1 MiB limits the bytes that an unread stream holds, and those that a heartbeat has to wait for.
    streamMuxers: [yamux({ streamOptions: { maxStreamWindowSize: 1 << 20, initialStreamWindowSize: 256 << 10 } })],
    ...(secret && {
      connectionProtector: protector(
        () => secrets,
        (connection, secret) => {
          taken.get(connection)?.shown()
          shown.add(connection, secret)
        }
      )
    }),
    connectionManager: {
      // No limit here, because `Slots` counts. libp2p would refuse the latest connections and keep the silent ones.
      inboundConnectionThreshold: Number.POSITIVE_INFINITY,
      maxIncomingPendingConnections: Number.POSITIVE_INFINITY,
      // Time to show the secret and the identity.
      inboundUpgradeTimeout: 4_000
    },
    connectionGater: gater({ places, taken, shown }),
    // This monitor is for strangers, and opens a stream each time, which is dear. Members are watched over their links, where a pause of this
    // process does not count against them.
    connectionMonitor: { pingInterval: 300_000, pingTimeout: { minTimeout: 10_000, maxTimeout: 15_000 } },
    services: {
      // Only answered, for clients in Go. Peers learn of each other from their greetings.
      identify: identify({ runOnConnectionOpen: false }),
      ping: ping(),
      // libp2p shows no public addresses, not even to this program, until a third party has confirmed them. So they are read from the
      // transports.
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
    useSecrets(present, keeps) {
      secrets = [...present]
      shown.endOthers(secrets, keeps)
    }
  }
}

/** Told of each connection that comes in, and of each peer that has shown its identity. It denies nobody. */
function gater({ places, taken, shown }: { places: Slots; taken: WeakMap<object, Place>; shown: ShownSecrets }): ConnectionGater {
  return {
    denyInboundConnection(connection) {
      const close = () => connection.abort(new Error('it was silent for too long, and its place is needed'))
      const place = places.take(addressOf(connection.remoteAddr.bytes) ?? '', close)
      taken.set(connection, place)
      connection.addEventListener('close', () => place.free())
      return false
    },
    denyInboundEncryptedConnection(peer, connection) {
      taken.get(connection)?.free()
      shown.identify(connection, parsePeerId(peer.toString()))
      return false
    },
    denyOutboundEncryptedConnection(peer, connection) {
      shown.identify(connection, parsePeerId(peer.toString()))
      return false
    }
  }
}

/**
 * Tries to listen on the address with Node's own server: libp2p reports a failure as a message only, and the code of the operating system
 * says what is wrong.
 */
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
  return new ClusterError({ code: 'cannot_start' }, `cannot listen for peers on ${addresses}: ${reason} (cluster.listen_multiaddress)`, {
    cause
  })
}

/** Whether the address is for UDP, or for a protocol over TCP that this peer does not speak. */
function isForeign(address: Multiaddr): boolean {
  return !/^\/(ip4|ip6|dns|dns4|dns6)\/[^/]+\/tcp\/\d+(\/(p2p|ipfs)\/[^/]+)?$/.test(address)
}

function withId(address: string, id: PeerId): Multiaddr {
  return (/\/(p2p|ipfs)\/[^/]+$/.test(address) ? address : `${address}/p2p/${id}`) as Multiaddr // libp2p's own text, or parsed before
}

function loopbackLast(a: Multiaddr, b: Multiaddr): number {
  return Number(isLoopback(a)) - Number(isLoopback(b))
}
