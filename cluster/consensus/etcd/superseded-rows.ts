/**
 * Keeps what was revoked from coming back with a backup of etcd. This peer remembers a digest of each version of an access row
 * that it has seen changed or deleted. If a restored etcd has such a version, this peer's own is the later one. Any other version may
 * be from after the restore, so a peer that returns late with an old mirror leaves it alone.
 */
import { createHash } from 'node:crypto'
import type { RowMachine } from '../../state/state-machine.ts'
import { isSameBytes, key, keyText } from '../../state/store/keys.ts'
import type { Store, WriteOp } from '../../state/store/store.ts'
import type { Keys } from './keys.ts'
import type { WatchEvent } from './messages.ts'
import type { GuardedWrite } from './restore-missing.ts'

export interface SupersededRowsParts {
  readonly store: Pick<Store, 'get'>
  readonly machine: Pick<RowMachine, 'isAccessRow' | 'accessRows'>
  readonly keys: Keys
}

/** A row with its key in etcd. */
type Version = Pick<WatchEvent, 'key' | 'value'>

const digestsKey = key('p/superseded')
const digestBytes = 16
/** The oldest are forgotten first. */
const digestsMax = 20_000

export class SupersededRows {
  readonly #parts: SupersededRowsParts

  constructor(parts: SupersededRowsParts) {
    this.#parts = parts
  }

  /** The events that concern access rows. */
  select(events: readonly WatchEvent[]): readonly WatchEvent[] {
    const { keys, machine } = this.#parts
    return events.filter(event => {
      const name = keys.nameOf(event.key)
      return name.type === 'row' && machine.isAccessRow(name.row)
    })
  }

  /** What to store with selected events of the watch. Call it before the mirror has them. */
  async writesForEvents(events: readonly WatchEvent[]): Promise<readonly WriteOp[]> {
    if (events.length === 0) return []
    const own = await this.#own()
    const superseded: Version[] = []
    for (const event of events) {
      const before = own.get(keyText(event.key))
      if (before !== undefined) superseded.push(before)
      if (event.isDeletion) own.delete(keyText(event.key))
      else own.set(keyText(event.key), event)
    }
    return this.#writesFor(superseded)
  }

  /** The same for the selected rows of a whole listing. */
  async writesForListing(listed: readonly WatchEvent[]): Promise<readonly WriteOp[]> {
    const own = await this.#own()
    for (const row of listed) if (hasVersion(own, row)) own.delete(keyText(row.key))
    return this.#writesFor([...own.values()])
  }

  /** The writes that bring the selected rows of a restored etcd to this peer's versions. @param index of the mirror */
  async repairsOf(listed: readonly WatchEvent[], index: number): Promise<readonly GuardedWrite[]> {
    const [own, digests] = [await this.#own(), await this.#digests()]
    // A row from a revision that this peer never reached was written after the restore, even if it has an earlier value again.
    const outdated = listed.filter(row => row.changedAt <= index && !hasVersion(own, row) && digests.includes(digestOf(row)))
    return outdated.map(({ key, changedAt }) => {
      const value = own.get(keyText(key))?.value
      return value === undefined ? { type: 'delete', key, changedAt } : { type: 'put', key, value, changedAt }
    })
  }

  async #own(): Promise<Map<string, Version>> {
    const { keys, machine } = this.#parts
    const versions = (await machine.accessRows()).map(({ key, value }) => ({ key: keys.row(key), value }))
    return new Map(versions.map(version => [keyText(version.key), version]))
  }

  async #writesFor(superseded: readonly Version[]): Promise<readonly WriteOp[]> {
    if (superseded.length === 0) return []
    const value = Buffer.concat([await this.#digests(), ...superseded.map(digestOf)]).subarray(-digestsMax * digestBytes)
    return [{ type: 'put', key: digestsKey, value }]
  }

  async #digests(): Promise<Buffer> {
    return Buffer.from((await this.#parts.store.get(digestsKey)) ?? [])
  }
}

function hasVersion(versions: ReadonlyMap<string, Version>, { key, value }: Version): boolean {
  const found = versions.get(keyText(key))
  return found !== undefined && isSameBytes(found.value, value)
}

function digestOf({ key, value }: Version): Buffer {
  return createHash('sha256').update(key).update(value).digest().subarray(0, digestBytes)
}
