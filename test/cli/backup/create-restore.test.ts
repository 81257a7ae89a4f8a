/** `createSnapshot` and `restoreSnapshot` between clusters and a target in memory, with faults at chosen moments. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Choice, chooseSnapshot } from '../../../cli/backup/choose-snapshot.ts'
import { createSnapshot, type Unsaved } from '../../../cli/backup/create.ts'
import { Meter } from '../../../cli/backup/meter.ts'
import { snapshotOf } from '../../../cli/backup/repository/catalog.ts'
import { Repository } from '../../../cli/backup/repository/repository.ts'
import { type RestoreOptions, restoreLost, restoreSnapshot, type Unrestored } from '../../../cli/backup/restore.ts'
import type { UnconfirmedOptions } from '../../../src/api/call-options.ts'
import { nameJson } from '../../../src/api/names.ts'
import { ClusterError } from '../../../src/errors.ts'
import { requestsOf, withRequests } from '../../../src/pin-requests.ts'
import { Secret } from '../../../src/secret.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import { Content, Machine, MemoryTarget, refusing } from '../../support/backup-world.ts'
import { ContentCluster } from '../../support/content-cluster.ts'
import { rejecting } from '../../support/overrides.ts'
import { examplePin } from '../../support/pins.ts'
import { streamOf } from '../../support/stream.ts'

const dayMs = 86_400_000
const [a, b] = ['a', 'b'] as [PeerId, PeerId]
/** Of the saved cluster. The peers of the other one have the same names, but pins do not name them. */
const former = '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN' as PeerId

class World implements Disposable {
  readonly machine = new Machine()
  readonly target = new MemoryTarget({ clock: this.machine.clock })
  readonly content = new Content()
  readonly saved = new ContentCluster()
  readonly fresh = new ContentCluster()
  /** Every wait passes at once. */
  readonly clock = { ...this.machine.clock, sleep: async (ms: number) => this.machine.clock.jump(ms) }

  constructor() {
    this.saved.peers.splice(0, 2, former)
  }

  /** Pins in the saved cluster, whose Kubo has all content so far except `lacking`. */
  pin(cid: Cid, changes: Partial<Pin> = {}, lacking: readonly Cid[] = []): Cid {
    const kubo = this.saved.blocks.of(former)
    for (const [block, bytes] of this.content.blocks) kubo.set(block, bytes)
    for (const block of lacking) kubo.delete(block) && this.content.blocks.delete(block)
    this.saved.add({ ...examplePin, cid, replicationMin: 1, replicationMax: 1, allocations: [former], ...changes })
    return cid
  }

  dead(name: string): Cid {
    const cid = this.content.leaf(name)
    this.saved.arriving.add(cid)
    return this.pin(cid, {}, [cid])
  }

  publish(): void {
    const options = { prefix: '', metadata: {}, hasNames: true, addresses: [], createdAt: 1_000, createdBy: '' }
    const list = { ...options, name: 'all', ipns: 'k51', sequence: 1, key: new Secret(new Uint8Array(32)) }
    this.saved.state = { ...this.saved.state, lists: [list] }
  }

  /** Reads that need a majority fail for a time. @param options.index that of the last change which the peer has */
  loseMajority({ forMs = Number.POSITIVE_INFINITY, index = 1 } = {}): void {
    const { api } = this.saved
    const { saveState, exportState, statuses } = api
    const untilMs = this.clock.monotonicMs() + forMs
    const check = ({ allowsUnconfirmed }: UnconfirmedOptions = {}): void => {
      if (!allowsUnconfirmed && this.clock.monotonicMs() < untilMs)
        throw new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'no leader')
    }
    api.saveState = options => {
      check(options)
      return saveState(options)
    }
    api.exportState = async options => {
      check(options)
      return { ...(await exportState(options)), index }
    }
    api.statuses = options => {
      check()
      return statuses(options)
    }
  }

  trees(count: number): readonly Cid[] {
    return Array.from({ length: count }, (_, at) => this.pin(this.content.tree(`tree ${this.saved.pins.size} ${at}`)))
  }

  async create({
    prefix = '',
    target = this.target,
    signal = new AbortController().signal,
    passphrase = undefined as Secret<string> | undefined,
    changePassphrase = false,
    waived = undefined as 'keys' | undefined
  } = {}) {
    await using repository = await this.#open(target, 'create', signal)
    const unsaved: Unsaved[] = []
    const options = {
      prefix,
      passphrase,
      changePassphrase,
      waived,
      meter: new Meter(this.clock),
      onUnsaved: (pin: Unsaved) => unsaved.push(pin)
    }
    const created = await createSnapshot(this.saved.api, repository, options)
    this.machine.clock.jump(dayMs)
    return { ...created, unsaved: unsaved.map(({ cid, kind }) => [cid, kind]) }
  }

  async choose(choice: Partial<Choice> = {}, onNote = (_: string) => {}) {
    await using repository = await this.#open(this.target, 'restore')
    return (await chooseSnapshot(repository, { prefix: '', cids: [], ...choice }, onNote)).id
  }

  async restore(options: Partial<RestoreOptions & Choice & { isLost: boolean }> = {}) {
    await using repository = await this.#open(this.target, 'restore')
    const unrestored: Unrestored[] = []
    const asked = {
      prefix: '',
      cids: [],
      meter: new Meter(this.clock),
      onState() {},
      onUnrestored: (pin: Unrestored) => unrestored.push(pin),
      ...options
    }
    const { pins } = options.isLost
      ? await restoreLost(this.fresh.api, repository, asked)
      : await restoreSnapshot(this.fresh.api, repository, await chooseSnapshot(repository, asked, () => {}), asked)
    return { pins, unrestored: unrestored.map(({ cid, kind }) => [cid, kind]) }
  }

  #open(target: MemoryTarget, purpose: 'create' | 'restore', signal?: AbortSignal): Promise<Repository> {
    return Repository.open(target, { purpose, clock: this.clock, cacheFolder: this.machine.cacheFolder, packBytes: 2_000, signal })
  }

  [Symbol.dispose](): void {
    this.machine[Symbol.dispose]()
  }
}

