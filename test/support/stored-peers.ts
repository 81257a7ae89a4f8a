/** Real peers in this process, as in `test-cluster.ts`, but with their stores on disk. They can be stopped, damaged and started again. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Peer, startPeer } from '../../cluster/peer.ts'
import type { Engine, Store } from '../../cluster/state/store/store.ts'
import { openFolder } from '../../cluster/wiring/open-folder.ts'
import type { PeerIo } from '../../cluster/wiring/settings.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { openLog } from '../../src/runtime/log.ts'
import { testCid } from './cids.ts'
import { FakeKubo } from './fake-kubo.ts'
import { MemoryIo } from './memory-io.ts'
import { rocksDbFolder } from './optional-programs.ts'
import { kuboIds } from './peer-ids.ts'
import { collect } from './stream.ts'
import { settingsOf } from './test-cluster.ts'
import { until } from './until.ts'

interface StoredPeersOptions {
  readonly peers: 1 | 3
  readonly engine?: Engine
  /** The `service.json` of every peer. */
  readonly file?: object
}

export class StoredPeers implements AsyncDisposable {
  readonly engine: Engine
  readonly kubos: FakeKubo[] = []
  readonly fatal: { readonly number: number; readonly error: unknown }[] = []
  /** Added to the monotonic clock. */
  skippedMs = 0
  readonly #folder: string
  readonly #file: object
  readonly #io = new MemoryIo()
  readonly #peers = new Map<number, Peer>()
  readonly #stores = new Map<number, Store>()

  private constructor(folder: string, { engine = 'leveldb', file = {} }: StoredPeersOptions) {
    this.#folder = folder
    this.engine = engine
    this.#file = { flotilla: { unpin_delay: '1h' }, ...file }
  }

  static async open(options: StoredPeersOptions): Promise<StoredPeers> {
    const world = new StoredPeers(await mkdtemp(join(tmpdir(), 'flotilla-stored-peers-')), options)
    for (const [number, id] of kuboIds.slice(0, options.peers).entries()) {
      world.kubos.push(await FakeKubo.start({ id }))
      await world.start(number)
    }
    return world
  }

  peer(number: number): Peer {
    return this.#peers.get(number) ?? assert.fail(`peer ${number} does not run`)
  }

  store(number: number): Store {
    return this.#stores.get(number) ?? assert.fail()
  }

  folderOf(number: number): string {
    return join(this.#folder, `peer-${number}`, 'data')
  }

  async start(number: number): Promise<void> {
    const io: PeerIo = {
      createNetwork: (...args) => this.#io.createNetwork(...args),
      openStore: async (...args) => {
        this.#stores.set(number, await openFolder(...args))
        return this.store(number)
      }
    }
    const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + this.skippedMs }
    const log = openLog({ level: process.env.PEER_LOG ? 'debug' : 'silent', name: `peer-${number}` })
    const onFatal = (error: unknown) => void this.fatal.push({ number, error })
    const parts = {
      io,
      clock,
      log,
      onFatal,
      onLeft: () => {},
      onRejoined: () => {},
      onWait: () => {},
      strayError: () => null,
      notify: undefined
    }
    const settings = settingsOf(number, this.kubos[number] ?? assert.fail(), this.#folder, this.#file)
    this.#peers.set(number, await startPeer(parts, { ...settings, store: { engine: this.engine, rocksdb: rocksDbFolder } }))
  }

  async stop(number: number): Promise<void> {
    await this.peer(number)[Symbol.asyncDispose]()
    this.#peers.delete(number)
  }

  /** Adds pins, a held removal, a token, a name and a deny rule, and waits until every peer has them. */
  async fill(label: string, pins: number): Promise<void> {
    const api = this.peer(0)
    await until('all peers have reported', async () => {
      this.#io.announceLinks()
      return (await api.overview()).peers.filter(({ freeBytes }) => freeBytes !== null).length === this.kubos.length
    })
    const cids = Array.from({ length: pins }, (_, number) => testCid(`${label} ${number}`))
    await Promise.all(cids.map((cid, number) => api.pin(cid, { name: `${label} ${number}` })))
    await until('every Kubo has them', () => this.kubos.every(kubo => cids.every(cid => kubo.pins.has(cid))))
    await api.unpin(testCid(`${label} 0`))
    await api.addToken(label, { may: 'read' })
    await collect(api.setName(label, testCid(`${label} 1`)))
    await api.deny(testCid(`${label} denied`), { reason: 'a test' })
    for (const number of this.#peers.keys()) await this.contents(number)
  }

  /** What a peer answers about the agreed state, by scans, by an index and by point reads. */
  async contents(number: number): Promise<unknown> {
    const api = this.peer(number)
    const pins = await collect(api.allocations({ consistency: 'linearizable' }))
    return {
      pins,
      byName: await collect(api.allocations({ namePrefix: 'round' })),
      byCid: await Promise.all(pins.map(({ cid }) => api.allocation(cid))),
      tokens: (await api.tokens()).map(({ name, may }) => [name, may]),
      names: (await collect(api.names())).map(({ label, id, current }) => [label, id, current]),
      denied: (await collect(api.denyRules())).map(({ cid }) => cid).sort(),
      removals: api.trashSize()
    }
  }

  copies(): string[][] {
    return this.kubos.map(kubo => [...kubo.pins.keys()].sort())
  }

  /** Has a peer compare its Kubo with its pins. */
  async sweep(number: number): Promise<void> {
    const api = this.peer(number)
    await collect(api.recoverAll({ local: true, scrub: 'full' }))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const number of [...this.#peers.keys()].reverse()) await this.stop(number)
    for (const kubo of this.kubos) await kubo[Symbol.asyncDispose]()
    await rm(this.#folder, { recursive: true, force: true, maxRetries: 5 })
  }
}
