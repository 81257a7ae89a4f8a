/** Finds the copies that contain a block, in the indexes of all members. Their pages are in the same order, so they are merged, not collected. */

import { z } from 'zod'
import { nextBackoff } from '../../../src/runtime/backoff.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { cidBytes, versionsOf } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import type { KnownPeer } from '../../copies/enough-copies.ts'
import { binaryCid, bytes, endpoint, tuple } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { Pinset } from '../../state/pinset.ts'
import { keyText } from '../../state/store/keys.ts'
import type { LocalBlockIndex } from './block-index.ts'
import { indexStatusShape, type SearchedMember, type SearchItem } from './index-api.ts'
import { blockOf, rootIdOf } from './index-rows.ts'

export interface ClusterSearchParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly index: Pick<LocalBlockIndex, 'lease' | 'status' | 'lagMs' | 'read'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly members: () => readonly KnownPeer[]
  readonly clock: Clock
}

/** Both calls make the member build its index, and keep it for a while. */
const indexProgress = endpoint('content/progress', {
  request: z.null(),
  response: tuple({ status: indexStatusShape, lagMs: z.number().nullable() }),
  timeoutMs: 5_000
})

/** The response is `null` if the index is not open. */
const copiesPage = endpoint('content/copies', {
  request: tuple({ cid: binaryCid, after: bytes.nullable() }),
  response: tuple({ roots: z.array(binaryCid), next: bytes.nullable() }).nullable(),
  timeoutMs: 10_000
})

/** Where the search is in the index of one member. */
interface Cursor {
  member: SearchedMember
  /** The rest of its last page, in reverse order. */
  roots: { readonly id: string; readonly cid: Cid }[]
  /** `undefined` after the last page. */
  after: Uint8Array | null | undefined
}

const firstPauseMs = 50
const progressMs = 1_000

export class ClusterSearch {
  readonly #parts: ClusterSearchParts
  readonly #pageRoots: number

  /** @param settings.pageRoots for tests */
  constructor(parts: ClusterSearchParts, { pageRoots = 500 }: { readonly pageRoots?: number } = {}) {
    this.#parts = parts
    this.#pageRoots = pageRoots
  }

  start(): void {
    const { rpc, index } = this.#parts
    indexProgress.serve(rpc, () => {
      index.lease()
      // The lease has just made the index needed.
      return { status: index.status as NonNullable<typeof index.status>, lagMs: index.lagMs }
    })
    copiesPage.serve(rpc, async ({ cid, after }) => {
      index.lease()
      return (await index.read(rows => rows.page(blockOf(cidBytes(cid)).multihash, after, this.#pageRoots))) ?? null
    })
  }

  /**
   * Finds the copies that contain the multihash of `cid`, each root once. The members begin to build their indexes if nothing else needs
   * them, and keep them for an hour. Until these are current, or for `waitMs`, it yields `progress` every second. Then come the roots, and
   * one `end`.
   *
   * A root need not be pinned: the trash may hold it. A pin that no member has fetched yet is found only if `cid` is its root.
   */
  async *search(cid: Cid, { waitMs = Number.POSITIVE_INFINITY, signal }: { waitMs?: number } & Abortable = {}): AsyncIterable<SearchItem> {
    const { pinset, clock } = this.#parts
    const startMs = clock.monotonicMs()
    let members = await this.#progress(0, { signal })
    for (let pauseMs = firstPauseMs; members.some(isBuilding); pauseMs = nextBackoff(pauseMs, progressMs)) {
      const leftMs = startMs + waitMs - clock.monotonicMs()
      if (leftMs <= 0) break
      yield { kind: 'progress', members }
      await clock.sleep(Math.min(pauseMs, leftMs), { signal })
      members = await this.#progress(clock.monotonicMs() - startMs, { signal })
    }
    const cursors = members.map((member): Cursor => ({ member, roots: [], after: member.state === 'answered' ? null : undefined }))
    const unlisted = new Set(versionsOf(cid))
    for await (const item of this.#merge(cid, cursors, { signal })) {
      unlisted.delete(item.cid)
      yield item
    }
    for (const root of unlisted) if (await pinset.get(root)) yield { kind: 'root', cid: root, peers: [] }
    members = cursors.map(({ member }) => member)
    yield { kind: 'end', isComplete: members.every(isFullyIndexed), members }
  }

  /** @param elapsedMs since the search began. An index counts as current if it lacks only copies that came later */
  #progress(elapsedMs: number, { signal }: Abortable): Promise<SearchedMember[]> {
    const { rpc, members } = this.#parts
    const asked = members().map(async ({ id: peer, name, isAlive }): Promise<SearchedMember> => {
      if (!isAlive) return { peer, name, state: 'unreachable' }
      const answer = await indexProgress.callOr(rpc, peer, null, { signal, fallback: () => undefined })
      if (answer === undefined) return { peer, name, state: 'unreachable' }
      return { peer, name, state: 'answered', index: { ...answer.status, isCurrent: answer.lagMs !== null && answer.lagMs <= elapsedMs } }
    })
    return Promise.all(asked)
  }

  async *#merge(cid: Cid, cursors: readonly Cursor[], options: Abortable): AsyncIterable<Extract<SearchItem, { kind: 'root' }>> {
    for (;;) {
      const empty = cursors.filter(({ roots, after }) => roots.length === 0 && after !== undefined)
      if (empty.length > 0) {
        await Promise.all(empty.map(cursor => this.#advance(cid, cursor, options)))
        continue
      }
      const heads = cursors.flatMap(({ roots }) => roots.at(-1) ?? [])
      if (heads.length === 0) return
      const first = heads.reduce((least, head) => (head.id < least.id ? head : least))
      const having = cursors.filter(({ roots }) => roots.at(-1)?.id === first.id)
      for (const { roots } of having) roots.pop()
      yield { kind: 'root', cid: first.cid, peers: having.map(({ member }) => member.peer) }
    }
  }

  async #advance(cid: Cid, cursor: Cursor, { signal }: Abortable): Promise<void> {
    const { member, after = null } = cursor
    signal?.throwIfAborted()
    const page = await copiesPage.callOr(this.#parts.rpc, member.peer, { cid, after }, { signal, fallback: () => undefined })
    cursor.roots = page?.roots.map(root => ({ id: keyText(rootIdOf(root)), cid: root })).reverse() ?? []
    cursor.after = page?.next ?? undefined
    if (page === undefined) cursor.member = { peer: member.peer, name: member.name, state: 'unreachable' }
    else if (page === null && member.state === 'answered') cursor.member = { ...member, index: { ...member.index, isCurrent: false } }
  }
}

/** A member that is stuck is not waited for. */
function isBuilding(member: SearchedMember): boolean {
  return member.state === 'answered' && !member.index.isCurrent && member.index.error === ''
}

function isFullyIndexed(member: SearchedMember): boolean {
  return member.state === 'answered' && member.index.isCurrent && member.index.failed + member.index.damaged === 0
}
