/** A publisher that signs whatever a test gives it, even invalid lists. They are stored in the Kubo of the follower, so that nothing has to be fetched. */
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { deflateRawSync } from 'node:zlib'
import { encodeRoot, encodeShard, hashOfCid, linkOf } from '../../cluster/features/followers/format/list-format.ts'
import { encodeCopies, encodeReply } from '../../cluster/features/followers/format/messages.ts'
import { headroomsOf } from '../../cluster/features/followers/format/share.ts'
import { signedRecord } from '../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../cluster/features/ipns/keys.ts'
import type { Kubo } from '../../cluster/kubo/kubo.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { TestKubo } from './kubo.ts'
import { kuboClient } from './kubo-client.ts'

export class TestPublisher implements AsyncDisposable {
  readonly key = new SigningKey(SigningKey.newSeed())
  readonly #kubo: Kubo
  readonly #server: Server
  /** What followers get. */
  record: Uint8Array = new Uint8Array()
  copies: Uint8Array | null = null
  /** Answers with this text and status 500. */
  nonsense: string | null = null

  private constructor(kubo: TestKubo, authorization: string | null) {
    this.#kubo = kuboClient(kubo.address, { authorization, timeoutMs: 5_000 })
    this.#server = createServer((request, response) => {
      request.resume().on('end', () => {
        if (this.nonsense !== null) return response.writeHead(500).end(this.nonsense)
        const reply = { record: this.record, kubos: [], wantsHeld: false, challenge: null, copies: this.copies, roundMs: 1_000 }
        response.end(encodeReply(reply))
      })
    })
  }

  static async open(kubo: TestKubo, authorization: string | null = null): Promise<TestPublisher> {
    const publisher = new TestPublisher(kubo, authorization)
    await new Promise<void>(resolve => publisher.#server.listen(0, '127.0.0.1', resolve))
    return publisher
  }

  get link(): string {
    return `${this.key.ipnsName}@127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** @param options.signer default: the key in the link */
  async publish(pins: ReadonlyMap<Cid, number>, sequence: number, { signer = this.key }: { signer?: SigningKey } = {}): Promise<void> {
    const listed = [...pins]
      .map(([cid, size]) => ({ cid, size, name: '', cidHash: hashOfCid(cidBytes(cid)) }))
      .sort((one, other) => Buffer.compare(one.cidHash, other.cidHash))
    const shard = encodeShard(listed)
    const bytes = listed.reduce((sum, { size }) => sum + size, 0)
    const isEmpty = listed.length === 0
    const root = encodeRoot({
      ...{ title: 'books', addresses: [], bits: 0 },
      shards: [{ link: isEmpty ? null : linkOf(shard), pins: listed.length, bytes }]
    })
    await this.#kubo.blocks.import([...(isEmpty ? [] : [[linkOf(shard), shard] as const]), [linkOf(root), root]])
    this.record = signedRecord(signer, { root: linkOf(root), sequence, validUntil: Date.now() + 3_600_000 }, { ttlMs: 60_000 })
    const counts = deflateRawSync(new Uint8Array(listed.length))
    this.copies = encodeCopies(signer, { root: linkOf(root), level: 1, headrooms: headroomsOf([1]), counts })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections()
    this.#server.close()
    await this.#kubo[Symbol.asyncDispose]()
  }
}