test('many pins are spread over the Kubos, and none is made before its content is there', async () => {
  using world = new World()
  const cids = world.trees(100)
  await world.create()
  assert.deepEqual(await world.restore(), { pins: 100, unrestored: [] })
  const { fresh, content } = world
  assert.ok(cids.every(cid => fresh.isPinned(cid)))
  assert.deepEqual([fresh.searched, fresh.written.length], [[], content.blocks.size])
  for (const peer of [a, b]) assert.ok(fresh.blocks.of(peer).size > content.blocks.size / 4)
})

test('a pin with erased content is left out as taken down, and comes back as its remainder on request', async () => {
  using world = new World()
  const folder = world.pin(world.content.tree('letters'), { name: 'letters' })
  world.trees(1)
  await world.create()
  const { pins } = await world.machine.erase(world.target, [world.content.leaf('letters 1')])
  assert.deepEqual(await world.restore(), { pins: 1, unrestored: [[folder, 'denied']] })
  assert.deepEqual(await world.restore({ cids: [folder], remainders: true }), { pins: 1, unrestored: [] })
  assert.ok(world.fresh.isPinned(pins[0]?.remainder as Cid))
})

test('the roots of the last snapshot are not walked, unless something of it is lost', async () => {
  using world = new World()
  const top = world.pin(world.content.tree('top'), { mode: 'direct', maxDepth: 0 })
  world.trees(20)
  assert.equal((await world.create()).snapshot.written.blocks, 20 * 9 + 1)
  world.saved.read.length = 0
  const [added] = world.trees(1) as [Cid]
  world.pin(top)
  const walked = new Set<Cid>()
  await using repository = await Repository.open(world.target, {
    purpose: 'create',
    clock: world.clock,
    cacheFolder: world.machine.cacheFolder
  })
  const begin = repository.begin.bind(repository)
  repository.begin = async (...given) => {
    const draft = await begin(...given)
    const { look } = draft.sink
    draft.sink.look = (wanted, options) => {
      for (const { root } of wanted) walked.add(root)
      return look(wanted, options)
    }
    return draft
  }
  await createSnapshot(world.saved.api, repository, { prefix: '', meter: new Meter(world.clock), onUnsaved() {} })
  assert.deepEqual([walked, world.saved.read.length], [new Set([added, top]), 9 + 8])

  world.target.files.delete(world.target.names('packs/')[0] ?? '')
  assert.ok((await world.create()).snapshot.written.blocks > 0)
  assert.deepEqual(await world.restore(), { pins: 22, unrestored: [] })
})

test('a pin of the last snapshot is not taken for saved if the backup and the cluster have both lost it', async () => {
  using world = new World()
  const [cid] = world.trees(1)
  await world.create()
  for (const name of world.target.names('packs/')) world.target.files.delete(name)
  world.saved.blocks.of(former).clear()
  const { snapshot, unsaved } = await world.create()
  assert.deepEqual([snapshot.state, unsaved], ['incomplete', [[cid, 'absent']]])
})

test('a run that is interrupted, or finds the target full, makes no snapshot, and the next one stores no block twice', async () => {
  using world = new World()
  world.trees(10)
  const stop = new AbortController()
  let reads = 0
  world.saved.before = call => void (call === 'readBlocks' && ++reads === 3 && stop.abort(new Error('Ctrl-C')))
  await assert.rejects(world.create({ signal: stop.signal }), /Ctrl-C/)
  const packBytes = () => Buffer.concat(world.target.names('packs/').map(name => world.target.bytesOf(name)))
  const isStored = (cid: Cid) => packBytes().includes(world.content.blocks.get(cid) as Buffer)
  assert.equal(world.saved.read.filter(isStored).length, 30, 'the two levels that were read')
  let packs = 0
  const full = world.target.through(refusing('full', ({ verb, name }) => verb === 'put' && name.startsWith('packs/') && ++packs > 2))
  await assert.rejects(world.create({ target: full }), /full/)
  assert.deepEqual(await world.machine.list(world.target), [])
  const { snapshot } = await world.create()
  assert.ok(snapshot.isComplete && snapshot.written.blocks < 60)
  assert.equal((await world.machine.check(world.target)).blocks, 90)
  const stored = packBytes()
  for (const bytes of world.content.blocks.values()) assert.equal(stored.indexOf(bytes), stored.lastIndexOf(bytes))
})

