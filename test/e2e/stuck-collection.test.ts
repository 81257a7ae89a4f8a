/** Collections that a real Kubo cannot begin. The watchdog knows Kubo's functions by name, so run this with each new Kubo, and with an older one. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { CollectionWatchdog } from '../../cluster/kubo/collection-watchdog.ts'
import type { Kubo } from '../../cluster/kubo/kubo.ts'
import { SpareBlock, spareBlockOf } from '../../cluster/space/spare-block.ts'
import { messageOf } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import { blockFile, damageBlock } from '../support/block-files.ts'
import { TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { peerId } from '../support/newcomer.ts'
import { smallDisk } from '../support/small-disk.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/space, cluster/kubo

const run = promisify(execFile)
const self = peerId(1)
const limit = { timeout: 60_000 }

/** A Kubo without a key cache, and a client whose watchdog polls every 10 ms, but only once {@link World.startPolls} is called. */
class World implements AsyncDisposable {
  readonly node: TestKubo
  readonly kubo: Kubo
  readonly spareBlock: SpareBlock
  polls = 0
  readonly #mayPoll = Promise.withResolvers<void>()
  readonly #background = new AbortController()

  private constructor(node: TestKubo) {
    this.node = node
    this.kubo = kuboClient(node.address, { timeoutMs: 30_000 })
    const clock = { sleep: (_: number, options?: { signal?: AbortSignal | undefined }) => this.#nextPoll(options?.signal) }
    Object.assign(this.kubo, { watchdog: new CollectionWatchdog({ kubo: this.kubo, clock }) })
    this.spareBlock = new SpareBlock({ self, kubo: this.kubo, informer: { lastSpace: null }, isCollecting: () => true })
  }

  static async open({ signal }: Pick<TestContext, 'signal'>, within?: string): Promise<World> {
    const node = await TestKubo.start({
      within,
      configure: config => {
        config.Datastore = { ...config.Datastore, BlockKeyCacheSize: 0, WriteThrough: true }
      }
    })
    // A test that times out would otherwise wait for its Kubo for ever.
    signal.addEventListener('abort', () => void node.kill())
    return new World(node)
  }

  startPolls(): void {
    this.#mayPoll.resolve()
  }

  /** Adds a folder with one small file. */
  async addFolder({ isPinned }: { readonly isPinned: boolean }): Promise<{ file: Cid; folder: Cid }> {
    const form = new FormData()
    form.append('file', new Blob([randomBytes(100)]), 'file')
    const { text } = await this.node.call(`add?wrap-with-directory=true&raw-leaves=false&pin=${isPinned}`, form)
    const [file, folder] = text
      .trim()
      .split('\n')
      .map(line => JSON.parse(line).Hash)
    return { file, folder }
  }

  /** Starts a command of another client, and returns once that waits for `block`. */
  async startFetching(path: string, block: Cid): Promise<void> {
    fetch(`${this.node.url}/api/v0/${path}`, { method: 'POST', signal: this.#background.signal }).catch(() => {})
    await until('Kubo wants the block', async () => (await this.node.call('bitswap/wantlist')).text.includes(block))
  }

  endOtherCommands(): void {
    this.#background.abort()
  }

  async untilRunning(frame: string): Promise<void> {
    await until(`Kubo runs ${frame}`, async () => (await this.kubo.goroutines({})).includes(frame))
  }

  /** @returns the errors of a collection, whether they are items or thrown */
  errorsOfCollection(): Promise<string> {
    return collect(this.kubo.collect()).then(items => items.map(({ error }) => error).join(''), messageOf)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.endOtherCommands()
    await this.kubo[Symbol.asyncDispose]()
    await this.node[Symbol.asyncDispose]()
  }

  async #nextPoll(signal: AbortSignal | undefined): Promise<void> {
    await this.#mayPoll.promise
    await sleep(10, undefined, { signal })
    this.polls++
  }
}

test('a collection behind a pin that never ends names that command, and removes nothing later', limit, async t => {
  await using world = await World.open(t)
  const [garbage, { file, folder }] = [await world.addFolder({ isPinned: false }), await world.addFolder({ isPinned: false })]
  await damageBlock(world.node, file, 'delete')
  await world.startFetching(`pin/add?arg=${folder}`, file)
  const errors = world.errorsOfCollection()
  await world.untilRunning('GCLock')
  world.startPolls()
  assert.match(await errors, /its Kubo is running "pin\/add", which keeps the lock/)
  // Kubo has noticed the closed connection by the time that it has answered another call.
  await world.node.running()
  world.endOtherCommands()
  await until('the collection has left Kubo', async () => !(await world.node.running()).includes('repo/gc'))
  assert.equal(await world.kubo.localBlocks.has(garbage.file), true)
})

test('a collection behind a listing of MFS that never ends says so', limit, async t => {
  await using world = await World.open(t)
  const { file, folder } = await world.addFolder({ isPinned: false })
  await world.node.call(`files/cp?arg=/ipfs/${folder}&arg=/folder`)
  await damageBlock(world.node, file, 'delete')
  await world.startFetching('files/ls?arg=/folder&long=true', file)
  const errors = world.errorsOfCollection()
  await world.untilRunning('BestEffortRoots')
  world.startPolls()
  assert.match(await errors, /does not give the root of MFS/)
})

test('a collection that marks in silence goes on beyond all limits, while another waits for its lock', limit, async t => {
  await using world = await World.open(t)
  const { file } = await world.addFolder({ isPinned: true })
  // Reading a named pipe blocks until it is written.
  const path = blockFile(world.node, file)
  const bytes = await readFile(path)
  await rm(path)
  await run('mkfifo', [path])
  const first = world.errorsOfCollection()
  await world.untilRunning('ColoredSet')
  const second = world.node.call('block/rm?arg=bafkqaaa&force=true').catch(() => {})
  await world.untilRunning('GCLock')
  world.startPolls()
  const ended = first.then(() => true)
  assert.equal(await Promise.race([ended, until('ten minutes of polls have passed', () => world.polls > 60).then(() => false)]), false)
  await writeFile(path, bytes)
  assert.equal(await first, '')
  await world.node.kill()
  await second
})

test('on a full disk, a damaged manual pin is named before the spare block is removed', limit, async t => {
  const disk = await smallDisk(t, { mebibytes: 20 })
  if (disk === undefined) return
  await using world = await World.open(t, disk)
  const { file, folder } = await world.addFolder({ isPinned: true })
  await world.kubo.batches.write([spareBlockOf(self)], { purpose: 'fetch' })
  await damageBlock(world.node, file, 'delete')
  await writeFile(join(disk, 'log'), Buffer.alloc(20 << 20)).catch(() => {})
  await assert.rejects(world.spareBlock.removeIfDiskIsFull({}), new RegExp(`cannot read the pin ${folder} \\(block \\w+ is missing\\)`))
})

test('without a free inode, the spare block makes room once, and then a collection ends with the cause', limit, async t => {
  const disk = await smallDisk(t, { mebibytes: 20 })
  if (disk === undefined) return
  await using world = await World.open(t, disk)
  await world.kubo.batches.write([spareBlockOf(self)], { purpose: 'fetch' })
  await world.kubo.localBlocks.mfsRoot()
  await run('mount', ['-o', 'remount,nr_inodes=200', disk])
  let files = 0
  const useAllInodes = () =>
    assert.rejects(async () => {
      for (;;) await writeFile(join(disk, `empty ${files++}`), '')
    }, /ENOSPC/)
  await useAllInodes()
  await world.spareBlock.removeIfDiskIsFull({})
  assert.equal(await world.kubo.localBlocks.has(spareBlockOf(self).cid), false)

  await useAllInodes()
  await assert.rejects(world.spareBlock.removeIfDiskIsFull({}), /no space left on device.*no free inode/)
  // So it is if the disk fills up after that check. Before 0.43, only the watchdog ends this call.
  world.startPolls()
  assert.match(await world.errorsOfCollection(), /no space left on device/)
})
