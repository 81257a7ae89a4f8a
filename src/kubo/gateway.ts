/** Connects to Kubo's gateway, and checks that it is at the configured address. */
import { once } from 'node:events'
import { connect, isIP, type Socket } from 'node:net'
import { ClusterError, messageOf } from '../errors.ts'
import { requestOnce } from '../request-once.ts'
import { type OnBytes, readsChunks, readsInto } from '../runtime/chunks.ts'
import { type Abortable, AbortScope } from '../runtime/lifetime.ts'
import { socketAddressOf, urlOf } from '../text/address.ts'
import type { Cid } from '../types.ts'

/** An identity CID: it contains its empty block, so a gateway answers without fetching anything. */
export const emptyCid = 'bafkqaaa' as Cid
export const probePath = `/ipfs/${emptyCid}?format=raw`
export const probeMs = 3_000
const connectMs = 5_000

/** @param address a multiaddress @throws the error of the socket, or a `TimeoutError` */
export async function connectToGateway(address: string, { onBytes, signal }: { readonly onBytes?: OnBytes } & Abortable): Promise<Socket> {
  const target = socketAddressOf(address)
  const options = {
    ...target,
    onread: onBytes ? readsInto(onBytes) : readsChunks(() => socket),
    ...('host' in target && !isIP(target.host) && { servername: target.host })
  }
  using limit = new AbortScope([signal], { ms: connectMs })
  const socket: Socket = target.tls ? process.getBuiltinModule('node:tls').connect(options) : connect(options)
  socket.on('error', () => {})
  try {
    await once(socket, target.tls ? 'secureConnect' : 'connect', { signal: limit.signal })
    return socket.setNoDelay(true)
  } catch (error) {
    socket.destroy()
    throw limit.signal.reason ?? error
  }
}

/**
 * Requests a block that every gateway has.
 *
 * @param address a multiaddress
 * @throws ClusterError `kubo_unreachable` if no gateway answers within 3 s
 */
export async function findGateway(address: string, { signal }: Abortable = {}): Promise<void> {
  const socket = socketAddressOf(address)
  using limit = new AbortScope([signal], { ms: probeMs, reason: () => new Error(`no answer in ${probeMs / 1_000} s`) })
  // Kubo looks up a host name as a DNSLink first, which can take longer than the probe may. With TLS, the name selects the certificate.
  const host = socket.tls ? {} : { host: '127.0.0.1' }
  const { status, headers } = await requestOnce(socket, { path: probePath, headers: host, signal: limit.signal }).catch(error => {
    signal?.throwIfAborted()
    const reason = messageOf(error)
    throw new ClusterError({ code: 'kubo_unreachable' }, `no gateway of Kubo answers at ${urlOf(socket)}: ${reason}`, { cause: error })
  })
  // Under a name such as "localhost", a gateway redirects to a subdomain for each CID.
  if (status !== 200 && !headers.location?.includes(`//${emptyCid}.ipfs.`))
    throw new ClusterError({ code: 'kubo_unreachable' }, `what answers at ${urlOf(socket)} is no gateway of Kubo: it says status ${status}`)
}

/** For people: how to correct the address. */
export const gatewayAdvice =
  'set api.gateway.node_multiaddress in service.json to the address that "ipfs config Addresses.Gateway" prints; the RPC port of Kubo is another one'
