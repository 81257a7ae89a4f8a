/**
 * The model: what programs can count on. A *debt* is one reason for which content must be readable. It begins when a call is confirmed, and
 * ends before the call that gives it up is sent. So whatever is in doubt is not owed.
 */
import type { Cid } from '../../src/types.ts'
import type { Member } from './cluster.ts'
import { type Content, partsOf } from './contents.ts'

export interface Debt {
  readonly reason: 'pinned' | 'restored' | 'stored without a pin' | 'in MFS' | 'a partial pin' | 'a manual pin'
  readonly root: Content
  /** The own blocks of these are owed. */
  readonly parts: readonly Content[]
  /** The one Kubo that must have them, and where in its MFS. Without it, each block may be in any Kubo. */
  readonly place?: { readonly member: Member; readonly path?: string }
  /** Unix milliseconds. */
  readonly expiresAt?: number
}

export interface Account {
  readonly debts: Set<Debt>
  /** How often its last debt has ended. */
  lapses: number
  /** Running steps that count on it. */
  users: number
  /** Running calls that pin it, or something that links to it. */
  pinners: number
  /** When its last upload through each member began, in Unix milliseconds. */
  readonly uploadedAt: Map<Member, number>
  readonly history: { readonly at: number; readonly text: string }[]
}

const historyMax = 42

export class Ledger {
  readonly debts = new Set<Debt>()
  readonly #contents = new Map<string, Content>()
  readonly #accounts = new Map<Content, Account>()
  #touched = new Set<Cid>()

  /** The one object for this CID. */
  intern(content: Content): Content {
    const known = this.#contents.get(content.cid) ?? content
    this.#contents.set(known.cid, known)
    return known
  }

  of(content: Content): Account {
    const account = this.#accounts.get(content) ?? { debts: new Set(), lapses: 0, users: 0, pinners: 0, uploadedAt: new Map(), history: [] }
    this.#accounts.set(content, account)
    return account
  }

  note(root: Content, text: string): void {
    const event = { at: Date.now(), text }
    for (const part of partsOf(root)) {
      const { history } = this.of(part)
      // The first events say where the content came from.
      if (history.push(event) > historyMax) history.splice(2, 1)
      this.#touched.add(part.cid)
    }
  }

  /** The content that a call has begun or ended to work on since this was last asked. */
  takeTouched(): ReadonlySet<Cid> {
    const touched = this.#touched
    this.#touched = new Set()
    return touched
  }

  begin(debt: Debt): Debt {
    this.debts.add(debt)
    for (const part of debt.parts) this.of(part).debts.add(debt)
    return debt
  }

  end(debt: Debt | undefined): void {
    if (debt === undefined || !this.debts.delete(debt)) return
    for (const account of debt.parts.map(part => this.of(part))) {
      account.debts.delete(debt)
      if (account.debts.size === 0) account.lapses++
    }
  }

  expire(): void {
    const now = Date.now()
    for (const debt of this.debts) if ((debt.expiresAt ?? Number.POSITIVE_INFINITY) <= now) this.end(debt)
  }

  /** The debts that a pin of `root` ends. */
  unpinnedDebtsIn(root: Content): readonly Debt[] {
    return partsOf(root).flatMap(part => [...this.of(part).debts].filter(({ reason }) => reason === 'stored without a pin'))
  }

  isOwed(root: Content): boolean {
    return partsOf(root).every(part => this.of(part).debts.size > 0)
  }

  /** Whether ending it would take content from under a running step. */
  isNeeded(debt: Debt | undefined): boolean {
    return debt?.parts.some(part => this.of(part).users > 0 && this.of(part).debts.size === 1) ?? false
  }

  /** Counts on `parts` until the result is disposed. `wereOwed` says whether all of them have been owed without a gap since this call. */
  use(parts: readonly Content[]): Disposable & { wereOwed(): boolean } {
    const accounts = parts.map(part => this.of(part))
    const lapses = accounts.map(account => (account.debts.size > 0 ? account.lapses : undefined))
    for (const account of accounts) account.users++
    return {
      wereOwed: () => {
        this.expire()
        return accounts.every((account, at) => account.lapses === lapses[at])
      },
      [Symbol.dispose]: () => {
        for (const account of accounts) account.users--
      }
    }
  }
}
