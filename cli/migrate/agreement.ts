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
import { type Journal, nameOf, type Participant } from './journal.ts'
import { isMarker, type Markers, markerOf } from './markers.ts'

/** The advice on lists that differ follows this many rounds, because the first ones differ while a peer catches up. */
const quietRounds = 10
const roundPauseMsMax = 10_000
/** A connection that is only being made again does not take this long. */
const goneMs = 5_000
/** Lets the coordinator's last change reach the others before its daemon stops, which saves them a longer wait. */
const lingerMs = 500

interface Round {
  readonly round: number
  /** The hash of this machine's list. */
  readonly hash: string
  /** Whether enough machines have the same list. */
  readonly isShared: boolean
}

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
    return (await this.#without(...words)).map(nameOf).join(', ') || undefined
  }

  /**
   * Saves this machine's list of the accepted round in the journal's file.
   * @param options.keepsAll accepts lists that differ, which are then all imported
   * @returns whether this machine has to import its list
   */
  async agree({ keepsAll }: { readonly keepsAll: boolean }): Promise<boolean> {
    const markers = this.#markers
    // An earlier attempt may have left rounds. After this change, the daemon has applied those.
    await markers.set(this.marker(randomUUID()))
    const { round, hash, isShared } = await (this.isCoordinator ? this.#coordinate(keepsAll) : this.#follow())
    if (!isShared && this.#hasMajorityRule && (await markers.read(() => markers.has(this.marker('majority', round))))) {
      noteWrapped(`The list of this peer differs from that of most others, which is used. Its own stays in ${this.#journal.pinsFile}.`)
      return false
    }
    return this.isCoordinator || !(await markers.read(() => markers.has(this.marker('hash', round, hash, this.#coordinator.id))))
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

  async #coordinate(keepsAll: boolean): Promise<Round> {
    const markers = this.#markers
    const first = (await this.#lastRound(0)) + 1
    for (let round = first; ; round++) {
      await markers.set(this.marker('round', round))
      const own = await this.#takePart(round)
      if (own.isShared || (keepsAll && !this.#hasMajorityRule)) return own
      if (this.#hasMajorityRule) {
        await markers.until(() => this.lacking('compared', round))
        if (keepsAll || (await markers.read(() => markers.has(this.marker('majority', round))))) return own
      }
      if (round === first + quietRounds) noteWrapped(`The lists of the peers still differ. ${this.#adviceOnDifference}`)
      await sleep(Math.min(roundPauseMsMax, (round - first) ** 2 * 100))
    }
  }

  async #follow(): Promise<Round> {
    const markers = this.#markers
    await markers.until(async () => ((await markers.has(this.marker('round', 1))) ? undefined : nameOf(this.#coordinator)))
    for (let round = 1; ;) {
      round = await this.#lastRound(round)
      const own = await this.#takePart(round)
      await this.#untilNext(round, async () => ((await markers.has(this.#agreed)) ? undefined : nameOf(this.#coordinator)))
      if (await markers.read(() => markers.has(this.#agreed))) return own
    }
  }

  async #takePart(round: number): Promise<Round> {
    const markers = this.#markers
    const { self } = this.#journal.state
    const key = this.marker('round', round)
    await markers.set(this.marker('closed', round, self))
    await this.#untilNext(round, () => this.lacking('closed', round))
    // After an interruption the list stays, because the others may have accepted its hash.
    let { list } = this.#journal.state
    if (list?.round !== key) {
      await this.#journal.save({ list: undefined })
      list = { round: key, ...(await this.#saveList()) }
      await this.#journal.save({ list })
    }
    await markers.set(this.marker('hash', round, list.hash, self))
    await markers.set(this.marker('listed', round, self))
    await this.#untilNext(round, () => this.lacking('listed', round))
    const { hash } = list
    const differing = (await markers.read(() => this.#without('hash', round, hash))).length
    if (!this.#hasMajorityRule) return { round, hash, isShared: differing === 0 }
    const isShared = differing < this.#peers.length / 2
    if (isShared) await markers.set(this.marker('majority', round))
    await markers.set(this.marker('compared', round, self))
    return { round, hash, isShared }
  }

  /** Waits as `Markers.until` does, but no longer once the coordinator has begun the next round. */
  #untilNext(round: number, missing: () => Promise<string | undefined>): Promise<void> {
    return this.#markers.until(async () => ((await this.#markers.has(this.marker('round', round + 1))) ? undefined : missing()))
  }

  async #without(...words: readonly (string | number)[]): Promise<readonly Participant[]> {
    const areSet = await Promise.all(this.#peers.map(({ id }) => this.#markers.has(this.marker(...words, id))))
    return this.#peers.filter((_, at) => !areSet[at])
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
    while (await this.#markers.read(() => this.#markers.has(this.marker('round', round + 1)))) round++
    return round
  }

  async #answers({ id }: Participant): Promise<boolean> {
    const peers = await Array.fromAsync(this.#markers.client.peers(this.#markers.call))
    return peers.some(peer => peer.id === id && peer.error === '')
  }

  /**
   * With Raft, a peer of ipfs-cluster that catches up from a snapshot keeps the pins that were removed meanwhile. Its list never becomes
   * equal to the others, so that of the majority counts.
   */
  get #hasMajorityRule(): boolean {
    return this.#journal.state.hasRaft && !this.#journal.state.isBack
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
