/** Two libp2p hosts on loopback with one stream from the first to the second, without the frames of `Network`. */
import type { Stream } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { type Host, type HostParts, type HostSettings, openHost } from '../../cluster/net/host.ts'
import { createIdentity } from '../../cluster/net/identity.ts'
import { loopback, secret, silent } from './network.ts'

const protocol = '/pair/1'

interface HostPair extends AsyncDisposable {
  /** Resolves when more can be sent. */
  send(bytes: Uint8Array): Promise<void>
}

/** @param onStream receives the stream at the second host */
export async function openHostPair(onStream: (stream: Stream) => void): Promise<HostPair> {
  await using opened = new AsyncDisposableStack()
  const settings = async () => ({ identity: await createIdentity(), secret: Buffer.from(secret) })
  const reader = await openBareHost(await settings(), node => node.handle(protocol, onStream))
  opened.defer(() => reader.node.stop())
  const writer = await openBareHost(await settings())
  opened.defer(() => writer.node.stop())
  const stream = await (await writer.node.dial(multiaddr(reader.addresses()[0]))).newStream(protocol)
  const owned = opened.move()
  return {
    async send(bytes) {
      if (!stream.send(bytes)) await new Promise(resolve => stream.addEventListener('drain', resolve, { once: true }))
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

/** A host on loopback that has no members, and closes the connections of the carrier. */
export function openBareHost(
  settings: Pick<HostSettings, 'identity' | 'secret'>,
  prepare: HostParts['prepare'] = async () => {}
): Promise<Host> {
  return openHost(
    { ...settings, otherSecrets: [], listen: [loopback], announce: [] },
    { log: silent, prepare, isMember: () => false, acceptTls: socket => socket.destroy() }
  )
}
