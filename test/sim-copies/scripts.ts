/**
 * Sequences that random steps produce too rarely: each needs several calls and faults in one order, some within milliseconds. A run may end
 * with one of them, on the repaired cluster. The seed still decides the members and the timing.
 */
import type { Peer } from '../../cluster/peer.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Random } from '../sim/random.ts'
import type { Block } from '../support/kubo-model/blocks.ts'
import { streamOf } from '../support/stream.ts'
import { files, smallFiles } from './content.ts'
import { epochMs, type Member, yearMs } from './member.ts'
import type { World } from './world.ts'

interface Cast {
  readonly world: World
  /** Content that is pinned nowhere. Only the provider is sure to have it. */
  readonly content: Block
  /** Two running members with different Kubos, and their peers. */
  readonly a: Member
  readonly b: Member
  readonly peerA: Peer
  readonly peerB: Peer
  readonly random: Random
  /** Sleeps for a random time up to `maxMs`. */
  readonly pause: (maxMs: number) => Promise<void>
}

const onlyOn = ({ id }: Member) => ({ replicationMin: 1, replicationMax: 1, userAllocations: [id] })
const everywhere = { replicationMin: -1, replicationMax: -1 }

type Scripts = Readonly<Record<string, (cast: Cast) => Promise<void>>>

