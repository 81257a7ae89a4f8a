/**
 * Applies each operation exactly once, even if it is in the log several times (client sessions; Raft thesis, 6.3). Every operation carries
 * the id of the process that proposed it, and a sequence number. The sessions are part of the replicated state. They change only by entries,
 * in order, so the result is the same on every peer, and no clock decides what expires.
 */
import { key, numberKey, numberOf, prefixRange } from '../../state/store/keys.ts'
import type { Rows, WriteOp } from '../../state/store/store.ts'
import { allocateBytes, readNumber, writeNumber } from '../bytes.ts'
import { type Outcome, Outcomes, pageNumberOf } from './outcomes.ts'

/** Identifies an operation. Each start of a peer has a new origin. */
export interface Stamp {
  /** 8 random bytes as hexadecimal text. */
  readonly origin: string
  /** Counts up from 1. */
  readonly sequence: number
  /** Operations below this number were answered or abandoned. Their results can be dropped, and a duplicate of one is not applied. */
  readonly answeredBelow: number
}

/**
 * `new`: apply it, then `record` its outcome. `running`: the same operation came before and has no outcome yet. An outcome: it was
 * applied before. `null`: it was given up or forgotten, so it is not applied.
 */
export type ProposalState = 'new' | 'running' | Outcome | null

interface Session {
  /** Log index of the latest new operation. */
  used: number
  answeredBelow: number
  readonly outcomes: Outcomes
}

const prefix = 'c/'
const originBytes = 8
const stampBytes = originBytes + 8 + 8

/** Puts the stamp in front of an operation. */
export function stamp({ origin, sequence, answeredBelow }: Stamp, operation: Uint8Array): Uint8Array {
  const data = allocateBytes(stampBytes + operation.length)
  data.write(origin, 0, 'hex')
  writeNumber(data, sequence, originBytes)
  writeNumber(data, answeredBelow, originBytes + 8)
  data.set(operation, stampBytes)
  return data
}

/** @throws Error for bytes without a stamp */
export function unstamp(data: Uint8Array): { readonly stamp: Stamp; readonly operation: Uint8Array } {
  requireStamp(data)
  const view = Buffer.from(data.buffer, data.byteOffset, data.byteLength)
  const origin = view.toString('hex', 0, originBytes)
  const stamp = { origin, sequence: readNumber(data, originBytes), answeredBelow: readNumber(data, originBytes + 8) }
  return { stamp, operation: view.subarray(stampBytes) }
}

/** @throws Error for bytes without a stamp */
export function requireStamp(data: Uint8Array): void {
  if (data.length < stampBytes) throw new Error('an operation has no stamp')
  const sequence = readNumber(data, originBytes)
  if (readNumber(data, originBytes + 8) > sequence) throw new Error('an operation has a stamp that makes no sense')
}

export class Sessions {
  readonly #sessionsMax: number
  #sessions = new Map<string, Session>()
  /** Pages that have to be written, by origin. */
  readonly #changed = new Map<string, Set<number>>()

  /** @param options.max sessions kept; the least recently used one, by log index, is evicted. Must be the same on all peers */
  constructor({ max = 1_000 }: { readonly max?: number } = {}) {
    this.#sessionsMax = max
  }

  async load(state: Rows): Promise<void> {
    this.#sessions = await read(state)
  }

  /** Reads the sessions of a snapshot. @returns a function to call once the snapshot has replaced the state */
  async adopt(state: Rows): Promise<() => void> {
    const sessions = await read(state)
    return () => {
      this.#sessions = sessions
    }
  }

  /** Decides whether an operation is applied. Call it for every entry, in the order of the log. */
  admit({ origin, sequence, answeredBelow }: Stamp, index: number): ProposalState {
    const session = this.#sessions.get(origin) ?? { used: index, answeredBelow: 0, outcomes: new Outcomes() }
    const known = session.outcomes.get(sequence)
    if (known !== undefined) return known
    if (sequence < session.answeredBelow) return null
    session.used = index
    session.outcomes.set(sequence, 'running')
    this.#sessions.set(origin, session)
    this.#markChanged(origin, pageNumberOf(sequence))
    this.#forgetAnswered(origin, session, answeredBelow)
    if (this.#sessions.size > this.#sessionsMax) this.#forgetOldest()
    return 'new'
  }

  outcome({ origin, sequence }: Pick<Stamp, 'origin' | 'sequence'>): Outcome | undefined {
    const outcome = this.#sessions.get(origin)?.outcomes.get(sequence)
    return outcome === 'running' ? undefined : outcome
  }

  /** Whether an operation with this stamp would be taken for a duplicate. */
  isUsed({ origin, sequence }: Pick<Stamp, 'origin' | 'sequence'>): boolean {
    const session = this.#sessions.get(origin)
    return session !== undefined && (sequence < session.answeredBelow || session.outcomes.get(sequence) !== undefined)
  }

  /** Stores the outcome of an admitted operation. */
  record({ origin, sequence }: Stamp, outcome: Outcome): void {
    // A later entry of the same batch may have said that the outcome is not needed.
    const outcomes = this.#sessions.get(origin)?.outcomes
    if (outcomes?.get(sequence) !== undefined) outcomes.set(sequence, outcome)
  }

  /** The rows for all changes since the last call. Write them in the batch of the operations. */
  writes(): WriteOp[] {
    const writes: WriteOp[] = []
    for (const [origin, pages] of this.#changed) {
      const name = key(prefix, Buffer.from(origin, 'hex'))
      const session = this.#sessions.get(origin)
      writes.push(
        session
          ? { type: 'put', key: name, value: Buffer.concat([number(session.used), number(session.answeredBelow)]) }
          : { type: 'delete', key: name }
      )
      for (const page of pages) {
        const row = Buffer.concat([name, number(page)])
        const value = session?.outcomes.encode(page)
        writes.push(value ? { type: 'put', key: row, value } : { type: 'delete', key: row })
      }
    }
    this.#changed.clear()
    return writes
  }

  #forgetAnswered(origin: string, session: Session, answeredBelow: number): void {
    if (answeredBelow <= session.answeredBelow) return
    session.answeredBelow = answeredBelow
    for (const page of session.outcomes.forgetBelow(answeredBelow)) this.#markChanged(origin, page)
  }

  #forgetOldest(): void {
    let oldest: readonly [string, Session] | undefined
    for (const entry of this.#sessions) if (oldest === undefined || entry[1].used < oldest[1].used) oldest = entry
    if (oldest === undefined) return
    const [origin, { outcomes }] = oldest
    this.#markChanged(origin, ...outcomes.pages)
    this.#sessions.delete(origin)
  }

  #markChanged(origin: string, ...changed: readonly number[]): void {
    const pages = this.#changed.getOrInsertComputed(origin, () => new Set())
    for (const page of changed) pages.add(page)
  }
}

async function read(state: Rows): Promise<Map<string, Session>> {
  const sessions = new Map<string, Session>()
  for await (const [row, value] of state.rows(prefixRange(prefix))) {
    const name = row.subarray(prefix.length)
    const origin = Buffer.from(name.subarray(0, originBytes)).toString('hex')
    // The row of a session comes before those of its pages.
    if (name.length === originBytes) {
      sessions.set(origin, { used: numberOf('', value), answeredBelow: numberOf('', value.subarray(8)), outcomes: new Outcomes() })
    } else sessions.get(origin)?.outcomes.decode(numberOf('', name.subarray(originBytes)), value)
  }
  return sessions
}

function number(value: number): Uint8Array {
  return numberKey('', value)
}
