/**
 * Applies Kubo's access checks to calls that never reach Kubo: authorization, origin, referer, user agent and client version. The gate
 * probes Kubo with the same command, the client's headers and an invalid option. Kubo parses options after all checks and before it runs the
 * command. So an error about the option means that the client may call, and any other response is the refusal for the client.
 */

import { createHash } from 'node:crypto'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { isFromReverseProxy } from '../../../src/kubo/reverse-proxy.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { deadline } from '../../../src/runtime/lifetime.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import { endToEndHeaders, type Header, headerOf, valuesOf } from '../http/head.ts'
import type { KuboCall, KuboResponse, Upstream } from '../http/upstream.ts'
import { forKubo, type Ports, withClientOrigin } from './origins.ts'

interface Access {
  /** `false`: Kubo does not answer, so only commands that do not need it can run. */
  readonly isKuboUp: boolean
  /** The response for a client that may not call. */
  readonly refusal: { readonly status: number; readonly headers: readonly Header[]; readonly body: Buffer } | null
  /** CORS headers for every response to this client. */
  readonly cors: readonly Header[]
}

/** How long a probe's result is cached. Kubo's checks change only when it restarts. */
const cacheMs = 5_000
const entriesMax = 1_000
/** Longer headers are hashed for the cache key. Longer responses are not cached. */
const keyCharactersMax = 256
const answerCharactersMax = 4_096
/** Timeout of a probe. A running Kubo answers it at once. */
const timeoutMs = 5_000

/** Interval of the probe for whether Kubo requires secrets, and its interval while Kubo is down. */
const checkMs = 60_000
const retryMs = 2_000

/** The only headers that Kubo's checks use. */
const checkedHeaders = ['Authorization', 'Origin', 'Referer', 'User-Agent'] as const
/** An invalid value for a flag. Kubo repeats it in its error message. */
const invalidFlag = 'gate'
/** The two ids of the IPFS Companion extension, which Kubo always allows. */
const companions = new Set(['chrome-extension://nibjojkomfdiaoajekhjakgkdhaomnch', 'chrome-extension://hjoieblefckbooibpepigmacodalfndh'])

export class Gate {
  readonly #upstream: Upstream
  readonly #clock: Clock
  readonly #hasOwnSecrets: boolean
  /** Whether Kubo required no secret when it last answered. While Kubo is down, this decides whether clients without a secret may call. */
  #isOpenToAll = false
  readonly #cache = new Map<string, { readonly access: Promise<Access>; readonly untilMs: number }>()

  /** @param hasOwnSecrets the proxy checks clients by its own secrets, and those that pass have this peer's rights in Kubo */
  constructor({ upstream, clock, hasOwnSecrets }: { upstream: Upstream; clock: Clock; hasOwnSecrets: boolean }) {
    this.#upstream = upstream
    this.#clock = clock
    this.#hasOwnSecrets = hasOwnSecrets
  }

  /** Whether Kubo required no secret when it last answered. */
  get isOpenToAll(): boolean {
    return this.#isOpenToAll
  }

  /** For a Kubo that required no secret before this peer was started. It holds until Kubo answers. */
  assumeOpenToAll(): void {
    this.#isOpenToAll = true
  }