export const scripts: Scripts = {
  async 'import of an outdated expiry'({ world, content: { cid }, peerA, peerB }) {
    const backup = await peerA.pin(cid, { ...everywhere, expireAt: epochMs + world.agenda.now + 20_000 })
    await peerA.pin(cid, everywhere)
    await Array.fromAsync(peerB.importPins(streamOf([backup])))
    await world.clock.sleep(40_000)
    requirePin(world, cid, 'was permanent before an import')
  },
  async 'upload at a peer that has missed an unpin'({ world, content, a, peerA, peerB, pause }) {
    const { cid } = content
    await peerA.pin(cid, everywhere)
    await pause(3_000)
    using _lag = world.invariants.faultBegins('lag')
    a.lagMs = 500
    await world.invariants.whileUnpinning(cid, peerB.unpin(cid))
    a.kubo.add(content, null)
    world.invariants.uploaded(a.kubo, content)
    await peerA.pin(cid, { ...everywhere, isUploaded: true }).finally(() => (a.lagMs = 0))
    requirePin(world, cid, 'was uploaded')
  },
  async 'a set of uploads of which one is a conflict'({ world, content, a, b, peerA, peerB }) {
    const others = smallFiles.filter(file => !world.invariants.isManual(a.kubo, file)).slice(0, 6)
    const set = others.toSpliced(3, 0, content)
    using _lag = world.invariants.faultBegins('lag')
    a.lagMs = 500
    await peerB.pin(content.cid, onlyOn(b))
    for (const file of set) {
      a.kubo.add(file, null)
      world.invariants.uploaded(a.kubo, file)
    }
    await Promise.all(set.map(({ cid }) => peerA.pin(cid, { ...everywhere, isUploaded: true }))).finally(() => (a.lagMs = 0))
    const lost = set.find(({ cid }) => world.log.pins.get(cid)?.replicationMin !== -1)
    if (lost)
      world.fail(
        'a pin ends only if it is unpinned or has expired',
        `the upload of ${lost.cid} was acknowledged with its set, and not agreed`
      )
  },
  async 'lists of statuses while the only holder gets its pin in a snapshot'({ world, content: { cid }, a, peerB, pause }) {
    using _lag = world.invariants.faultBegins('lag')
    const list = async () => {
      const check = world.invariants.statusAsked('records')
      for await (const status of peerB.statuses({ consistency: 'linearizable' })) check(status)
    }
    a.lagMs = 300
    world.log.sendsSnapshots = 'always'
    try {
      await peerB.pin(cid, onlyOn(a))
      await Promise.all(Array.from({ length: 60 }, () => pause(300).then(list)))
    } finally {
      a.lagMs = 0
      world.log.sendsSnapshots = 'sometimes'
    }
  },
  async 'unpin and pin while the only holder lags'({ world, content: { cid }, a, peerB, pause }) {
    await peerB.pin(cid, onlyOn(a))
    await world.clock.sleep(5_000)
    using _lag = world.invariants.faultBegins('lag')
    a.lagMs = 15_000
    try {
      await world.invariants.whileUnpinning(cid, peerB.unpin(cid))
      await pause(200)
      await peerB.pin(cid, onlyOn(a))
      await world.clock.sleep(30_000)
    } finally {
      a.lagMs = 0
    }
  },
  // As the IPFS proxy does if the client of `pin/add` disconnects.
  async 'pin that is taken back beside that of another client'({ world, content: { cid }, peerA, peerB, pause }) {
    const [own, other] = await Promise.all([pause(5).then(() => peerA.pin(cid, everywhere)), peerB.pin(cid, everywhere)])
    if (own.replaced !== null || own.version < other.version) return
    await world.invariants.whileUnpinning(cid, peerA.unpin(cid, { version: own.version }))
    requirePin(world, cid, 'was pinned by another client')
  },
  async 'manual pin after an interrupted pin'({ world, content, a, peerA, pause }) {
    const { cid } = content
    world.provider.blocks.clear()
    await peerA.pin(cid, { ...onlyOn(a), name: 'a' })
    await pause(300)
    await world.invariants.whileUnpinning(cid, peerA.unpin(cid))
    await pause(4_000)
    if (a.kubo.pins.has(cid)) return
    a.kubo.add(content, { mode: 'recursive', name: '' })
    world.invariants.pinnedByHand(a.kubo, content)
    await world.clock.sleep(10_000)
  },
  async 'sweep during a garbage collection'({ world, random, content, a, b, peerA, pause }) {
    a.kubo.add(content, null)
    await peerA.pin(content.cid, { ...onlyOn(b), mode: random.pick(['recursive', 'direct']) })
    await Promise.all([world.invariants.whileCollecting(Array.fromAsync(peerA.collectGarbage({}))), pause(30).then(() => sweep(peerA))])
  },
  async 'sweeps while a copy waits for its new holder'({ world, content: { cid }, a, b, peerA, pause }) {
    await peerA.pin(cid, onlyOn(a))
    await world.clock.sleep(5_000)
    await peerA.pin(cid, onlyOn(b))
    using _down = world.invariants.faultBegins('kill kubo')
    b.kubo.kill()
    try {
      // Each sweep starts an unpin that is deferred, and the next one begins while that writes its record.
      await Promise.all(Array.from({ length: 60 }, () => pause(2_000).then(() => sweep(peerA))))
    } finally {
      b.kubo.start()
    }
  },
  async 'wrong clock after that of a peer that is down'({ world, content: { cid }, a, peerA }) {
    const leader = world.members.find(({ id }) => id === world.log.leader)
    if (leader === undefined || leader === a) return
    await peerA.pin(cid, { ...everywhere, expireAt: epochMs + world.agenda.now + 3_600_000 })
    using _down = world.invariants.faultBegins('kill peer')
    a.skewMs = yearMs
    await world.clock.sleep(30_000)
    a.kill()
    a.skewMs = 0
    leader.skewMs = yearMs
    await world.clock.sleep(15_000)
    leader.skewMs = 0
    await a.start()
  }
}

