/** Kubo's connections to other nodes: dialling, peerings, and address filters. */
import { z } from 'zod'
import { ClusterError } from '../../src/errors.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import { Semaphore } from '../../src/runtime/semaphore.ts'
import { groupsOf } from '../../src/runtime/shared-step.ts'
import type { Transport } from './transport.ts'

const connectionList = z.object({ Peers: z.array(z.object({ Addr: z.string(), Peer: z.string() })).nullish() })
const peeringList = z.object({ Peers: z.array(z.object({ ID: z.string(), Addrs: z.array(z.string()).nullish() })).nullish() })
const stringList = z.object({ Strings: z.array(z.string()).nullish() })
const anything = z.unknown()

const callMs = 5_000
const connectMs = 10_000
/** A proxy in front of Kubo may refuse request lines of more than 8 KiB. */
const peeringsPerCall = 32
/**
 * Kubo dials all addresses at once, and keeps the connection that is ready first. Only if one address is not private do relays wait for half
 * a second (go-libp2p, `DefaultDialRanker`). This one is not private, and a TCP dial to it fails without sending a packet.
 */
const relayDelayingAddress = '/ip4/255.255.255.255/tcp/9'
/** The id of no node: its hash is all zeros. */
const nobody = 'QmNLei78zWmzUdbeRB3CiUfAizWUrbeeZh5K1rhAQKCh51'
/** No Kubo has this transport, so the answer about it shows whether this version names the missing ones. */
const absentTransport = 'utp'
/** After a failed dial, Kubo searches its routers for the node. This time limit ends the search, and leaves the error of the dial. */
const searchMs = 250

export class Swarm {
  readonly #transport: Transport
  /** Changes of peerings run one after the other. */
  readonly #peeringChanges = new Semaphore(1)

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /** Connects Kubo to one node, which may have several addresses. Does not dial if they are connected. */
  async connect(addresses: readonly string[], { signal }: Abortable = {}): Promise<void> {
    await this.#transport.json(`swarm/connect?${queryOf(addresses)}`, anything, { ms: connectMs, signal })
  }

  /** Closes the connection with this remote address, which ends with `/p2p/<id>`. */
  async disconnect(address: string, { signal }: Abortable = {}): Promise<void> {
    await this.#transport.json(`swarm/disconnect?${queryOf([address])}`, anything, { ms: callMs, signal })
  }

