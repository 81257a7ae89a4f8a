/**
 * Rotates the network secret while the cluster runs. The peer that gets the request generates the new secret, and coordinates all members
 * through the steps of `secret-steps.ts`. Each peer stores its secrets in its own folder. The next request, on any peer, finishes an
 * interrupted rotation. No secret is written to the consensus log or to a log file.
 */

import { randomBytes } from 'node:crypto'
import { z } from 'zod'
import { ClusterError, isFault, messageOf, refused } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Semaphore } from '../../src/runtime/semaphore.ts'
import type { PeerId, PeerSecret, SecretStatus } from '../../src/types.ts'
import type { ClusterMember, Consensus } from '../consensus/consensus.ts'
import { bytes, type Decoded, empty, endpoint, tuple } from '../net/endpoint.ts'
import { isTimeout } from '../net/link.ts'
import type { Network } from '../net/network.ts'
import { after, allOf, isSame, type NetworkSecrets, pendingRotation, type Step, stepNames } from './secret-steps.ts'

/** Reads and writes the secrets in the folder of this peer. */
export interface SecretKeeper {
  /** `null` in a network without a secret. */
  readonly present: NetworkSecrets | null
  /** Why this peer cannot store a new secret, as the rest of a sentence that begins with its name. Empty if it can. */
  hindrance(): Promise<string>
  /** Returns once the secrets are on disk. @throws ClusterError */
  keep(secrets: NetworkSecrets): Promise<void>
}

export interface SecretsParts {
  readonly network: Pick<Network, 'self' | 'call' | 'handle' | 'useSecrets'>
  readonly consensus: Pick<Consensus, 'status' | 'readBarrier'>
  readonly keeper: SecretKeeper
  readonly clock: Clock
  readonly log: Log
}

const secret = bytes.refine(value => value.length === 32)
const secretState = tuple({
  /** `null` in a network without a secret. */
  secrets: tuple({ current: secret, next: secret.nullable(), previous: secret.nullable() }).nullable(),
  hindrance: z.string()
})
type SecretState = Decoded<typeof secretState>
const stateEndpoint = endpoint('secret/standing', { request: empty, response: secretState, timeoutMs: null })
const stepEndpoint = endpoint('secret/step', {
  request: tuple({ name: z.enum(stepNames), from: secret, to: secret, isDecided: z.boolean() }),
  response: empty,
  timeoutMs: null
})

/** A peer that does not answer within this time is down. A restart takes less. */
const peerTimeoutMs = 6_000
const retryMs = 200
/** Time limit for {@link Secrets.status}. */
const statusMs = 2_000
/** The most attempts if concurrent rotations conflict. */
const attemptsMax = 5

export class Secrets {
  readonly #parts: SecretsParts
  readonly #changes = new Semaphore(1)
  #isCoordinating = false

  constructor(parts: SecretsParts) {
    this.#parts = parts
  }