  /** Whether this peer's own secret may run `command`. @throws ClusterError `kubo_unreachable` */
  async allowsPeer(command: string, signal: AbortSignal): Promise<boolean> {
    return isAllowed(await this.#probe(command, { omitsOwnSecret: false, signal }))
  }

  /** Asks Kubo at intervals whether it requires secrets. */
  readonly worker: Worker = {
    name: 'watch the authorization of kubo',
    intervalMs: checkMs,
    work: async signal => {
      if (this.#hasOwnSecrets) return 'done'
      const isAnswered = await this.refresh(signal)
      return isAnswered ? checkMs : retryMs
    }
  }

  /** @returns whether Kubo answered */
  async refresh(signal: AbortSignal): Promise<boolean> {
    try {
      this.#isOpenToAll = isAllowed(await this.#probe('pin/ls', { omitsOwnSecret: true, signal: deadline(timeoutMs, signal) }))
      return true
    } catch {
      return false
    }
  }

  /**
   * Whether a client with these headers may run `command`.
   * @throws ClusterError `kubo_unreachable` if Kubo does not answer and may require a secret
   */
  check(command: string, headers: readonly string[], ports: Ports): Promise<Access> {
    const sent = checkedHeaders.flatMap(name =>
      name === 'Authorization' && this.#hasOwnSecrets ? [] : valuesOf(headers, name.toLowerCase()).flatMap(value => [name, value])
    )
    const key = keyOf(JSON.stringify([command, ports.proxy, sent]))
    const cached = this.#cache.get(key)
    const now = this.#clock.monotonicMs()
    if (cached && cached.untilMs > now) return cached.access
    // Evicts only the oldest entry, so that a client with ever new headers cannot flush the cache for all others.
    for (const oldest of this.#cache.keys()) {
      if (this.#cache.size < entriesMax) break
      this.#cache.delete(oldest)
    }
    const access = this.#ask(command, sent, ports)
    this.#cache.set(key, { access, untilMs: now + cacheMs })
    const evict = () => this.#cache.delete(key)
    // If Kubo did not answer, it is asked again by the next call.
    access.then(answer => (answer.isKuboUp && lengthOf(answer) <= answerCharactersMax) || evict(), evict)
    return access
  }

  /**
   * What Kubo answers a client that has no secret.
   * @param client.isPage whether that client is a page whose origin nobody has named
   * @throws ClusterError as {@link check}
   */
  checkStranger({ isPage }: { readonly isPage: boolean }, ports: Ports): Promise<Access> {
    return this.check('pin/ls', isPage ? ['Origin', 'https://unnamed.invalid'] : [], ports)
  }

  async #ask(command: string, sent: readonly string[], ports: Ports): Promise<Access> {
    try {
      const asKuboSees = sent.map((text, at) => (sent[at - 1] === 'Origin' || sent[at - 1] === 'Referer' ? forKubo(text, ports) : text))
      const signal = AbortSignal.timeout(timeoutMs)
      const response = await this.#probe(command, { headers: asKuboSees, omitsOwnSecret: !this.#hasOwnSecrets, signal })
      const headers = withClientOrigin(endToEndHeaders(response.headers), valuesOf(sent, 'origin'), ports)
      const refusal = isAllowed(response) ? null : { status: response.status, headers, body: response.body }
      return { isKuboUp: true, refusal, cors: headers.filter(([name]) => isCors(name)) }
    } catch (error) {
      if (!isFault(error, 'kubo_unreachable') && !(error instanceof DOMException)) throw error
      if (!this.#hasOwnSecrets && !this.#isOpenToAll) throw unknownAccess(error)
      return { isKuboUp: false, refusal: isForeign(sent, ports) ? forbidden : null, cors: [['Vary', 'Origin']] }
    }
  }

  async #probe(command: string, call: KuboCall): Promise<KuboResponse> {
    const response = await this.#upstream.post(command, { ...call, query: new URLSearchParams({ 'stream-channels': invalidFlag }) })
    if (isFromReverseProxy(response.status)) throw this.#upstream.unreachable(new Error(`status ${response.status}`))
    return response
  }
}

function keyOf(text: string): string {
  return text.length <= keyCharactersMax ? text : createHash('sha256').update(text).digest('base64')
}

function lengthOf({ refusal, cors }: Access): number {
  const headers = [...cors, ...(refusal?.headers ?? [])]
  return headers.reduce((sum, [name, value]) => sum + name.length + value.length, refusal?.body.length ?? 0)
}

function unknownAccess(cause: unknown): ClusterError {
  const message =
    'the Kubo of this peer does not answer, and only Kubo can say what this client may do: start it, or name the secrets of clients in flotilla.door_access'
  return new ClusterError({ code: 'kubo_unreachable' }, message, { cause })
}

/**
 * Kubo reports the invalid option, or before that the missing file of an upload. Other errors with status 400 are refusals: Kubo requires another version
 * of the client, or a server in front of Kubo refuses the request, as nginx does with long headers.
 */
function isAllowed({ status, body }: KuboResponse): boolean {
  const text = body.toString('utf8')
  return status === 400 && (text.startsWith(`could not convert value "${invalidFlag}"`) || text.startsWith('file argument '))
}

export function isCors(name: string): boolean {
  return /^(vary|access-control-allow-(origin|credentials))$/i.test(name)
}

const forbidden: Access['refusal'] = {
  status: 403,
  headers: [
    ['Content-Type', 'text/plain; charset=utf-8'],
    ['Vary', 'Origin'],
    ['X-Content-Type-Options', 'nosniff']
  ],
  body: Buffer.from('403 - Forbidden\n')
}

/** Whether Kubo's default rules for browsers refuse these headers. They also apply while Kubo does not answer. */
export function isForeign(sent: readonly string[], { proxy, kubo }: Ports): boolean {
  const origin = headerOf(sent, 'origin')
  const referer = headerOf(sent, 'referer')
  const agent = headerOf(sent, 'user-agent') ?? ''
  const isTrusted = (text: string) => {
    const [, port] = /^https?:\/\/(?:127\.0\.0\.1|\[::1\]|localhost):(\d+)$/.exec(text) ?? []
    return (port !== undefined && (Number(port) === proxy || Number(port) === kubo)) || companions.has(text)
  }
  const refererOrigin = referer === undefined ? undefined : (/^[^:]+:\/\/[^/?#]*/.exec(referer)?.[0] ?? referer)
  if (origin !== undefined && !isTrusted(origin)) return true
  if (refererOrigin !== undefined && !isTrusted(refererOrigin)) return true
  return origin === undefined && referer === undefined && agent.startsWith('Mozilla') && !agent.includes('Electron')
}
