/**
 * The private network of libp2p. It is wire-compatible, so Go peers and clients with the secret can connect. Each side sends 24 random
 * bytes, and encrypts everything after them with XSalsa20 under the shared secret, with one key stream for each direction.
 *
 * `@libp2p/pnet` up to 3.0.27 cannot be used: it ends every private connection of the process after one message of about a megabyte.
 *
 * @see https://github.com/libp2p/specs/blob/master/pnet/Private-Networks-PSK-V1.md
 * @see https://github.com/libp2p/js-libp2p/pull/3585
 */
import { randomBytes } from 'node:crypto'
import type { AbortOptions, ConnectionProtector, MessageStream, StreamMessageEvent } from '@libp2p/interface'
import { AbstractMessageStream, byteStream, type SendResult } from '@libp2p/utils'
import { xsalsa20 } from '@noble/ciphers/salsa.js'

const nonceBytes = 24
const blockBytes = 64
/** Bytes of a key stream that are made at once for small packets, because to start the cipher costs more than a packet. */
const aheadBytes = 2_048
/** The cipher counts blocks in 32 bits. */
const streamBytes = (2 ** 32 - 1) * blockBytes
/** The first bytes of each side of any libp2p connection, with their length in front. */
const opening = Buffer.from('\x13/multistream/1.0.0\n')

/** Bytes as libp2p passes them: one piece, or a list of pieces. */
type Bytes = { readonly byteLength: number } & (Uint8Array | Iterable<Uint8Array>)

/** Progress event of a dial: the other side is known to have another secret than the one it was shown. See dial.ts. */
export const foreign = 'flotilla:foreign'

/** Progress event of a dial: there is a connection, and the caller may choose the secret to show. */
export class Connected extends Event {
  /** How many secrets this peer has. */
  readonly secrets: number
  /** Number of the secret that the other side is shown, from 0. */
  choice = 0

  constructor(secrets: number) {
    super('flotilla:connected')
    this.secrets = secrets
  }
}

/**
 * @param secrets the present ones, each of 32 bytes, at least one. A peer that dials this one may know any of them
 * @param onShown called when the other side of a connection has shown that it knows this secret
 */
export function protector(
  secrets: () => readonly Uint8Array[],
  onShown: (connection: MessageStream, secret: Uint8Array) => void = () => {}
): () => ConnectionProtector {
  return () => ({
    async protect(connection: MessageStream, options?: AbortOptions & { onProgress?: (event: Event) => void }): Promise<MessageStream> {
      let known = secrets()
      const connected = new Connected(known.length)
      options?.onProgress?.(connected)
      if (connection.direction === 'outbound') known = known.slice(connected.choice, connected.choice + 1)
      const nonce = randomBytes(nonceBytes)
      const bytes = byteStream(connection)
      connection.send(nonce)
      const theirs = await bytes.read({ ...options, bytes: nonceBytes })
      bytes.unwrap()
      return new ProtectedStream(
        connection,
        known.map(secret => ({ secret, outgoing: new Keystream(secret, nonce), incoming: new Keystream(secret, theirs.subarray()) })),
        { onShown: secret => onShown(connection, secret), onForeign: () => options?.onProgress?.(new Event(foreign)) }
      )
    }
  })
}

/** The key stream of one direction. The bytes may come in pieces of any size. */
export class Keystream {
  readonly #key: Uint8Array
  readonly #nonce: Uint8Array
  #position: number
  /** The key stream from the byte `#aheadFrom` on. */
  #ahead: Uint8Array = new Uint8Array()
  #aheadFrom = 0

  /** @param position byte of the key stream at which to begin */
  constructor(key: Uint8Array, nonce: Uint8Array, position = 0) {
    this.#key = key
    this.#nonce = nonce
    this.#position = position
  }

