/**
 * Connects Kubo to another one so that blocks can flow. Bitswap does not use a connection over a circuit relay, but `swarm/connect` reports one
 * as a success, and dials no other address while it exists (go-libp2p, `Swarm.dialPeer`). Leaving out relay addresses is not enough, because
 * Kubo also dials those that it has learned from the DHT.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { isRelayed, type Kubo } from './kubo.ts'

export type DialingCalls = Pick<Kubo, 'connect' | 'connections' | 'disconnect'>

export interface DialOptions extends Abortable {
  /** Closes a relayed connection that is in the way. Otherwise it stays, because Kubo needs it for hole punching. */
  readonly replacesRelayed?: boolean
}

/**
 * Kubo dials all addresses at once, and keeps the connection that is ready first. Only if one address is not private do relays wait for half
 * a second (go-libp2p, `DefaultDialRanker`). This one is not private, and a TCP dial to it fails without sending a packet.
 */
const delayingAddress = '/ip4/255.255.255.255/tcp/9'

/**
 * @param addresses each ends with `/p2p/<id>`
 * @returns the remote addresses of the connections. Kubo may have dialled one that it remembers from before
 * @throws Error if there is no connection afterwards, or only a relayed one
 */
export async function dial(
  kubo: DialingCalls,
  id: string,
  addresses: readonly string[],
  { replacesRelayed = false, signal }: DialOptions
): Promise<readonly string[]> {
  const open = async () => (await kubo.connections({ signal })).get(id) ?? []
  await kubo.connect(addresses, { signal })
  let connections = await open()
  if (replacesRelayed && connections.length > 0 && connections.every(isRelayed)) {
    for (const address of connections) await kubo.disconnect(`${address}/p2p/${id}`, { signal })
    await kubo.connect([...addresses, `${delayingAddress}/p2p/${id}`], { signal })
    connections = await open()
  }
  if (connections.length === 0) throw new Error('the other Kubo closed the connection at once')
  if (connections.every(isRelayed)) throw new Error('the Kubos reach each other only through a circuit relay, which carries no blocks')
  return connections
}
