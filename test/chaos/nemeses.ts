/** The kinds of fault by name, to which cluster, for how long, and what is promised meanwhile and afterwards. */
import type { Disk, DiskKind } from './disks.ts'
import type { Engine } from './etcd.ts'
import { etcdCompacted, etcdInterrupted, etcdKilled, etcdLeaderKilled } from './etcd-faults.ts'
import * as faults from './faults.ts'
import { kubosStruck } from './kubo-faults.ts'
import { lied } from './lying-peer.ts'
import type { ChaosPeer } from './peer.ts'
import type { World } from './world.ts'

export interface Nemesis {
  readonly about: string
  /** Fits only this one. Default: both. */
  readonly engine?: Engine
  readonly founders: number
  /** Peers that join later. */
  readonly spare?: number
  readonly disk?: DiskKind
  /** Entries that a log keeps; a peer that lacks more needs a snapshot. Default: those of a new peer. */
  readonly trailingLogs?: number
  /** Pins that are there before the first strike, large ones. */
  readonly stock?: number
  /**
   * With real Kubos. `collected`: garbage is collected in each of them all the time, and no block of an agreed pin may be missing at the end.
   * `watched`: what peers say of copies is compared with what the Kubos have.
   */
  readonly kubos?: 'collected' | 'watched'
  /** Processes may end by themselves. */
  readonly mayDie?: boolean
  /** How long the fault lasts, in milliseconds. */
  readonly holdMs: readonly [low: number, high: number]
  /** From the end of the fault to the first acknowledged write of every peer; where processes are started, with their start. */
  readonly healedMs: number
  /** From its begin to that of every peer that must go on. */
  readonly goOnMs: number
  strike(world: World): Promise<faults.InjectedFault>
}

/** Links and processes that stood still: all peers write within two seconds, and those that are left elect a leader after 1.5 s of silence. */
const still = { founders: 3, holdMs: [2_500, 6_000], healedMs: 2_000, goOnMs: 5_000 } as const
/** Processes that are started again take a second for themselves, more where several start at once. */
const restarted = { founders: 3, holdMs: [1_000, 4_000], healedMs: 10_000, goOnMs: 3_000 } as const
const withEtcd = { ...restarted, engine: 'etcd', kubos: 'collected', goOnMs: still.goOnMs } as const
const broken = { ...restarted, mayDie: true, goOnMs: still.goOnMs } as const

