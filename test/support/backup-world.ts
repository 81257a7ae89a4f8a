/** A backup target in memory that can fail or stall at any call, made-up DAGs, and the steps of create and restore without a cluster. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { encode } from 'cborg'
import type { Snapshot } from '../../cli/backup/repository/catalog.ts'
import { type CheckOptions, checkRepository } from '../../cli/backup/repository/check.ts'
import { planErasure } from '../../cli/backup/repository/erase.ts'
import { neededRoots } from '../../cli/backup/repository/parts.ts'
import { type PruneOptions, planPrune } from '../../cli/backup/repository/prune.ts'
import { repairOlder } from '../../cli/backup/repository/repair.ts'
import { Repository, type RepositoryOptions } from '../../cli/backup/repository/repository.ts'
import { type ByteRange, type ListedFile, type Target, TargetError } from '../../cli/backup/repository/target.ts'
import { cborLink } from '../../src/blocks/car.ts'
import { blockCidOf, rawCodec, withCodec } from '../../src/blocks/cids.ts'
import type { BlockSource } from '../../src/blocks/types.ts'
import { walk } from '../../src/blocks/walk.ts'
import type { Cid } from '../../src/types.ts'
import { ManualClock } from './manual-clock.ts'

export interface TargetCall {
  readonly verb: 'put' | 'get' | 'list' | 'delete'
  readonly name: string
  readonly range?: ByteRange | undefined
}

export class MemoryTarget implements Target {
  readonly location = 'memory'
  readonly files: Map<string, { bytes: Buffer; modifiedMs: number }>
  readonly clock: ManualClock
  readonly calls: TargetCall[] = []
  readonly #before: (call: TargetCall) => unknown

  /** @param options.before is awaited before each call, and may throw */
  constructor({
    files = new Map(),
    clock = new ManualClock(),
    before = () => {}
  }: Partial<Pick<MemoryTarget, 'files' | 'clock'>> & { before?: (call: TargetCall) => unknown } = {}) {
    this.files = files
    this.clock = clock
    this.#before = before
  }

  /** The same files, for another process. */
  through(before: (call: TargetCall) => unknown): MemoryTarget {
    return new MemoryTarget({ files: this.files, clock: this.clock, before })
  }

  copy(): MemoryTarget {
    return new MemoryTarget({ files: new Map(this.files), clock: new ManualClock({ wallMs: this.clock.wallMs() }) })
  }

  names(folder: string): string[] {
    return [...this.files.keys()].filter(name => name.startsWith(folder)).sort()
  }

  bytesOf(name: string): Buffer {
    return this.files.get(name)?.bytes ?? assert.fail(`there is no ${name}`)
  }

  replace(name: string, bytes: Buffer): void {
    this.files.set(name, { bytes, modifiedMs: this.clock.wallMs() })
  }

  flip(name: string, at: number): void {
    const bytes = Buffer.from(this.bytesOf(name))
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at)
    this.replace(name, bytes)
  }

  async put(name: string, bytes: Uint8Array): Promise<void> {
    await this.#call({ verb: 'put', name })
    assert.ok(this.files.get(name)?.bytes.equals(bytes) ?? true, `${name} is changed`)
    this.replace(name, Buffer.from(bytes))
  }

  async get(name: string, { range }: { readonly range?: ByteRange } = {}): Promise<Buffer | undefined> {
    await this.#call({ verb: 'get', name, range })
    return this.files.get(name)?.bytes.subarray(...(range ?? []))
  }

  async *list(folder: string): AsyncIterable<ListedFile> {
    await this.#call({ verb: 'list', name: folder })
    for (const [name, { bytes, modifiedMs }] of [...this.files])
      if (name.startsWith(folder)) yield { name: name.slice(folder.length), bytes: bytes.length, modifiedMs }
  }

  async delete(name: string): Promise<void> {
    await this.#call({ verb: 'delete', name })
    this.files.delete(name)
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  async #call(call: TargetCall): Promise<void> {
    this.calls.push(call)
    await this.#before(call)
  }
}

/** For {@link MemoryTarget.through}. */
export function refusing(kind: TargetError['kind'], isRefused: (call: TargetCall) => boolean): (call: TargetCall) => void {
  return call => {
    if (isRefused(call)) throw new TargetError(kind, `${call.verb} ${call.name}: ${kind}`)
  }
}

