/**
 * Has another member take a REST upload while this peer's Kubo collects garbage, which can take hours. That member stores and pins the
 * content as if the client had called it, and this peer passes its lines on.
 *
 * The sender writes an offer as a line of JSON, and the form only once the offer is accepted. So a member that refuses costs no byte
 * of the upload, and the next one is asked. If none accepts, the upload waits for this peer's Kubo.
 */
import { type Duplex, PassThrough } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { z } from 'zod'
import type { Access } from '../../src/api/cluster-api.ts'
import { faultFromHeader, faultToHeader } from '../../src/api/json/fault.ts'
import type { Query } from '../../src/api/json/options.ts'
import type { FailoverApi } from '../../src/api/proxy-failover.ts'
import { requireRight } from '../../src/api/rights.ts'
import { ClusterError, messageOf, refused } from '../../src/errors.ts'
import { byteLinesOf } from '../../src/kubo/lines.ts'
import { AbortScope, deadline, unlessAborted } from '../../src/runtime/lifetime.ts'
import { formOf } from '../kubo/commands/arguments.ts'
import { layout, layoutOf, readImportSettings, withImportOptions } from '../kubo/failover/import-settings.ts'
import { ImportedBlocks } from '../kubo/leases/imported-blocks.ts'
import { type AddOptions, readAddOptions } from './add-options.ts'
import { type Added, type UploadCall, type UploadParts, upload } from './upload.ts'

export interface UploadRelayParts extends UploadParts {
  readonly failover: Pick<FailoverApi, 'membersForUpload' | 'connect' | 'serve' | 'readBarrier'>
  readonly access: Pick<Access, 'holder' | 'user'>
}

/** What the other member needs of the request, besides its {@link UploadCall}. */
export interface RelayedRequest {
  readonly query: Query
  /** A password is for this peer alone, and only its user's name is passed on. */
  readonly token: string | undefined
}

const offerShape = z.object({
  query: z.record(z.string(), z.union([z.string(), z.array(z.string()).readonly()]).optional()),
  token: z.string().optional(),
  type: z.string(),
  author: z.object({ name: z.string(), address: z.string() }),
  /** The options of a REST upload decide its CIDs, except for this. */
  layout,
  /** All other settings that decide CIDs, if the upload leaves its options to them. */
  settings: z.string().optional()
})
type Offer = z.infer<typeof offerShape>

type Answer =
  | { readonly kind: 'accepted' | 'done' }
  /** The progress of the copies has a kind of its own, which a sender of 0.8.0 ignores. */
  | { readonly kind: 'line' | 'copies'; readonly line: Added }
  | { readonly kind: 'failed'; readonly fault: string; readonly message: string }

interface Accepted extends Disposable {
  readonly stream: Duplex
  readonly answers: AsyncIterable<Answer>
}

/** A member that has not accepted within this time is passed over. */
const offerMs = 5_000
/** How long the end of the answer waits until this peer knows the pins. */
const barrierMs = 2_000
const memberFailed = new ClusterError(
  { code: 'kubo_unreachable' },
  'the Kubo of this peer collects garbage, and the member that got the upload instead has failed: try again'
)

export class UploadRelay implements AsyncDisposable {
  readonly #parts: UploadRelayParts
  readonly #running = new Set<Promise<void>>()
  readonly #service: Disposable

  constructor(parts: UploadRelayParts) {
    this.#parts = parts
    this.#service = parts.failover.serve(stream => this.#track(this.#serve(stream)), { port: 'rest' })
  }

