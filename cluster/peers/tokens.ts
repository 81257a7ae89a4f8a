/**
 * Creates, lists and removes tokens. They are agreed, so that one command revokes a token on all peers. The log and the state contain only a
 * token's hash. Each peer tracks the last use of a token for itself.
 */

import { createHash, randomBytes } from 'node:crypto'
import { z } from 'zod'
import type { Signed } from '../../src/api.ts'
import { invalid, refused } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Secret } from '../../src/secret.ts'
import { type ListedToken, type MadeToken, type RemovedToken, requireTokenName, type TokenOptions, tokenStart } from '../../src/tokens.ts'
import type { PeerId } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { EmitEvent } from '../health/events.ts'
import { endpoint } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Quotas } from '../pins/quotas.ts'
import { decodeResult, encodeOperation } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import type { AgreedToken, TokenChange } from '../state/tokens.ts'
import type { Features } from './features.ts'

export interface TokensParts {
  readonly self: PeerId
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier' | 'members' | 'status'>
  readonly pinset: Pick<Pinset, 'tokens'>
  readonly features: Pick<Features, 'require'>
  readonly quotas: Pick<Quotas, 'use'>
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly clock: Clock
  /** The time that the cluster agrees on, in whole Unix milliseconds. */
  readonly nowMs: () => number
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly emit: EmitEvent
}

const tokenBytes = 20
/** Bounded because all tokens are held in memory. */
const tokensMax = 10_000
const prefixMax = 100
const validityMsMax = 100 * 366 * 86_400_000
const pollMs = 10
/** When a member last saw each token in use. It answers once it has applied the log up to the requested index. */
const tokenUses = endpoint('token/uses', { request: z.int(), response: z.record(z.string(), z.number()), timeoutMs: 3_000 })

export class Tokens {
  readonly #parts: TokensParts
  /** Unix milliseconds by name. */
  readonly #lastUsed = new Map<string, number>()

  constructor(parts: TokensParts) {
    this.#parts = parts
  }

