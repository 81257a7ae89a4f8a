/** What the cluster has acknowledged to its customers. Content is made from its number, so that the ledger need not keep it. */
import { createHash } from 'node:crypto'
import type { Cid } from '../../src/types.ts'

export interface Content {
  readonly number: number
  readonly size: number
  readonly cid: Cid
}

/** The request of one owner for one CID. Without an entry, there must be no request. */
export interface Entry {
  readonly owner: string
  readonly content: Content
  /** `unknown`: the outcome of its last call is not known, so the request may exist or not. */
  state: 'pinned' | 'unknown'
  /** When its last call ended. */
  changedMs: number
  /** A call is under way. There is only one at a time, so their order is known. */
  isBusy: boolean
  /** Its id at the pinning service, if it was made there. */
  requestId?: string
}

export function bytesOf({ number, size }: Pick<Content, 'number' | 'size'>): Buffer<ArrayBuffer> {
  return Buffer.from(createHash('shake128', { outputLength: size }).update(String(number)).digest())
}

export class Ledger {
  readonly entries = new Set<Entry>()
  /** Every CID that there ever was a call for. */
  readonly cids = new Set<string>()
  /** CIDs that a Kubo may keep as manual pins: of failed uploads, whose peer may have died after Kubo stored them. */
  readonly mayStay = new Set<string>()

  /** A busy entry for a call that is about to be made. `undefined` if the owner has one for this content. */
  open(owner: string, content: Content): Entry | undefined {
    if (this.of(owner).some(entry => entry.content.cid === content.cid)) return undefined
    const entry: Entry = { owner, content, state: 'unknown', changedMs: performance.now(), isBusy: true }
    this.entries.add(entry)
    this.cids.add(content.cid)
    return entry
  }

  /** Records how a call has ended. */
  close(entry: Entry, state: Entry['state'] | 'absent'): void {
    if (state === 'absent') this.entries.delete(entry)
    else Object.assign(entry, { state, changedMs: performance.now(), isBusy: false })
  }

  of(owner: string): readonly Entry[] {
    return [...this.entries].filter(entry => entry.owner === owner)
  }

  /** Compares the pins that an owner has with the ledger, and takes from them how unknown outcomes went. @returns the differences */
  reconcile(owner: string, listed: ReadonlySet<Cid>): readonly string[] {
    for (const entry of this.of(owner))
      if (entry.state === 'unknown') this.close(entry, listed.has(entry.content.cid) ? 'pinned' : 'absent')
    const expected = new Set(this.of(owner).map(({ content }) => content.cid))
    return [
      ...Array.from(expected.difference(listed), cid => `the acknowledged pin ${cid} of ${owner} is gone`),
      ...Array.from(listed.difference(expected), cid => `${owner} has the pin ${cid}, which was removed or refused`)
    ]
  }
}