  /** As `upload`. Blocks without a pin, and files that Kubo only refers to, are of use in this peer's Kubo alone. */
  async *run(call: UploadCall, request: RelayedRequest): AsyncGenerator<Added, void, undefined> {
    const { options, caller, body, signal } = call
    const isRelayable = options.pin !== null && options.kubo.get('nocopy') !== 'true'
    using accepted = isRelayable && this.#parts.uploads.wouldWait() ? await this.#findMember(call, request) : undefined
    if (accepted === undefined) return yield* upload({ ...this.#parts, api: caller.api }, call)
    signal.throwIfAborted()
    signal.addEventListener('abort', () => accepted.stream.destroy(), { once: true })
    body.pipe(accepted.stream)
    const form = formOf(['Content-Type', call.type])
    if (options.command === 'dag/import' && typeof form !== 'string') {
      const archives = new ImportedBlocks(form.boundary, this.#parts.uploads)
      body.on('data', bytes => archives.read(bytes))
    }
    for await (const answer of accepted.answers) {
      if (answer.kind === 'line' && answer.line.cid !== null) this.#parts.uploads.onUploaded(answer.line.cid)
      if (answer.kind === 'line' || answer.kind === 'copies') yield answer.line
      if (answer.kind === 'failed') throw new ClusterError(faultFromHeader(answer.fault) ?? memberFailed.fault, answer.message)
      // The client's next call may be about its pins. They are agreed, whether or not this succeeds.
      if (answer.kind === 'done')
        return void (await this.#parts.failover.readBarrier({ signal: deadline(barrierMs, signal) }).catch(() => {}))
    }
    signal.throwIfAborted()
    throw memberFailed
  }

  /** Call it after `closing` has aborted. Uploads that were cut off may still have pins to remove. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#service[Symbol.dispose]()
    await Promise.all(this.#running)
  }

  async #findMember({ type, options, caller, signal }: UploadCall, request: RelayedRequest): Promise<Accepted | undefined> {
    const { failover, log } = this.#parts
    const own = await this.#importRules(options, deadline(offerMs, signal)).catch(() => undefined)
    if (own === undefined) return undefined
    const offer: Offer = { ...request, type, author: caller.author, ...own }
    for (const member of failover.membersForUpload()) {
      try {
        const limit = deadline(offerMs, signal)
        return await sendOffer(await failover.connect(member, { port: 'rest', isUpload: true, signal: limit }), offer, limit)
      } catch (error) {
        signal.throwIfAborted()
        log.debug({ member, reason: messageOf(error) }, 'a member did not take an upload')
      }
    }
    return undefined
  }

  /** `undefined` if Kubo does not reveal them. */
  async #importRules(options: AddOptions, signal: AbortSignal): Promise<Pick<Offer, 'layout' | 'settings'> | undefined> {
    const settings = await readImportSettings(this.#parts.kubo, signal)
    if (settings === null) return undefined
    return {
      layout: layoutOf(settings),
      settings: options.usesImportSettings ? withImportOptions('add', String(options.kubo), settings) : undefined
    }
  }

  #track(served: Promise<void>): void {
    this.#running.add(served)
    void served.then(() => this.#running.delete(served))
  }

  /** Never rejects. The sender closes the stream once it has the last answer. */
  async #serve(stream: Duplex): Promise<void> {
    const { closing, log } = this.#parts
    using ended = new AbortScope([closing])
    stream.once('close', () => ended.abort(memberFailed))
    ended.signal.addEventListener('abort', () => stream.destroy())
    try {
      const call = await this.#callOf(await readOffer(stream), ended.signal)
      const body = stream.pipe(new PassThrough())
      await send(stream, { kind: 'accepted' })
      for await (const line of upload({ ...this.#parts, api: call.caller.api }, { ...call, body }))
        await send(stream, { kind: line.copies ? 'copies' : 'line', line })
      await send(stream, { kind: 'done' })
    } catch (error) {
      if (!(error instanceof ClusterError) && !ended.signal.aborted) log.error({ err: error }, 'an upload of another member failed')
      const { fault, message } = error instanceof ClusterError ? error : memberFailed
      await send(stream, { kind: 'failed', fault: faultToHeader(fault), message })
    }
    stream.unpipe().end().resume()
  }

  /** @throws ClusterError if this peer does not accept the offer */
  async #callOf({ query, token, type, author, layout, settings }: Offer, signal: AbortSignal): Promise<Omit<UploadCall, 'body'>> {
    const { uploads, access } = this.#parts
    if (uploads.wouldWait()) throw refused('an upload would wait for its Kubo too')
    const refusal = uploads.refusal()
    if (refusal) throw refusal
    const options = readAddOptions(query)
    if (!isDeepStrictEqual(await this.#importRules(options, signal), { layout, settings }))
      throw refused('its Kubo has other Import settings')
    const caller = token === undefined ? access.user({ ...author, port: 'rest' }) : access.holder(token, author.address, 'rest')
    if (caller instanceof ClusterError) throw caller
    requireRight(caller, 'pin')
    const limit = await caller.beginUpload?.({ isDeploy: options.pin?.staging !== undefined, signal })
    return { options, caller, type, signal, limit }
  }
}

/** Closes the stream unless the member accepts. */
async function sendOffer(stream: Duplex, offer: Offer, signal: AbortSignal): Promise<Accepted> {
  const answers = answersOf(stream)
  try {
    stream.write(`${JSON.stringify(offer)}\n`)
    const { value } = await unlessAborted(answers.next(), signal)
    if (value?.kind !== 'accepted') throw refused(value?.kind === 'failed' ? value.message : 'it has closed the stream')
    return { stream, answers, [Symbol.dispose]: () => stream.destroy() }
  } catch (error) {
    stream.destroy()
    throw error
  }
}

/** They end early if the stream breaks. */
async function* answersOf(stream: Duplex): AsyncGenerator<Answer, undefined, undefined> {
  try {
    for await (const line of byteLinesOf(stream)) yield JSON.parse(String(line)) as Answer // `send` has written it
  } catch {
    // The caller misses the last answer, and says that the member has failed.
  }
}

async function readOffer(stream: Duplex): Promise<Offer> {
  for await (const line of byteLinesOf(stream.iterator({ destroyOnReturn: false }))) return offerShape.parse(JSON.parse(String(line)))
  throw refused('the stream has no offer')
}

/** Resolves when the answer is written, or the stream has broken. */
function send(stream: Duplex, answer: Answer): Promise<unknown> {
  return new Promise(resolve => stream.write(`${JSON.stringify(answer)}\n`, resolve))
}
