/** Reads owed content back, and describes each loss. It reads only offline at the Kubos, so it moves no block and the peers do not notice. */
import * as dagPb from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { blockOf } from '../support/dags.ts'
import { type Member, readCollections } from './cluster.ts'
import { bytesOf, type Content } from './contents.ts'
import type { Debt, Ledger } from './ledger.ts'

export interface Loss {
  readonly reason: Debt['reason']
  /** Several lines, with the history of the content. */
  readonly text: string
}

/** A block that is being moved can be missed at both ends, but hardly this often. */
const attemptsMax = 3
const collectionLinesMax = 40

export class Auditor {
  readonly losses: Loss[] = []
  reads = 0
  readonly #members: readonly Member[]
  readonly #ledger: Ledger
  readonly #say: (text: string) => void
  readonly #stampOf: (at: number) => string

  constructor(parts: { members: readonly Member[]; ledger: Ledger; say: (text: string) => void; stampOf: (at: number) => string }) {
    this.#members = parts.members
    this.#ledger = parts.ledger
    this.#say = parts.say
    this.#stampOf = parts.stampOf
  }

  /** A debt that cannot be read is reported, and ended. */
  async check(debt: Debt | undefined): Promise<void> {
    if (debt === undefined) return
    this.reads++
    const beganAt = Date.now()
    const members = this.#membersOf(debt)
    const found = debt.place?.path === undefined ? undefined : await cidAt(debt.place.member, debt.place.path)
    if (found !== undefined && found !== debt.root.cid)
      return this.report(debt, debt.root, `its path leads to ${found ?? 'nothing'}`, beganAt)
    for (const part of debt.parts) {
      const damage = await damageOf(part, members)
      if (damage !== undefined) return this.report(debt, part, damage, beganAt)
    }
  }

  /** @param readAt when the reading began. A Kubo that was stopped since then may have the content */
  report(debt: Debt, part: Content, damage: string, readAt: number): void {
    if (this.#membersOf(debt).some(({ kuboUpSince }) => kuboUpSince > readAt)) return
    const ledger = this.#ledger
    const account = ledger.of(part)
    ledger.expire()
    // A running call may have pinned it, and have been rolled back since.
    if (!ledger.debts.has(debt) || (debt.reason === 'stored without a pin' && account.pinners > 0)) return
    const where = debt.place ? ` of ${debt.place.member.name}${debt.place.path ? ` at ${debt.place.path}` : ''}` : ''
    const title = `LOSS: ${debt.root.name} is ${debt.reason}${where}, but ${part.kind} ${part.name} (${part.cid}) is damaged: ${damage}`
    const text = [title, ...this.#historyOf(part, debt)].join('\n')
    this.losses.push({ reason: debt.reason, text })
    this.#say(text)
    // Other debts for the same blocks would repeat this loss.
    for (const other of debt.place ? [debt] : [...account.debts]) ledger.end(other)
  }

  #membersOf({ place }: Debt): Member[] {
    return place ? [place.member] : [...this.#members]
  }

  #historyOf(part: Content, debt: Debt): readonly string[] {
    const { history } = this.#ledger.of(part)
    const since = history[0]?.at ?? 0
    const collections = this.#membersOf(debt).flatMap(member =>
      readCollections(member)
        .filter(({ endedAt, blocks }) => endedAt >= since && blocks > 0)
        .map(({ endedAt, tookMs, blocks }) => ({ at: endedAt, text: `(${member.name} has collected ${blocks} blocks in ${tookMs} ms)` }))
    )
    return [...history, ...collections.slice(-collectionLinesMax)]
      .sort((one, other) => one.at - other.at)
      .map(({ at, text }) => `    ${this.#stampOf(at)} ${text}`)
  }
}

/**
 * What a path in the MFS of a member leads to. Its Kubo is asked directly, because the peer keeps what the proxy has shown.
 * @returns `null` if it leads nowhere, and `undefined` if MFS is busy, as with a fetch for another call
 */
export async function cidAt({ kubo }: Member, path: string): Promise<string | null | undefined> {
  const call = { method: 'POST', signal: AbortSignal.timeout(5_000) }
  const answer = await fetch(`${kubo.url}/api/v0/files/stat?arg=${path}&offline=true`, call)
    .then(response => response.json() as Promise<{ Hash?: string }>) // An error has no hash.
    .catch(() => undefined)
  return answer && (answer.Hash ?? null)
}

async function damageOf({ cid, kind, name, fileBytes }: Content, members: Member[]): Promise<string | undefined> {
  const chunks: Uint8Array[] = []
  for (const open = [CID.parse(cid)]; open.length > 0;) {
    const next = open.pop() as CID // The list is not empty.
    const bytes = await readBlock(next, members)
    if (bytes === undefined) return `${members.length === 1 ? 'that Kubo lacks' : 'no Kubo has'} the block ${next}`
    if (kind !== 'file') return undefined
    const node = next.code === dagPb.code ? dagPb.decode(bytes) : undefined
    chunks.push(node ? (UnixFS.unmarshal(node.Data ?? Buffer.of()).data ?? Buffer.of()) : bytes)
    open.push(...(node?.Links ?? []).map(({ Hash }) => CID.parse(String(Hash))).reverse())
  }
  return Buffer.concat(chunks).equals(bytesOf(name, fileBytes)) ? undefined : 'it has other bytes than were stored'
}

/** Moves the member that has the block to the front, because it is likely to have the next one. */
export async function readBlock(cid: CID, members: Member[], { attempts = attemptsMax } = {}): Promise<Uint8Array | undefined> {
  for (let attempt = 0; attempt < attempts; attempt++)
    for (const [at, { kubo }] of members.entries()) {
      const bytes = await fetch(`${kubo.url}/api/v0/block/get?arg=${cid}&offline=true`, { method: 'POST' })
        .then(answer => answer.bytes())
        .catch(() => undefined) // The Kubo is stopped.
      // The text of an error has another hash too.
      if (bytes === undefined || !CID.parse(blockOf(bytes, cid.code).cid).equals(cid.toV1())) continue
      members.unshift(...members.splice(at, 1))
      return bytes
    }
  return undefined
}
