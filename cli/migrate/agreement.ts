/**
 * How the machines of a migration agree on the last list of pins. Their daemons still run, but are closed to applications, so the old
 * system itself brings a peer that was behind up to date. No merge of exports could do that, because an export does not show unpins.
 *
 * In a round, each machine saves its list, and names its hash in a marker. A list has all changes that its own daemon has acknowledged, so
 * equal lists have those of all. The machine with the smallest id is the coordinator, which accepts the round or begins another.
 */
import { createHash, randomUUID } from 'node:crypto'
import { dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { exportBytes, exportLine } from '../../src/pin-files/lines.ts'
import { syncFolder, writeAtomically } from '../../src/runtime/files.ts'
import { counted } from '../../src/text/counted.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { noteWrapped, Progress } from '../output.ts'
import type { Journal, Participant } from './journal.ts'
import { isMarker, type Markers, markerOf } from './markers.ts'

/** The advice on lists that differ follows this many rounds, because the first ones differ while a peer catches up. */
const quietRounds = 10
const roundPauseMsMax = 10_000
/** A connection that is only being made again does not take this long. */
const goneMs = 5_000
/** Lets the coordinator's last change reach the others before its daemon stops, which saves them a longer wait. */
const lingerMs = 500

export class Agreement {
  readonly #markers: Markers
  readonly #journal: Journal
  readonly #peers: readonly Participant[]
  readonly #coordinator: Participant

  /** @param peers sorted by id, with this machine's */
  constructor(markers: Markers, journal: Journal, peers: readonly Participant[]) {
    this.#markers = markers
    this.#journal = journal
    this.#peers = peers
    this.#coordinator = peers[0] as Participant // This machine is always among them.
  }

  get isCoordinator(): boolean {
    return this.#coordinator.id === this.#journal.state.self
  }

  /** Machines that count different peers have different markers, so neither goes on without the other. */
  marker(...words: readonly (string | number)[]): Cid {
    return markerOf(...this.#peers.map(({ id }) => id), ...words)
  }

  /** The names of the peers that have not set this marker, or `undefined` if all have. */
  async lacking(...words: readonly (string | number)[]): Promise<string | undefined> {
    const areSet = await Promise.all(this.#peers.map(({ id }) => this.#markers.has(this.marker(...words, id))))
    const names = this.#peers.filter((_, at) => !areSet[at]).map(({ id, name }) => name || id)
    return names.join(', ') || undefined
  }

  /**
   * Saves the agreed list in the journal's file.
   * @param options.mayDiffer accepts lists that differ, which are then all imported
   * @returns whether this machine's list has to be imported
   */
  async agree({ mayDiffer }: { readonly mayDiffer: boolean }): Promise<boolean> {
    // An earlier attempt may have left rounds. After this change, the daemon has applied those.
    await this.#markers.set(this.marker(randomUUID()))
    if (!this.isCoordinator) return this.#follow()
    const first = (await this.#lastRound(0)) + 1
    for (let round = first; ; round++) {
      await this.#markers.set(this.marker('round', round))
      const hash = await this.#takePart(round)
      await this.#markers.until(() => this.lacking('listed', round))
      let differing: string | undefined
      await this.#markers.until(async () => void (differing = await this.lacking('hash', round, hash)))
      if (differing === undefined || mayDiffer) {
        if (differing) noteWrapped(`The lists of ${differing} differ from this one, so every pin of any list is kept.`)
        return true
      }
      if (round === first + quietRounds) noteWrapped(`The lists of ${differing} still differ from this one. ${this.#adviceOnDifference}`)
      await sleep(Math.min(roundPauseMsMax, (round - first) ** 2 * 100))
    }
  }

  /** Returns once every machine knows that the last round was accepted, so that none needs the old cluster any more. */
  async leave(): Promise<void> {
    if (this.isCoordinator) await this.#markers.set(this.#agreed)
    await this.confirm(this.#agreed, { isLast: true })
    if (this.isCoordinator && this.#peers.length > 1) await sleep(lingerMs)
  }

  /**
   * Returns once every machine has called this. The coordinator shows that by removing `marker`, which all have seen before.
   * @param options.isLast the coordinator stops its daemon afterwards, so the removal may not arrive
   */
  async confirm(marker: Cid, { isLast }: { readonly isLast: boolean }): Promise<void> {
    const markers = this.#markers
    await markers.set(this.marker('confirmed', this.#journal.state.self))
    let seenMs = performance.now()
    await markers.until(async () => {
      if (!(await markers.has(marker))) return undefined
      if (this.isCoordinator) return this.lacking('confirmed')
      if (!isLast || (await this.#answers(this.#coordinator))) seenMs = performance.now()
      return performance.now() - seenMs > goneMs ? undefined : 'the other machines'
    })
    if (this.isCoordinator) await markers.remove(marker)
  }

  async #follow(): Promise<boolean> {
    const markers = this.#markers
    for (let round = 0; ;) {
      await markers.until(async () => ((round = await this.#lastRound(round)) > 0 ? undefined : this.#coordinator.name || 'the others'))
      const hash = await this.#takePart(round)
      let isNeeded: boolean | undefined
      await markers.until(async () => {
        if (await markers.has(this.marker('round', round + 1))) return undefined
        if (!(await markers.has(this.#agreed))) return 'the lists of the other machines'
        isNeeded = !(await markers.has(this.marker('hash', round, hash, this.#coordinator.id)))
        return undefined
      })
      if (isNeeded !== undefined) return isNeeded
    }
  }

  /** @returns the hash of this machine's list */
  async #takePart(round: number): Promise<string> {
    const markers = this.#markers
    const { self } = this.#journal.state
    const key = this.marker('round', round)
    await markers.set(this.marker('closed', round, self))
    await markers.until(async () => ((await markers.has(this.marker('round', round + 1))) ? undefined : this.lacking('closed', round)))
    // After an interruption the list stays, because the others may have accepted its hash.
    let { list } = this.#journal.state
    if (list?.round !== key) {
      await this.#journal.save({ list: undefined })
      list = { round: key, ...(await this.#saveList()) }
      await this.#journal.save({ list })
    }
    await markers.set(this.marker('hash', round, list.hash, self))
    await markers.set(this.marker('listed', round, self))
    return list.hash
  }

  async #saveList(): Promise<{ hash: string; pins: number }> {
    const { client, signal } = this.#markers
    const { isBack, hasRaft } = this.#journal.state
    using line = new Progress({ logMs: 10_000 })
    const sum = Buffer.alloc(32)
    let pins = 0
    const read = async function* (): AsyncIterable<Pin> {
      for await (const pin of isBack ? (await client.exportState({ consistency: 'local', signal })).pins : client.allocations({ signal })) {
        if (isMarker(pin.cid)) continue
        // With Raft, ipfs-cluster lists pins in random order, and may give one other options on each peer.
        const digest = createHash('sha256')
          .update(hasRaft && !isBack ? pin.cid : exportLine(pin))
          .digest()
        for (let at = 0; at < sum.length; at += 4) sum.writeInt32LE(sum.readInt32LE(at) ^ digest.readInt32LE(at), at)
        if (++pins % 1_000 === 0) line.show(`${counted(pins, 'pin')} saved`)
        yield pin
      }
    }
    await writeAtomically(this.#journal.pinsFile, exportBytes(read()))
    await syncFolder(dirname(this.#journal.pinsFile))
    return { hash: sum.toString('hex'), pins }
  }

  async #lastRound(known: number): Promise<number> {
    let round = known
    await this.#markers.until(async () => {
      while (await this.#markers.has(this.marker('round', round + 1))) round++
      return undefined
    })
    return round
  }

  async #answers({ id }: Participant): Promise<boolean> {
    const peers = await Array.fromAsync(this.#markers.client.peers(this.#markers.call))
    return peers.some(peer => peer.id === id && peer.error === '')
  }

  get #agreed(): Cid {
    return this.marker('agreed', this.#journal.state.list?.round ?? '')
  }

  get #adviceOnDifference(): string {
    return this.#journal.state.isBack
      ? 'That ends when no repair or balance changes the holders of pins any more.'
      : 'ipfs-cluster may still be catching up. If it never does, interrupt this, and run it again with --keep-all, which may undo unpins.'
  }
}
