/** A single HTTP request, as a probe or a small call makes it. */
import type { Dispatcher } from 'undici'
import { Agent } from './runtime/http-agent.ts'
import { type SocketAddress, urlOf } from './text/address.ts'

interface SingleRequest extends Pick<Dispatcher.RequestOptions, 'path' | 'headers' | 'signal'> {
  /** Default: `GET`. */
  readonly method?: 'GET' | 'POST'
  /** For an address whose certificate is for other names. */
  readonly acceptsAnyCertificate?: boolean
}

interface WholeResponse extends Pick<Dispatcher.ResponseData, 'headers' | 'trailers'> {
  readonly status: number
  readonly body: Buffer
}

const responseBytesMax = 16 << 20

/** Sends a request on a connection of its own, and reads the whole response. @throws the error of the connection; the reason of the signal */
export async function requestOnce(address: SocketAddress, { acceptsAnyCertificate, ...given }: SingleRequest): Promise<WholeResponse> {
  const isUnix = 'path' in address
  const connect = { ...(isUnix && { socketPath: address.path }), ...(acceptsAnyCertificate && { rejectUnauthorized: false }) }
  const agent = new Agent({ connect, headersTimeout: 0, bodyTimeout: 0, maxResponseSize: responseBytesMax })
  try {
    const origin = urlOf(isUnix ? { host: 'localhost', port: 80, tls: address.tls } : address)
    const { statusCode: status, headers, body, trailers } = await agent.request({ origin, method: 'GET', ...given })
    return { status, headers, trailers, body: Buffer.from(await body.arrayBuffer()) }
  } finally {
    await agent.destroy()
  }
}
