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
/** Bytes of keystream that are precomputed for small packets, because starting the cipher costs more than encrypting a packet. */
const aheadBytes = 2_048
/** The cipher counts blocks in 32 bits. */
const streamBytes = (2 ** 32 - 1) * blockBytes
/** The multistream-select header: the first bytes that each side of any libp2p connection sends. */
const header = Buffer.from('\x13/multistream/1.0.0\n')

/** Bytes as libp2p passes them: one piece, or a list of pieces. */
type Bytes = { readonly byteLength: number } & (Uint8Array | Iterable<Uint8Array>)

/** Progress event of a dial: the other side is known to have another secret than the one that was tried. See dial.ts. */
export const wrongSecret = 'flotilla:foreign'

/** Progress event of a dial: TCP is connected, and the caller may choose the secret to try. */
export class Connected extends Event {
  /** How many secrets this peer has. */
  readonly secrets: number
  /** Index of the secret to try. */
  choice = 0

  constructor(secrets: number) {
    super('flotilla:connected')
    this.secrets = secrets
  }
}

/**
 * @param secrets the current ones, each of 32 bytes, at least one. A peer that dials this one may know any of them
 * @param onProven called when the other side of a connection has proven that it knows this secret
 */
export function protector(
  secrets: () => readonly Uint8Array[],
  onProven: (connection: MessageStream, secret: Uint8Array) => void = () => {}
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
        { onProven: secret => onProven(connection, secret), onWrongSecret: () => options?.onProgress?.(new Event(wrongSecret)) }
      )
    }
  })
}

/** The key stream of one direction. The bytes may come in pieces of any size. */
export class Keystream {
  readonly #key: Uint8Array
  readonly #nonce: Uint8Array
  #position: number
  /** Precomputed keystream, from byte `#aheadFrom` on. */
  #ahead: Uint8Array = new Uint8Array()
  #aheadFrom = 0

  /** @param position byte of the key stream at which to begin */
  constructor(key: Uint8Array, nonce: Uint8Array, position = 0) {
    this.#key = key
    this.#nonce = nonce
    this.#position = position
  }

  /**
   * @returns `data` XORed with the next bytes of the keystream; `data` itself does not change
   * @throws Error after 256 GiB, when the cipher's counter ends: the connection then breaks, and the next one has fresh nonces
   */
  apply(data: Bytes): Uint8Array {
    if (data.byteLength <= aheadBytes - blockBytes && this.#position + aheadBytes < streamBytes) return this.#applyAhead(data)
    // The cipher can only start at a block boundary. So the used part of the block is padded, and dropped from the result.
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

/** A secret that the other side may know, with its keystreams. */
interface Candidate {
  readonly secret: Uint8Array
  readonly outgoing: Keystream
  readonly incoming: Keystream
}

class ProtectedStream extends AbstractMessageStream {
  readonly #connection: MessageStream
  readonly #onProven: (secret: Uint8Array) => void
  readonly #onWrongSecret: () => void
  /** Secrets that match the bytes received so far, at least one. Nothing is sent until only one is left. */
  #candidates: readonly Candidate[]
  /** Bytes written in this turn of the event loop by all inner streams. They are sent together, as a packet costs more than its content. */
  #pending: Uint8Array[] = []
  #canSendMore = true
  /** Bytes of the header that were received, all of them correct. */
  #headerBytes = 0
  #isRefused = false

  constructor(
    connection: MessageStream,
    candidates: readonly Candidate[],
    { onProven, onWrongSecret }: { onProven: (secret: Uint8Array) => void; onWrongSecret: () => void }
  ) {
    const { log, inactivityTimeout, maxReadBufferLength, direction } = connection
    super({ log: log.newScope('psk'), inactivityTimeout, maxReadBufferLength, direction })
    this.#connection = connection
    this.#candidates = candidates
    this.#onProven = onProven
    this.#onWrongSecret = onWrongSecret
    connection.addEventListener('message', ({ data }: StreamMessageEvent) => {
      if (this.#isRefused) return
      try {
        this.#receive(data)
      } catch (error) {
        this.abort(error as Error) // only Errors are thrown there
      }
    })
    connection.addEventListener('drain', () => {
      this.#canSendMore = true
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
   * Holds the header back until it is complete, because only then the secret is known. Under another secret it decrypts to garbage, and the
   * first wrong byte ends the connection; multistream-select would wait for more.
   */
  #receive(data: Bytes): void {
    const [candidate] = this.#candidates
    if (this.#headerBytes === header.length && candidate !== undefined) return this.onData(candidate.incoming.apply(data))
    const offset = this.#headerBytes
    const read = this.#candidates
      .map(candidate => ({ candidate, bytes: candidate.incoming.apply(data) }))
      .filter(({ bytes }) => matchesHeader(bytes, offset))
    const [found] = read
    if (found === undefined) return this.#refuse()
    this.#candidates = read.map(({ candidate }) => candidate)
    this.#headerBytes = Math.min(header.length, offset + data.byteLength)
    if (this.#headerBytes < header.length) return
    this.#onProven(found.candidate.secret)
    this.onData(offset === 0 ? found.bytes : Buffer.concat([header.subarray(0, offset), found.bytes]))
    this.#flush()
  }

  /**
   * Sends the header even to a peer that dialled with another secret, as Go's listeners do. That peer reads garbage, and so learns the
   * reason. If the connection only closed, this peer could seem to be stopping.
   */
  #refuse(): void {
    if (this.#isRefused) return
    this.#isRefused = true
    this.#onWrongSecret()
    const error = new Error('the other side has another secret')
    this.#flush()
    const [candidate] = this.#candidates
    if (this.direction === 'inbound' && candidate !== undefined) this.#connection.send(candidate.outgoing.apply(header))
    this.abort(error)
    // A reset could overtake the header.
    void this.#connection.close({ signal: AbortSignal.timeout(1_000) }).catch(() => this.#connection.abort(error))
  }

  sendData(data: Bytes): SendResult {
    if (this.#pending.length === 0) process.nextTick(() => this.#flush())
    if (data instanceof Uint8Array) this.#pending.push(data)
    else this.#pending.push(...data)
    return { sentBytes: data.byteLength, canSendMore: this.#canSendMore }
  }

  #flush(): void {
    const [candidate, other] = this.#candidates
    if (this.#pending.length === 0 || candidate === undefined || other !== undefined) return
    const byteLength = this.#pending.reduce((sum, piece) => sum + piece.byteLength, 0)
    const pending = Object.assign(this.#pending, { byteLength })
    this.#pending = []
    try {
      this.#canSendMore = this.#connection.send(candidate.outgoing.apply(pending))
    } catch (error) {
      this.abort(error as Error) // only Errors are thrown there
    }
  }

  sendReset(error: Error): void {
    this.#pending = []
    if (!this.#isRefused) this.#connection.abort(error)
  }

  sendPause(): void {
    this.#connection.pause()
  }

  sendResume(): void {
    this.#connection.resume()
  }

  async close(options?: AbortOptions): Promise<void> {
    this.#flush()
    await this.#connection.close(options)
  }
}

/** Whether `bytes` match the header from byte `offset` on, as far as both go. */
function matchesHeader(bytes: Uint8Array, offset: number): boolean {
  const length = Math.min(bytes.length, header.length - offset)
  return header.subarray(offset, offset + length).equals(bytes.subarray(0, length))
}