/** What a cluster would hold. */
export class Content {
  readonly blocks = new Map<Cid, Uint8Array>()
  /** The blocks that `source` has sent. */
  readonly sent: Cid[] = []
  readonly source: BlockSource = { name: 'content', read: wanted => this.#read(wanted) }

  add(codec: number, bytes: Uint8Array): Cid {
    const cid = blockCidOf(withCodec(codec, Uint8Array.of(0x12, 32, ...hash('sha256', bytes, 'buffer'))))
    this.blocks.set(cid, bytes)
    return cid
  }

  leaf(text: string, bytes = 200): Cid {
    return this.add(rawCodec, Buffer.alloc(bytes, `${text} `))
  }

  node(links: readonly Cid[]): Cid {
    return this.add(0x71, encode(links.map(cborLink)))
  }

  /** Two levels above the leaves `${name} 0`, `${name} 1`, …. */
  tree(name: string, leaves = 6): Cid {
    const all = Array.from({ length: leaves }, (_, at) => this.leaf(`${name} ${at}`))
    return this.node([this.node(all.slice(0, leaves >> 1)), this.node(all.slice(leaves >> 1))])
  }

  async *#read(wanted: readonly { readonly cid: Cid }[]) {
    for (const { cid } of wanted) {
      const bytes = this.blocks.get(cid)
      if (bytes !== undefined && this.sent.push(cid)) yield { cid, bytes }
    }
  }
}

type Options = Partial<Omit<RepositoryOptions, 'purpose'>>

/** One machine that runs commands: its clock, and its cache. */
export class Machine implements Disposable {
  readonly cacheFolder = mkdtempSync(join(tmpdir(), 'flotilla-backup-cache-'))
  readonly clock = new ManualClock()
  readonly #options: Options

  constructor(options: Options = {}) {
    this.#options = { packBytes: 1_000, clock: this.clock, cacheFolder: this.cacheFolder, ...options }
  }

  open(target: Target, purpose: RepositoryOptions['purpose']): Promise<Repository> {
    return Repository.open(target, { ...this.#options, purpose })
  }

  async create(
    target: Target,
    content: Content,
    roots: readonly (Cid | { cid: Cid; mode: 'direct' })[],
    { cluster = 'c', prefix = '' } = {}
  ): Promise<Snapshot> {
    await using repository = await this.open(target, 'create')
    await using blocks = await repository.openBlocks()
    const draft = await repository.begin(blocks, { cluster, prefix })
    const sources = [content.source]
    try {
      const pins = roots.map(root => (typeof root === 'string' ? { cid: root, mode: 'recursive' as const } : root))
      for await (const { root, missing } of walk(pins, { sources, sink: draft.sink }))
        await draft.addRoot({
          cid: root.cid,
          isDirect: root.mode === 'direct',
          name: `pin ${pins.indexOf(root)}`,
          missing: missing[0]?.reason
        })
      await repairOlder(repository, draft, { sources })
      await draft.write('state', 'null')
      // As with `--max-drop 100%`, because tests of the storage replace all pins at will.
      return await draft.commit({ trend: { peak: { sequence: 0, pins: 0 }, drops: {} }, isComplete: true })
    } finally {
      await draft.flush().catch(() => {})
    }
  }

  async prune(target: Target, options: PruneOptions) {
    await using repository = await Repository.open(target, { ...this.#options, purpose: 'prune', remove: options.remove })
    await using blocks = await repository.openBlocks()
    const plan = await planPrune(repository, blocks, options)
    await plan.run()
    return plan
  }

  async erase(target: Target, cids: readonly Cid[]) {
    await using repository = await this.open(target, 'prune')
    const plan = await planErasure(repository, cids)
    return { ...plan, ...(await plan.run()) }
  }

  async check(target: Target, options: Partial<CheckOptions> = {}) {
    await using repository = await this.open(target, 'check')
    return await checkRepository(repository, { reads: () => true, ...options })
  }

  async list(target: Target): Promise<readonly Snapshot[]> {
    await using repository = await this.open(target, 'list')
    return repository.snapshots
  }

  async states(target: Target): Promise<readonly string[]> {
    return (await this.list(target)).map(({ state }) => state)
  }

  /** Reads and verifies every block of the chosen snapshots. @returns the roots that are not whole */
  async restore(
    target: Target,
    isChosen = (snapshot: Snapshot) => snapshot.state === 'complete',
    purpose: 'restore' | 'list' = 'restore'
  ): Promise<readonly Cid[]> {
    await using repository = await this.open(target, purpose)
    await using blocks = await repository.openBlocks()
    const broken: Cid[] = []
    for (const snapshot of repository.snapshots.filter(isChosen)) {
      const roots = (await Array.fromAsync(neededRoots(target, snapshot))).map(({ cid, isDirect }) => ({
        cid,
        mode: isDirect ? ('direct' as const) : undefined
      }))
      for await (const { root, missing } of walk(roots, { sources: [blocks.source], sink: { look: async () => [], put() {} } }))
        if (missing.length > 0) broken.push(root.cid)
    }
    return broken
  }

  [Symbol.dispose](): void {
    rmSync(this.cacheFolder, { recursive: true, force: true })
  }
}
