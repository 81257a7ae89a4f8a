/** Checks that Kubo's gateway is at the configured address. */
import { get } from 'node:http'
import { get as getSecurely } from 'node:https'
import { ClusterError, messageOf } from '../errors.ts'
import { type Abortable, Limit } from '../runtime/lifetime.ts'
import { socketAddressOf, urlOf } from '../text/address.ts'

/** An identity CID: it contains its empty block, so a gateway answers without fetching anything. */
const emptyCid = 'bafkqaaa'
const probePath = `/ipfs/${emptyCid}?format=raw`
const timeoutMs = 3_000

/**
 * Requests a block that every gateway has.
 *
 * @param address a multiaddress
 * @throws ClusterError `kubo_unreachable` if no gateway answers within 3 s
 */
export async function findGateway(address: string, { signal }: Abortable = {}): Promise<void> {
  const socket = socketAddressOf(address)
  using limit = new Limit([signal], { ms: timeoutMs })
  const { status, location } = await new Promise<{ status: number; location: string }>((resolve, reject) => {
    const where = 'path' in socket ? { socketPath: socket.path } : { host: socket.host, port: socket.port }
    const ask = socket.tls ? getSecurely : get
    ask({ ...where, path: probePath, agent: false, signal: limit.signal }, answer => {
      const { statusCode: status = 0, headers } = answer.destroy()
      resolve({ status, location: headers.location ?? '' })
    }).on('error', reject)
  }).catch(error => {
    signal?.throwIfAborted()
    const reason = limit.signal.aborted ? `no answer in ${timeoutMs / 1_000} s` : messageOf(error)
    throw new ClusterError({ code: 'kubo_unreachable' }, `no gateway of Kubo answers at ${urlOf(socket)}: ${reason}`, { cause: error })
  })
  // Under a name such as "localhost", a gateway redirects to a subdomain for each CID.
  if (status !== 200 && !location.includes(`//${emptyCid}.ipfs.`))
    throw new ClusterError({ code: 'kubo_unreachable' }, `what answers at ${urlOf(socket)} is no gateway of Kubo: it says status ${status}`)
}

/** For people: how to correct the address. */
export const gatewayAdvice =
  'set api.gateway.node_multiaddress in service.json to the address that "ipfs config Addresses.Gateway" prints; the RPC port of Kubo is another one'
