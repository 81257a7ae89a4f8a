/**
 * Signed lists of members. Each has the signatures of peers that have it in their logs. They prove the present members to a peer that was
 * away, even if it knows none of them: it goes from one list to the next, and at least half of the voters of one list must have signed
 * the next.
 */
import { createHash } from 'node:crypto'
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { ClusterError, messageOf } from '../../../src/errors.ts'
import type { Rpc } from '../../net/rpc.ts'
import { type Placed, sorted } from '../../raft/membership.ts'
import { majority, voters } from '../../raft/quorum.ts'
import type { NodeId } from '../../raft/types.ts'
import { numberKey, prefixRange } from '../../state/keys.ts'
import type { Rows, WriteOp } from '../../state/store.ts'
import { seal, unseal } from '../bytes.ts'
import { decodeConfiguration, encodeConfiguration } from '../codec.ts'

/** A list of members with its place in the log, and the signatures that confirm both. */
export interface Voucher extends Placed {
  readonly signatures: ReadonlyMap<NodeId, Uint8Array>
}

/** Which vouchers a peer wants from another one. */
export interface Question {
  /** Only lists behind this entry. */
  readonly beyond: number
  /** The signatures that the asking peer has, by the name of a list: a 1 or a 0 for each member, in the order of ids. */
  readonly known: ReadonlyMap<string, string>
}

interface Kept extends Placed {
  readonly name: string
  /** The bytes that are signed. */
  readonly statement: Uint8Array
  readonly signatures: Map<NodeId, Uint8Array>
}

const prefix = 'v/'
/** Lists that are kept. There is one for each change of the voters, and replacing a machine causes two. */
const listsMax = 256
/** Approximate limit of one answer. */
const answerBytesMax = 1 << 20
/** Bytes of the digest that names a list. */
const nameBytes = 12

const bytes = z.custom<Uint8Array>(value => value instanceof Uint8Array)
const index = z.int().nonnegative()
const voucherShape = z.tuple([index, bytes, z.array(z.tuple([z.string().max(128), bytes])).max(4_096)])
const rowShape = z.tuple([z.string(), voucherShape])
const vouchersShape = z.array(voucherShape).max(listsMax)
const questionShape = z.tuple([z.int().min(-1), z.array(z.tuple([z.string().max(64), z.string().max(4_096)])).max(listsMax)])

