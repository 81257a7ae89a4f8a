/** What users and operators ask of the cluster, through the API of any peer. A call may fail, but its answer must be true. */
import type { Peer } from '../../cluster/peer.ts'
import type { PinCall } from '../../src/api/core.ts'
import { ClusterError } from '../../src/errors.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import type { Pin } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { streamOf } from '../support/stream.ts'
import { files, smallFiles } from './content.ts'
import { epochMs, type Member } from './member.ts'
import type { Call } from './plan.ts'
import type { Step, World } from './world.ts'

interface Subject extends Step {
  /** The process of `member`, which gets the call. */
  readonly peer: Peer
  /** The member that the call is about. */
  readonly target: Member
  readonly signal: AbortSignal
}

const callMs = 30_000
/** A cluster keeps this many Kubos, so that pins can have their minimum. */
const kubosMin = 3

export class Clients {
  readonly #world: World
  readonly #running = new Set<Promise<unknown>>()
  /** An export from earlier in the run. */
  #backup: readonly Pin[] = []
  #hasRemoved = false

  constructor(world: World) {
    this.#world = world
  }

  call(call: Call, { member: target, content, random }: Step): void {
    const world = this.#world
    const member = (random.chance(0.6) && random.any(world.members)) || target
    const { peer } = member
    if (peer === null || !world.log.isMember(member.id)) return
    const name = `${call} ${content.cid} at ${member.id}`
    world.note(`call: ${name}`)
    const signal = deadline(callMs)
    const answered = this.#calls[call]({ member, peer, target, content, random, signal }).then(
      () => world.count(call),
      error => {
        if (member.peer !== peer) return
        if (!(error instanceof ClusterError) && !signal.aborted) throw error
        world.note(`failed: ${name}: ${error.message}`)
      }
    )
    // A killed peer never answers.
    const ended = Promise.race([answered, world.clock.sleep(callMs)]).finally(() => this.#running.delete(ended))
    this.#running.add(ended)
    world.spawn(answered)
    world.spawn(ended)
  }

