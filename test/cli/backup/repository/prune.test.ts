import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { readCatalog } from '../../../../cli/backup/repository/catalog.ts'
import { resumableMs } from '../../../../cli/backup/repository/prune.ts'
import { TargetError } from '../../../../cli/backup/repository/target.ts'
import { linksOf } from '../../../../src/blocks/links.ts'
import { ClusterError } from '../../../../src/errors.ts'
import { cidBytes, parseCid } from '../../../../src/text/codec.ts'
import { Content, Machine, MemoryTarget, refusing, type TargetCall } from '../../../support/backup-world.ts'
import { runsFactor, seededRandom } from '../../../support/long-run.ts'

const keepLast = { policy: { last: 1 } }

/** The older snapshot has `old` and `kept`, the later one `kept`. So one pack is unused by the later one, and two are sparse. */
async function world() {
  const [machine, target, content] = [new Machine(), new MemoryTarget(), new Content()]
  const leaves = Array.from({ length: 12 }, (_, at) => content.leaf(`leaf ${at}`))
  const [old, kept] = [content.node(leaves), content.node([leaves[1]!, leaves[10]!])]
  await machine.create(target, content, [old, kept])
  const last = await machine.create(target, content, [kept])
  return { machine, target, content, old, kept, last, [Symbol.dispose]: () => machine[Symbol.dispose]() }
}

/** Searches the packs for every block, without the index. @param promised snapshots that must be whole whatever `ls` says */
async function assertWhole(target: MemoryTarget, content: Content, promised: readonly string[] = []): Promise<void> {
  const frozen = target.copy()
  const packs = Buffer.concat(frozen.names('packs/').map(name => frozen.bytesOf(name)))
  const { snapshots } = await readCatalog(frozen)
  for (const id of new Set([...promised, ...snapshots.flatMap(({ id, state }) => (state === 'complete' ? id : []))])) {
    assert.ok(frozen.files.has(`snapshots/${id}/snapshot.json`), `${id} is gone`)
    const lines = gunzipSync(frozen.bytesOf(`snapshots/${id}/roots.000000.gz`)).toString()
    const open = new Set(lines.match(/^\w+/gm)?.map(parseCid))
    for (const cid of open) {
      const bytes = content.blocks.get(cid)!
      assert.ok(packs.includes(Buffer.concat([cidBytes(cid), bytes])), `${id} lacks ${cid}`)
      for (const link of linksOf({ cid, bytes })) open.add(link)
    }
  }
}

function packBytes(target: MemoryTarget): number {
  return target.names('packs/').reduce((sum, name) => sum + target.bytesOf(name).length, 0)
}

/** A command that stands still whenever the test says so, for so long that its lock goes stale. */
class Process<T> {
  /** `undefined` if it has failed. */
  readonly result: Promise<T | undefined>
  hasEnded = false
  #isDead = false
  #stopsAt: (call: TargetCall) => boolean = () => true
  #gate: PromiseWithResolvers<void> | undefined = Promise.withResolvers()
  #stopped = Promise.withResolvers<void>()