test('a pin that is lost, and one that is being fetched again, make the snapshot incomplete, and are told apart', async () => {
  using world = new World()
  const { content, saved } = world
  const [gone, never] = [content.leaf('gone'), content.leaf('never')]
  const lost = world.pin(content.node([gone]), {}, [gone])
  saved.copies.set(`${former} ${lost}`, 'pin_error')
  world.pin(never, {}, [never])
  world.trees(2)
  const { snapshot, unsaved } = await world.create()
  assert.deepEqual(Object.fromEntries(unsaved), { [lost]: 'absent', [never]: 'fetching' })
  assert.deepEqual([snapshot.state, snapshot.pins, snapshot.missingPins], ['incomplete', 4, 2])
  assert.equal((await world.create()).snapshot.missingPins, 2, 'the next run does not take them for saved')

  const { pins, unrestored } = await world.restore()
  assert.deepEqual([pins, Object.fromEntries(unrestored)], [2, { [lost]: 'incomplete', [never]: 'incomplete' }])
  assert.deepEqual([world.fresh.pins.size, world.fresh.searched], [2, []])
  assert.equal((await world.restore({ pinsIncomplete: true })).pins, 2)
  assert.equal(world.fresh.pins.size, 4)
})

test('a pin that arrives during the run is saved; one that is unpinned or denied is left out of a complete snapshot', async () => {
  using world = new World()
  const { content, saved } = world
  const [late, unpinned, banned] = [content.leaf('late'), content.leaf('unpinned'), content.leaf('banned')]
  const denied = world.pin(content.node([banned]))
  world.pin(unpinned)
  world.pin(late, {}, [late])
  saved.denied.add(banned)
  let polls = 0
  saved.before = call => {
    if (call === 'readBlocks') saved.pins.delete(unpinned) && saved.blocks.of(former).delete(unpinned)
    if (call !== 'statuses' || ++polls !== 2) return
    saved.blocks.of(former).set(late, Buffer.alloc(200, 'late '))
    saved.copies.set(`${former} ${late}`, 'pinned')
  }
  const { snapshot, unsaved } = await world.create()
  assert.deepEqual(Object.fromEntries(unsaved), { [unpinned]: 'unpinned', [denied]: 'denied' })
  assert.deepEqual([snapshot.state, snapshot.pins, saved.read.includes(banned)], ['complete', 1, false])
})

test('a snapshot is incomplete if the content of a saved name goes during the run', async () => {
  using world = new World()
  const { saved } = world
  const cid = world.pin(world.content.leaf('site'))
  const created = '2026-05-11T10:17:41Z'
  const name = nameJson.read(
    { label: 'books', id: '', current: 1, versions: [{ number: 1, cid, created, state: 'pinned' }], created },
    'name'
  )
  saved.state = { ...saved.state, names: [{ ...name, ipns: '', lastNumber: 1 }] }
  saved.before = call => void (call === 'readBlocks' && saved.pins.delete(cid) && saved.blocks.of(former).delete(cid))
  assert.partialDeepStrictEqual((await world.create()).snapshot, { state: 'incomplete', missingPins: 1 })
})

test('a snapshot that 0.8.0 has called complete without the keys is incomplete', async () => {
  using world = new World()
  world.publish()
  const { snapshot } = await world.create()
  const manifest = { ...snapshot, time: new Date(snapshot.time).toISOString(), isComplete: true }
  assert.partialDeepStrictEqual(snapshotOf({ ...snapshot, manifest }), { state: 'incomplete', lacks: 'keys', hadAllContent: true })
})

test('what a garbage collection takes before it is pinned is sent again', async () => {
  using world = new World()
  const cids = world.trees(30)
  await world.create()
  const { fresh } = world
  let imports = 0
  fresh.before = call => void (call === 'importPins' && ++imports === 1 && fresh.collect())
  assert.deepEqual(await world.restore(), { pins: 30, unrestored: [] })
  assert.ok(fresh.searched.length > 0 && cids.every(cid => fresh.isPinned(cid)))
})

test('content that never stays until it is pinned is not reported as restored', async () => {
  using world = new World()
  const [cid] = world.trees(1)
  await world.create()
  const { fresh } = world
  const { writeBlocks } = fresh.api
  fresh.api.writeBlocks = (...given) => writeBlocks(...given).finally(() => fresh.collect())
  assert.deepEqual(await world.restore(), { pins: 0, unrestored: [[cid, 'failed']] })
})

test('a pin of the running cluster that waits for its lost content gets it on its own holder, at once', async () => {
  using world = new World()
  const [cid] = world.trees(1) as [Cid]
  await world.create()
  const pin = { ...examplePin, cid, name: 'renamed', allocations: [b] }
  world.fresh.add(pin)
  const startMs = world.clock.monotonicMs()
  assert.deepEqual(await world.restore(), { pins: 1, unrestored: [] })
  assert.deepEqual([world.fresh.pins.get(cid), world.fresh.blocks.of(a).size, world.clock.monotonicMs()], [pin, 0, startMs])
})

test('a direct pin of the running cluster is not taken for its whole tree', async () => {
  using world = new World()
  const [cid] = world.trees(1) as [Cid]
  await world.create()
  world.fresh.add({ ...examplePin, cid, mode: 'direct', maxDepth: 0, allocations: [a] })
  assert.deepEqual(await world.restore(), { pins: 0, unrestored: [[cid, 'failed']] })
})

