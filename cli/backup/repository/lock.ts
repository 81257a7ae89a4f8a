/**
 * Lock files, which keep a prune from spoiling the work of other commands. Data does not depend on them: a process may be suspended for longer
 * than its lock lasts, and the records of `catalog.ts` cover that. A lock is an empty file, so it fits on a full disk, and it is renewed and
 * released by further files, so it works where nothing can be deleted.
 */
import { hash, randomBytes } from 'node:crypto'
import { readlinkSync } from 'node:fs'
import { hostname } from 'node:os'
import { refused, tryParse } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, deadline, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { codeOf } from '../../files.ts'
import { ignoring, type Target } from './target.ts'

export type LockKind = 'create' | 'restore' | 'check' | 'prune'

export const renewalMs = 2 * 60_000
export const staleMs = 10 * 60_000
const pollMs = 2_000
/** For each request at the end, where the target may be the reason for the end. */
const releaseMs = 5_000

/** Kind, machine, process id, a random part; then the number of the renewal, or `end`. */
const lockName = /^((create|restore|check|prune)-([\da-f]+)-([1-9]\d*)-[\da-f]+)-(\d+|end)$/

export class Lock implements AsyncDisposable {
  readonly #target: Target
  readonly #clock: Clock
  readonly #kind: LockKind
  readonly #id: string
  #renewals = 0
  #renewal: Promise<void> | undefined
  #timer: Disposable | undefined
  /** The time of the target when the lock was last seen. Only times of the target are compared, so the clocks of machines do not matter. */
  targetMs = 0
  /** The files of locks that have ended or gone stale. */
  leftovers: readonly string[] = []
  /** No other command has a lock. */
  isAlone = false

  constructor({ target, clock }: { readonly target: Target; readonly clock: Clock }, kind: LockKind) {
    this.#target = target
    this.#clock = clock
    this.#kind = kind
    this.#id = `${kind}-${thisMachine()}-${process.pid}-${randomBytes(4).toString('hex')}`
  }

  /**
   * A create or a check waits for a prune. A restore does not, because it finds blocks that were moved.
   * @throws ClusterError `refused` for a prune beside any other command
   */
  async take({ signal, onNote }: Abortable & { readonly onNote: (text: string) => void }): Promise<void> {
    // Reading must work with a key that can only read, and pruning on a full target.
    const mayFail = {
      create: ignoring(),
      prune: ignoring('full'),
      check: ignoring('full', 'denied'),
      restore: ignoring('full', 'denied', 'failed')
    }
    const isWritten = await this.#target.put(this.#file(0), nothing, { signal }).then(() => true, mayFail[this.#kind])
    if (isWritten) this.#timer = this.#clock.every(renewalMs, () => void (this.#renewal ??= this.#renew()))
    for (let isFirst = true; ; isFirst = false) {
      const others = await this.#others({ signal })
      const minutes = `${staleMs / 60_000} minutes`
      if (this.#kind === 'prune' && others[0] !== undefined)
        throw refused(
          `flotilla backup ${others[0]} is running on ${this.#target.location}: prune when it has ended. If it was killed, its lock ends within ${minutes}`
        )
      if (this.#kind === 'restore' || !others.includes('prune')) return
      if (isFirst) onNote(`Waiting for flotilla backup prune to end. If it was killed, its lock ends within ${minutes}.`)
      // The sleep of a clock does not keep the process alive.
      using _alive = setInterval(() => {}, pollMs)
      await this.#clock.sleep(pollMs, { signal })
    }
  }

  /** Never fails: a lock that stays goes stale. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#timer === undefined) return
    this.#timer[Symbol.dispose]()
    this.#timer = undefined
    await unlessAborted(this.#renewal ?? Promise.resolve(), deadline(releaseMs)).catch(() => {})
    await this.#target
      .delete(this.#file(this.#renewals), { signal: deadline(releaseMs) })
      .catch(() => this.#target.put(this.#file('end'), nothing, { signal: deadline(releaseMs) }))
      .catch(() => {})
  }

  #file(renewal: number | 'end'): string {
    return `locks/${this.#id}-${renewal}`
  }

  async #renew(): Promise<void> {
    try {
      await this.#target.put(this.#file(this.#renewals + 1), nothing)
      await this.#target.delete(this.#file(this.#renewals++))
    } catch {
      // The next renewal tries again, and an old file that stays is harmless.
    }
    this.#renewal = undefined
  }

  /** The kinds of the other locks that are in force. */
  async #others({ signal }: Abortable): Promise<readonly string[]> {
    const files = await Array.fromAsync(this.#target.list('locks/', { signal }))
    const locks = Map.groupBy(files, ({ name }) => lockName.exec(name)?.[1])
    const latestMs = (id: string) => locks.get(id)?.reduce((latest, { modifiedMs }) => Math.max(latest, modifiedMs), 0)
    this.targetMs = latestMs(this.#id) ?? this.#clock.wallMs()
    const [kinds, leftovers]: [string[], string[]] = [[], []]
    for (const [id, own] of locks) {
      if (id === undefined || id === this.#id) continue
      const [kind = '', machine, pid] = id.split('-')
      // A lock from the future was written before the clock of the target was set back.
      const isStale = Math.abs(this.targetMs - (latestMs(id) ?? 0)) > staleMs
      const hasEnded = own.some(({ name }) => name.endsWith('-end')) || (machine === thisMachine() && !isRunning(Number(pid)))
      if (isStale || hasEnded) for (const { name } of own) leftovers.push(`locks/${name}`)
      else kinds.push(kind)
    }
    this.leftovers = leftovers
    this.isAlone = kinds.length === 0
    return kinds
  }
}

const nothing = new Uint8Array()

/** Containers may share a host name, and still not see each other's processes. */
function thisMachine(): string {
  return hash('sha256', `${hostname()} ${tryParse(() => readlinkSync('/proc/self/ns/pid'))}`).slice(0, 8)
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return codeOf(error) !== 'ESRCH'
  }
}
