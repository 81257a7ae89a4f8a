/** Ways to end a connection without losing the response. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'

/** Time and bytes for which the rest of a request is read after the response. */
export const lingerMs = 2_000
export const lingerBytesMax = 64 << 20
/** Time for a truncated response to reach the client before the reset, plus more for each MiB that the kernel may still have to send. */
const resetMs = 500
const resetMsPerMiB = 1_000
/** Maximum of bytes that the kernel keeps of one connection (Linux, `tcp_wmem`). */
const kernelBytesMax = 4 << 20
/** Longest wait for a client that has stopped reading. */
const stallTimeoutMs = 30_000
/** The rest of a body up to this size is read, so that the connection can be reused. */
const shortBytesMax = 64 << 10

/**
 * Lingering close, for a connection whose request may still be arriving. Closing a socket with unread bytes makes the kernel send a reset,
 * and many clients then drop the response. So the rest of the request is read and discarded, up to a limit, as by Go's server. Kubo does
 * not do this, so its clients lose some responses that clients of the IPFS proxy get.
 */
export function closeLingering(socket: Socket): void {
  if (socket.destroyed) return
  const destroyLater = () => {
    const timer = setTimeout(() => socket.destroy(), lingerMs)
    socket.once('close', () => clearTimeout(timer))
  }
  let dropped = 0
  socket.on('data', bytes => {
    dropped += bytes.length
    if (dropped > lingerBytesMax) socket.destroy()
  })
  // A socket closes by itself once both of its sides have ended.
  socket.end(destroyLater)
  // If Node's server has paused the socket, the stream still takes its last read for pending. An empty chunk ends that read.
  socket.resume().push(Buffer.alloc(0))
}

/** Resets a connection, so that the client does not mistake the response for complete. What has not reached the client is lost. */
export function resetConnection(socket: Socket): void {
  // Without TLS's `close_notify`.
  if (socket instanceof TLSSocket) socket.destroy()
  else {
    try {
      socket.resetAndDestroy()
    } catch {
      socket.destroy() // a Unix socket cannot be reset
    }
  }
}

/** As {@link resetConnection}, once the client has had time to read what was written. */
export function resetLater(socket: Socket): void {
  let timer = setTimeout(() => resetConnection(socket), stallTimeoutMs)
  // The callback of an empty write comes when the kernel has everything that was written before.
  socket.write('', error => {
    clearTimeout(timer)
    if (error) return // the client has left
    const sending = Math.min(socket.bytesWritten ?? 0, kernelBytesMax) / (1 << 20)
    timer = setTimeout(() => resetConnection(socket), resetMs + resetMsPerMiB * sending)
  })
  socket.once('close', () => clearTimeout(timer))
}

/**
 * Ends the connection after the response if the request body is not read to its end. Call it before the response head is written. Node would read such a
 * body without a limit, or stop reading and block the connection.
 */
export function endWithUnreadBody(request: IncomingMessage, response: ServerResponse): void {
  const isLong = request.headers['transfer-encoding'] !== undefined || Number(request.headers['content-length'] ?? 0) > shortBytesMax
  if (response.socket === null || request.complete || !(isLong || request.readableDidRead)) return
  response.setHeader('Connection', 'close')
  lingerAfterResponse(request, response.socket)
}

/**
 * For a response with `Connection: close`. If the request is still arriving when that has been sent, the close is a lingering one.
 * @param socket is given separately, because Node takes it from a request whose reader has stopped early
 */
export function lingerAfterResponse(request: IncomingMessage, socket: Socket): void {
  const { destroySoon } = socket
  // A stream between members has no such method, and Node only ends it.
  if (destroySoon === undefined) return
  // Node's server calls this method when the response has been sent.
  socket.destroySoon = () => {
    socket.destroySoon = destroySoon
    if (request.complete) {
      socket.destroySoon()
      return
    }
    closeLingering(socket)
    // The rest of the body must not be parsed as a request.
    for (const parse of socket.listeners('data').slice(0, -1)) socket.off('data', parse as () => void)
  }
}