test('an interrupted restore goes on in the Kubos that have the blocks, whatever their free space is by then', async () => {
  using world = new World()
  world.trees(10)
  await world.create()
  const { fresh } = world
  fresh.before = call => assert.notEqual(call, 'importPins', 'killed')
  await assert.rejects(world.restore(), /killed/)
  fresh.before = () => {}
  fresh.peers.reverse()
  assert.equal((await world.restore()).pins, 10)
  assert.equal(fresh.written.length, 90)
})

test('if one Kubo fails the other takes its pins, and if all fail the restore says why', async () => {
  using world = new World()
  world.trees(20)
  await world.create()
  let failing = [a, b]
  world.fresh.before = (call, peer) => {
    if (call === 'writeBlocks' && failing.includes(peer as PeerId)) throw new ClusterError({ code: 'refused' }, 'no space left on device')
  }
  await assert.rejects(world.restore(), /no Kubo can take the content: .*no space left/)
  failing = [a]
  assert.deepEqual(await world.restore(), { pins: 20, unrestored: [] })
  assert.deepEqual([world.fresh.blocks.of(a).size, world.fresh.searched], [0, []])
})

test('an expired pin is named and sends nothing, unless the cluster has renewed it', async () => {
  using world = new World()
  const expireAt = world.clock.wallMs() + dayMs / 2
  const [expired, renewed] = ['expired', 'renewed'].map(name => world.pin(world.content.leaf(name), { expireAt })) as [Cid, Cid]
  await world.create()
  world.fresh.add({ ...examplePin, cid: renewed, allocations: [a] })
  for (const isTrial of [true, false]) assert.deepEqual(await world.restore({ isTrial }), { pins: 1, unrestored: [[expired, 'expired']] })
  assert.deepEqual(world.fresh.written, [renewed])
})

test('on request an expired pin comes back without an expiry, and a later expiry stays', async () => {
  using world = new World()
  const [soon, late] = [world.clock.wallMs() + dayMs / 2, world.clock.wallMs() + 9 * dayMs]
  const cids = [soon, late].map(expireAt => world.pin(world.content.leaf(`${expireAt}`), { expireAt, name: 'kept', metadata: { k: 'v' } }))
  await world.create()
  assert.deepEqual(await world.restore({ withExpired: true }), { pins: 2, unrestored: [] })
  const [first, second] = cids.map(cid => world.fresh.pins.get(cid))
  assert.deepEqual([first?.expireAt, first?.name, first?.metadata, second?.expireAt], [null, 'kept', { k: 'v' }, late])
})

test('the size comes before the first write, counts a shared block once, and is what one empty Kubo is sent', async () => {
  using world = new World()
  const { content, fresh } = world
  const shared = world.pin(content.tree('shared'), { mode: 'direct', maxDepth: 0 })
  for (const name of ['one', 'two']) world.pin(content.node([shared, content.leaf(name)]))
  world.pin(content.leaf('expired'), { expireAt: world.clock.wallMs() + 1 })
  await world.create()
  fresh.peers.pop()
  const [meter, sizes] = [new Meter(world.clock), [] as unknown[]]
  for (const isTrial of [true, false]) await world.restore({ isTrial, meter, onSize: size => sizes.push([size, fresh.written.length]) })
  const expected = [{ pins: 4, blocks: 13, bytes: meter.bytes, freeBytes: 1e9 }, 0]
  assert.deepEqual(sizes, [expected, expected])
})

test('a restore that cannot fit changes nothing, but blocks that a Kubo has need no space', async () => {
  using world = new World()
  world.trees(10)
  await world.create()
  const { fresh, content } = world
  fresh.freeBytes = 1_000
  fresh.before = call => assert.equal(call, 'statuses')
  for (const isTrial of [true, false]) await assert.rejects(world.restore({ isTrial }), /does not fit .* nothing was restored/)
  fresh.before = () => {}
  for (const [cid, bytes] of [...content.blocks].slice(3)) fresh.blocks.of(b).set(cid, bytes)
  assert.deepEqual(await world.restore(), { pins: 10, unrestored: [] })
})

test('lost pins get their content from whichever snapshot has it, and nothing else is restored', async () => {
  using world = new World()
  const { fresh, saved, content } = world
  const early = world.trees(2)
  await world.create()
  const [_removed, ...late] = world.trees(3)
  for (const cid of early) saved.pins.delete(cid)
  await world.create()
  const unsaved = content.leaf('unsaved')
  for (const cid of [...early, ...late, unsaved]) fresh.add({ ...examplePin, cid, allocations: [b] })
  fresh.before = call => assert.ok(call !== 'importPins' && call !== 'restoreState')
  for (const isTrial of [true, false]) {
    assert.deepEqual(await world.restore({ isLost: true, isTrial }), { pins: 4, unrestored: [[unsaved, 'incomplete']] })
    assert.equal(fresh.written.length, isTrial ? 0 : 4 * 9)
  }
  assert.ok([...early, ...late].every(cid => fresh.isPinned(cid)))
})

