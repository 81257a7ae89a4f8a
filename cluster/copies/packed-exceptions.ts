/** Packs a long list of exceptions for the way between peers, and unpacks it. */
import type { Cid } from '../../src/types.ts'
import type { Exception, PackedExceptions } from './endpoints.ts'

/** An exception of a CID that is known. Many CIDs may share one. */
export type ExceptionDetail = Omit<Exception, 'cid'>

export class ExceptionPacker {
  size = 0
  readonly #isForCount: boolean
  readonly #packs = new Map<string, Pick<Exception, 'status' | 'lack'> & { readonly cids: Cid[]; readonly timestamps: number[] }>()

  /** @param options.isForCount leaves out texts and times, so that more exceptions are alike */
  constructor({ isForCount }: { readonly isForCount: boolean }) {
    this.#isForCount = isForCount
  }

  add({ cid, status: exact, lack }: Exception): void {
    const { nextAttempt: _, ...untimed } = exact
    const status = this.#isForCount ? { ...untimed, error: '', timestamp: 0 } : { ...exact, timestamp: 0 }
    const name = `${lack} ${JSON.stringify(status)}`
    const pack = this.#packs.getOrInsertComputed(name, () => ({ status, lack, cids: [], timestamps: [] }))
    this.size++
    pack.cids.push(cid)
    if (!this.#isForCount) pack.timestamps.push(exact.timestamp)
  }

  finish(): readonly PackedExceptions[] {
    return Array.from(this.#packs.values(), pack => ({ ...pack, cids: pack.cids.join(' ') }))
  }
}

export function* unpacked(packs: readonly PackedExceptions[]): Iterable<readonly [Cid, ExceptionDetail]> {
  for (const { status, lack, cids, timestamps } of packs) {
    const shared = { status, lack, size: null }
    for (const [at, cid] of cids.split(' ').entries()) {
      const timestamp = timestamps[at]
      // A member sends only CIDs that it has parsed.
      yield [cid as Cid, timestamp === undefined ? shared : { ...shared, status: { ...status, timestamp } }]
    }
  }
}