export const nemeses: Readonly<Record<string, Nemesis>> = {
  none: {
    ...still,
    about: 'nothing is done: what is found then is a mistake of the harness, or a very plain one of the product',
    holdMs: [500, 500],
    strike: async ({ running }) => faults.injectedFault('nothing', async () => {}, { goOn: running })
  },
  'kill-leader': {
    ...restarted,
    about: 'kill -9 of the leader; it is started again later',
    strike: async world => faults.killed(world, [await world.leader()])
  },
  'kill-some': {
    ...restarted,
    about: 'kill -9 of one or two of five',
    founders: 5,
    strike: world => faults.killed(world, faults.some(world, world.random.between(1, 2)))
  },
  'kill-all': {
    ...restarted,
    about: 'kill -9 of all at once, in the middle of their writes',
    holdMs: [0, 500],
    strike: world => faults.killed(world, world.running)
  },
  'stop-leader': {
    ...restarted,
    about: 'SIGTERM to the leader; it is started again later',
    goOnMs: 2_000,
    strike: async world => faults.stopped(world, await world.leader())
  },
  'lagging-heir': {
    ...restarted,
    engine: 'raft',
    about: 'a follower is cut off for a while; in the moment that it is back, the two that know more are killed',
    holdMs: [1_000, 2_500],
    strike: faults.laggingCandidate
  },
  'cut-leader': {
    ...still,
    about: 'the leader is cut off from all others',
    strike: async world => faults.cutOff(world, [await world.leader()])
  },
  'cut-some': {
    ...still,
    about: 'one or two of five are cut off from the others',
    founders: 5,
    strike: world => faults.cutOff(world, faults.some(world, world.random.between(1, 2)))
  },
  'cut-halves': {
    ...still,
    about: 'four peers are cut into two and two: nobody may go on',
    founders: 4,
    async strike(world) {
      const half = faults.some(world, 2)
      return faults.cut(world, faults.names(half), faults.between(half))
    }
  },
  'cut-all': {
    ...still,
    about: 'no peer reaches any other',
    strike: world => faults.cut(world, 'every link', () => true, { alone: world.running })
  },
  'one-way': {
    ...still,
    about: 'the leader can send but not receive, or the other way round',
    async strike(world) {
      const leader = await world.leader()
      const isInbound = world.random.chance(0.5)
      return faults.cut(
        world,
        `${leader.name} ${isInbound ? 'hears nobody' : 'is not heard'}`,
        (from, to) => (isInbound ? to : from) === leader.number,
        { goOn: faults.othersThan([leader], world), alone: [leader] }
      )
    }
  },
  'half-cut': {
    ...still,
    about: 'one follower and the leader do not reach each other; both reach everybody else',
    async strike(world) {
      const leader = await world.leader()
      const [follower, other] = faults.othersThan([leader], world) as [ChaosPeer, ChaosPeer]
      return faults.cut(world, `${leader.name} and ${follower.name}`, faults.pair(leader, follower), { goOn: [leader, other] })
    }
  },
  bridge: {
    ...still,
    about: 'five peers of which all reach one, and only that one (Howard and Abraham, 2020)',
    founders: 5,
    async strike(world) {
      const [hub] = faults.some(world, 1) as [ChaosPeer]
      return faults.cut(world, `all but ${hub.name}`, (from, to) => from !== hub.number && to !== hub.number)
    }
  },
  flapping: {
    ...still,
    about: 'links between all peers come and go, each direction by itself',
    strike: faults.flapping
  },
  'freeze-leader': {
    ...still,
    about: 'the leader is stopped by SIGSTOP, and goes on where it was, believing that it leads',
    holdMs: [300, 6_000],
    strike: async world => faults.frozen(world, [await world.leader()])
  },
  'freeze-all': {
    ...still,
    about: 'all are stopped by SIGSTOP, as with the machine that they run on',
    strike: world => faults.frozen(world, world.running)
  },
  'full-disk': {
    ...restarted,
    about: 'the disk of one peer is full: it steps aside, and comes back by itself once there is free space',
    goOnMs: still.goOnMs,
    disk: 'small',
    strike: world => faults.diskFault(world, fill, disk => disk.free())
  },
  'full-leader': {
    ...restarted,
    about: 'the disk of the leader is full while its Kubo pins: another peer leads, and this one comes back by itself',
    goOnMs: still.goOnMs,
    disk: 'small',
    kubos: 'collected',
    strike: world => faults.diskFault(world, fill, disk => disk.free(), { leaderShare: 1 })
  },
  'failing-disk': {
    ...broken,
    about: 'the disk of one peer fails to write, and becomes read-only; the peer is started again on what reached it',
    disk: 'failing',
    strike: world => faults.diskFault(world, fill, repair)
  },
  'stalled-disk': {
    ...still,
    about: 'writes to the disk of one peer neither fail nor end',
    disk: 'failing',
    strike: world =>
      faults.diskFault(
        world,
        disk => disk.stall(),
        disk => disk.resume()
      )
  },
  clock: {
    ...still,
    about: 'the wall clocks of some peers jump by seconds to years, forward and back',
    holdMs: [500, 1_500],
    goOnMs: 2_000,
    strike: faults.clocksJump
  },
  join: {
    ...restarted,
    about: 'peers join and are killed while they do; members are killed as well',
    spare: 2,
    holdMs: [0, 1_500],
    strike: faults.joining
  },
  transfer: {
    ...restarted,
    engine: 'raft',
    about: 'a peer that is too far behind for the log is killed, frozen or cut off while the state comes in, or its sender is',
    goOnMs: still.goOnMs,
    holdMs: [200, 2_500],
    trailingLogs: 50,
    stock: 5_000,
    strike: faults.transferInterrupted
  },
  garbage: {
    ...restarted,
    about:
      'garbage is collected all the time while pins change, and peers and their Kubos are killed; every block of every pin is looked for',
    kubos: 'collected',
    goOnMs: still.goOnMs,
    strike: faults.killedWithKubo
  },
  kubos: {
    ...restarted,
    about:
      'Kubos are killed, frozen, emptied, replaced, and pins are removed in them manually; what status and health say is compared with what they have',
    kubos: 'watched',
    holdMs: [200, 15_000],
    strike: kubosStruck
  },
  churn: {
    ...restarted,
    engine: 'raft',
    about: 'members leave or are removed, also dead or cut off, also while the leader is killed, and join again with empty disks',
    founders: 4,
    goOnMs: still.goOnMs,
    strike: faults.churned
  },
  lies: {
    ...restarted,
    engine: 'raft',
    about: 'a removed machine lies about who the members are, and asks to be let in',
    founders: 4,
    goOnMs: still.goOnMs,
    strike: lied
  },
  'kill-etcd-leader': {
    ...withEtcd,
    about: "kill -9 of etcd's leader; it is started again later",
    goOnMs: 3_000,
    strike: etcdLeaderKilled
  },
  'kill-etcd': {
    ...withEtcd,
    about: 'kill -9 of all of etcd; clients of the peers get an error',
    holdMs: [1_000, 6_000],
    strike: etcdKilled
  },
  'cut-etcd': {
    ...withEtcd,
    about: 'all connections to etcd are cut every 250 ms',
    holdMs: still.holdMs,
    healedMs: still.healedMs,
    strike: etcdInterrupted
  },
  'compact-etcd': {
    ...withEtcd,
    about: 'etcd is compacted while a peer is killed or cut off',
    strike: etcdCompacted
  }
}

/** The cluster that these nemeses can share. They must not ask for different disks or Kubos. */
export function clusterFor(all: readonly Nemesis[]): Pick<Nemesis, 'founders' | 'spare' | 'disk' | 'trailingLogs' | 'stock' | 'kubos'> {
  return Object.assign({}, ...all, { founders: Math.max(...all.map(({ founders }) => founders)) })
}

const fill = (disk: Disk) => disk.fill()

async function repair(disk: Disk, victim: ChaosPeer): Promise<void> {
  await victim.kill()
  await disk.free()
  await disk.replace()
  victim.start()
}