test('--lost also restores pins that were just imported, and a dead CID is no failure', async () => {
  using world = new World()
  const { fresh, content } = world
  const imported = world.trees(3)
  await world.create()
  const dead = content.leaf('dead')
  const count = { ageMs: 60_000, pins: 0, short: 0, unreachable: 0, arriving: 0 }
  const overview = await fresh.api.overview()
  fresh.api.overview = async () => ({ ...overview, pins: 4, copies: {} })
  let calls = 0
  fresh.api.shortage = async () => {
    if (++calls === 1) return count
    for (const cid of [...imported, dead]) {
      fresh.add({ ...examplePin, cid, allocations: [b] })
      fresh.arriving.add(cid)
    }
    return { ...count, ageMs: 0 }
  }
  assert.deepEqual(await world.restore({ isLost: true }), { pins: 3, unrestored: [[dead, 'never_had']] })
  assert.ok(imported.every(cid => fresh.isPinned(cid)))
})

test('an earlier snapshot does not bring back what a later one has denied', async () => {
  using world = new World()
  const banned = world.content.leaf('banned')
  const cid = world.pin(world.content.node([banned]))
  const { snapshot } = await world.create()
  world.saved.pins.clear()
  world.saved.state = { ...world.saved.state, denyRules: [{ cid: banned, reason: 'court', createdAt: 1_000, createdBy: '' }] }
  await world.create()
  assert.deepEqual(await world.restore({ id: snapshot.id }), { pins: 0, unrestored: [[cid, 'denied']] })
  assert.ok(!world.fresh.written.includes(banned) && world.fresh.pins.size === 0)
})

test('a published pinset comes back only with all pins, because followers may have the content that the backup lacks', async () => {
  using world = new World()
  const never = world.content.leaf('never')
  world.pin(never, {}, [never])
  const list = {
    name: 'all',
    ipns: '',
    sequence: 1,
    prefix: '',
    metadata: {},
    hasNames: true,
    addresses: [],
    createdAt: 1_000,
    createdBy: ''
  }
  world.saved.state = { ...world.saved.state, lists: [list] }
  await world.create()
  await world.restore()
  assert.equal(world.fresh.state.lists.length, 0)
  await world.restore({ pinsIncomplete: true })
  assert.equal(world.fresh.state.lists.length, 1)
})

test('a dry run names what the backup lacks, reads no pack, and changes nothing', async () => {
  using world = new World()
  const never = world.content.leaf('never')
  world.pin(never, {}, [never])
  world.trees(3)
  await world.create()
  world.target.calls.length = 0
  assert.deepEqual(await world.restore({ isTrial: true }), { pins: 3, unrestored: [[never, 'incomplete']] })
  assert.deepEqual([world.fresh.pins.size, world.fresh.written], [0, []])
  assert.ok(!world.target.calls.some(({ verb, name }) => verb === 'get' && name.startsWith('packs/')))
})

test('a dry run leaves out what a rule of the cluster or of a later snapshot denies, as the restore does', async () => {
  using world = new World()
  const { content, saved, fresh } = world
  const [here, later] = [content.leaf('here'), content.leaf('later')]
  const denied = [here, later].map(leaf => [world.pin(content.node([leaf])), 'denied']).sort()
  world.trees(1)
  const { id } = (await world.create()).snapshot
  saved.state = { ...saved.state, denyRules: [{ cid: later, reason: 'court', createdAt: 1_000, createdBy: '' }] }
  await world.create()
  fresh.denied.add(here)
  for (const isTrial of [true, false]) {
    const { pins, unrestored } = await world.restore({ id, isTrial })
    assert.deepEqual([pins, unrestored.sort(), fresh.denied.has(later)], [1, denied, !isTrial])
  }
})

test('one small pin costs one range request', async () => {
  using world = new World()
  world.trees(10)
  const small = world.pin(world.content.leaf('small'))
  await world.create()
  world.target.calls.length = 0
  assert.equal((await world.restore({ cids: [small] })).pins, 1)
  const reads = world.target.calls.filter(({ verb, name }) => verb === 'get' && name.startsWith('packs/'))
  assert.deepEqual(
    reads.map(({ range = [0, 0] }) => range[1] - range[0]),
    [201]
  )
})

test('a sharded pin of ipfs-cluster comes back with its shards, and not without them', async () => {
  using world = new World()
  const { content } = world
  const leaves = [content.leaf('one'), content.leaf('two')]
  const root = content.node(leaves)
  const shards = [leaves.slice(0, 1), [...leaves.slice(1), root]].map(links =>
    world.pin(content.node(links), { type: 'shard-pin', maxDepth: 1 })
  )
  const reference = world.pin(content.node(shards), { type: 'clusterdag-pin', mode: 'direct', maxDepth: 0, allocations: [] })
  world.pin(root, { type: 'meta-pin', name: 'big', reference, allocations: [] })
  world.trees(1)
  assert.ok((await world.create()).snapshot.isComplete)
  assert.deepEqual(await world.restore({ prefix: 'big' }), { pins: 0, unrestored: [[root, 'incomplete']] })
  assert.deepEqual(await world.restore({ cids: [root] }), { pins: 4, unrestored: [] })
  assert.ok(shards.every(cid => world.fresh.isPinned(cid)) && world.fresh.pins.has(root))
})

