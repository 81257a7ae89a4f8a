/**
 * The keys of a cluster in etcd, under `consensus.etcd.prefix`. Every peer watches those that begin with `state/`.
 *
 * | key | value |
 * |---|---|
 * | `state/cluster` | id of the cluster, and the format of all this |
 * | `state/head` | random bytes, new with each change of anything here, apart from deletions while etcd is full |
 * | `state/leader` | id of the leader; under its lease |
 * | `state/member/` id | name and addresses of a member; it has no lease, because an offline peer stays a member |
 * | `state/row/` row | a row of the agreed state, with a key of `cluster/state/store/keys.ts`: one for each pin |
 * | `state/spare/` number | nothing: one is deleted with each change while etcd is full, which stands for a new head |
 * | `slot/` process id, number | a counter of transactions; under the lease of that process |
 */
import type { PeerId } from '../../../src/types.ts'
import { prefixEnd } from './messages.ts'

export type Name =
  | { readonly type: 'cluster' | 'head' | 'leader' }
  | { readonly type: 'member'; readonly id: PeerId }
  | { readonly type: 'row'; readonly row: Uint8Array }
  | { readonly type: 'spare'; readonly number: number }

const spareDigits = 9

export class Keys {
  readonly #prefix: string
  /** What every peer watches. */
  readonly watched: { readonly key: Uint8Array; readonly end: Uint8Array }
  readonly cluster: Uint8Array
  readonly head: Uint8Array
  readonly leader: Uint8Array
  readonly #rows: Uint8Array
  readonly #watchedLength: number

  constructor(prefix: string) {
    this.#prefix = prefix
    const key = Buffer.from(`${prefix}state/`)
    this.watched = { key, end: prefixEnd(key) }
    this.#watchedLength = key.length
    this.cluster = Buffer.from(`${prefix}state/cluster`)
    this.head = Buffer.from(`${prefix}state/head`)
    this.leader = Buffer.from(`${prefix}state/leader`)
    this.#rows = Buffer.from(`${prefix}state/row/`)
  }

  member(id: PeerId): Uint8Array {
    return Buffer.from(`${this.#prefix}state/member/${id}`)
  }

  row(row: Uint8Array): Uint8Array {
    return Buffer.concat([this.#rows, row])
  }

  spare(number: number): Uint8Array {
    return Buffer.from(`${this.#prefix}state/spare/${String(number).padStart(spareDigits, '0')}`)
  }

  slot(origin: string, number: number): Uint8Array {
    return Buffer.from(`${this.#prefix}slot/${origin}/${number}`)
  }

  /** Parses a watched key. @throws Error for a key of a later version */
  nameOf(key: Uint8Array): Name {
    const rest = key.subarray(this.#watchedLength)
    const text = Buffer.from(rest.subarray(0, 200)).toString('latin1')
    if (text.startsWith('row/')) return { type: 'row', row: rest.subarray('row/'.length) }
    if (text === 'head' || text === 'leader' || text === 'cluster') return { type: text }
    if (text.startsWith('member/')) return { type: 'member', id: text.slice('member/'.length) as PeerId }
    if (text.startsWith('spare/')) return { type: 'spare', number: Number(text.slice('spare/'.length)) }
    throw new Error(
      `this version does not know the key ${JSON.stringify(`${this.#prefix}state/${text}`)} in etcd: upgrade this peer, or delete that key`
    )
  }
}
