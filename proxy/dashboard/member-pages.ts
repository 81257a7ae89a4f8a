/**
 * The origins of the other members' dashboards. They may call this peer too, so that a dashboard can fail over when its own peer is lost.
 * Only a member that answers tells its origin, so the origins are kept in a file until their members leave the cluster.
 */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { messageOf } from '../../src/errors.ts'
import { readIfExists, writeStateFile } from '../../src/runtime/files.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isLoopback } from '../../src/text/address.ts'
import { serviceAddressOf } from '../../src/text/service-address.ts'
import type { PeerInfo } from '../../src/types.ts'

/** Minimum time between two queries of all members. */
const refreshIntervalMs = 10_000
const timeoutMs = 5_000
/** Origins go into the Content-Security-Policy, where other characters have a meaning. */
const plainOrigin = /^https?:\/\/[\w.:[\]-]+$/

interface MemberPagesParts {
  readonly api: Pick<ClusterApi, 'peers'>
  readonly log: Log
}

interface MemberPagesSettings {
  /** The addresses of the REST API of this peer. */
  readonly listen: readonly string[]
  readonly originsFile: string | null
}

export class MemberPages {
  readonly #parts: MemberPagesParts
  readonly #file: string | null
  readonly #isLocal: boolean
  /** By the id of the member. */
  readonly #origins = new Map<string, string>()
  /** The content of the file. */
  #saved = '{}'
  #refreshing: Promise<void> | undefined
  #refreshedAtMs = Number.NEGATIVE_INFINITY

  constructor(parts: MemberPagesParts, { listen, originsFile }: MemberPagesSettings) {
    this.#parts = parts
    this.#file = originsFile
    // For a browser on another machine, a loopback address would lead to unrelated programs.
    this.#isLocal = listen.every(isLoopback)
  }

  /** Reads the origins that were known before the start. Never rejects, because the members can tell them again. */
  async load(): Promise<void> {
    try {
      this.#saved = (this.#file && (await readIfExists(this.#file))) ?? '{}'
      for (const [id, origin] of Object.entries(JSON.parse(this.#saved)))
        if (typeof origin === 'string' && plainOrigin.test(origin)) this.#origins.set(id, origin)
    } catch (error) {
      this.#parts.log.warn({ file: this.#file, reason: messageOf(error) }, 'the origins of the dashboards cannot be read')
    }
  }

  get origins(): readonly string[] {
    return [...new Set(this.#origins.values())]
  }

  /** Whether this origin is a member's dashboard. An unknown origin triggers a refresh. */
  has(origin: string): boolean | Promise<boolean> {
    return this.origins.includes(origin) || this.refresh().then(() => this.origins.includes(origin))
  }

  /** Asks the members for their addresses, unless they were asked recently. Never rejects. */
  refresh(): Promise<void> {
    if (this.#refreshing === undefined && performance.now() - this.#refreshedAtMs < refreshIntervalMs) return Promise.resolve()
    this.#refreshing ??= this.#ask().finally(() => {
      this.#refreshing = undefined
      this.#refreshedAtMs = performance.now()
    })
    return this.#refreshing
  }

  async #ask(): Promise<void> {
    const gone = new Set(this.#origins.keys())
    try {
      for await (const peer of this.#parts.api.peers({ signal: AbortSignal.timeout(timeoutMs) })) {
        gone.delete(peer.id)
        const origin = this.#originOf(peer)
        // A member that is starting answers before it has opened its ports.
        if (origin !== undefined) this.#origins.set(peer.id, origin)
      }
      for (const id of gone) this.#origins.delete(id)
    } catch {
      // Without the whole list, it is not known who has left.
    }
    await this.#save()
  }

  #originOf(peer: PeerInfo): string | undefined {
    const service = serviceAddressOf(peer, 'rest')
    if (service === undefined || (service.isLocal && !this.#isLocal)) return undefined
    const origin = URL.parse(service.url)?.origin ?? ''
    return plainOrigin.test(origin) ? origin : undefined
  }

  async #save(): Promise<void> {
    const text = JSON.stringify(Object.fromEntries(this.#origins))
    if (this.#file === null || text === this.#saved) return
    try {
      await writeStateFile(this.#file, text)
      this.#saved = text
    } catch (error) {
      this.#parts.log.warn({ file: this.#file, reason: messageOf(error) }, 'the origins of the dashboards cannot be saved')
    }
  }
}
