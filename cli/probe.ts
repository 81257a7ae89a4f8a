/** Checks ports of this machine without a login. */
import { get, type IncomingMessage } from 'node:http'
import { get as getSecurely } from 'node:https'
import { createServer } from 'node:net'
import { text } from 'node:stream/consumers'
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
  const socket = socketAddressOf(address)
  const where = 'path' in socket ? { socketPath: socket.path } : { host: socket.host, port: socket.port }
  const options = { ...where, path, agent: false, signal: AbortSignal.timeout(probeTimeoutMs) }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const request = speaksHttps ? getSecurely({ ...options, rejectUnauthorized: false }, resolve) : get(options, resolve)
    request.on('error', reject)
  })
  return { status: response.statusCode ?? 0, body: await text(response) }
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