test('the snapshot is the latest that fits the time, the prefix or the CID, and has pins', async () => {
  using world = new World()
  const removed = world.pin(world.content.leaf('removed'), { name: 'ann/1' })
  const made = async (prefix = '') => (await world.create({ prefix })).snapshot
  const first = await made()
  world.saved.pins.clear()
  world.pin(world.content.leaf('kept'), { name: 'ann/2' })
  const [second, ofAnn] = [await made(), await made('ann/')]
  world.saved.pins.clear()
  const empty = await made()
  const choices = [{}, { prefix: 'ann/' }, { prefix: 'a' }, { at: second.time - 1 }, { cids: [removed] }, { id: empty.id }]
  const chosen = []
  for (const choice of choices) chosen.push(await world.choose(choice))
  assert.deepEqual(
    chosen,
    [second, ofAnn, second, first, first, empty].map(({ id }) => id)
  )
  await assert.rejects(world.choose({ at: first.time - 1 }), /no snapshot of that time/)
  await assert.rejects(world.choose({ id: 'other' }), /no snapshot other/)
  await assert.rejects(world.choose({ cids: [world.content.leaf('unknown')] }), /no snapshot has a pin of/)
  await assert.rejects(world.restore({ prefix: 'bob/' }), /no pin of the snapshot .* begins with bob\/: .* --at or --snapshot/)
})

test('the snapshot of a new cluster is not taken for the backup until a restore has ended there', async () => {
  using world = new World()
  world.trees(2)
  world.saved.state = { ...world.saved.state, origins: ['lost'] }
  const { snapshot } = await world.create()
  for (const origins of [['new'], ['new', 'lost']]) {
    world.saved.state = { ...world.saved.state, origins }
    await world.create()
    await assert.rejects(world.choose(), new RegExp(`is of another cluster than ${snapshot.id}`))
  }
  world.saved.state = { ...world.saved.state, continues: ['lost'] }
  const { id } = (await world.create()).snapshot
  assert.equal(await world.choose(), id)
})

test('a snapshot without keys or without state is not taken in place of one that has them', async () => {
  using world = new World()
  world.trees(1)
  world.publish()
  const keyed = (await world.create({ passphrase: new Secret('correct horse battery') })).snapshot
  const keyless = (await world.create()).snapshot
  await assert.rejects(world.choose(), new RegExp(`lacks the private keys that ${keyed.id}`))
  assert.equal(await world.choose({ withoutKeys: true }), keyless.id)
  world.saved.api.saveState = () => assert.fail(new ClusterError({ code: 'unauthorized', isKnown: true }, 'it may only read'))
  await world.create()
  await assert.rejects(world.choose(), new RegExp(`lacks the tokens, .* that ${keyless.id}`))
})

test('later deny rules are found behind the snapshot of a prefix and under a new id, and hold also if the cluster cannot add them', async () => {
  using world = new World()
  const { saved, fresh, content } = world
  const banned = content.leaf('banned')
  const cid = world.pin(content.node([banned]))
  saved.state = { ...saved.state, origins: ['origin'] }
  const { id } = (await world.create()).snapshot
  saved.pins.clear()
  saved.state = { ...saved.state, denyRules: [{ cid: banned, reason: 'court', createdAt: 1_000, createdBy: '' }] }
  const { overview } = saved.api
  saved.api.overview = async () => ({ ...(await overview()), clusterId: 'recovered' })
  world.pin(content.leaf('of ann'), { name: 'ann/1' })
  for (const prefix of ['', 'ann/']) await world.create({ prefix })
  for (const refusesRules of [true, false]) {
    fresh.refusesRules = refusesRules
    assert.deepEqual(await world.restore({ id, pinsIncomplete: true }), { pins: 0, unrestored: [[cid, 'denied']] })
    assert.deepEqual([fresh.written.includes(banned), fresh.pins.size, fresh.denied.has(banned)], [false, 0, !refusesRules])
  }
})

test('a CID is restored from a snapshot that has all its owners, if there is one', async () => {
  using world = new World()
  const shared = world.pin(world.content.leaf('shared'), { name: 'ann/1' })
  const whole = (await world.create()).snapshot
  const later = world.pin(world.content.leaf('later'), { name: 'ann/2' })
  const ofAnn = (await world.create({ prefix: 'ann/' })).snapshot
  const chosen = []
  for (const choice of [{}, { prefix: 'bob/' }, { prefix: 'ann/' }, { cids: [later] }])
    chosen.push(await world.choose({ cids: [shared], ...choice }))
  assert.deepEqual(chosen, [whole.id, whole.id, ofAnn.id, ofAnn.id])
})

test('a pin that Kubo begins again and again is given up', async () => {
  using world = new World()
  const [cid] = world.trees(1) as [Cid]
  await world.create()
  const { fresh } = world
  const { statuses } = fresh.api
  let polls = 0
  fresh.api.statuses = async function* (options) {
    assert.ok(++polls < 10_000, 'it waits for ever')
    for await (const status of statuses(options)) {
      const walking = { status: 'pinning', progress: { nodes: polls % 5, bytes: 0 } } as const
      const peers = [...status.peers].map(([id, copy]) => [id, copy.status === 'pinned' ? { ...copy, ...walking } : copy] as const)
      yield { ...status, peers: new Map(peers) }
    }
  }
  assert.deepEqual(await world.restore(), { pins: 0, unrestored: [[cid, 'failed']] })
})