  start(): void {
    const { network } = this.#parts
    stateEndpoint.serve(network, () => this.#state())
    stepEndpoint.serve(network, step => this.#apply(step).then(() => null))
  }

  /** Whether this peer accepts two secrets. */
  get isReplacing(): boolean {
    const { present } = this.#parts.keeper
    return present !== null && allOf(present).length > 1
  }

  /** Which secret each member knows. The secrets themselves are not shown. */
  async status({ signal }: Abortable = {}): Promise<SecretStatus> {
    const members = this.#parts.consensus.status().members
    const answers = await Promise.allSettled(members.map(({ id }) => this.#stateOf(id, signal, statusMs)))
    const known = answers.flatMap(answer => (answer.status === 'fulfilled' ? (answer.value.secrets ?? []) : []))
    const wanted = pendingRotation(known)?.to ?? this.#parts.keeper.present?.current ?? null
    const peers = answers.map((answer, at): PeerSecret => {
      const { id, name } = members[at] as ClusterMember // there is one answer for each member
      if (answer.status === 'rejected') return { id, name, knows: 'unknown', hindrance: problemOf(answer.reason) }
      return { id, name, knows: knownBy(answer.value.secrets, wanted), hindrance: answer.value.hindrance }
    })
    return { isReplacing: peers.some(({ knows }) => knows.includes('old')), peers }
  }

  /**
   * Rotates the secret. Afterwards only current members know it, even if an earlier rotation was interrupted and peers have been removed
   * since.
   *
   * @param options.keepOld the old secret stays valid until {@link endOld} or the next rotation
   * @throws ClusterError `refused` if a member cannot take part, with its name; `no_leader`, `not_ready`. The old secret then stays valid
   */
  async replace({ keepOld = false, signal }: { keepOld?: boolean | undefined } & Abortable = {}): Promise<SecretStatus> {
    return this.#coordinate(async () => {
      await this.#finish(signal)
      await this.#rollOut({ to: randomBytes(32), isDecided: false }, { keepsOld: keepOld, signal })
    }, signal)
  }

  /** Finishes a pending rotation, so that the old secret is no longer valid. @throws ClusterError as {@link replace} */
  async endOld({ signal }: Abortable = {}): Promise<SecretStatus> {
    return this.#coordinate(() => this.#finish(signal), signal)
  }

  // ---- the coordinator ----

  async #coordinate(work: () => Promise<void>, signal: AbortSignal | undefined): Promise<SecretStatus> {
    if (this.#isCoordinating) throw new ClusterError({ code: 'conflict' }, 'another call is replacing the secret now: try again later')
    this.#isCoordinating = true
    try {
      for (let attempt = 1; ; attempt++) {
        try {
          await work()
          return await this.status({ signal })
        } catch (error) {
          if (!isFault(error, 'conflict') || attempt === attemptsMax) throw error
        }
      }
    } finally {
      this.#isCoordinating = false
    }
  }

  async #finish(signal: AbortSignal | undefined): Promise<void> {
    const states = await this.#onAll(await this.#members(signal), async ({ id }) => {
      const state = await this.#stateOf(id, signal)
      if (state.hindrance !== '') throw refused(state.hindrance)
      return state.secrets ?? []
    })
    const begun = pendingRotation(states.flat())
    if (begun !== undefined) await this.#rollOut(begun, { keepsOld: false, signal })
  }

  /** Takes all members through the steps to the secret `to`. */
  async #rollOut(
    { to, isDecided }: Pick<Step, 'to' | 'isDecided'>,
    { keepsOld, signal }: { keepsOld: boolean; signal: AbortSignal | undefined }
  ): Promise<void> {
    const { network } = this.#parts
    /** The secret that each member used when it was first asked. If it uses another one later, another call has replaced the secret. */
    const before = new Map<PeerId, Uint8Array>()
    for (const name of keepsOld ? stepNames.slice(0, 2) : stepNames) {
      // This peer ends the old secret last. Until then a peer that has joined with the old secret can still reach it.
      const done = new Set<PeerId>(name === 'end' ? [network.self] : [])
      for (;;) {
        const missing = (await this.#members(signal)).filter(({ id }) => !done.has(id))
        if (missing.length === 0) break
        await this.#onAll(missing, async ({ id }) => {
          const from = before.get(id) ?? (await this.#usedBy(id, signal))
          before.set(id, from)
          await this.#retried(options => stepEndpoint.call(network, id, { name, from, to, isDecided }, options), signal)
          done.add(id)
        })
      }
      if (name === 'end') await this.#apply({ name, from: to, to, isDecided })
    }
  }

  async #usedBy(peer: PeerId, signal: AbortSignal | undefined): Promise<Uint8Array> {
    const { secrets } = await this.#stateOf(peer, signal)
    if (secrets === null) throw refused(withoutSecret)
    return secrets.current
  }

  /** The current members, by a linearizable read. */
  async #members(signal: AbortSignal | undefined): Promise<readonly ClusterMember[]> {
    const { consensus } = this.#parts
    await consensus.readBarrier({ signal })
    return consensus.status().members
  }

  /** Runs `work` for all members. @throws ClusterError `refused` with the problem of each member that failed */
  async #onAll<T>(members: readonly ClusterMember[], work: (member: ClusterMember) => Promise<T>): Promise<readonly T[]> {
    const outcomes = await Promise.allSettled(members.map(work))
    const failures = outcomes.flatMap((outcome, at) =>
      outcome.status === 'rejected' ? [{ member: members[at] as ClusterMember, reason: outcome.reason }] : []
    )
    const conflict = failures.find(({ reason }) => isFault(reason, 'conflict'))
    if (conflict !== undefined) throw conflict.reason
    if (failures.length > 0) {
      const problems = failures.map(({ member: { id, name }, reason }) => `${name || id} ${problemOf(reason, id)}`)
      throw refused(`the old secret stays valid: ${problems.join('; ')}`)
    }
    return outcomes.flatMap(outcome => (outcome.status === 'fulfilled' ? [outcome.value] : []))
  }

  async #stateOf(peer: PeerId, signal: AbortSignal | undefined, waitMs = peerTimeoutMs): Promise<SecretState> {
    return this.#retried(options => stateEndpoint.call(this.#parts.network, peer, null, options), signal, waitMs)
  }

  /** Calls a peer repeatedly, because it may be starting, or may not know yet that this peer is a member. */
  async #retried<T>(call: (options: Abortable) => Promise<T>, signal: AbortSignal | undefined, waitMs = peerTimeoutMs): Promise<T> {
    const { clock } = this.#parts
    const endMs = clock.monotonicMs() + waitMs
    for (;;) {
      try {
        return await call({ signal: deadline(waitMs, signal) })
      } catch (error) {
        signal?.throwIfAborted()
        const isTemporary = (['peer_unreachable', 'not_ready', 'not_a_member'] as const).some(code => isFault(error, code))
        if (!isTemporary || clock.monotonicMs() >= endMs) throw error
        await clock.sleep(retryMs, { signal })
      }
    }
  }

  // ---- the secrets of this peer ----

  async #state(): Promise<SecretState> {
    const { keeper } = this.#parts
    const hindrance = keeper.present === null ? withoutSecret : await keeper.hindrance()
    return { secrets: keeper.present, hindrance }
  }

  /** Applies steps one at a time. Returns once the secrets are on disk, so that an acknowledged secret survives a restart. */
  async #apply(step: Step): Promise<void> {
    using _turn = await this.#changes.acquire()
    const { network, keeper, log } = this.#parts
    const { present } = keeper
    if (present === null) throw refused(withoutSecret)
    const next = after(present, step)
    if (next === present) return
    await keeper.keep(next)
    network.useSecrets(allOf(next))
    log.info({ step: step.name }, 'the secret of the network is being replaced')
  }
}

const withoutSecret =
  'has no secret, so there is none to replace: set the same cluster.secret in the service.json of every peer, and start them all again'

/** What is wrong with a peer, as the end of a sentence that begins with its name. */
function problemOf(error: unknown, id?: PeerId): string {
  const remedy = id === undefined ? '' : `: start it, or take it out by "flotilla peers rm ${id}", and ask again`
  if (isTimeout(error) || isFault(error, 'peer_unreachable')) return `is not reached${remedy}`
  if (isFault(error, 'not_ready')) return 'is still starting: ask again in a moment'
  return messageOf(error)
}

function knownBy(secrets: NetworkSecrets | null, wanted: Uint8Array | null): PeerSecret['knows'] {
  if (secrets === null) return 'none'
  if (isSame(secrets.current, wanted)) return secrets.previous === null ? 'new' : 'new_and_old'
  return isSame(secrets.next, wanted) ? 'old_and_new' : 'old'
}
