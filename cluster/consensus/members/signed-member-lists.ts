/**
 * Member lists, each signed by the peers that have it in their logs. They prove the current members to a peer that was offline, even if it
 * knows none of them: it verifies a chain of lists, in which at least half of the voters of one list must have signed the next.
 */

import { hash } from 'node:crypto'
import { encode } from 'cborg'
import { z } from 'zod'
import { invalid } from '../../../src/errors.ts'
import { bytes, endpoint, pairs, tuple, uint } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'
import { sorted } from '../../raft/membership.ts'
import { majority, voters } from '../../raft/quorum.ts'
import type { IndexedConfiguration, NodeId } from '../../raft/types.ts'
import { numberKey, prefixRange } from '../../state/store/keys.ts'
import { seal, unseal } from '../../state/store/seal.ts'
import type { Rows, WriteOp } from '../../state/store/store.ts'
import { configurationBytes, encodeConfiguration } from '../codec.ts'

/** A member list with its log index, and the signatures that confirm both. */
export interface SignedList extends IndexedConfiguration {
  readonly signatures: ReadonlyMap<NodeId, Uint8Array>
}

/** Which signed lists a peer wants from another one. */
export interface SignatureRequest {
  /** Only lists after this index. */
  readonly beyond: number
  /** The signatures that the caller has, by the name of a list: a 1 or a 0 for each member, in the order of ids. */
  readonly known: ReadonlyMap<string, string>
}

interface NamedList extends IndexedConfiguration {
  readonly name: string
  /** The bytes that are signed. */
  readonly statement: Uint8Array
  readonly signatures: Map<NodeId, Uint8Array>
}

const prefix = 'v/'
/** Lists that are kept. There is one for each change of the voters, and replacing a machine causes two. */
const listsMax = 256
/** Approximate limit of one response. */
const answerBytesMax = 1 << 20
/** Bytes of the digest that names a list. */
const nameBytes = 12

const signedList = tuple({ index: uint, configuration: configurationBytes, signatures: pairs(z.string().max(128), bytes, 4_096) })
/** The cluster id, and the list. */
const row = z.tuple([z.string(), signedList])

export const signaturesEndpoint = endpoint('consensus/vouchers', {
  request: tuple({ beyond: z.int().min(-1), known: pairs(z.string().max(64), z.string().max(4_096), listsMax) }),
  response: z.array(signedList).max(listsMax),
  timeoutMs: 3_000,
  isOpen: true
})

export class SignedMemberLists {
  readonly #self: NodeId
  readonly #signatures: Rpc['signatures']
  readonly #stored = new Map<string, NamedList>()
  /** The last list that each member has sent over an authenticated connection. It counts like a signature, which old versions lack. */
  readonly #sent = new Map<NodeId, NamedList>()
  /** Signatures of other peers that were verified. */
  readonly #verified = new WeakSet<Uint8Array>()
  #clusterId = ''

  constructor({ self, signatures }: Pick<Rpc, 'self' | 'signatures'>) {
    this.#self = self
    this.#signatures = signatures
  }

  /** @throws Error for a damaged row */
  async load(store: Rows, clusterId: string): Promise<void> {
    this.#clusterId = clusterId
    for await (const [, value] of store.rows(prefixRange(prefix))) {
      const [of, { signatures, ...indexed }] = row.parse(unseal(value))
      // The folder had another cluster before it was recovered.
      if (of !== clusterId) continue
      const list = this.#withName(indexed)
      this.#stored.set(list.name, { ...list, signatures: new Map(signatures) })
    }
  }

