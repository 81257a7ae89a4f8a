/** The cluster's names as the gateway sees them: without keys, and without what the public must not learn. */
import type { NameValue, OwnName } from '../../../src/api/gateway-hosts.ts'
import { tryParse } from '../../../src/errors.ts'
import { parsePath } from '../../../src/text/ipfs-path.ts'
import { ownRecord, recordTtlMs } from '../ipns/ipns-record.ts'
import { tryIpnsName } from '../ipns/keys.ts'
import type { AgreedName, NameView } from './name-table.ts'

interface OwnNamesParts {
  readonly names: () => Pick<NameView, 'byId' | 'byDomain' | 'byLabel'>
  /** Whether a label lies under the prefix of a customer. */
  readonly isOfCustomer: (label: string) => boolean
}

export class OwnNames {
  readonly #parts: OwnNamesParts
  /** Views can be cached by the identity of the row, because a change replaces the whole row. */
  readonly #views = new WeakMap<AgreedName, OwnName | undefined>()

  constructor(parts: OwnNamesParts) {
    this.#parts = parts
  }

  /** See `ContentApi.ownName`. */
  find(text: string): OwnName | undefined {
    const name = this.#rowOf(text)
    return name && this.#views.getOrInsertComputed(name, viewOf)
  }

  #rowOf(text: string): AgreedName | undefined {
    const names = this.#parts.names()
    // A text with a dot is never looked up as a label, or anybody who may create names could take over a domain.
    if (text.includes('.')) return names.byDomain(text.toLowerCase())
    const id = tryIpnsName(text)
    if (id !== undefined) return names.byId(id)
    const name = names.byLabel(text)
    return name && !this.#parts.isOfCustomer(name.label) ? name : undefined
  }
}

function viewOf(name: AgreedName): OwnName | undefined {
  const versions = name.versions.map(({ number, cid, path }) => ({ number, root: cid, path: path.split('/').filter(Boolean) }))
  const current = versions.find(({ number }) => number === name.current)
  const record = name.record === null ? undefined : { bytes: name.record.bytes, ttlMs: name.ttlMs ?? recordTtlMs }
  const published = record && current?.path.length ? recordValueOf(record.bytes) : undefined
  return current && { current, versions, lastNumber: name.lastNumber, record, published }
}

function recordValueOf(record: Uint8Array): NameValue | undefined {
  const value = tryParse(() => parsePath(ownRecord(record).value))
  return value?.namespace === 'ipfs' ? { root: value.root, path: value.segments } : undefined
}
