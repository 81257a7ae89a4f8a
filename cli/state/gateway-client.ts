/** Requests to one HTTP gateway: its login, redirects, its rate limit, time limits, and when it is given up. */

import { emptyCid } from '../../src/blocks/cids.ts'
import { ClusterError, invalid, messageOf, peerUnreachable, tryParse } from '../../src/errors.ts'
import { backoffAfter } from '../../src/runtime/backoff.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { Watchdog } from '../../src/runtime/watchdog.ts'
import { authorizationOf } from '../../src/secret.ts'
import { requireEscapedLogin } from '../../src/text/address.ts'
import type { Cid } from '../../src/types.ts'
import { environment } from '../config/environment.ts'
import { proxyFor } from '../config/proxy-variables.ts'
import { HttpClient } from '../http-client.ts'
import { attemptsMax, retryAfterMs, retryAfterMsMax, statusText, waitingClock, waitMsMax } from './retries.ts'

export interface GatewayOptions {
  /** Time for an answer to begin, and for each further 16 KiB. */
  readonly timeoutMs: number
  /** A sentence about a long wait, or about giving up. */
  readonly onNote: (text: string) => void
  readonly clock?: Pick<Clock, 'sleep' | 'every' | 'monotonicMs'> | undefined
}

/** The caller disposes of it, which closes a connection whose body was not read to its end. */
export interface GatewayAnswer extends Disposable {
  readonly statusCode: number
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly chunks: AsyncIterable<Uint8Array>
}

interface GatewayRequest extends Abortable {
  readonly format: 'car' | 'raw'
  /** The rest of a block, from this byte. */
  readonly from?: number
}

const accepted = { car: 'application/vnd.ipld.car; version=1; order=dfs; dups=n', raw: 'application/vnd.ipld.raw' }
/** In a pasted address, these choose the form or a part of the content. */
const contentParameter = /^(format|dag-scope|entity-bytes|car-(version|order|dups)|filename|download)=/
const progressBytes = 16 << 10
const redirectsMax = 5
const firstWaitMs = 250
const notedWaitMsMin = 5_000
/** Pauses between the probes of a gateway that does not answer. */
const probePausesMs = [0, 2_000, 10_000]

export class GatewayClient implements AsyncDisposable {
  /** The origin. A login, the path or the query may be secret. */
  readonly name: string
  /** Why it is not asked any more. */
  givenUp: string | undefined
  readonly #url: URL
  readonly #authorization: string | undefined
  readonly #options: GatewayOptions
  readonly #clock: NonNullable<GatewayOptions['clock']>
  readonly #http = new HttpClient({ silenceMs: 0 })
  readonly #closed = new AbortController()
  /** All requests share one pause, and a pause counts once however many of them were refused. */
  #pause = { untilMs: 0, inARow: 0 }
  #check: Promise<void> | undefined

  /** @param address a URL, which may have a login, a path and a query @throws ClusterError `invalid` */
  constructor(address: string, options: GatewayOptions) {
    const url = /^https?:\/\//i.test(address) ? tryParse(() => new URL(address)) : undefined
    // The address is not in the message, because it may contain a password.
    if (url === undefined) throw invalid('--content-from takes the URL of a gateway, such as https://ipfs.example.org')
    requireEscapedLogin(url)
    // A bad proxy variable is reported here, because later it would look like a gateway that is down.
    proxyFor(url, environment())
    const login = `${decodeURIComponent(url.username)}:${decodeURIComponent(url.password)}`
    this.name = url.origin
    // People paste the address of their content, which ends in /ipfs/CID or a path below it.
    const prefix = url.pathname.replace(/\/+$/, '').replace(/\/ipfs(\/(Qm\w{44}|b[a-z2-7]{50,})(\/.*)?)?$/, '')
    // The rest of the query stays as it is spelled, because it may be signed.
    const query = url.search
      .slice(1)
      .split('&')
      .filter(parameter => !contentParameter.test(parameter))
    this.#url = new URL(`${url.origin}${prefix}/ipfs/?${query.join('&')}`)
    this.#authorization = login === ':' ? undefined : authorizationOf(`basic:${login}`)
    this.#options = options
    this.#clock = options.clock ?? waitingClock
  }

