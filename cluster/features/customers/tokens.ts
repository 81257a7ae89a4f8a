/**
 * Creates, changes, lists and removes tokens. They are agreed, so that one command revokes a token on all peers. The log and the state
 * contain only a token's hash. Each peer tracks the last use of a token for itself.
 */

import { createHash, randomBytes } from 'node:crypto'
import { z } from 'zod'
import type { Signed } from '../../../src/api/call-options.ts'
import {
  type ChangedToken,
  type ListedToken,
  type MadeToken,
  type RemovedToken,
  type RotatedToken,
  type RotateOptions,
  requireTokenName,
  type TokenAllowance,
  type TokenEdit,
  type TokenOptions,
  tokenStart
} from '../../../src/api/customers.ts'
import { ClusterError, invalid, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Secret } from '../../../src/secret.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Consensus } from '../../consensus/consensus.ts'
import type { EmitEvent } from '../../events/events.ts'
import { endpoint } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { DeadlineTime } from '../../reports/cluster-time.ts'
import { decodeResult, encodeOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { type AgreedToken, digestOf, removingHash, type TokenChange } from '../../state/tables/tokens.ts'
import { nameTable } from '../names/name-table.ts'
import { existingNamesWarning, existingPinsWarning, objectionToPrefix, PrefixOverlaps } from './prefix-overlaps.ts'
import type { Quotas } from './quotas.ts'

export interface TokensParts {
  readonly self: PeerId
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier' | 'members' | 'status'>
  readonly pinset: Pick<Pinset, 'tokens' | 'table'>
  readonly quotas: Pick<Quotas, 'use'>
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly clock: Clock
  /** The time that the cluster agrees on, in whole Unix milliseconds. */
  readonly nowMs: () => number
  readonly time: DeadlineTime
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly emit: EmitEvent
}

const tokenBytes = 20
/** The number of tokens is bounded because all tokens are held in memory. */
export const tokensMax = 10_000
const prefixMax = 100
const validityMsMax = 100 * 366 * 86_400_000
const graceMsMax = 30 * 86_400_000
/** How often a change is tried while others change the same token. */
const attemptsMax = 10
const pollMs = 10
/** When a member last saw each token in use. It answers once it has applied the log up to the requested index. */
const tokenUses = endpoint('token/uses', { request: z.int(), response: z.record(z.string(), z.number()), timeoutMs: 3_000 })

export class Tokens {
  readonly #parts: TokensParts
  /** When each token was last used, in Unix milliseconds, by the token's name. */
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

  /** @throws ClusterError `refused`, `invalid`, `no_leader`, `not_ready` */
  async add(name: string, { author, signal, ...options }: TokenOptions & Signed = {}): Promise<MadeToken> {
    const { pinset, time, requireState, emit } = this.#parts
    requireState()
    await time.awaitClocks({ signal })
    const { may = 'pin', prefix = '', forMs, pinsMax = null, bytesMax = null, copiesMax } = options
    const { secret, hash } = newSecret()
    const createdAt = time.latestMs()
    const createdBy = (author?.name ?? '').slice(0, 200)
    const expireAt = expiryOf(forMs ?? null, createdAt)
    const token = checkedToken({ name, hash, may, prefix, expireAt, pinsMax, bytesMax, copiesMax, createdAt, createdBy })
    if (pinset.tokens.byName.size >= tokensMax)
      throw refused(`there are ${tokensMax} tokens: "flotilla token rm" ends those that are not needed`)
    const objection = objectionToPrefix(
      token,
      [...pinset.tokens.byName.values()].filter(other => other.name !== name)
    )
    if (objection !== undefined) throw refused(objection)
    const change: TokenChange = copiesMax === undefined ? { verb: 'add', token } : { verb: 'swap', name, basedOn: null, token }
    const { isDone, index } = await this.#change(change, { signal })
    if (!isDone) throw refused(`there is a token ${name} already: "flotilla token rm ${name}" ends it, or choose another name`)
    this.#lastUsed.delete(name)
    emit('token made', `the token ${name} was made: it may ${may}${prefix === '' ? '' : ` under ${prefix}`}`, { author })
    // The caller may use the token at another peer at once.
    await this.#usesOfOthers(index, { signal })
    const overlaps = this.#overlaps()
    const listed = await this.#listed(token, overlaps)
    const isSecondToken = overlaps.equalTo(token).length > 0
    const warnings = [...(listed.warnings ?? []), ...(listed.pins && !isSecondToken ? [existingPinsWarning(token, listed.pins)] : [])]
    // Removed names count too, because their keys are kept.
    const labels = [...pinset.table(nameTable).rows.keys()].filter(label => prefix !== '' && label.startsWith(prefix))
    if (labels.length > 0 && !isSecondToken) warnings.push(existingNamesWarning(token, labels))
    return { ...listed, ...(warnings.length > 0 && { warnings }), token: secret }
  }

  /** @throws ClusterError `no_leader`, `not_ready` */
  async list(options: Abortable = {}): Promise<readonly ListedToken[]> {
    await this.#refresh(options)
    const tokens = [...this.#parts.pinset.tokens.byName.values()].sort((one, other) => (one.name < other.name ? -1 : 1))
    const overlaps = this.#overlaps()
    // The tokens are listed one by one: if prefixes must be counted first, a pin under a quota would wait behind a page of each.
    return Array.fromAsync(tokens, token => this.#listed(token, overlaps))
  }

  /** @throws ClusterError `refused` if there is none with this name; `no_leader`, `not_ready` */
  async get(name: string, options: Abortable = {}): Promise<ListedToken> {
    await this.#refresh(options)
    return this.#listed(this.#named(name))
  }

  /** @throws ClusterError `refused`, `invalid`, `conflict`, `no_leader`, `not_ready` */
  async change(name: string, { author, signal, ...edit }: TokenEdit & Signed): Promise<ChangedToken> {
    const { may, forMs, pinsMax, bytesMax, copiesMax, endsGrace } = edit
    if (!endsGrace && [may, forMs, pinsMax, bytesMax, copiesMax].every(value => value === undefined))
      throw invalid('nothing to change: give a right, a validity or a limit')
    const { time } = this.#parts
    const edited = (present: AgreedToken): AgreedToken => ({
      ...requireNotRemoving(present),
      ...(may !== undefined && { may }),
      ...(forMs !== undefined && { expireAt: expiryOf(forMs, time.latestMs()) }),
      ...(pinsMax !== undefined && { pinsMax }),
      ...(bytesMax !== undefined && { bytesMax }),
      ...(copiesMax !== undefined && { copiesMax: copiesMax ?? undefined }),
      ...((endsGrace || graceUntil(present, time.passedMs()) === null) && { previous: undefined })
    })
    const { before, token, index } = await this.#swap(name, edited, { signal })
    const differences = differencesOf(before, token, this.#parts.nowMs())
    if (differences.length > 0) this.#parts.emit('token changed', `the token ${name} was changed: ${differences.join(', ')}`, { author })
    const unconfirmed = await this.#unconfirmed(index, { signal })
    return { ...(await this.#listed(token)), unconfirmed }
  }

  /** @throws ClusterError as {@link change} */
  async rotate(name: string, { graceMs = 0, author, signal }: RotateOptions & Signed = {}): Promise<RotatedToken> {
    if (!(graceMs >= 0 && graceMs <= graceMsMax)) throw invalid('a grace period is at most 30 days')
    const { secret, hash } = newSecret()
    const rotated = (present: AgreedToken): AgreedToken => {
      // An attempt that was reported as a conflict may have been applied before its answer was lost.
      if (present.hash === hash) return present
      const previous = graceMs === 0 ? undefined : { hash: present.hash, until: this.#parts.time.latestMs() + Math.round(graceMs) }
      return { ...requireNotRemoving(present), hash, previous }
    }
    const { token, index } = await this.#swap(name, rotated, { signal })
    const old = token.previous ? `is valid until ${formatTime(token.previous.until)}` : 'has ended'
    this.#parts.emit('token rotated', `the token ${name} has a new secret, and the previous one ${old}`, { author })
    const unconfirmed = await this.#unconfirmed(index, { signal })
    return { ...(await this.#listed(token)), token: secret, unconfirmed }
  }

  /** @throws ClusterError `refused` if there is none with this name; `no_leader`, `not_ready` */
  async remove(name: string, { author, signal }: Signed = {}): Promise<RemovedToken> {
    this.#parts.requireState()
    const { isDone, index } = await this.#change({ verb: 'remove', name }, { signal })
    if (!isDone) throw noToken(name)
    this.#parts.emit('token removed', `the token ${name} was removed`, { author })
    return { unconfirmed: await this.#unconfirmed(index, { signal }) }
  }

  /**
   * Ends the secrets of a token before its pins are removed. Its row stays as the record of the unfinished removal, with the time of the end
   * as its expiry.
   *
   * @param options.check throws if the token must not be removed. With `isTrial`, nothing else happens
   * @throws ClusterError as {@link change}
   */
  async beginRemoval(
    name: string,
    { check, isTrial, author, signal }: { readonly check: (token: AgreedToken) => void; readonly isTrial: boolean } & Signed
  ): Promise<{ readonly token: AgreedToken } & RemovedToken> {
    const ended = (present: AgreedToken, nowMs: number): AgreedToken => {
      check(present)
      return isTrial || present.hash === removingHash ? present : { ...present, hash: removingHash, previous: undefined, expireAt: nowMs }
    }
    const { before, token, index } = await this.#swap(name, ended, { signal })
    if (token !== before) this.#parts.emit('token ended', `the token ${name} was ended, and its pins are being removed`, { author })
    return { token, unconfirmed: isTrial ? [] : await this.#unconfirmed(index, { signal }) }
  }

  /** Removes the row that {@link beginRemoval} has left, unless another call has. */
  async endRemoval(token: AgreedToken, options: Abortable): Promise<void> {
    await this.#change({ verb: 'swap', name: token.name, basedOn: digestOf(token), token: null }, options)
  }

  async allowanceOf(token: AgreedToken): Promise<TokenAllowance> {
    const { quotas, nowMs } = this.#parts
    const { prefix, expireAt, pinsMax, bytesMax, copiesMax = null } = token
    const { pins = null, bytes = null, unsized = null } = prefix === '' ? {} : await quotas.use(prefix)
    return { expireAt, pinsMax, bytesMax, copiesMax, pins, bytes, unsizedPins: unsized, graceUntil: graceUntil(token, nowMs()) }
  }

  /** Agrees on `edit` of the token as it is then. */
  async #swap(
    name: string,
    edit: (present: AgreedToken, nowMs: number) => AgreedToken,
    { signal }: Abortable
  ): Promise<{ readonly before: AgreedToken; readonly token: AgreedToken; readonly index: number }> {
    const { consensus, nowMs, time, requireState } = this.#parts
    requireState()
    await time.awaitClocks({ signal })
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      await consensus.readBarrier({ signal })
      const before = this.#named(name)
      const token = checkedToken(edit(before, nowMs()))
      if (token === before) return { before, token, index: consensus.status().applied }
      const { isDone, index } = await this.#change({ verb: 'swap', name, basedOn: digestOf(before), token }, { signal })
      if (isDone) return { before, token, index }
    }
    throw new ClusterError({ code: 'conflict' }, `the token ${name} was changed by others ${attemptsMax} times meanwhile: try again`)
  }

  #named(name: string): AgreedToken {
    const token = this.#parts.pinset.tokens.byName.get(name)
    if (token === undefined) throw noToken(name)
    return token
  }

  /** Catches up with the leader, and with the uses that other members have seen. */
  async #refresh({ signal }: Abortable): Promise<void> {
    const { consensus, requireState } = this.#parts
    requireState()
    await consensus.readBarrier({ signal })
    for (const { used } of await this.#usesOfOthers(0, { signal }))
      for (const [name, ms] of Object.entries(used ?? {})) this.#lastUsed.set(name, Math.max(ms, this.#lastUsed.get(name) ?? 0))
  }

  /** Names of the members that do not confirm that they have applied `index`. */
  async #unconfirmed(index: number, options: Abortable): Promise<readonly string[]> {
    return (await this.#usesOfOthers(index, options)).flatMap(({ peer, used }) => (used === undefined ? [peer] : []))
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

  #overlaps(): PrefixOverlaps {
    return new PrefixOverlaps(this.#parts.pinset.tokens.byName.values())
  }

  async #listed(token: AgreedToken, overlaps = this.#overlaps()): Promise<ListedToken> {
    const { name, hash, may, prefix, expireAt, createdAt, createdBy } = token
    const isRemoving = hash === removingHash
    return {
      name,
      may,
      prefix,
      createdAt,
      createdBy,
      isRemoving,
      ...(await this.allowanceOf(token)),
      ...overlaps.remarksOn(token),
      isExpired: isRemoving || (expireAt !== null && expireAt <= this.#parts.nowMs()),
      lastUsedAt: this.#lastUsed.get(name) ?? null
    }
  }
}

function newSecret(): { readonly secret: Secret<string>; readonly hash: string } {
  const text = `${tokenStart}${randomBytes(tokenBytes).toString('hex')}`
  return { secret: new Secret(text), hash: createHash('sha256').update(text).digest('hex') }
}

function expiryOf(forMs: number | null, nowMs: number): number | null {
  if (forMs === null) return null
  if (!(forMs >= 1_000 && forMs <= validityMsMax)) throw invalid('a token is valid for at least a second and at most 100 years')
  return nowMs + Math.round(forMs)
}

function graceUntil({ previous }: AgreedToken, nowMs: number): number | null {
  return previous !== undefined && previous.until > nowMs ? previous.until : null
}

/** @throws ClusterError `invalid` */
export function checkedToken(token: AgreedToken): AgreedToken {
  const { name, may, prefix, pinsMax, bytesMax, copiesMax = null } = token
  requireTokenName(name)
  if (prefix.length > prefixMax || /\p{Cc}/u.test(prefix) || !prefix.isWellFormed())
    throw invalid(`a prefix has at most ${prefixMax} characters, and no control characters`)
  if (prefix !== '' && may === 'administer')
    throw invalid('a token with a prefix may read or pin: administering is about the whole cluster')
  const limits = [pinsMax, bytesMax, copiesMax].filter(limit => limit !== null)
  if (prefix === '' && limits.length > 0) throw invalid('limits need a prefix, because they count the pins whose names begin with it')
  if (limits.some(limit => !(Number.isSafeInteger(limit) && limit >= 0))) throw invalid('a limit is a whole number')
  if (copiesMax === 0) throw invalid('a limit on copies is at least 1')
  return token
}

function requireNotRemoving(token: AgreedToken): AgreedToken {
  if (token.hash !== removingHash) return token
  const command = `flotilla token rm ${token.name}`
  throw refused(`the token ${token.name} is being removed: "${command} --with-pins" finishes that, "${command}" keeps the remaining pins`)
}

function noToken(name: string): ClusterError {
  return refused(`there is no token ${name.slice(0, 100)}: "flotilla token ls" lists them`)
}

/** What a change has changed, for its event. */
function differencesOf(before: AgreedToken, after: AgreedToken, nowMs: number): readonly string[] {
  const shown = ({ may, expireAt, pinsMax, bytesMax, copiesMax }: AgreedToken) => [
    ['right', may],
    ['expiry', expireAt === null ? 'never' : formatTime(expireAt)],
    ['pins', pinsMax ?? 'unlimited'],
    ['bytes', bytesMax ?? 'unlimited'],
    ['copies', copiesMax ?? 'unlimited']
  ]
  const old = shown(before)
  const changed = shown(after).flatMap(([what, value], at) => (value === old[at]?.[1] ? [] : [`${what} from ${old[at]?.[1]} to ${value}`]))
  return [...changed, ...(graceUntil(before, nowMs) !== null && after.previous === undefined ? ['its previous secret has ended'] : [])]
}