export class SignedMemberLists {
  readonly #self: NodeId
  readonly #signatures: Rpc['signatures']
  readonly #kept = new Map<string, Kept>()
  /** The last list that each member has sent, over a connection that proves its id. Earlier versions do not sign, so this has to do. */
  readonly #sent = new Map<NodeId, Kept>()
  /** Signatures of others that were found to be right. */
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
      const [of, shape] = rowShape.parse(unseal(value))
      // The folder had another cluster before it was recovered.
      if (of !== clusterId) continue
      const { signatures, ...placed } = fromShape(shape)
      const list = this.#named(placed)
      this.#kept.set(list.name, { ...list, signatures: new Map(signatures) })
    }
  }

  /**
   * Signs lists that are on disk in this peer's log. @returns rows to write; if a crash loses them, the lists are signed again at the
   * start
   */
  sign(lists: readonly Placed[]): WriteOp[] {
    const changed: Kept[] = []
    for (const placed of lists) {
      const list = this.#keep(placed)
      if (list.signatures.has(this.#self)) continue
      list.signatures.set(this.#self, this.#signatures.sign(list.statement))
      changed.push(list)
    }
    return this.#written(changed)
  }

  /**
   * Adds the lists and signatures of another member.
   *
   * @returns rows to write, and whether anything was new
   * @throws ClusterError `invalid` for a wrong signature
   */
  add(vouchers: readonly Voucher[]): { readonly writes: readonly WriteOp[]; readonly isNew: boolean } {
    const changed = new Set<Kept>()
    for (const { signatures, ...placed } of vouchers) {
      const members = new Set(placed.configuration.members.map(({ id }) => id))
      const { name, statement } = this.#named(placed)
      const fresh = [...signatures].filter(([id]) => members.has(id) && !this.#kept.get(name)?.signatures.has(id))
      if (!fresh.every(([id, signature]) => this.#signatures.isBy(id, statement, signature)))
        throw new ClusterError({ code: 'invalid' }, `a list of members as of entry ${placed.index} has a wrong signature`)
      if (fresh.length === 0) continue
      const list = this.#keep(placed)
      for (const [id, signature] of fresh) list.signatures.set(id, signature)
      changed.add(list)
    }
    const writes = this.#written([...changed])
    return { writes, isNew: writes.some(({ type }) => type === 'put') }
  }

  /** `peer` says that this list is committed. */
  hear(peer: NodeId, placed: Placed): void {
    this.#sent.set(peer, this.#named(placed))
  }

  /** Whether the signature of `peer` under this list is missing here. */
  lacks(peer: NodeId, placed: Placed): boolean {
    return this.#kept.get(this.#named(placed).name)?.signatures.has(peer) !== true
  }

  /** Asks for everything that this peer does not have. */
  get question(): Question {
    return { beyond: -1, known: new Map([...this.#kept.values()].map(list => [list.name, signersOf(list)])) }
  }

  /** The lists asked for, in the order of the log, as many as fit into one answer. */
  answer({ beyond, known }: Question): readonly Voucher[] {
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
   * The latest list that can be proven to a peer that believes `bases`; `undefined` if there is none.
   *
   * @param options.beyond only a list behind this entry counts
   * @param options.more vouchers that may come from a peer that is no member: only right signatures count
   */
  proven(
    bases: readonly Placed[],
    { beyond, more = [] }: { readonly beyond: number; readonly more?: readonly Voucher[] }
  ): Placed | undefined {
    const lists = this.#ordered([...this.#sent.values(), ...more.map(voucher => this.#named(voucher, voucher.signatures))])
    // All paths are tried: a list may be signed and then replaced by a new leader, and none follows from it.
    const reached = [...bases]
    for (const list of lists) if (reached.some(before => before.index < list.index && this.#isAgreed(list, before))) reached.push(list)
    const last = reached.reduce((furthest, list) => (list.index > furthest.index ? list : furthest))
    return last.index > beyond ? last : undefined
  }

  /**
   * Whether `list` was committed, judged by the voters of an earlier list. At least half of those, without this peer, must have signed or
   * sent it. More cannot be required: if one vote changed, a majority of the new voters may contain no more of the old ones. In addition,
   * a majority of its own voters must have it, or one of the old voters must have sent it, because only committed lists are sent.
   */
  #isAgreed(list: Kept, before: Placed): boolean {
    const known = voters(before.configuration)
    const others = known.filter(id => id !== this.#self)
    const hasSent = (id: NodeId) => this.#sent.get(id)?.name === list.name
    const has = (id: NodeId) => hasSent(id) || this.#isSigned(list, id)
    if (others.filter(has).length < known.length / 2) return false
    const own = voters(list.configuration)
    return others.some(hasSent) || own.filter(has).length >= majority(own.length)
  }

  #isSigned({ name, statement, signatures }: Kept, id: NodeId): boolean {
    if (this.#kept.get(name)?.signatures.has(id)) return true
    const signature = signatures.get(id)
    if (signature === undefined) return false
    // Each signature is checked once. Wrong ones are removed.
    const isRight = this.#verified.has(signature) || this.#signatures.isBy(id, statement, signature)
    if (isRight) this.#verified.add(signature)
    else signatures.delete(id)
    return isRight
  }

  #ordered(more: readonly Kept[] = []): readonly Kept[] {
    return [...this.#kept.values(), ...more].toSorted((a, b) => a.index - b.index)
  }

  #keep(placed: Placed): Kept {
    const list = this.#named(placed)
    const known = this.#kept.get(list.name)
    if (known === undefined) this.#kept.set(list.name, list)
    return known ?? list
  }

  #named({ index, configuration }: Placed, signatures: ReadonlyMap<NodeId, Uint8Array> = new Map()): Kept {
    const members = sorted(configuration)
    const statement = encode(['flotilla members', this.#clusterId, index, encodeConfiguration(members)])
    const name = createHash('sha256')
      .update(statement)
      .digest('base64url')
      .slice(0, (nameBytes * 4) / 3)
    return { index, configuration: members, name, statement, signatures: new Map(signatures) }
  }

  #written(changed: readonly Kept[]): WriteOp[] {
    if (changed.length === 0) return []
    const needless = this.#needless()
    for (const { name } of needless) this.#kept.delete(name)
    const kept = changed.filter(({ name }) => this.#kept.has(name))
    return [
      ...kept.map(list => ({ type: 'put' as const, key: rowOf(list), value: seal([this.#clusterId, toShape(list)]) })),
      ...needless.map(list => ({ type: 'delete' as const, key: rowOf(list) }))
    ]
  }

  /** Lists that can go: those that prove no more than a later one with the same voters, and the oldest above the limit. */
  #needless(): readonly Kept[] {
    const latest = new Map<string, Kept>()
    const needless: Kept[] = []
    const needed: Kept[] = []
    for (const list of this.#ordered().toReversed()) {
      const ids = voters(list.configuration)
      const later = latest.get(ids.join())
      if (later !== undefined && [...list.signatures.keys()].every(id => later.signatures.has(id))) needless.push(list)
      else {
        latest.set(ids.join(), list)
        needed.push(list)
      }
    }
    return [...needless, ...needed.slice(listsMax)]
  }
}

export function encodeVouchers(vouchers: readonly Voucher[]): Uint8Array {
  return encode(vouchers.map(toShape))
}

/** @throws ClusterError `invalid` */
export function decodeVouchers(payload: Uint8Array): readonly Voucher[] {
  return orInvalid(() => vouchersShape.parse(decode(payload)).map(fromShape))
}

export function encodeQuestion({ beyond, known }: Question): Uint8Array {
  return encode([beyond, [...known]])
}

/** @throws ClusterError `invalid` */
export function decodeQuestion(payload: Uint8Array): Question {
  return orInvalid(() => {
    const [beyond, known] = questionShape.parse(decode(payload))
    return { beyond, known: new Map(known) }
  })
}

function signersOf({ configuration, signatures }: Kept): string {
  return configuration.members.map(({ id }) => (signatures.has(id) ? '1' : '0')).join('')
}

function rowOf({ index, name }: Kept): Uint8Array {
  return numberKey(prefix, index, Buffer.from(name, 'base64url'))
}

function toShape({ index, configuration, signatures }: Voucher): z.infer<typeof voucherShape> {
  return [index, encodeConfiguration(configuration), [...signatures]]
}

function fromShape([index, configuration, signatures]: z.infer<typeof voucherShape>): Voucher {
  return { index, configuration: decodeConfiguration(configuration), signatures: new Map(signatures) }
}

function orInvalid<T>(work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw new ClusterError({ code: 'invalid' }, `not what proves who the members are: ${messageOf(error)}`, { cause: error })
  }
}