  /** Answers calls from other members. */
  start(): void {
    const { rpc, consensus, clock, pinset } = this.#parts
    tokenUses.serve(rpc, async (index, { signal }) => {
      while (consensus.status().applied < index) await clock.sleep(pollMs, { signal })
      return Object.fromEntries([...this.#lastUsed].filter(([name]) => pinset.tokens.byName.has(name)))
    })
  }

  noteUse(name: string): void {
    this.#lastUsed.set(name, this.#parts.clock.wallMs())
  }

  /** @throws ClusterError `older_peers`, `refused`, `invalid`, `no_leader`, `not_ready` */
  async add(name: string, { author, signal, ...options }: TokenOptions & Signed = {}): Promise<MadeToken> {
    const { pinset, features, nowMs, requireState, emit } = this.#parts
    requireState()
    const wanted = checked(name, options)
    features.require('tokens', 'a token can be made')
    if (pinset.tokens.byName.size >= tokensMax)
      throw refused(`there are ${tokensMax} tokens: "flotilla token rm" ends those that are not needed`)
    const secret = `${tokenStart}${randomBytes(tokenBytes).toString('hex')}`
    const createdAt = nowMs()
    const { forMs } = options
    const token: AgreedToken = {
      ...wanted,
      hash: createHash('sha256').update(secret).digest('hex'),
      expireAt: forMs === undefined ? null : createdAt + Math.round(forMs),
      createdAt,
      createdBy: (author?.name ?? '').slice(0, 200)
    }
    this.#lastUsed.delete(name)
    const { isDone, index } = await this.#change({ verb: 'add', token }, { signal })
    if (!isDone) throw refused(`there is a token ${name} already: "flotilla token rm ${name}" ends it, or choose another name`)
    emit('token made', `the token ${name} was made: it may ${token.may}${token.prefix === '' ? '' : ` under ${token.prefix}`}`, { author })
    // The caller may use it at another peer at once.
    await this.#usesOfOthers(index, { signal })
    return { ...(await this.#listed(token)), token: new Secret(secret) }
  }

  /** @throws ClusterError `no_leader`, `not_ready` */
  async list({ signal }: Abortable = {}): Promise<readonly ListedToken[]> {
    const { consensus, pinset, requireState } = this.#parts
    requireState()
    await consensus.readBarrier({ signal })
    for (const { used } of await this.#usesOfOthers(0, { signal }))
      for (const [name, ms] of Object.entries(used ?? {})) this.#lastUsed.set(name, Math.max(ms, this.#lastUsed.get(name) ?? 0))
    const tokens = [...pinset.tokens.byName.values()].sort((one, other) => (one.name < other.name ? -1 : 1))
    return Promise.all(tokens.map(token => this.#listed(token)))
  }

  /** @throws ClusterError `refused` if there is none with this name; `no_leader`, `not_ready` */
  async remove(name: string, { author, signal }: Signed = {}): Promise<RemovedToken> {
    this.#parts.requireState()
    const { isDone, index } = await this.#change({ verb: 'remove', name }, { signal })
    if (!isDone) throw refused(`there is no token ${name}: "flotilla token ls" lists them`)
    this.#parts.emit('token removed', `the token ${name} was removed`, { author })
    const answers = await this.#usesOfOthers(index, { signal })
    return { unconfirmed: answers.flatMap(({ peer, used }) => (used === undefined ? [peer] : [])) }
  }

  /** Fetches the other members' times of last use. Each answers once it has applied `index`. */
  #usesOfOthers(index: number, { signal }: Abortable) {
    const { self, consensus, rpc } = this.#parts
    const others = consensus.members.filter(({ id }) => id !== self)
    return Promise.all(
      others.map(async ({ id, name }) => {
        const used = await tokenUses.call(rpc, id, index, { signal }).catch(() => undefined)
        return { peer: name || id, used }
      })
    )
  }

  async #change(change: TokenChange, { signal }: Abortable): Promise<{ readonly isDone: boolean; readonly index: number }> {
    const { index, result } = await this.#parts.consensus.propose(encodeOperation({ type: 'token', change }), { signal })
    return { isDone: decodeResult(result).status === 'done', index }
  }

  async #listed({ hash: _, ...token }: AgreedToken): Promise<ListedToken> {
    const { quotas, nowMs } = this.#parts
    const use: Pick<ListedToken, 'pins' | 'bytes'> = token.prefix === '' ? { pins: null, bytes: null } : await quotas.use(token.prefix)
    const isExpired = token.expireAt !== null && token.expireAt <= nowMs()
    return { ...token, ...use, isExpired, lastUsedAt: this.#lastUsed.get(token.name) ?? null }
  }
}

function checked(
  name: string,
  { may = 'pin', prefix = '', forMs, ...limits }: TokenOptions
): Pick<AgreedToken, 'name' | 'may' | 'prefix' | 'pinsMax' | 'bytesMax'> {
  const [pinsMax, bytesMax] = [limits.pinsMax ?? null, limits.bytesMax ?? null]
  requireTokenName(name)
  if (prefix.length > prefixMax || /\p{Cc}/u.test(prefix) || !prefix.isWellFormed())
    throw invalid(`a prefix has at most ${prefixMax} characters, and no control characters`)
  if (prefix !== '' && may === 'administer')
    throw invalid('a token with a prefix may read or pin: administering is about the whole cluster')
  if (prefix === '' && (pinsMax !== null || bytesMax !== null))
    throw invalid('limits need a prefix, because they count the pins whose names begin with it')
  if (forMs !== undefined && !(forMs >= 1_000 && forMs <= validityMsMax))
    throw invalid('a token is valid for at least a second and at most 100 years')
  for (const limit of [pinsMax, bytesMax])
    if (limit !== null && !(Number.isSafeInteger(limit) && limit >= 0)) throw invalid('a limit is a whole number')
  return { name, may, prefix, pinsMax, bytesMax }
}