  /** Signs lists that are on disk in this peer's log. @returns rows to write; if a crash loses them, the next start signs again */
  sign(lists: readonly IndexedConfiguration[]): WriteOp[] {
    const changed: NamedList[] = []
    for (const indexed of lists) {
      const list = this.#store(indexed)
      if (list.signatures.has(this.#self)) continue
      list.signatures.set(this.#self, this.#signatures.sign(list.statement))
      changed.push(list)
    }
    return this.#rowWrites(changed)
  }

  /**
   * Adds the lists and signatures of another member.
   *
   * @returns rows to write, and whether anything was new
   * @throws ClusterError `invalid` for a wrong signature
   */
  add(lists: readonly SignedList[]): { readonly writes: readonly WriteOp[]; readonly isNew: boolean } {
    const changed = new Set<NamedList>()
    for (const { signatures, ...indexed } of lists) {
      const members = new Set(indexed.configuration.members.map(({ id }) => id))
      const { name, statement } = this.#withName(indexed)
      const fresh = [...signatures].filter(([id]) => members.has(id) && !this.#stored.get(name)?.signatures.has(id))
      if (!fresh.every(([id, signature]) => this.#signatures.isBy(id, statement, signature)))
        throw invalid(`a list of members as of entry ${indexed.index} has a wrong signature`)
      if (fresh.length === 0) continue
      const list = this.#store(indexed)
      for (const [id, signature] of fresh) list.signatures.set(id, signature)
      changed.add(list)
    }
    const writes = this.#rowWrites([...changed])
    return { writes, isNew: writes.some(({ type }) => type === 'put') }
  }

  /** `peer` says that this list is committed. */
  noteCommitted(peer: NodeId, indexed: IndexedConfiguration): void {
    this.#sent.set(peer, this.#withName(indexed))
  }

  /** The last list that `peer` has called committed. */
  committedBy(peer: NodeId): IndexedConfiguration | undefined {
    return this.#sent.get(peer)
  }

  /** Whether the signature of `peer` for this list is missing here. */
  lacks(peer: NodeId, indexed: IndexedConfiguration): boolean {
    return this.#stored.get(this.#withName(indexed).name)?.signatures.has(peer) !== true
  }

  /** Whether `peer` is a voter of a stored list that lacks its signature. */
  awaits(peer: NodeId): boolean {
    return this.#stored.values().some(({ configuration, signatures }) => !signatures.has(peer) && voters(configuration).includes(peer))
  }

  has(indexed: IndexedConfiguration): boolean {
    return this.#stored.has(this.#withName(indexed).name)
  }

  /** A request for everything that this peer does not have. */
  get request(): SignatureRequest {
    return { beyond: -1, known: new Map([...this.#stored.values()].map(list => [list.name, signersOf(list)])) }
  }

  /** The requested lists in log order, as many as fit into one response. */
  answer({ beyond, known }: SignatureRequest): readonly SignedList[] {
    const wanted = this.#ordered().filter(list => {
      const theirs = known.get(list.name) ?? ''
      return list.index > beyond && [...signersOf(list)].some((sign, position) => sign === '1' && theirs[position] !== '1')
    })
    let bytes = 0
    return wanted.filter(({ statement, signatures }, position) => {
      for (const signature of signatures.values()) bytes += 64 + signature.length
      bytes += statement.length
      return position === 0 || bytes <= answerBytesMax
    })
  }

  /**
   * The latest list that can be proven to a peer that trusts `bases`; `undefined` if there is none.
   *
   * @param options.beyond only a list after this index counts
   * @param options.more lists that may come from a peer that is not a member: only valid signatures count
   */
  proven(
    bases: readonly IndexedConfiguration[],
    { beyond, more = [] }: { readonly beyond: number; readonly more?: readonly SignedList[] }
  ): IndexedConfiguration | undefined {
    const lists = this.#ordered([...this.#sent.values(), ...more.map(list => this.#withName(list, list.signatures))])
    // All paths are tried: a signed list may have been replaced by a new leader, and is then a dead end.
    const reached = [...bases]
    for (const list of lists) if (reached.some(before => before.index < list.index && this.#isCommitted(list, before))) reached.push(list)
    return reached.slice(bases.length).findLast(({ index }) => index > beyond)
  }

  /**
   * Whether `list` was committed, judged by the voters of an earlier list. At least half of those must have signed or
   * sent it. More cannot be required: if one vote changed, a majority of the new voters may contain no more of the old ones. In addition,
   * a majority of its own voters must have it, or one of the old voters must have sent it, because only committed lists are sent.
   * This peer's own signature counts too: after its disk was rolled back, the others may have no second one to show.
   */
  #isCommitted(list: NamedList, before: IndexedConfiguration): boolean {
    const known = voters(before.configuration)
    const hasSent = (id: NodeId) => this.#sent.get(id)?.name === list.name
    const has = (id: NodeId) => hasSent(id) || this.#isSigned(list, id)
    if (known.filter(has).length < known.length / 2) return false
    const own = voters(list.configuration)
    return known.some(hasSent) || own.filter(has).length >= majority(own.length)
  }

  #isSigned({ name, statement, signatures }: NamedList, id: NodeId): boolean {
    if (this.#stored.get(name)?.signatures.has(id)) return true
    const signature = signatures.get(id)
    if (signature === undefined) return false
    // Each signature is verified once. Invalid ones are removed.
    const isValid = this.#verified.has(signature) || this.#signatures.isBy(id, statement, signature)
    if (isValid) this.#verified.add(signature)
    else signatures.delete(id)
    return isValid
  }

  #ordered(more: readonly NamedList[] = []): readonly NamedList[] {
    return [...this.#stored.values(), ...more].toSorted((a, b) => a.index - b.index)
  }

  #store(indexed: IndexedConfiguration): NamedList {
    const list = this.#withName(indexed)
    return this.#stored.getOrInsert(list.name, list)
  }

  #withName({ index, configuration }: IndexedConfiguration, signatures: ReadonlyMap<NodeId, Uint8Array> = new Map()): NamedList {
    const members = sorted(configuration)
    const statement = encode(['flotilla members', this.#clusterId, index, encodeConfiguration(members)])
    const name = hash('sha256', statement, 'base64url').slice(0, (nameBytes * 4) / 3)
    return { index, configuration: members, name, statement, signatures: new Map(signatures) }
  }

  #rowWrites(changed: readonly NamedList[]): WriteOp[] {
    if (changed.length === 0) return []
    const obsolete = this.#obsolete()
    for (const { name } of obsolete) this.#stored.delete(name)
    const kept = changed.filter(({ name }) => this.#stored.has(name))
    return [
      ...kept.map(list => ({ type: 'put' as const, key: rowOf(list), value: seal(row.encode([this.#clusterId, list])) })),
      ...obsolete.map(list => ({ type: 'delete' as const, key: rowOf(list) }))
    ]
  }

  /** Lists that can be deleted: those that prove no more than a later one with the same voters, and the oldest above the limit. */
  #obsolete(): readonly NamedList[] {
    const latest = new Map<string, NamedList>()
    const obsolete: NamedList[] = []
    const needed: NamedList[] = []
    for (const list of this.#ordered().toReversed()) {
      const ids = voters(list.configuration)
      const later = latest.get(ids.join())
      if (later !== undefined && [...list.signatures.keys()].every(id => later.signatures.has(id))) obsolete.push(list)
      else {
        latest.set(ids.join(), list)
        needed.push(list)
      }
    }
    return [...obsolete, ...needed.slice(listsMax)]
  }
}

function signersOf({ configuration, signatures }: NamedList): string {
  return configuration.members.map(({ id }) => (signatures.has(id) ? '1' : '0')).join('')
}

function rowOf({ index, name }: NamedList): Uint8Array {
  return numberKey(prefix, index, Buffer.from(name, 'base64url'))
}