  constructor(target: MemoryTarget, command: (target: MemoryTarget) => Promise<T>, afterEachCall: () => Promise<void> = async () => {}) {
    const own = target.through(async call => {
      if (call.name.startsWith('locks/')) return void target.names('locks/').map(name => target.files.delete(name))
      if (this.#gate === undefined && this.#stopsAt(call)) {
        this.#gate = Promise.withResolvers()
        this.#stopped.resolve()
      }
      await this.#gate?.promise
      if (this.#isDead) throw new TargetError('failed', 'killed')
      if (call.verb !== 'get') await afterEachCall()
    })
    this.result = command(own)
      .catch(error => (error instanceof ClusterError ? undefined : Promise.reject(error)))
      .finally(() => (this.hasEnded = true))
  }

  async runUntil(stopsAt: (call: TargetCall) => boolean): Promise<void> {
    const gate = this.#gate
    this.#stopsAt = stopsAt
    this.#gate = undefined
    this.#stopped = Promise.withResolvers()
    gate?.resolve()
    await Promise.race([this.#stopped.promise, this.result])
  }

  /** Steps are the calls by which commands can miss each other. */
  run(steps: number): Promise<void> {
    let left = steps
    return this.runUntil(({ verb, name }) => (verb === 'list' ? /^(snapshots|packs)/.test(name) : verb !== 'get') && left-- === 0)
  }

  async finish(): Promise<T | undefined> {
    await this.runUntil(() => false)
    return this.result
  }

  kill(): Promise<T | undefined> {
    this.#isDead = true
    return this.finish()
  }
}

test('prune deletes unused packs, rewrites sparse ones, and frees what it says; a second one changes nothing', async () => {
  using w = await world()
  const { machine, target } = w
  const before = packBytes(target)

  const plan = await machine.prune(target, keepLast)

  assert.ok(plan.unused.length > 0 && plan.rewritten.length > 0)
  assert.ok(packBytes(target) < 700)
  assert.ok(Math.abs(before - packBytes(target) - plan.freedBytes) < 50)
  assert.deepEqual(
    (await machine.list(target)).map(({ id, state }) => [id, state]),
    [[w.last.id, 'complete']]
  )
  assert.deepEqual(await machine.restore(target), [])
  assert.equal(target.names('records/').length, 1)
  const files = target.names('')
  await machine.prune(target, keepLast)
  assert.deepEqual(target.names(''), files)
})

test('a prune that is killed at any step leaves the kept snapshot complete, and the next one finishes its work', async () => {
  using w = await world()
  for (let [steps, hasEnded] = [0, false]; !hasEnded; steps++) {
    const target = w.target.copy()
    const prune = new Process(target, own => w.machine.prune(own, keepLast))
    await prune.run(steps)
    hasEnded = prune.hasEnded
    await prune.kill()

    await assertWhole(target, w.content, [w.last.id])
    assert.equal((await w.machine.states(target)).at(-1), 'complete', `after ${steps} steps`)
    await w.machine.prune(target, keepLast)
    assert.ok(packBytes(target) < 700, `after ${steps} steps`)
    assert.equal(target.names('snapshots/').length, 4)
    assert.deepEqual(await w.machine.states(target), ['complete'])
    await assertWhole(target, w.content)
  }
})

test('a create that is suspended at any step, while a whole prune deletes what it relies on, reports no success that is false', async () => {
  using w = await world()
  const outcomes = new Set<boolean>()
  for (let [steps, hasEnded] = [0, false]; !hasEnded; steps++) {
    const target = w.target.copy()
    const create = new Process(
      target,
      own => w.machine.create(own, w.content, [w.old, w.content.leaf('new')]),
      () => assertWhole(target, w.content)
    )
    await create.run(steps)
    hasEnded = create.hasEnded
    await new Process(target, own => w.machine.prune(own, keepLast)).finish()

    const snapshot = await create.finish()

    await assertWhole(target, w.content, snapshot ? [snapshot.id] : [])
    outcomes.add(snapshot !== undefined)
  }
  assert.equal(outcomes.size, 2)
})

test('a create that commits at any step of a suspended prune is kept whole, or fails', async () => {
  using w = await world()
  const outcomes = new Set<boolean>()
  for (let [steps, hasEnded] = [0, false]; !hasEnded; steps++) {
    const target = w.target.copy()
    const create = new Process(
      target,
      own => w.machine.create(own, w.content, [w.old]),
      () => assertWhole(target, w.content)
    )
    await create.runUntil(({ verb, name }) => verb === 'put' && name.endsWith('snapshot.json'))
    const prune = new Process(target, own => w.machine.prune(own, keepLast))
    await prune.run(steps)
    hasEnded = prune.hasEnded

    const snapshot = await create.finish()
    await prune.finish()

    await assertWhole(target, w.content, snapshot ? [snapshot.id] : [w.last.id])
    if (snapshot) assert.equal((await w.machine.states(target)).at(-1), 'complete')
    outcomes.add(snapshot !== undefined)
  }
  assert.equal(outcomes.size, 2)
})

test('if a prune dies before it can give way to a create, the next one saves the blocks from the retired packs', async () => {
  using w = await world()
  const { machine, target, content } = w
  const prune = new Process(target, own => machine.prune(own, keepLast))
  await prune.runUntil(({ verb, name }) => verb === 'put' && name.startsWith('records/'))
  const snapshot = await new Process(target, own => machine.create(own, content, [w.old])).finish()
  await prune.run(0)
  await prune.kill()
  assert.deepEqual(await machine.states(target), ['unverified', 'complete', 'unverified'])

  await machine.prune(target, keepLast)

  assert.deepEqual(await machine.states(target), ['complete'])
  await assertWhole(target, content, [snapshot!.id])
})

test('a prune that wakes up does not delete what a later create or prune has come to rely on', async () => {
  using w = await world()
  const { machine, content } = w
  for (const isPrunedAgain of [false, true]) {
    const target = w.target.copy()
    const sleeper = new Process(target, own => machine.prune(own, keepLast))
    await sleeper.runUntil(({ verb, name }) => verb === 'delete' && name.startsWith('index/'))
    const snapshot = await new Process(target, own => machine.create(own, content, [w.old])).finish()
    if (isPrunedAgain) await new Process(target, own => machine.prune(own, {})).finish()

    await sleeper.finish()

    await assertWhole(target, content, [w.last.id, snapshot!.id])
    assert.deepEqual(await machine.states(target), ['complete', 'complete'])
  }
})

test('of two prunes that would each keep another copy of a block, the one that was suspended gives way', async () => {
  using w = await world()
  const { machine, target, content } = w
  // The first has rewritten the sparse packs. Its clock is behind, so the second prefers the old copies, and deletes the new pack.
  machine.clock.setWallMs(0)
  const first = new Process(target, own => machine.prune(own, keepLast))
  await first.runUntil(({ verb, name }) => verb === 'put' && name.startsWith('records/') && target.names('packs/1970').length > 0)
  const second = new Process(target, own => machine.prune(own, keepLast))
  await second.runUntil(({ verb, name }) => verb === 'put' && name.startsWith('packs/'))
  await second.kill()

  assert.equal(await first.finish(), undefined)

  await assertWhole(target, content, [w.last.id])
})

test('a restore that is suspended at any request, while a prune moves its blocks, gets them all', async () => {
  using w = await world()
  for (let [calls, hasEnded] = [0, false]; !hasEnded; calls++) {
    using machine = new Machine()
    const target = w.target.copy()
    let left = calls
    const restore = new Process(target, own => machine.restore(own, ({ id }) => id === w.last.id))
    await restore.runUntil(() => left-- === 0)
    hasEnded = restore.hasEnded
    await new Process(target, own => w.machine.prune(own, keepLast)).finish()

    assert.deepEqual(await restore.finish(), [], `after ${calls} calls`)
  }
})

test('creates, prunes and checks that are suspended and killed at random, with wrong clocks, break no complete snapshot', async () => {
  using w = await world()
  const { content } = w
  const random = seededRandom()
  const below = (count: number) => Math.floor(random() * count)
  const roots = [w.old, w.kept, content.tree('x', 4), content.tree('y', 4)]
  for (let round = 0; round < 8 * runsFactor; round++) {
    const target = w.target.copy()
    const running: Process<unknown>[] = []
    const verify = async () => {
      await assertWhole(target, content)
      assert.ok(target.names('snapshots/').some(name => name.endsWith('snapshot.json')))
    }
    for (let turn = 0; turn < 40; turn++) {
      if (running.length < 4) {
        w.machine.clock.setWallMs(1_700_000_000_000 + (below(2_000) - 1_000) * 86_400_000)
        const [kind, pins, isCompact] = [below(5), roots.filter(() => below(2) === 0), below(2) === 0]
        const command = (own: MemoryTarget): Promise<unknown> =>
          kind < 2
            ? w.machine.create(own, content, pins)
            : kind < 4
              ? w.machine.prune(own, { ...keepLast, isCompact })
              : w.machine.check(own)
        running.push(new Process(target, command, verify))
      }
      const at = below(running.length)
      await (below(12) === 0 ? running[at]!.kill() : running[at]!.run(below(3) === 0 ? 100 : below(8)))
      if (running[at]!.hasEnded) running.splice(at, 1)
    }
    for (const process of running) await process.finish()
    await verify()

    // Whatever has happened, ordinary commands go on from there.
    await w.machine.create(target, content, roots)
    const unreadable = (await w.machine.list(target)).flatMap(({ id, state }) => (state === 'unreadable' ? id : []))
    await w.machine.prune(target, { ...keepLast, remove: unreadable })
    assert.deepEqual(await w.machine.states(target), ['complete'])
    assert.deepEqual(await w.machine.restore(target), [])
  }
})

test('on a full target create fails without a snapshot, and prune frees space before it needs any', async () => {
  using w = await world()
  const { machine, target, content } = w
  const used = () => target.names('').reduce((sum, name) => sum + target.bytesOf(name).length, 0)
  const capacity = used()
  const full = target.through(
    refusing('full', ({ verb, name }) => verb === 'put' && used() + (name.startsWith('packs/') ? 1_500 : 1) > capacity)
  )
  await assert.rejects(machine.create(full, content, [content.tree('new')]), /full/)

  await machine.prune(full, keepLast)

  assert.deepEqual(await machine.states(target), ['complete'])
  assert.ok(packBytes(target) < 700)
})

test('a prune that has no space for its record, or for the first pack that it must rewrite, removes no snapshot', async () => {
  for (const folder of ['records/', 'packs/']) {
    using machine = new Machine()
    const [target, content] = [new MemoryTarget(), new Content()]
    const leaves = ['a', 'b', 'c'].map(name => content.leaf(name))
    for (const roots of [leaves, leaves.slice(2)]) await machine.create(target, content, roots)
    const full = target.through(refusing('full', ({ verb, name }) => verb === 'put' && name.startsWith(folder)))

    await assert.rejects(
      machine.prune(full, { remove: [(await machine.list(target))[0]!.id] }),
      /nothing was pruned, because memory is full.*raise the quota/
    )

    assert.deepEqual([await machine.states(target), await machine.restore(target)], [['complete', 'complete'], []])
  }
})

test('space for the used blocks of one sparse pack is enough to rewrite many', async () => {
  using machine = new Machine()
  const [target, content] = [new MemoryTarget(), new Content()]
  const leaves = Array.from({ length: 80 }, (_, at) => content.leaf(`leaf ${at}`))
  for (const roots of [leaves, leaves.filter((_, at) => at % 4 === 0)]) await machine.create(target, content, roots)
  const capacity = packBytes(target) + 300
  const sizeInName = (name: string) => Number(/(\d+)\.car$/.exec(name)?.[1] ?? 0)
  const full = target.through(refusing('full', ({ verb, name }) => verb === 'put' && packBytes(target) + sizeInName(name) > capacity))

  const { unused, rewritten } = await machine.prune(full, { remove: [(await machine.list(target))[0]!.id] })

  assert.deepEqual([unused.length, rewritten.length, await machine.restore(target)], [0, 20, []])
})

test('a prune stops at a damaged block that it would move, and deletes no pack that is needed', async () => {
  using w = await world()
  const bytes = Buffer.from(w.content.blocks.get(w.content.leaf('leaf 1'))!)
  const pack = w.target.names('packs/').find(name => w.target.bytesOf(name).includes(bytes))!
  w.target.flip(pack, w.target.bytesOf(pack).indexOf(bytes))

  await assert.rejects(w.machine.prune(w.target, keepLast), /is damaged or gone: run flotilla backup check/)

  assert.ok(w.target.files.has(pack))
})

test('the last complete snapshot is not removed, and one that cannot be read stops a prune until it is named', async () => {
  using w = await world()
  const { machine, target } = w
  const [first] = await machine.list(target)
  await assert.rejects(machine.prune(target, { remove: [first!.id, w.last.id] }), /is the last complete snapshot/)
  await assert.rejects(machine.prune(target, { remove: ['latest'] }), /there is no snapshot latest/)
  target.flip(`snapshots/${w.last.id}/roots.000000.gz`, 20)
  await assert.rejects(machine.prune(target, keepLast), /cannot be read.*--remove/)

  await machine.prune(target, { ...keepLast, remove: [w.last.id] })

  await assertWhole(target, w.content, [first!.id])
})

test('the packs of an interrupted create stay for the next one, unless a later one has ended or two weeks have passed', async () => {
  using w = await world()
  const { machine, target, content } = w
  const root = content.tree('new', 12)
  await assert.rejects(
    machine.create(target.through(refusing('failed', ({ name }) => name.endsWith('.gz') && !name.includes(w.last.id))), content, [root])
  )
  await machine.create(target, content, [], { prefix: 'another series' })

  assert.ok((await machine.prune(target, keepLast)).resumableBytes > 2_400)

  const [late, superseded] = [target.copy(), target.copy()]
  assert.equal((await machine.create(target, content, [root])).written.blocks, 0)
  late.clock.jump(resumableMs + 1)
  await machine.create(superseded, content, [w.kept])
  for (const each of [late, superseded]) {
    await machine.prune(each, keepLast)
    assert.ok(packBytes(each) < 700)
  }
})

test('a snapshot from a machine whose clock is years ahead does not push out later ones', async () => {
  using w = await world()
  using ahead = new Machine()
  ahead.clock.setWallMs(2_000_000_000_000)
  await ahead.create(w.target, w.content, [w.old])
  const { id } = await w.machine.create(w.target, w.content, [w.kept])

  await w.machine.prune(w.target, keepLast)

  assert.deepEqual(
    (await w.machine.list(w.target)).map(({ id }) => id),
    [id]
  )
})

const failingReads = (pattern: RegExp) => refusing('unreadable', ({ verb, name }) => verb === 'get' && pattern.test(name))

for (const pattern of [/\.(car|idx)$/, /\.idx$/, /snapshot\.json$/, /\.gz$/])
  test(`prune deletes nothing while ${pattern} cannot be read, also after a check has taken that for damage`, async () => {
    using w = await world()
    const failing = w.target.through(failingReads(pattern))
    await w.machine.check(failing)
    const files = w.target.names('')

    await assert.rejects(w.machine.prune(failing, keepLast), /stopped at a read error/)

    assert.deepEqual(w.target.names(''), files)
  })

test('prune stops at a record that it cannot read', async () => {
  using w = await world()
  await w.machine.prune(w.target, keepLast)

  await assert.rejects(w.machine.prune(w.target.through(failingReads(/^records/)), keepLast), /stopped at a read error/)
})

test('a snapshot whose manifest is listed but not found is not taken for an interrupted run', async () => {
  using w = await world()
  const files = w.target.names('')
  const failing = w.target.through(() => {})
  failing.get = async (name, options) => (name.endsWith('snapshot.json') ? undefined : w.target.get(name, options))

  await assert.rejects(w.machine.prune(failing, { isCompact: true }), /snapshot.json is not found/)

  assert.deepEqual(w.target.names(''), files)
})

test('a snapshot with a read error goes only by --remove', async () => {
  using w = await world()
  const { id } = (await w.machine.list(w.target))[0]!
  const failing = w.target.through(failingReads(new RegExp(`^snapshots/${id}/`)))
  await assert.rejects(w.machine.prune(failing, keepLast), new RegExp(`add --remove ${id}`))

  await w.machine.prune(failing, { remove: [id] })

  assert.deepEqual(await w.machine.states(w.target), ['complete'])
})

for (const pattern of [/\.car$/, /\.gz$/])
  test(`the last complete snapshot stays after an outage in which a check could not read ${pattern}`, async () => {
    using w = await world()
    const lost = w.content.leaf('lost')
    w.content.blocks.delete(lost)
    await w.machine.create(w.target, w.content, [lost])
    await w.machine.check(w.target.through(failingReads(pattern)))

    await w.machine.prune(w.target, keepLast)

    await assertWhole(w.target, w.content, [w.last.id])
  })
