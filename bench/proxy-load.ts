/** Load on a proxy. */
import type { Socket } from 'node:net'
import { performance } from 'node:perf_hooks'
import { Caller } from './caller.ts'

function post(path: string, headers = 'Content-Length: 0\r\n'): string {
  return `POST /api/v0/${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nUser-Agent: bench\r\n${headers}\r\n`
}

/** @returns milliseconds of every call, sorted */
export async function calls(
  port: number,
  path: string,
  { clients, count }: { clients: number; count: number }
): Promise<readonly number[]> {
  const request = post(path)
  const latencies: number[] = []
  let next = 0
  await Promise.all(
    Array.from({ length: clients }, async () => {
      using caller = await Caller.open(port)
      while (next++ < count) {
        const began = performance.now()
        await caller.call(request)
        latencies.push(performance.now() - began)
      }
    })
  )
  return latencies.sort((a, b) => a - b)
}

export async function download(port: number, path: string): Promise<void> {
  using caller = await Caller.open(port)
  await caller.call(post(path))
}

const partHead = '--bench\r\nContent-Disposition: form-data; name="file"; filename="file"\r\nContent-Type: application/octet-stream\r\n\r\n'
const partEnd = '\r\n--bench--\r\n'
/** As Go's clients write. */
const pieceBytes = 32 << 10

/** Kubo cuts the content into blocks and hashes them, and keeps nothing. @param framing of the request */
export async function upload(port: number, { bytes, framing }: { bytes: number; framing: 'length' | 'chunked' }): Promise<void> {
  const piece = Buffer.alloc(pieceBytes, 'flotilla')
  const framed = (bytes: Buffer) =>
    framing === 'length' ? bytes : Buffer.concat([Buffer.from(`${bytes.length.toString(16)}\r\n`), bytes, Buffer.from('\r\n')])
  const first = framed(Buffer.from(partHead))
  const middle = framed(piece)
  const last = Buffer.concat([framed(Buffer.from(partEnd)), Buffer.from(framing === 'length' ? '' : '0\r\n\r\n')])
  const length = framing === 'length' ? `Content-Length: ${first.length + bytes + last.length}` : 'Transfer-Encoding: chunked'
  using caller = await Caller.open(port)
  const request = post('add?only-hash=true&quieter=true', `${length}\r\nContent-Type: multipart/form-data; boundary=bench\r\n`)
  const body = async (socket: Socket) => {
    socket.write(first)
    let hasRoom: (() => void) | undefined
    for (const event of ['drain', 'close']) socket.on(event, () => hasRoom?.())
    for (let sent = 0; sent < bytes && !socket.destroyed; sent += pieceBytes) {
      if (!socket.write(middle)) await new Promise<void>(resolve => (hasRoom = resolve))
    }
    socket.write(last)
  }
  await caller.call(request, { body })
}

/** Streams that have begun and then say nothing. */
export async function idleStreams(port: number, count: number): Promise<Disposable> {
  const callers: Caller[] = []
  let next = 0
  await Promise.all(
    Array.from({ length: 50 }, async () => {
      while (next++ < count) {
        const caller = await Caller.open(port)
        callers.push(caller)
        await caller.begin(post('stats/bw?poll=true&interval=1h'))
      }
    })
  )
  return { [Symbol.dispose]: () => callers.forEach(caller => void caller[Symbol.dispose]()) }
}
