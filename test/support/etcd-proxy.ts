/** A gRPC proxy in front of a real etcd, which answers chosen transactions with an error, also after etcd has applied them. */
import { once } from 'node:events'
import {
  type ClientHttp2Session,
  connect,
  createServer,
  type Http2Session,
  type IncomingHttpHeaders,
  type ServerHttp2Stream
} from 'node:http2'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { GrpcStatus } from './etcd-errors.ts'

export interface TransactionFault {
  /** The fault hits the next transaction that contains these bytes. */
  readonly marker: string
  readonly error: GrpcStatus
  /** etcd gets the transaction, and only its response is replaced. */
  readonly isApplied: boolean
}

const responseHeaders = { ':status': 200, 'content-type': 'application/grpc' }

export class EtcdProxy implements AsyncDisposable {
  /** The faults that have not hit yet. Each hits once, and only after those before it. */
  readonly faults: TransactionFault[] = []
  readonly #server = createServer()
  readonly #sessions = new Set<Http2Session>()

  static async open(target: string): Promise<EtcdProxy> {
    const proxy = new EtcdProxy()
    proxy.#server.on('session', session => {
      const upstream = connect(target).on('error', () => session.destroy())
      proxy.#sessions.add(session)
      session.on('close', () => upstream.destroy())
      session.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
        stream.on('error', () => {})
        proxy.#serve(stream, headers, upstream).catch(() => stream.destroy())
      })
    })
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening')
    return proxy
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const session of this.#sessions) session.destroy()
    await this.#server[Symbol.asyncDispose]()
  }

  async #serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, upstream: ClientHttp2Session): Promise<void> {
    if (headers[':path'] !== '/etcdserverpb.KV/Txn') return void stream.pipe(relay(stream, headers, upstream))
    const request = await buffer(stream.iterator({ destroyOnReturn: false }))
    const [fault] = this.faults
    if (fault === undefined || !request.includes(fault.marker)) return void relay(stream, headers, upstream).end(request)
    this.faults.shift()
    if (fault.isApplied) await buffer(upstream.request(headers).end(request))
    const { code, message } = fault.error
    stream.respond({ ...responseHeaders, 'grpc-status': code, 'grpc-message': encodeURIComponent(message) }, { endStream: true })
  }
}

/** Opens the same call to etcd, and passes its response on. @returns the stream for the request */
function relay(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, upstream: ClientHttp2Session): NodeJS.WritableStream {
  const call = upstream.request(headers)
  let status: IncomingHttpHeaders = {}
  const noteStatus = (fields: IncomingHttpHeaders) => {
    status = { 'grpc-status': fields['grpc-status'], 'grpc-message': fields['grpc-message'] }
  }
  call.on('response', noteStatus).on('trailers', noteStatus)
  call.on('error', () => stream.destroy())
  stream.respond(responseHeaders, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers(status))
  stream.on('close', () => call.destroy())
  call.pipe(stream)
  return call
}
