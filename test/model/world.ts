/** One sequence: the reference model, the parties' ways into the cluster, and the ids and times that the cluster has chosen. */
import assert from 'node:assert/strict'
import type { TrashedRequest } from '../../src/api/trash.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { ClusterError } from '../../src/errors.ts'
import type { OwnedRequest, PinOptions } from '../../src/types.ts'
import { hourMs, type ModelCluster, peerNumbers } from './cluster.ts'
import { cidOf, fileOf } from './node.ts'
import {
  customers,
  type File,
  files,
  holdHours,
  type Options,
  operator,
  type Party,
  parties,
  prefixOf,
  Reference,
  type Request,
  type Trashed
} from './reference.ts'

/** The proxy and the pinning service have no codes for these. */
const reasons = {
  refused: /allows|was taken down|current version|belongs to (a|the) (name|customer)/,
  not_pinned: /not pinned|not recursively pinned|there is no request/,
  exists: /already/,
  failed: /this file is broken/
}

export const completeBackup = { scope: 'whole', isComplete: true, durationMs: 0, pins: 0, missingPins: 0, target: 'folder' } as const

class PortError extends Error {}

export class World implements AsyncDisposable {
  readonly cluster: ModelCluster
  readonly model: Reference
  readonly secrets = new Map<Party, string>()
  /** Everything that a party was told since the last check. */
  readonly answers = new Map<Party, string[]>(parties.map(who => [who, []]))
  /** The rows of the model's trash as the cluster lists them. */
  readonly rows = new Map<Trashed, TrashedRequest>()
  /** The number of the peer that calls go to. */
  via = 0
  readonly startMs: number
  readonly #clients = new Map<string, FlotillaClient>()
  readonly #pending: Promise<void>[] = []
  readonly #createdAt = new Map<number, number>()

  private constructor(cluster: ModelCluster) {
    this.cluster = cluster
    this.model = new Reference(cluster.successors)
    this.startMs = cluster.clock.wallMs()
  }

  /** Removes what the last sequence has left, and makes new tokens. */
  static async open(cluster: ModelCluster): Promise<World> {
    const world = new World(cluster)
    const peer = cluster.peer(0)
    await cluster.catchUp()
    for (const { name } of await peer.publications()) await peer.unpublish(name)
    for (const { label } of await Array.fromAsync(peer.names({ withRemoved: true }))) await peer.removeName(label, { forgetsKey: true })
    for (const { cid } of await Array.fromAsync(peer.denyRules())) await peer.removeDenyRule(cid)
    await cluster.restoreContent(files)
    for (const { cid } of await Array.fromAsync(peer.allocations())) await peer.unpin(cid, { isAll: true })
    await Array.fromAsync(peer.emptyTrash({ isAll: true }))
    for (const { name } of await peer.tokens()) if (name !== 'timer') await peer.removeToken(name)
    await peer.reportBackup(completeBackup)
    world.secrets.set(operator, (await peer.addToken(operator, { may: 'administer' })).token.reveal())
    await cluster.catchUp()
    for (const who of customers) await world.addCustomer(who)
    await cluster.catchUp()
    return world
  }

  async addCustomer(who: Party): Promise<void> {
    const limits = Object.fromEntries(Object.entries(this.model.limits[who]).filter(([, limit]) => limit !== null))
    const { token } = await this.client(operator).addToken(who, { prefix: prefixOf(who), ...limits })
    this.secrets.set(who, token.reveal())
  }

  /** @param via default: {@link via}. With several peers, the client fails over. */
  client(who: Party, via: readonly number[] = [this.via]): FlotillaClient {
    const token = this.secrets.get(who)
    const key = `${via} ${token}`
    const client = this.#clients.get(key) ?? new FlotillaClient({ address: via.map(number => this.cluster.url(number, 'rest')), token })
    this.#clients.set(key, client)
    return client
  }

  /** A call at port 9094. */
  async rest<Answer>(who: Party, call: (client: FlotillaClient) => Promise<Answer>): Promise<Answer> {
    try {
      const answer = await call(this.client(who))
      this.answers.get(who)?.push(JSON.stringify(answer, (_, value) => (value instanceof Map ? [...value] : value)) ?? '')
      return answer
    } catch (error) {
      this.answers.get(who)?.push(String(error))
      throw error
    }
  }

