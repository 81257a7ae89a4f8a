/** Calls a publisher over HTTP. All connections are outbound, so a follower needs no open port. */

import { followersPath } from '../../../../src/api/followers.ts'
import { messageOf } from '../../../../src/errors.ts'
import { Agent } from '../../../../src/runtime/http-agent.ts'
import { type Abortable, deadline } from '../../../../src/runtime/lifetime.ts'
import { type Reply, readReply, replyBytesMax } from '../format/messages.ts'

const answerMs = 60_000

export class PublisherCalls implements AsyncDisposable {
  readonly #agent = new Agent({ connections: 2, connect: { timeout: 10_000 }, headersTimeout: answerMs, bodyTimeout: answerMs })

  /** @throws Error with the reason, in a few words */
  async send(address: string, message: Uint8Array, { signal }: Abortable): Promise<Reply> {
    const url = new URL(address)
    const limit = deadline(answerMs, signal)
    const path = `${url.pathname.replace(/\/+$/, '')}${followersPath}`
    const headers = { 'content-type': 'application/cbor', 'content-length': String(message.length) }
    const answer = await this.#agent.request({ origin: url.origin, path, method: 'POST', headers, body: message, signal: limit })
    try {
      const chunks: Uint8Array[] = []
      let length = 0
      for await (const chunk of answer.body as AsyncIterable<Uint8Array>) {
        length += chunk.length
        if (length > replyBytesMax) throw new Error('its answer has no end')
        chunks.push(chunk)
      }
      const body = Buffer.concat(chunks)
      if (answer.statusCode !== 200) throw new Error(`it answers with status ${answer.statusCode}: ${body.toString('utf8', 0, 200).trim()}`)
      return readReply(body)
    } catch (error) {
      signal?.throwIfAborted()
      const reason = messageOf(error)
      throw new Error(reason.startsWith('it') ? reason : 'what answers there is no publisher that this version knows', { cause: error })
    } finally {
      answer.body.destroy()
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy()
  }
}
