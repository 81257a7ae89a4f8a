/**
 * How the secrets that will end are used at this peer: those of tokens with an expiry, and previous ones in their grace period. The records
 * are kept in a file, because a weekly job does not call again between a restart and the end of its token.
 */

import { z } from 'zod'
import type { Worker } from '../../../src/runtime/worker.ts'
import { StateFile, type StateFileParts } from '../../health/state-file.ts'
import type { ClusterTime } from '../../reports/cluster-time.ts'
import { type AgreedToken, removingHash } from '../../state/tables/tokens.ts'
import type { Deadline } from './deadlines.ts'
import { type TokenUse, tokenDeadline, tokenUse } from './token-deadline.ts'

export interface TokenUsesParts extends StateFileParts {
  readonly tokens: () => ReadonlyMap<string, AgreedToken>
  readonly time: Pick<ClusterTime, 'nowMs'>
}

const saveMs = 300_000

export class TokenUses {
  readonly #parts: TokenUsesParts
  readonly #file: StateFile
  /** There are at most two for each token. */
  readonly #uses = new Map<string, TokenUse>()
  #isChanged = false

  constructor(parts: TokenUsesParts) {
    this.#parts = parts
    this.#file = new StateFile(parts, 'token-uses.json')
  }

  /** Its first run waits, because a peer that has just started may not know all tokens yet. */
  readonly worker: Worker = {
    name: 'token uses',
    intervalMs: saveMs,
    isDelayed: true,
    work: (): Promise<void> => {
      for (const [key, use] of this.#uses) if (this.#tokenOf(use) === undefined) this.#isChanged = this.#uses.delete(key)
      return this.#write()
    },
    tearDown: () => this.#write()
  }

  /** Call it each time that a secret of the token is shown, also if it is refused because it has ended. */
  note(token: AgreedToken, { isPrevious }: { readonly isPrevious: boolean }): void {
    if (token.expireAt === null && !isPrevious) return
    const nowMs = this.#parts.time.nowMs()
    const uses = (isPrevious ? [true, false] : [false]).flatMap(ofPrevious => this.#open(token, ofPrevious, nowMs) ?? [])
    const ended = uses.find(({ until }) => until <= nowMs)
    this.#isChanged = true
    if (ended !== undefined) {
      ended.refused = { since: ended.refused?.since ?? nowMs, at: nowMs }
      return
    }
    for (const use of uses) {
      use.pauseMs = Math.max(use.pauseMs, nowMs - (use.usedAt ?? nowMs))
      use.usedAt = nowMs
    }
  }

  /** Those of the secrets that are in use. */
  deadlines(nowMs: number): readonly Deadline[] {
    return [...this.#uses.values()].flatMap(use => {
      const token = this.#tokenOf(use)
      if (token === undefined) return []
      this.#follow(use, token, nowMs)
      return tokenDeadline(token, use, nowMs) ?? []
    })
  }

  async read(): Promise<void> {
    const warning = 'the uses of tokens cannot be read, so each counts as unused until its next call'
    for (const use of (await this.#file.read(z.array(tokenUse), warning)) ?? []) this.#uses.set(keyOf(use), use)
  }

  async #write(): Promise<void> {
    if (!this.#isChanged) return
    this.#isChanged = false
    if (!(await this.#file.write([...this.#uses.values()]))) this.#isChanged = true
  }

  /** @returns `undefined` if that secret has no end */
  #open(token: AgreedToken, isPrevious: boolean, nowMs: number): TokenUse | undefined {
    const { name, createdAt } = token
    const until = endOf(token, isPrevious)
    if (until === undefined) return undefined
    const key = keyOf({ name, isPrevious })
    const known = this.#uses.get(key)
    if (known !== undefined && this.#tokenOf(known) !== undefined) {
      this.#follow(known, token, nowMs)
      return known
    }
    // The agreed token does not say when it was rotated.
    const use: TokenUse = { name, createdAt, isPrevious, from: isPrevious ? Math.min(nowMs, until) : createdAt, until, pauseMs: 0 }
    this.#uses.set(key, use)
    return use
  }

  /** The agreed token does not say when its expiry was changed, so its new lifetime begins when this peer notices. */
  #follow(use: TokenUse, token: AgreedToken, nowMs: number): void {
    const until = endOf(token, use.isPrevious) ?? use.until
    if (until === use.until) return
    use.from = Math.min(nowMs, until)
    use.until = until
    use.refused = undefined
    this.#isChanged = true
  }

  /** @returns `undefined` if the secret of this record is gone, or no longer ends */
  #tokenOf({ name, createdAt, isPrevious, until }: TokenUse): AgreedToken | undefined {
    const token = this.#parts.tokens().get(name)
    if (token?.createdAt !== createdAt || token.hash === removingHash) return undefined
    const end = endOf(token, isPrevious)
    // Another grace period is that of another secret.
    return (isPrevious ? end === until : end !== undefined) ? token : undefined
  }
}

function keyOf({ name, isPrevious }: Pick<TokenUse, 'name' | 'isPrevious'>): string {
  return `${isPrevious} ${name}`
}

function endOf({ expireAt, previous }: AgreedToken, isPrevious: boolean): number | undefined {
  return isPrevious ? previous?.until : (expireAt ?? undefined)
}