/** For clusters with `flotilla.unpin_delay`. */
export const holdScripts: Scripts = {
  async 'unpin and restore of an upload that has not reached its holder'({ world, content, a, b, peerA, peerB, pause }) {
    const { cid } = content
    await withoutKubo(world, b, async () => {
      a.kubo.add(content, null)
      world.invariants.uploaded(a.kubo, content)
      await peerA.pin(cid, { ...onlyOn(b), isUploaded: true })
      await world.clock.sleep(3_000)
      using _lag = world.invariants.faultBegins('lag')
      a.lagMs = 500
      // The sweep tries to remove the copy while its peer does not know of the hold yet.
      await Promise.all([world.invariants.whileUnpinning(cid, peerB.unpin(cid)), pause(100).then(() => sweep(peerA))]).finally(
        () => (a.lagMs = 0)
      )
      await world.clock.sleep(10_000)
    })
    await withoutKubo(world, a, async () => {
      const check = world.invariants.restoreBegins()
      for await (const outcome of peerB.restoreTrash({ cids: [cid] })) check(outcome)
    })
  },
  async 'restore of content that only another Kubo has'({ world, content, a, b, peerA, peerB }) {
    const { cid } = content
    world.provider.blocks.clear()
    await withoutKubo(world, b, async () => {
      await peerA.pin(cid, onlyOn(b))
      await world.invariants.whileUnpinning(cid, peerB.unpin(cid))
      a.kubo.add(content, null)
      const [outcome] = await Array.fromAsync(peerB.restoreTrash({ cids: [cid] }))
      const isElsewhere = world.kubos.some(kubo => kubo !== a.kubo && kubo.canRead(content))
      // If the others have noticed the outage in time, `a` has got the pin, and makes its copy after the restore.
      const isHolder = world.log.pins.get(cid)?.allocations.includes(a.id)
      if (outcome?.content === 'present' && !isElsewhere && !isHolder && !world.plan.isKuboShared && !a.kubo.pins.has(cid))
        world.fail('a restore tells the truth about content', `${cid} is said to be present, but the next garbage collection takes it`)
    })
  },
  async 'restore of a held copy that has lost a block'({ world, content, a, peerA, peerB }) {
    const { cid } = content
    await peerA.pin(cid, onlyOn(a))
    await world.clock.sleep(5_000)
    await world.invariants.whileUnpinning(cid, peerB.unpin(cid))
    await world.clock.sleep(1_000)
    for (const kubo of [world.provider, a.kubo]) kubo.change(({ blocks }) => blocks.delete(content.links[0]?.cid ?? cid))
    const [checkContent, checkStatus] = [world.invariants.restoreBegins(), world.invariants.statusAsked('blocks')]
    for await (const outcome of peerB.restoreTrash({ cids: [cid] })) checkContent(outcome)
    await world.clock.sleep(3_000)
    checkStatus(await peerB.status(cid))
  },
  async 'removal of the peer with the only held copy'({ world, content: { cid }, a, peerB }) {
    if (world.log.members.length < 4 || world.plan.isKuboShared) return
    await peerB.pin(cid, onlyOn(a))
    await world.clock.sleep(5_000)
    await world.invariants.whileUnpinning(cid, peerB.unpin(cid))
    await world.clock.sleep(3_000)
    const check = world.invariants.removalBegins(a, { force: false })
    await peerB.removePeer(a.id)
    check()
  }
}

async function withoutKubo(world: World, { kubo }: Member, work: () => Promise<void>): Promise<void> {
  using _down = world.invariants.faultBegins('kill kubo')
  kubo.kill()
  await work().finally(() => kubo.start())
}

/** Runs a random script, if there is content for it. A call that the cluster refuses ends the script. */
export async function runScript(world: World, random: Random, choices = scripts): Promise<void> {
  const { log, members, kubos, provider, clock } = world
  const running = members.filter(({ id }) => log.isMember(id))
  const [name, script] = random.any(Object.entries(choices)) ?? []
  const content = files.find(({ cid }) => !log.pins.has(cid) && !log.isHeld(cid) && !kubos.some(({ pins }) => pins.has(cid)))
  const a = random.any(running)
  const b = random.any(running.filter(({ kubo }) => kubo !== a?.kubo))
  if (!name || !script || !content || !a?.peer || !b?.peer) return
  world.note(`script: ${name}, with ${content.cid}, ${a.id} and ${b.id}`)
  provider.add(content, null)
  try {
    await script({ world, random, content, a, b, peerA: a.peer, peerB: b.peer, pause: maxMs => clock.sleep(random.between(0, maxMs)) })
    world.count(name)
  } catch (error) {
    if (!(error instanceof ClusterError)) throw error
    world.note(`failed: ${name}: ${error.message}`)
  }
}

function requirePin(world: World, cid: Block['cid'], reason: string): void {
  if (!world.log.pins.has(cid)) world.fail('a pin ends only if it is unpinned or has expired', `${cid} ${reason}, and is not pinned`)
}

/** As `flotilla pin recover`, which starts a sweep. */
function sweep(peer: Peer): Promise<unknown> {
  return Array.fromAsync(peer.recoverAll({ local: true, scrub: 'full' }))
}