  /**
   * @returns `data` combined with the next bytes of the stream; `data` itself does not change
   * @throws Error after 256 GiB, when the cipher's counter ends: the connection then breaks, and the next one has fresh nonces
   */
  apply(data: Bytes): Uint8Array {
    if (data.byteLength <= aheadBytes - blockBytes && this.#position + aheadBytes < streamBytes) return this.#applyAhead(data)
    // The cipher can only begin at a block. So the used part of a block is filled up, and dropped from the result.
    const skip = this.#position % blockBytes
    const blocks = new Uint8Array(skip + data.byteLength)
    let at = skip
    for (const piece of data instanceof Uint8Array ? [data] : data) {
      blocks.set(piece, at)
      at += piece.byteLength
    }
    xsalsa20(this.#key, this.#nonce, blocks, blocks, (this.#position - skip) / blockBytes)
    this.#position += data.byteLength
    return blocks.subarray(skip)
  }

  #applyAhead(data: Bytes): Uint8Array {
    if (this.#position + data.byteLength > this.#aheadFrom + this.#ahead.length) {
      const block = Math.floor(this.#position / blockBytes)
      const zeros = new Uint8Array(aheadBytes)
      this.#ahead = xsalsa20(this.#key, this.#nonce, zeros, zeros, block)
      this.#aheadFrom = block * blockBytes
    }
    const ahead = this.#ahead
    const from = this.#position - this.#aheadFrom
    const result = Buffer.allocUnsafe(data.byteLength)
    let at = 0
    for (const piece of data instanceof Uint8Array ? [data] : data)
      for (let within = 0; within < piece.length; within++, at++) result[at] = (piece[within] as number) ^ (ahead[from + at] as number) // both in range
    this.#position += data.byteLength
    return result
  }
}

/** One secret that the other side may know, and the key streams under it. */
interface Way {
  readonly secret: Uint8Array
  readonly outgoing: Keystream
  readonly incoming: Keystream
}

class ProtectedStream extends AbstractMessageStream {
  readonly #connection: MessageStream
  readonly #onShown: (secret: Uint8Array) => void
  readonly #onForeign: () => void
  /** Secrets that fit the bytes received so far, at least one. Nothing is sent before only one is left. */
  #ways: readonly Way[]
  /**
   * Bytes written in this turn of the event loop, by all streams inside. They leave in one piece, because a packet costs more than its
   * content.
   */
  #said: Uint8Array[] = []
  #hasRoom = true
  /** Received bytes of the opening, all of them right. */
  #opened = 0
  #isRefused = false

  constructor(
    connection: MessageStream,
    ways: readonly Way[],
    { onShown, onForeign }: { onShown: (secret: Uint8Array) => void; onForeign: () => void }
  ) {
    const { log, inactivityTimeout, maxReadBufferLength, direction } = connection
    super({ log: log.newScope('psk'), inactivityTimeout, maxReadBufferLength, direction })
    this.#connection = connection
    this.#ways = ways
    this.#onShown = onShown
    this.#onForeign = onForeign
    connection.addEventListener('message', ({ data }: StreamMessageEvent) => {
      if (this.#isRefused) return
      try {
        this.#receive(data)
      } catch (error) {
        this.abort(error as Error) // only Errors are thrown there
      }
    })
    connection.addEventListener('drain', () => {
      this.#hasRoom = true
      this.safeDispatchEvent('drain')
    })
    connection.addEventListener('remoteCloseWrite', () => this.onRemoteCloseWrite())
    connection.addEventListener('close', ({ error, local }) => {
      if (error === undefined) this.onTransportClosed()
      else if (local === true) this.abort(error)
      else this.onRemoteReset()
    })
  }

  /**
   * Holds the opening back until it is complete, because only then the secret is known. Under another secret it is noise, and the first
   * wrong byte ends the connection. multistream would wait for the rest of the noise.
   */
  #receive(data: Bytes): void {
    const [way] = this.#ways
    if (this.#opened === opening.length && way !== undefined) return this.onData(way.incoming.apply(data))
    const begun = this.#opened
    const read = this.#ways.map(way => ({ way, bytes: way.incoming.apply(data) })).filter(({ bytes }) => continuesOpening(bytes, begun))
    const [found] = read
    if (found === undefined) return this.#refuse()
    this.#ways = read.map(({ way }) => way)
    this.#opened = Math.min(opening.length, begun + data.byteLength)
    if (this.#opened < opening.length) return
    this.#onShown(found.way.secret)
    this.onData(begun === 0 ? found.bytes : Buffer.concat([opening.subarray(0, begun), found.bytes]))
    this.#leave()
  }

  /**
   * Sends the opening even to a peer that dialled with another secret, as Go's listeners do. To that peer it is noise, and so it learns
   * the reason. If the connection only ended, this peer could seem to be stopping.
   */
  #refuse(): void {
    if (this.#isRefused) return
    this.#isRefused = true
    this.#onForeign()
    const error = new Error('the other side has another secret')
    this.#leave()
    const [way] = this.#ways
    if (this.direction === 'inbound' && way !== undefined) this.#connection.send(way.outgoing.apply(opening))
    this.abort(error)
    // A reset could overtake the opening.
    void this.#connection.close({ signal: AbortSignal.timeout(1_000) }).catch(() => this.#connection.abort(error))
  }

  sendData(data: Bytes): SendResult {
    if (this.#said.length === 0) process.nextTick(() => this.#leave())
    if (data instanceof Uint8Array) this.#said.push(data)
    else this.#said.push(...data)
    return { sentBytes: data.byteLength, canSendMore: this.#hasRoom }
  }

  #leave(): void {
    const [way, other] = this.#ways
    if (this.#said.length === 0 || way === undefined || other !== undefined) return
    const byteLength = this.#said.reduce((sum, piece) => sum + piece.byteLength, 0)
    const said = Object.assign(this.#said, { byteLength })
    this.#said = []
    try {
      this.#hasRoom = this.#connection.send(way.outgoing.apply(said))
    } catch (error) {
      this.abort(error as Error) // only Errors are thrown there
    }
  }

  sendReset(error: Error): void {
    this.#said = []
    if (!this.#isRefused) this.#connection.abort(error)
  }

  sendPause(): void {
    this.#connection.pause()
  }

  sendResume(): void {
    this.#connection.resume()
  }

  async close(options?: AbortOptions): Promise<void> {
    this.#leave()
    await this.#connection.close(options)
  }
}

/** Whether `bytes` continue the opening behind its first `begun` bytes, as far as it goes. */
function continuesOpening(bytes: Uint8Array, begun: number): boolean {
  const length = Math.min(bytes.length, opening.length - begun)
  return opening.subarray(begun, begun + length).equals(bytes.subarray(0, length))
}