  /**
   * Waits as long as the gateway answers 429 or 503.
   * @throws ClusterError `timeout`, also from the chunks; `peer_unreachable` if it is given up; errors of the network
   */
  async get(cid: Cid, request: GatewayRequest): Promise<GatewayAnswer> {
    for (;;) {
      if (this.givenUp !== undefined) throw peerUnreachable(this.givenUp)
      const pause = this.#pause
      const waitMs = pause.untilMs - this.#clock.monotonicMs()
      if (waitMs > 0) await this.sleep(waitMs, request)
      if (pause !== this.#pause) continue
      const answer = await this.#follow(cid, request)
      if (answer.statusCode !== 429 && answer.statusCode !== 503) {
        this.#pause.inARow = 0
        return answer
      }
      answer[Symbol.dispose]()
      if (pause === this.#pause) this.#slowDown(answer)
    }
  }

  /** Asks for the empty block, which every gateway has at once. @returns why it does not answer */
  async probe(): Promise<string | undefined> {
    try {
      using answer = await this.#follow(emptyCid, { format: 'raw' })
      if (answer.statusCode === 401) return `it answers ${statusText(401)}: give the login in the URL, as https://user:password@host`
      return answer.statusCode >= 500 && answer.statusCode !== 503 ? `it answers ${statusText(answer.statusCode)}` : undefined
    } catch (error) {
      return messageOf(error)
    }
  }

  /** After a request has failed: gives the gateway up if it is down. One that hangs only for content that it cannot find is kept. */
  check(): Promise<void> {
    const probeAgain = async () => {
      let reason: string | undefined
      for (const ms of probePausesMs) {
        if (ms > 0) await this.sleep(ms, this.#closed)
        reason = await this.probe()
        if (reason === undefined) return
      }
      if (!this.#closed.signal.aborted) this.giveUp(`${reason}`)
    }
    if (this.givenUp !== undefined) return Promise.resolve()
    this.#check ??= probeAgain().finally(() => (this.#check = undefined))
    return this.#check
  }

  giveUp(reason: string): void {
    if (this.givenUp !== undefined) return
    this.givenUp = `${this.name} was given up: ${reason}`
    this.#options.onNote(this.givenUp)
  }

  sleep(ms: number, { signal }: Abortable): Promise<void> {
    return this.#clock.sleep(ms, { signal })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort()
    await this.#http[Symbol.asyncDispose]()
  }

  #slowDown(answer: GatewayAnswer): void {
    const inARow = this.#pause.inARow + 1
    const waitMs = Math.max(retryAfterMs(answer), backoffAfter(inARow, { firstMs: firstWaitMs, maxMs: waitMsMax }))
    const said = `answers ${statusText(answer.statusCode)}`
    this.#pause = { untilMs: this.#clock.monotonicMs() + waitMs, inARow }
    if (waitMs > retryAfterMsMax) this.giveUp(`it ${said}, and asks to wait ${Math.ceil(waitMs / 60_000)} minutes`)
    else if (inARow > attemptsMax + 2) this.giveUp(`it ${said} again and again`)
    else if (waitMs >= notedWaitMsMin) this.#options.onNote(`${this.name} ${said}: next attempt in ${Math.ceil(waitMs / 1_000)} s`)
  }

  /** Many gateways redirect to a subdomain for each CID. Other hosts get no login, and must have TLS, which services on a local network lack. */
  async #follow(cid: Cid, { format, from = 0, signal }: GatewayRequest): Promise<GatewayAnswer> {
    const own = this.#url
    let url = new URL(own)
    url.pathname += cid
    url.search += `${own.search === '' ? '' : '&'}format=${format}`
    for (let redirects = 0; ; redirects++) {
      const isOwnHost = url.hostname === own.hostname || url.hostname.endsWith(`.${own.hostname}`)
      if (url.protocol !== 'https:' && !(isOwnHost && url.protocol === 'http:'))
        throw new Error(`it redirects to ${url.origin}: name that gateway by --content-from, if you trust it`)
      const authorization = isOwnHost && url.port === own.port && url.protocol === own.protocol ? this.#authorization : undefined
      const headers = { accept: accepted[format], ...(authorization && { authorization }), ...(from > 0 && { range: `bytes=${from}-` }) }
      const answer = await this.#request(url, headers, signal)
      const { location } = answer.headers
      if (![301, 302, 303, 307, 308].includes(answer.statusCode) || typeof location !== 'string' || redirects === redirectsMax)
        return answer
      answer[Symbol.dispose]()
      url = new URL(location, url)
    }
  }

  async #request(url: URL, headers: Record<string, string>, signal: AbortSignal | undefined): Promise<GatewayAnswer> {
    const { timeoutMs } = this.#options
    using opened = new DisposableStack()
    const limit = opened.use(new AbortScope([signal]))
    const silence = () => limit.abort(new ClusterError({ code: 'timeout' }, `no answer for ${timeoutMs / 1_000} s`))
    const watchdog = opened.use(new Watchdog(this.#clock, timeoutMs, silence))
    const path = `${url.pathname}${url.search}`
    const reply = await this.#http.request({ origin: url.origin, path, method: 'GET', headers, signal: limit.signal })
    // A short page of an error is read, which keeps the connection.
    opened.defer(() => void (reply.statusCode >= 300 ? reply.body.dump() : reply.body.on('error', () => {}).destroy()))
    let bytes = 0
    // So that an answer that trickles counts as silent.
    const isProgress = ({ length }: Uint8Array) => (bytes += length) >= progressBytes && (bytes = 0) === 0
    const chunks = watchdog.watch<Uint8Array>(reply.body, isProgress)
    return Object.assign(opened.move(), { statusCode: reply.statusCode, headers: reply.headers, chunks })
  }
}