  list<Item>(who: Party, call: (client: FlotillaClient) => AsyncIterable<Item>): Promise<Item[]> {
    return this.rest(who, client => Array.fromAsync(call(client)))
  }

  /** A call at port 9095. */
  proxy<Answer>(who: Party, command: string, body?: FormData): Promise<Answer> {
    return this.#fetch(who, `${this.cluster.url(this.via, 'proxy')}/api/v0/${command}`, { method: 'POST', ...(body && { body }) })
  }

  /** A call at port 9097. */
  pinning<Answer>(who: Party, method: string, path: string, body?: object): Promise<Answer> {
    return this.#fetch(who, `${this.cluster.url(this.via, 'pinning')}${path}`, { method, ...(body && { body: JSON.stringify(body) }) })
  }

  /** The statuses with which all ports of all peers answer a secret; 200 for any success. */
  async statusesOf(secret: string | undefined): Promise<readonly number[]> {
    const calls = [
      ['rest', 'GET', '/allocations'],
      ['proxy', 'POST', '/api/v0/pin/ls?type=recursive'],
      ['pinning', 'GET', '/pins']
    ] as const
    const answers = peerNumbers.flatMap(number =>
      calls.map(async ([port, method, path]) => {
        const answer = await fetch(`${this.cluster.url(number, port)}${path}`, { method, headers: headersFor(secret) })
        await answer.bytes()
        return answer.ok ? 200 : answer.status
      })
    )
    return [...new Set(await Promise.all(answers))].sort()
  }

  /** Tries a secret that has ended. A peer waits a second for an unknown token, so the sequence goes on until {@link settle}. */
  expectRefused(secret: string | undefined): void {
    // The IPFS proxy answers 403, as Kubo does.
    const check = this.statusesOf(secret).then(statuses => assert.deepEqual(statuses, [401, 403], 'an ended secret is still valid'))
    check.catch(() => {})
    this.#pending.push(check)
  }