  /**
   * Like {@link connect}, but the connection must carry blocks. Bitswap does not use a connection over a circuit relay, but `swarm/connect`
   * reports one as a success, and dials no other address while it exists (go-libp2p, `Swarm.dialPeer`). Leaving out relay addresses is not
   * enough, because Kubo also dials those that it has learned from the DHT.
   *
   * @param addresses each ends with `/p2p/<id>`
   * @param options.replacesRelayed closes a relayed connection. Otherwise it stays, because Kubo needs it for hole punching
   * @returns the remote addresses of the connections. Kubo may have dialled one that it remembers from before
   * @throws Error if there is no connection afterwards, or only a relayed one
   */
  async connectDirectly(
    id: string,
    addresses: readonly string[],
    { replacesRelayed, signal }: { readonly replacesRelayed: boolean } & Abortable
  ): Promise<readonly string[]> {
    const dial = async (candidates: readonly string[]) => {
      await this.connect(candidates, { signal })
      return (await this.#connections({ signal })).filter(({ Peer }) => Peer === id).map(({ Addr }) => Addr)
    }
    let open = await dial(addresses)
    if (replacesRelayed && open.length > 0 && open.every(isRelayed)) {
      // Kubo does not find a relayed connection by the peer id alone.
      for (const address of open) await this.disconnect(`${address}/p2p/${id}`, { signal })
      open = await dial([...addresses, `${relayDelayingAddress}/p2p/${id}`])
    }
    if (open.length === 0) throw new Error('the other Kubo closed the connection at once')
    if (open.every(isRelayed)) throw new Error('the Kubos reach each other only through a circuit relay, which carries no blocks')
    return open
  }

  /** Peer ids of the nodes to which Kubo is connected. Leaves out connections over a relay, because Bitswap does not use them. */
  async connected(options: Abortable = {}): Promise<ReadonlySet<string>> {
    return new Set((await this.remoteAddresses(options)).keys())
  }

  /** The same nodes, each with the remote addresses of its connections. */
  async remoteAddresses(options: Abortable = {}): Promise<ReadonlyMap<string, readonly string[]>> {
    const addresses = new Map<string, string[]>()
    for (const { Peer, Addr } of await this.#connections(options))
      if (!isRelayed(Addr)) addresses.set(Peer, [...(addresses.get(Peer) ?? []), Addr])
    return addresses
  }

  /** Networks that Kubo neither dials nor accepts connections from (`Swarm.AddrFilters`). Empty also if it refuses the command. */
  async addressFilters(options: Abortable = {}): Promise<readonly string[]> {
    return (await this.#transport.jsonIfAllowed('swarm/filters', stringList, options))?.Strings ?? []
  }

  /** Where Kubo listens, whatever it announces. Empty if it is offline, or refuses the command. */
  async listenAddresses(options: Abortable): Promise<readonly string[]> {
    return (await this.#transport.jsonIfAllowed('swarm/addrs/listen', stringList, options))?.Strings ?? []
  }

  /**
   * Those of the transports over UDP that Kubo has, also if it does not listen on them. `null` if it does not say. Kubo names the addresses
   * of a dial for which it has no transport, and then drops the unspecified ones without a packet (go-libp2p, `filterKnownUndialables`).
   */
  async udpTransports(names: readonly string[], { signal }: Abortable): Promise<readonly string[] | null> {
    const addressOf = (name: string) => `/ip4/0.0.0.0/udp/9/${name}`
    const query = queryOf([absentTransport, ...names].map(name => `${addressOf(name)}/p2p/${nobody}`))
    const { body } = await this.#transport.request({ path: `swarm/connect?${query}&timeout=${searchMs}ms`, signal })
    if (body.includes('deadline exceeded')) throw new ClusterError({ code: 'timeout' }, 'Kubo is too busy to name its transports')
    const isAbsent = (name: string) => body.includes(`[${addressOf(name)}] no transport for protocol`)
    return isAbsent(absentTransport) ? names.filter(name => !isAbsent(name)) : null
  }

  /** All peerings, also those of Kubo's configuration: peer ids, with their addresses. */
  async peerings({ signal }: Abortable = {}): Promise<ReadonlyMap<string, readonly string[]>> {
    const { Peers } = await this.#transport.json('swarm/peering/ls', peeringList, { ms: callMs, signal })
    return new Map(Peers?.map(({ ID, Addrs }) => [ID, Addrs ?? []]))
  }

  /**
   * Makes these nodes the peerings of `owner`, until Kubo restarts. Kubo asks a connected node with a public address for blocks only if it is
   * a peering, or has sent blocks over the same connection. It also redials peerings, and its connection manager does not close them.
   *
   * Kubo has a single list of peerings, and `rm` also removes configured ones. So each of ours has an undialable address that names its
   * owner. That keeps other peerings untouched, and identifies those that a crash has left behind.
   *
   * @param owner a name without `/`, because several programs may use one Kubo
   * @param wanted returns the peer ids. Called once earlier changes have ended
   */
  async setPeerings(owner: string, wanted: () => ReadonlySet<string>, { signal }: Abortable = {}): Promise<void> {
    const tag = `/sni/flotilla-${owner}`
    using _turn = await this.#peeringChanges.acquire()
    const ids = wanted()
    const present = await this.peerings({ signal })
    const surplus = [...present].filter(([id, addresses]) => addresses.join() === tag && !ids.has(id)).map(([id]) => id)
    const missing = [...ids].filter(id => !present.has(id)).map(id => `${tag}/p2p/${id}`)
    await this.#changePeerings('rm', surplus, { signal })
    await this.#changePeerings('add', missing, { signal })
  }

  async #changePeerings(command: 'add' | 'rm', args: readonly string[], { signal }: Abortable): Promise<void> {
    for (const some of groupsOf(args, peeringsPerCall))
      await this.#transport.call({ path: `swarm/peering/${command}?${queryOf(some)}`, signal: deadline(callMs, signal) })
  }

  async #connections({ signal }: Abortable) {
    return (await this.#transport.json('swarm/peers', connectionList, { ms: callMs, signal })).Peers ?? []
  }
}

/** Whether a connection with this remote address leads over a circuit relay. */
export function isRelayed(address: string): boolean {
  return address.includes('/p2p-circuit')
}

function queryOf(args: readonly string[]): string {
  return args.map(arg => `arg=${encodeURIComponent(arg)}`).join('&')
}