test('pins that the cluster never had spoil neither a snapshot nor its restore, and come back as pins', async () => {
  using world = new World()
  const dead = ['a', 'b', 'c', 'd', 'e'].map(name => world.dead(name))
  world.trees(3)
  world.publish()
  assert.partialDeepStrictEqual((await world.create({ waived: 'keys' })).snapshot, {
    state: 'complete',
    pins: 8,
    missingPins: 0,
    neverHadPins: 5
  })
  const { pins, unrestored } = await world.restore()
  assert.deepEqual([pins, unrestored.sort()], [3, dead.map(cid => [cid, 'never_had']).sort()])
  assert.deepEqual([world.fresh.pins.size, world.fresh.state.lists.length], [8, 1])
})

test('a pin counts as had while a member or the list does not answer, and for good once a snapshot has saved it', async () => {
  using world = new World()
  const { saved, target } = world
  const state = async () => (await world.create()).snapshot.state
  const cid = world.dead('late')
  const sound = { ...saved.api }
  saved.api.findPins = rejecting(new ClusterError({ code: 'not_ready' }, 'starting'))
  assert.equal(await state(), 'incomplete')
  Object.assign(saved.api, sound, { readBlocks: () => streamOf([{ cid, kind: 'unreachable', reason: 'b is down' }]) })
  assert.equal(await state(), 'incomplete')
  Object.assign(saved.api, sound)
  assert.equal(await state(), 'complete')

  saved.blocks.of(former).set(cid, Buffer.alloc(200, 'late '))
  await world.create()
  saved.blocks.of(former).clear()
  for (const name of target.names('packs/')) target.files.delete(name)
  assert.deepEqual([await state(), await state()], ['incomplete', 'incomplete'])
})

test('while every snapshot is incomplete, a prune goes on, and keeps the content of a pin that the cluster has lost', async () => {
  using world = new World()
  const { content, saved, machine, target } = world
  const unsaveable = content.leaf('unsaveable')
  world.pin(unsaveable, {}, [unsaveable])
  world.trees(1)
  await world.create()
  saved.blocks.of(former).clear()
  await world.create()
  assert.equal((await machine.prune(target, { policy: { last: 1 }, isCompact: true })).removed.length, 1)
  assert.deepEqual(await world.restore(), { pins: 1, unrestored: [[unsaveable, 'incomplete']] })
})

test('the snapshot before a drop that new pins hide is named by create and restore, and kept until it is removed by its id', async () => {
  using world = new World()
  const { machine, target, saved } = world
  const first = world.trees(20)
  const { id } = (await world.create()).snapshot
  world.trees(13)
  for (const cid of first.slice(0, 12)) saved.pins.delete(cid)
  assert.partialDeepStrictEqual(await world.create(), { changes: { came: 13, went: 12 }, drop: { id, pins: 12 } })
  for (let night = 0; night < 2; night++) {
    assert.equal((await world.create()).drop, undefined)
    assert.deepEqual([...(await machine.prune(target, { policy: { last: 1 } })).kept.values()], [['before a drop'], ['last']])
  }
  const notes: string[] = []
  await world.choose({}, note => void notes.push(note))
  assert.match(notes.join(), new RegExp(`^12 pins went after .* --snapshot ${id}`))
  assert.deepEqual(await world.restore({ id }), { pins: 20, unrestored: [] })
  assert.equal((await machine.prune(target, { remove: [id] })).kept.size, 1)
})

interface Change {
  /** What is special about the pin before the first run, and about the one that has its place at the second. */
  readonly old?: (at: number, nowMs: number) => Partial<Pin>
  readonly next?: (old: Cid, at: number, world: World) => Partial<Pin>
  readonly isNextDead?: boolean
  readonly isNextEarly?: boolean
  /** How far the time of the cluster is from that of the command. */
  readonly clusterOffsetMs?: number
}

/** Twelve of 32 pins go between two runs a day apart, and twelve others come. @returns the pins of the drop */
async function dropAfter({ old, next, isNextDead, isNextEarly, clusterOffsetMs = 0 }: Change): Promise<number | undefined> {
  using world = new World()
  const { saved, content, clock } = world
  const plain: Partial<Pin> = { name: '', expireAt: null, pinUpdate: null, metadata: {} }
  for (let at = 0; at < 20; at++) world.pin(content.leaf(`stays ${at}`), plain)
  const gone = Array.from({ length: 12 }, (_, at) => world.pin(content.leaf(`old ${at}`), { ...plain, ...old?.(at, clock.wallMs()) }))
  const addNext = (): void => {
    for (const [at, from] of gone.entries()) {
      const cid = content.leaf(`next ${at}`)
      if (isNextDead) saved.arriving.add(cid)
      world.pin(cid, { ...plain, ...next?.(from, at, world) }, isNextDead ? [cid] : [])
      // Otherwise the lower total alone would be a drop.
      if (isNextDead) world.pin(content.leaf(`other ${at}`), plain)
    }
  }
  if (isNextEarly) addNext()
  await world.create()
  if (!isNextEarly) addNext()
  for (const cid of gone) saved.pins.delete(cid)
  saved.state = { ...saved.state, takenAt: clock.wallMs() + clusterOffsetMs }
  const { changes, drop } = await world.create()
  assert.equal(changes?.went, 12)
  assert.equal((await world.machine.prune(world.target, { policy: { last: 1 } })).kept.size, drop ? 2 : 1)
  return drop?.pins
}