  async settle(): Promise<void> {
    await Promise.all(this.#pending.splice(0))
  }

  /** The id that a party is told for a request. The lists are equal, so its position identifies it. */
  async idOf(who: Party, request: Request): Promise<string> {
    const listed = await this.rest(who, client => client.requests(cidOf(request.file)))
    return listed[this.model.seenBy(who, request.file).indexOf(request)]?.id ?? 'none'
  }

  /** Options of the model as those of the typed client. */
  options({ name, meta, copies, expires }: Options): PinOptions {
    return {
      ...(name !== undefined && { name }),
      ...(meta && { metadata: meta }),
      ...(copies && { replicationMin: copies[0], replicationMax: copies[1] }),
      ...(expires !== undefined && { expireAt: this.startMs + expires * hourMs })
    }
  }

  /** A request of the cluster, in the words of {@link describe}. */
  observed({ cid, owner, name, metadata: meta, replicationMin, replicationMax, expireAt }: OwnedRequest): string {
    const expires = expireAt === null ? undefined : (expireAt - this.startMs) / hourMs
    return describe({ file: fileOf(cid) as File, owner: owner as Party, name, meta, copies: [replicationMin, replicationMax], expires })
  }

  observedRow(row: TrashedRequest): string {
    const { reason, removedBy, removedAt, heldUntil } = row
    // Cluster time is a little behind, by the way that reports take.
    const hour = Math.round((removedAt - this.startMs) / hourMs) + 0
    const hold = heldUntil === null ? '' : `, held for ${(heldUntil - removedAt) / hourMs}`
    return `${this.observed(row)}: ${reason} in hour ${hour} by ${removedBy.name || '?'} at ${removedBy.port ?? '?'}${hold}`
  }

  describeRow(who: Party, row: Trashed): string {
    const { request, by, hour } = row
    const remover = by !== null && (who === operator || who === by.who) ? `${by.who} at ${by.port ?? '?'}` : '? at ?'
    return `${describe(request)}: ${by === null ? 'expired' : by.port ? 'removed' : 'denied'} in hour ${hour} by ${remover}${this.isHeld(row) ? `, held for ${holdHours}` : ''}`
  }

  isHeld(row: Trashed): boolean {
    return this.cluster.hasUnpinDelay && this.model.hour < row.hour + holdHours && !this.model.released.has(row)
  }

  /**
   * Notes the entries and times of new requests and rows, once the lists are known to be equal. Removals that are milliseconds apart may be
   * dated in either order, so the model takes the order of the trash from the cluster.
   */
  async learn(): Promise<void> {
    const peer = this.cluster.peer(this.via)
    for (const file of files) {
      const requests = this.model.seenBy(operator, file)
      const listed = requests.length === 0 ? [] : await peer.requests(cidOf(file))
      for (const [at, request] of requests.entries()) this.#requireSameAge(request, listed[at])
    }
    const listed = await Array.fromAsync(peer.trash())
    const known = new Set(this.model.trash.map(row => this.rows.get(row)?.entry))
    const fresh = listed.filter(({ entry }) => !known.has(entry)).sort((one, other) => one.createdAt - other.createdAt)
    for (const row of this.model.trash.filter(one => !this.rows.has(one)).sort((one, other) => one.request.serial - other.request.serial)) {
      const at = fresh.findIndex(one => this.observedRow(one) === this.describeRow(operator, row))
      const [found] = fresh.splice(at, 1)
      assert.ok(at >= 0 && found, `the trash lacks ${describe(row.request)}`)
      this.#requireSameAge(row.request, found)
      this.rows.set(row, found)
    }
    assert.deepEqual(fresh, [], 'an entry of the trash has changed')
    const times = listed.map(({ removedAt }) => removedAt)
    assert.ok(
      times.every((time, at) => time <= (times[at - 1] ?? time)),
      'the trash lists the latest removal first'
    )
    const positionOf = (row: Trashed) => listed.findIndex(({ entry }) => entry === this.rows.get(row)?.entry)
    this.model.trash = this.model.trash.toSorted((one, other) => positionOf(one) - positionOf(other))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled(this.#pending)
    for (const client of this.#clients.values()) await client[Symbol.asyncDispose]()
  }

  #requireSameAge(request: Request, listed: OwnedRequest | undefined): void {
    const createdAt = this.#createdAt.get(request.serial) ?? listed?.createdAt ?? 0
    this.#createdAt.set(request.serial, createdAt)
    assert.equal(listed?.createdAt, createdAt, `${describe(request)} has another time of creation than before`)
  }

  async #fetch<Answer>(who: Party, url: string, init: RequestInit): Promise<Answer> {
    const answer = await fetch(url, { ...init, headers: headersFor(this.secrets.get(who)) })
    const text = await answer.text()
    this.answers.get(who)?.push(text)
    if (!answer.ok) throw new PortError(`${answer.status} ${text}`)
    return text === '' ? (undefined as Answer) : JSON.parse(text)
  }
}

/** `ok`, or the reason of a refusal. An error that the model does not know is returned whole. */
export async function outcomeOf(call: Promise<unknown>): Promise<string> {
  try {
    await call
    return 'ok'
  } catch (error) {
    if (/lately that are not pinned/.test(String(error))) return 'throttled'
    if (error instanceof ClusterError) return error.fault.code
    return (error instanceof PortError && Object.entries(reasons).find(([, words]) => words.test(error.message))?.[0]) || String(error)
  }
}

export function describe({ file, owner, name, meta, copies, expires }: Omit<Request, 'by' | 'isBase' | 'slot' | 'serial'>): string {
  return `${file} of ${owner} "${name}" ${metaText(meta)} copies ${copies.join('..')}${expires === undefined ? '' : ` until ${expires}`}`
}

export function metaText(meta: Options['meta'] = {}): string {
  return `{${Object.entries(meta)
    .map(entry => entry.join('='))
    .sort()}}`
}

/** A server ends idle connections in real time and `fetch` in virtual time, so `fetch` could reuse one that is being closed. */
function headersFor(secret: string | undefined): Record<string, string> {
  return { authorization: `Bearer ${secret}`, connection: 'close' }
}
