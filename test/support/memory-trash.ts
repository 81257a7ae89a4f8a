/** The trash of the cluster in memory: a list, in which nothing is held or purged by time. */
import type { Owners } from '../../cluster/pins/owners.ts'
import type { OfOwner } from '../../src/api/call-options.ts'
import type { TrashedRequest, TrashQuery } from '../../src/api/trash.ts'
import { type PinRequest, requestId } from '../../src/pin-requests.ts'
import type { Author, Pin } from '../../src/types.ts'

export interface MemoryEntry {
  readonly pin: Pin
  readonly request: PinRequest
  readonly shown: TrashedRequest
}

export class MemoryTrash {
  /** The latest removal first. */
  entries: readonly MemoryEntry[] = []
  readonly #owners: Owners
  #serial = 0

  constructor(owners: Owners) {
    this.#owners = owners
  }

  add(
    pin: Pin,
    requests: readonly PinRequest[],
    removedBy: Author = { name: '', address: '' },
    cause: Partial<Pick<TrashedRequest, 'reason' | 'deniedCid'>> = {}
  ): void {
    const removedAt = Date.now()
    const stamp = removedAt.toString(16).padStart(16, '0') + (this.#serial++).toString(16).padStart(12, '0')
    const removal = { removedAt, removedBy, reason: 'removed', heldUntil: null, ...cause } as const
    const added = requests.map(request => {
      return { pin, request, shown: { ...this.#owners.described(pin.cid, request), ...removal, entry: `${stamp}-${requestId(request)}` } }
    })
    this.entries = [...added, ...this.entries]
  }

  select({ cids, entries, namePrefix = '', removedBy, since = 0, until = Infinity, cursor, limit, scope }: TrashQuery & OfOwner = {}) {
    return this.entries
      .slice(this.entries.findIndex(({ shown }) => shown.entry === cursor) + 1)
      .filter(({ shown }) => (cids?.includes(shown.cid) ?? true) && (entries?.includes(shown.entry) ?? true))
      .filter(({ shown }) => shown.name.startsWith(namePrefix) && shown.name.startsWith(scope?.prefix ?? ''))
      .filter(({ shown }) => (removedBy ?? shown.removedBy.name) === shown.removedBy.name)
      .filter(({ shown }) => shown.removedAt >= since && shown.removedAt <= until)
      .slice(0, limit)
  }

  remove(gone: readonly MemoryEntry[]): void {
    this.entries = this.entries.filter(entry => !gone.includes(entry))
  }
}