  /** Waits for the calls that run, and lets drained peers take pins again. */
  async finish(): Promise<void> {
    await Promise.all(this.#running)
    const { plan, log } = this.#world
    if (plan.kinds.includes('drain')) for (const { id } of log.members) await this.untilDone(peer => peer.setDuty(id, 'full'))
  }

  /** As `flotilla pin recover`. */
  async recoverAll(): Promise<void> {
    this.#world.note('call: recover all')
    await this.untilDone(peer => Array.fromAsync(peer.recoverAll({ scrub: 'full' })))
  }

  async emptyTrash(): Promise<void> {
    this.#world.note('call: empty the whole trash')
    await this.untilDone(peer => Array.fromAsync(peer.emptyTrash({ isAll: true })))
  }

  /** A copy that the list of statuses does not show as pinned. `null` if there is none. */
  async unfinished(): Promise<string | null> {
    const statuses = await this.untilDone(peer => Array.fromAsync(peer.statuses({ consistency: 'linearizable' })))
    for (const { cid, peers } of statuses)
      for (const [id, { status, error }] of peers)
        if (status !== 'pinned' && status !== 'remote') return `${cid} is ${status} on ${id}: ${error}`
    if (this.#world.log.held.size === 0) return null
    // A held copy is no work and no failure, and does not count as a copy of a pin.
    const [busy] = await this.untilDone(peer => Array.fromAsync(peer.statuses({ filter: ['unpin_queued', 'unpinning', 'unpin_error'] })))
    if (busy) return `${busy.cid} is still being unpinned`
    const { copies } = await this.untilDone(peer => peer.overview())
    const pinned = statuses.flatMap(({ peers }) => [...peers.values()]).filter(({ status }) => status === 'pinned').length
    return (copies.pinned ?? 0) === pinned ? null : `the overview counts ${copies.pinned} of ${pinned} copies`
  }

  readonly #calls: Readonly<Record<Call, (subject: Subject) => Promise<unknown>>> = {
    pin: ({ peer, content, random, signal }) => {
      const { provider, kubos } = this.#world
      // The content is outside, or in one Kubo without a pin, or wherever it was before.
      const source = random.pick([provider, provider, random.any(kubos), undefined])
      if (source?.isUp && !source.isCollecting) {
        this.#world.note(`${source.id} gets the blocks of ${content.cid}`)
        source.add(content, null)
      }
      return peer.pin(content.cid, { ...this.#options(random), signal })
    },
    unpin: ({ peer, content: { cid }, signal }) => this.#world.invariants.whileUnpinning(cid, peer.unpin(cid, { signal })),
    // As a script that renews a pin.
    'unpin and pin': async subject => {
      const { peer, content, random, signal } = subject
      const { name, mode, replicationMin, replicationMax, allocations } = await peer.allocation(content.cid)
      await this.#calls.unpin(subject)
      await this.#world.clock.sleep(random.between(1, 200))
      await peer.pin(content.cid, { name, mode, replicationMin, replicationMax, userAllocations: allocations, signal })
    },
    move: async ({ peer, target, content: { cid }, random, signal }) => {
      const { log } = this.#world
      const { name, mode } = await peer.allocation(cid)
      const [one = target, other = target] = [random.any(log.members), random.any(log.members)]
      const userAllocations = [...new Set(random.pick([[target], [one], [target, one], [one, other]]).map(({ id }) => id))]
      const copies = userAllocations.length
      await peer.pin(cid, { name, mode, replicationMin: copies, replicationMax: copies, userAllocations, signal })
    },
    // As `POST /add`: Kubo stores it first.
    upload: async ({ member: { kubo }, peer, content, random }) => {
      if (!kubo.isUp || kubo.isFrozen || kubo.isCollecting) return
      kubo.add(content, null)
      this.#world.invariants.uploaded(kubo, content)
      await peer.pin(content.cid, { ...this.#options(random), name: '', mode: 'recursive', isUploaded: true })
    },
    'many pins': async ({ peer, random, signal }) => {
      const { provider } = this.#world
      const copies = random.pick([-1, 2])
      for (const content of smallFiles) if (random.chance(0.95)) provider.add(content, null)
      await Promise.all(smallFiles.map(({ cid }) => peer.pin(cid, { replicationMin: copies, replicationMax: copies, signal })))
    },
    import: async ({ peer, signal }) => {
      const backup = this.#backup
      this.#backup = await Array.fromAsync((await peer.exportState({ signal })).pins)
      await Array.fromAsync(peer.importPins(streamOf(backup), { signal }))
    },
    status: async ({ peer, content: { cid }, signal }) => {
      const check = this.#world.invariants.statusAsked('kubo')
      check(await peer.status(cid, { signal }))
    },
    list: async ({ peer, random, signal }) => {
      for (let times = random.pick([1, 6]); times > 0; times--) {
        const check = this.#world.invariants.statusAsked('records')
        for await (const status of peer.statuses({ consistency: 'linearizable', signal })) check(status)
        await this.#world.clock.sleep(random.between(1, 500))
      }
    },
    // As `pin add --wait`.
    wait: async subject => {
      const { peer, content, random, signal } = subject
      const check = this.#world.invariants.waitBegins(content)
      await this.#calls.pin(subject)
      for await (const progress of peer.follow(content.cid, { isBlind: random.chance(0.5), signal })) if (progress.done) check()
    },
    recover: async ({ peer, content: { cid }, signal }) => {
      const check = this.#world.invariants.statusAsked('blocks')
      check(await peer.recover(cid, { signal }))
    },
    collect: async subject => {
      const { peer, random, signal } = subject
      const { kubo } = subject.target
      const content = random.any(files.slice(this.#world.plan.files))
      // Content that lies in one Kubo without a pin is pinned right before.
      if (content && random.chance(0.5) && kubo.isUp && !kubo.isCollecting) {
        this.#world.note(`${kubo.id} gets the blocks of ${content.cid}`)
        kubo.add(content, null)
        await peer.pin(content.cid, { replicationMin: 1, replicationMax: 1, signal })
      }
      await this.#calls['collect all'](subject)
    },
    'collect all': ({ peer, signal }) => this.#world.invariants.whileCollecting(Array.fromAsync(peer.collectGarbage({ signal }))),
    'stop balance': ({ peer, signal }) => peer.stopBalance({ signal }),
    restore: async ({ peer, content: { cid }, random, signal }) => {
      const check = this.#world.invariants.restoreBegins()
      for await (const outcome of peer.restoreTrash({ cids: random.chance(0.6) ? [cid] : undefined, withExpired: true, signal }))
        check(outcome)
    },
    'empty trash': ({ peer, content: { cid }, random, signal }) =>
      Array.fromAsync(peer.emptyTrash({ ...(random.chance(0.6) ? { cids: [cid] } : { isAll: true }), signal })),
    drain: ({ peer, target, random, signal }) => peer.setDuty(target.id, random.pick(['drained', 'cordoned', 'full', 'full']), { signal }),
    'remove peer': async ({ peer, target: member, random, signal }) => {
      const { kubos, invariants } = this.#world
      if (kubos.length <= kubosMin || this.#hasRemoved) return
      this.#hasRemoved = true
      const force = random.chance(0.4)
      this.#world.note(`${member.id} is to be removed${force ? ' by force' : ''}`)
      const check = invariants.removalBegins(member, { force })
      await peer.removePeer(member.id, { force, signal })
      check()
    }
  }

  #options(random: Random): PinCall {
    const { agenda } = this.#world
    const [replicationMin, replicationMax] = random.pick([
      [1, 1],
      [1, 1],
      [1, 2],
      [2, 2],
      [2, 3],
      [-1, -1]
    ])
    const expireAt = random.chance(0.15) ? epochMs + agenda.now + random.pick([20_000, 3_600_000]) : null
    return {
      replicationMin,
      replicationMax,
      expireAt,
      name: random.pick(['', '', 'a', 'b']),
      mode: random.chance(0.1) ? 'direct' : 'recursive'
    }
  }

  /** Repeats a call on the leader while the cluster refuses it. */
  async untilDone<T>(call: (peer: Peer) => Promise<T>): Promise<T> {
    const { members, log, clock } = this.#world
    for (let attempt = 1; ; attempt++) {
      const peer = members.find(({ id }) => id === log.leader)?.peer
      try {
        if (peer) return await call(peer)
        throw new ClusterError({ code: 'not_ready' }, 'no peer leads')
      } catch (error) {
        if (!(error instanceof ClusterError) || attempt === 100) throw error
      }
      await clock.sleep(1_000)
    }
  }
}
