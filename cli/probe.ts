/** Checks ports of this machine without a login. */
import { createServer } from 'node:net'
import { requestOnce } from '../src/request-once.ts'
import { socketAddressOf } from '../src/text/address.ts'

/** Shorter than the usual limit for health checks of containers. */
export const probeTimeoutMs = 4_000

export interface ProbedServer {
  /** A multiaddress at which the REST API listens. */
  readonly address: string
  readonly speaksHttps?: boolean
}

/** The certificate is not checked, because it is for public names and not for this address. @throws the error of the connection */
export async function probe({ address, speaksHttps }: ProbedServer, path: string): Promise<{ status: number; body: string }> {
  const server = { ...socketAddressOf(address), tls: speaksHttps === true }
  const { status, body } = await requestOnce(server, { path, acceptsAnyCertificate: true, signal: AbortSignal.timeout(probeTimeoutMs) })
  return { status, body: body.toString() }
}

/** A refill may take days, in which the peer serves its clients. */
export async function isReady(server: ProbedServer): Promise<boolean> {
  const response = await probe(server, '/health/ready?ignore-refill=true').catch(() => undefined)
  return response?.status === 204
}

export function isPortFree(port: number, host = '127.0.0.1'): Promise<boolean> {
  return new Promise(resolve => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, host, () => server.close(() => resolve(true)))
  })
}