/** The fields of a pin whose requests have these keys. */
function requested(name: string, keys: readonly string[], expiries: readonly number[] = []): Partial<Pin> {
  const pin: Pin = { ...examplePin, name, expireAt: null, metadata: {} }
  const [base = assert.fail()] = requestsOf(pin)
  const requests = keys.map((key, at) => ({ ...base, key, ...(expiries[at] !== undefined && { expireAt: expiries[at] }) }))
  const { metadata, expireAt } = withRequests(pin, requests)
  return { name, metadata, expireAt }
}

test('pins that have expired keep no snapshot, unless a request or a clock says that their time had not come', async () => {
  const expiring = (days: number) => (_: number, nowMs: number) => ({ expireAt: nowMs + days * dayMs })
  assert.equal(await dropAfter({ old: expiring(0.5) }), undefined)
  assert.equal(await dropAfter({ old: expiring(2), clusterOffsetMs: 5 * dayMs }), 12)
  assert.equal(await dropAfter({ old: expiring(0.5), clusterOffsetMs: -dayMs }), 12)
  assert.equal(await dropAfter({ old: (_, nowMs) => requested('shared', ['', 'other'], [nowMs + 1_000]) }), 12)
})

test('pins that an update has replaced keep no snapshot, if it is new, has its content, and had one owner to replace', async () => {
  const next = (pinUpdate: Cid) => ({ pinUpdate })
  assert.equal(await dropAfter({ next }), undefined)
  assert.equal(await dropAfter({ next, isNextDead: true }), 12)
  assert.equal(await dropAfter({ next, isNextEarly: true }), 12)
  assert.equal(await dropAfter({ next, old: () => requested('shared', ['', 'other']) }), 12)
})

test('several updates or deploys between two runs are followed by the name, and a new pin with that name alone replaces nothing', async () => {
  const named = (at: number) => ({ name: `dataset ${at}` })
  const between = (at: number, world: World) => ({ pinUpdate: world.content.leaf(`between ${at}`) })
  assert.equal(await dropAfter({ old: named, next: (_, at, world) => ({ ...named(at), ...between(at, world) }) }), undefined)
  assert.equal(await dropAfter({ next: (_, at, world) => between(at, world) }), 12)
  assert.equal(await dropAfter({ old: named, next: (_, at) => named(at) }), 12)
  const version = (number: number) => requested('site', [`version-${number}`])
  assert.equal(await dropAfter({ old: version, next: (_, at) => version(12 + at) }), undefined)
  assert.equal(await dropAfter({ old: version, next: (_, at) => (at === 0 ? version(12) : {}) }), 12)
})

test('another passphrase is refused unless it is changed on purpose, also after a run without keys', async () => {
  using world = new World()
  world.publish()
  const [passphrase, other] = [new Secret('correct horse battery'), new Secret('correct horse battery ')]
  const { id } = (await world.create({ passphrase })).snapshot
  await world.create()
  const before = world.target.names('')
  await assert.rejects(world.create({ passphrase: other }), new RegExp(`not that of the snapshot ${id}: .*--change-passphrase`))
  assert.deepEqual(world.target.names(''), before)
  for (const changePassphrase of [true, false]) await world.create({ passphrase: other, changePassphrase })
})

test('a prefix that selects nothing is refused, unless it has been saved before', async () => {
  using world = new World()
  world.pin(world.content.leaf('letter'), { name: 'ann/1' })
  await world.create({ prefix: 'ann/' })
  await assert.rejects(world.create({ prefix: 'anne/' }), /no pin, token or name begins with anne/)
  world.saved.pins.clear()
  assert.equal((await world.create({ prefix: 'ann/' })).drop?.pins, 1)
})

test('a backup waits for an election, and is complete', async () => {
  using world = new World()
  world.trees(1)
  world.loseMajority({ forMs: 20_000 })
  const { snapshot } = await world.create()
  assert.deepEqual([snapshot.state, snapshot.isUnconfirmed], ['complete', undefined])
})

test('a snapshot without a majority is never complete, and a restore takes it and names the confirmed one', async () => {
  using world = new World()
  world.trees(1)
  const confirmed = await world.create()
  world.trees(1)
  world.loseMajority({ index: 2 })
  const { snapshot } = await world.create()
  assert.deepEqual([snapshot.state, snapshot.isUnconfirmed, snapshot.missingPins], ['incomplete', true, 0])
  const notes: string[] = []
  assert.equal(await world.choose({}, note => notes.push(note)), snapshot.id)
  assert.match(notes.join(), new RegExp(`--snapshot ${confirmed.snapshot.id}`))
  assert.deepEqual(await world.restore(), { pins: 2, unrestored: [] })
})

test('without a majority, a pin without content is listed as missing, whatever the peer says of its copies', async () => {
  using world = new World()
  const cid = world.dead('elsewhere')
  world.loseMajority()
  const { snapshot, unsaved } = await world.create()
  assert.deepEqual([snapshot.pins, snapshot.missingPins, unsaved], [1, 1, [[cid, 'absent']]])
})

test('a restore passes over the snapshot of a peer that had fallen behind the backup before', async () => {
  using world = new World()
  world.trees(1)
  const confirmed = await world.create()
  world.loseMajority({ index: 0 })
  await world.create()
  const notes: string[] = []
  assert.equal(await world.choose({}, note => notes.push(note)), confirmed.snapshot.id)
  assert.match(notes.join(), /had fallen behind/)
})
