/**
 * Refuses changes after which no administrator could log in. It guards against mistakes, and is no invariant of the state: tokens expire,
 * and two changes at the same moment do not see each other. A password in the file of one peer always leads back in.
 */
import { refused } from '../../../src/errors.ts'
import type { AgreedPolicy, Policy, PolicyKeys } from '../../../src/policy.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { Author } from '../../../src/types.ts'
import type { Consensus } from '../../consensus/consensus.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { AgreedToken } from '../../state/tables/tokens.ts'
import { type MemberConfig, valueAt } from './config-report.ts'

export interface LockoutGuardParts {
  readonly consensus: Pick<Consensus, 'readBarrier'>
  readonly pinset: Pick<Pinset, 'tokens'>
  readonly keys: PolicyKeys
  readonly policy: AgreedPolicy
  readonly members: () => readonly MemberConfig[]
  readonly nowMs: () => number
}

const addToken = '"flotilla token add NAME --may administer"'
const expiryNoticeMs = 30 * 86_400_000

export class LockoutGuard {
  readonly #parts: LockoutGuardParts

  constructor(parts: LockoutGuardParts) {
    this.#parts = parts
  }

  /** @throws ClusterError `refused` */
  checkPolicy(next: Partial<Policy>): void {
    if (!this.#needsToken(next) || this.#adminTokens().length > 0) return
    const cause = next.isTokenRequired ? 'every peer would ask for a token' : 'the files of the peers ask for a token'
    throw refused(`this would lock every administrator out, because ${cause} and no valid one may administer: first run ${addToken}`)
  }

  /** Call it before a token is removed or loses its right to administer. @throws ClusterError `refused`, `no_leader` */
  async checkRevocation(name: string, { signal }: Abortable = {}): Promise<void> {
    if (!this.#dependsOnTokens()) return
    await this.#parts.consensus.readBarrier({ signal })
    const [first, ...others] = this.#adminTokens()
    if (first?.name !== name || others.length > 0) return
    throw refused(
      `${name} is the last token that may administer, and the cluster requires tokens: first run ${addToken}, or replace its secret with "flotilla token rotate ${name}"`
    )
  }

  /** A restored token does not prove that anybody still has its secret, so the caller must have logged in. */
  objectionToRestore(saved: Partial<Policy>, author: Author | undefined): string | undefined {
    if (!saved.isTokenRequired || author?.name) return undefined
    return `its flotilla.require_token would lock you out: restore again with FLOTILLA_TOKEN set to a restored token that may administer, or to one from ${addToken}`
  }

  expiryNotes(): readonly string[] {
    if (!this.#dependsOnTokens()) return []
    const lastMs = Math.max(0, ...this.#adminTokens().map(({ expireAt }) => expireAt ?? Number.POSITIVE_INFINITY))
    if (lastMs === 0)
      return ['No valid token may administer. To log in, set api.restapi.basic_auth_credentials on one peer, and restart it.']
    if (lastMs > this.#parts.nowMs() + expiryNoticeMs) return []
    return [`The last token that may administer expires on ${formatTime(lastMs)}, and the cluster requires tokens: run ${addToken}.`]
  }

  /** A requirement that is only in files is not guarded, because editing a file undoes it. */
  #dependsOnTokens(): boolean {
    const policy = this.#parts.policy()
    return policy.isTokenRequired === true && this.#needsToken(policy)
  }

  #needsToken({ isTokenRequired }: Partial<Policy>): boolean {
    const { members, keys } = this.#parts
    const asksForToken = (member: MemberConfig): boolean => isTokenRequired ?? valueAt(member, keys.isTokenRequired) === 'true'
    const running = members().filter(({ isAlive }) => isAlive)
    return !running.some(member => member.restLogin === 'password' || (member.restLogin === 'none' && !asksForToken(member)))
  }

  #adminTokens(): readonly AgreedToken[] {
    const { pinset, nowMs } = this.#parts
    return [...pinset.tokens.byName.values()].filter(
      ({ may, expireAt }) => may === 'administer' && (expireAt === null || expireAt > nowMs())
    )
  }
}
