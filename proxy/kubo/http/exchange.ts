/** A request at the IPFS proxy, with its response. */
import type { Socket } from 'node:net'
import type { RequestHead } from './head.ts'
import type { ResponseWriter } from './response-writer.ts'

export interface Exchange {
  readonly head: RequestHead
  readonly response: ResponseWriter
  /** Remote address of the client; `undefined` on a Unix socket. */
  readonly address: string | undefined
  /** Aborts when the client leaves or closes its sending side, and when the request has been served. */
  readonly signal: AbortSignal
  /** Calls one listener when {@link signal} aborts or has aborted. It spares small calls the cost of creating that signal. */
  onCancel(listener: (reason: Error) => void): void
  /**
   * Reads the body, which is possible once. A client that waits for `100 Continue` gets it at the first read.
   * @throws ClusterError `invalid` if the body breaks off
   */
  body(): AsyncIterable<Buffer>
}

/** An exchange with a client of the proxy's own port. */
export interface ClientExchange extends Exchange {
  /** It has the addresses of the client. */
  readonly socket: Socket
  /** While the call runs, `RpcServer.closeRevoked` asks this whether the caller has lost its access. */
  isRevoked: (() => boolean) | undefined
}

/** Writes the response to a request. */
export type Serve = (exchange: Exchange) => Promise<void>
