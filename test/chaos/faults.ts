/** The faults that a nemesis can inject into peers, and how each is healed. */
import { setTimeout as sleep } from 'node:timers/promises'
import { deadline } from '../../src/runtime/lifetime.ts'
import { until } from '../support/until.ts'
import type { Disk } from './disks.ts'
import type { ChaosPeer } from './peer.ts'
import type { World } from './world.ts'

export interface InjectedFault {
  /** The affected peers, for the log. */
  readonly what: string
  /** Peers whose clients must be able to go on writing meanwhile. */
  readonly goOn: readonly ChaosPeer[]
  /** Isolated peers: their clients must get an error. */
  readonly alone: readonly ChaosPeer[]
  /** When the peers' time to go on begins, if that is after a preparation, or after an election in etcd. */
  readonly beganMs?: number
  /** The members of etcd are cut off from each other too. How long they take to elect a leader afterwards is not up to the peers. */
  readonly splitsEtcd?: boolean
  /** Afterwards all peers run and reach each other. @throws Error where the cluster does not do its part */
  heal(): Promise<void>
}

/** As long as an operator waits for one answer. */
const removeMs = 10_000
/** From the start of a newcomer to its vote, where others may be starting as well. */
const voteMs = 20_000
/** From its return to the first chunk of the state. */
const transferMs = 20_000

type IsCut = (from: number, to: number) => boolean

/** Nothing is expected of the peers during the fault, except of those in `goOn` and `alone`. */
export function injectedFault(
  what: string,
  heal: () => Promise<void>,
  { goOn = [], alone = [] }: Partial<Pick<InjectedFault, 'goOn' | 'alone'>> = {}
): InjectedFault {
  return { what, goOn, alone, heal }
}

export async function killed(world: World, victims: readonly ChaosPeer[]): Promise<InjectedFault> {
  const goOn = othersThan(victims, world)
  await Promise.all(victims.map(peer => peer.kill()))
  return injectedFault(names(victims), () => started(victims), { goOn })
}

/** A peer, its Kubo, or both. */
export async function killedWithKubo(world: World): Promise<InjectedFault> {
  const [victim] = some(world, 1) as [ChaosPeer]
  const kubo = world.kubos[victim.number]
  const what = world.random.pick(['peer', 'kubo', 'both'] as const)
  const victims = what === 'kubo' ? [] : [victim]
  const goOn = othersThan(victims, world)
  await Promise.all([...victims.map(peer => peer.kill()), what === 'peer' ? undefined : kubo?.kill()])
  const heal = async () => {
    await kubo?.start()
    await started(victims)
  }
  return injectedFault(`${victim.name} (${what})`, heal, { goOn })
}

export async function stopped(world: World, victim: ChaosPeer): Promise<InjectedFault> {
  const goOn = othersThan([victim], world)
  await victim.stop()
  return injectedFault(victim.name, () => started([victim]), { goOn })
}

/** From all others. */
export async function cutOff(world: World, victims: readonly ChaosPeer[]): Promise<InjectedFault> {
  return cut(world, names(victims), between(victims), { goOn: othersThan(victims, world), alone: victims.length === 1 ? victims : [] })
}

export async function cut(
  world: World,
  what: string,
  isCut: IsCut,
  promises: Parameters<typeof injectedFault>[2] = {}
): Promise<InjectedFault> {
  await world.bridge.cutWhere(isCut)
  const members = world.etcd?.numbers ?? []
  const splitsEtcd = members.some(from => members.some(to => from !== to && isCut(from, to)))
  return { ...injectedFault(what, () => world.bridge.heal(), promises), splitsEtcd }
}

export async function frozen(world: World, victims: readonly ChaosPeer[]): Promise<InjectedFault> {
  const goOn = othersThan(victims, world)
  for (const peer of victims) peer.freeze()
  const thaw = async () => {
    for (const peer of victims) peer.thaw()
  }
  return injectedFault(names(victims), thaw, { goOn })
}

/** Links come and go, each direction by itself. */
export async function flapping(world: World): Promise<InjectedFault> {
  const { random, bridge } = world
  const stop = new AbortController()
  const flap = async () => {
    while (!stop.signal.aborted) {
      const ends = new Set(world.peers.filter(() => random.chance(0.4)).map(({ number }) => number))
      const isInbound = random.chance(0.5)
      await bridge.heal(() => random.chance(0.7))
      await bridge.cutWhere((from, to) => ends.has(isInbound ? to : from) && random.chance(0.8))
      await sleep(random.pick([50, 200, 500, 900, 1_800]), undefined, { signal: stop.signal }).catch(() => {})
    }
  }
  const flapped = flap()
  return injectedFault('all links', async () => {
    stop.abort()
    await flapped
    await bridge.heal()
  })
}

/** A follower that lags, and the two that know more killed in the moment that it is back. */
export async function laggingCandidate(world: World): Promise<InjectedFault> {
  const leader = await world.leader()
  const [candidate, other] = othersThan([leader], world) as [ChaosPeer, ChaosPeer]
  await world.bridge.cutWhere(between([candidate]))
  const heal = async () => {
    await Promise.all([leader.kill(), other.kill()])
    await world.bridge.heal()
    other.start()
    // The candidate has all the time it needs to be elected, if any peer votes for it.
    await sleep(world.random.between(1_500, 3_000))
    leader.start()
  }
  return injectedFault(`${candidate.name} behind ${leader.name}`, heal, { goOn: [leader, other], alone: [candidate] })
}

/** A newcomer is killed while it joins; where all have joined, members are killed. */
export async function joining(world: World): Promise<InjectedFault> {
  const members = world.running
  const newcomer = world.peers.find(({ isRunning }) => !isRunning)
  if (newcomer === undefined) return killed(world, some(world, world.random.between(1, 2)))
  newcomer.joinThrough(members)
  newcomer.start()
  await sleep(world.random.between(300, 3_000))
  await newcomer.kill()
  const heal = async () => {
    newcomer.start()
    world.addClients(newcomer)
  }
  return injectedFault(newcomer.name, heal, { goOn: members })
}

/**
 * A member is taken out: it leaves, or another one removes it, which may be a dead one or one that knows nothing of it yet. At times the leader is
 * killed in the middle. Then it comes back as a new member.
 */
export async function churned(world: World): Promise<InjectedFault> {
  const { random } = world
  const leader = await world.leader()
  const victim = random.chance(0.4) ? leader : (random.any(othersThan([leader], world)) ?? leader)
  const rest = othersThan([victim], world)
  const voters = rest.length + 1
  const how = random.pick(['leaves', 'is removed', 'is removed dead', 'is removed cut off'] as const)
  const remove = async () => {
    for (const end = performance.now() + 3 * removeMs; performance.now() < end; await sleep(100)) {
      const peer = random.any(othersThan([victim], world))
      if (peer !== undefined && (await world.client(peer).remove(victim.id, deadline(removeMs)))) return true
    }
    return false
  }
  if (how === 'is removed dead') await victim.kill()
  if (how === 'is removed cut off') await world.bridge.cutWhere(between([victim]))
  const going = how === 'leaves' ? victim.leave(() => world.client(victim).remove('self', deadline(removeMs))) : remove()
  const isInterrupted = victim !== leader && random.chance(0.3)
  if (isInterrupted) {
    await sleep(random.between(0, 20))
    await leader.kill()
    leader.start()
  }
  const heal = async () => {
    await going
    // The answer may be lost, and a peer whose leave failed is still a member.
    if (!(await remove())) throw new Error(`nobody removes ${victim.name}`)
    await victim.kill()
    await world.bridge.heal()
    await victim.deleteData()
    await invitedAgain(victim, rest, world)
    victim.start()
    // The newcomer itself goes through all members there have ever been.
    const [witness] = rest as [ChaosPeer]
    const known = () => world.client(witness).voters(deadline(1_000))
    await until(`${victim.name} has a vote`, async () => (await known().catch(() => 0)) === voters, voteMs * world.timeoutFactor)
  }
  return injectedFault(`${victim.name} ${how}${isInterrupted ? `, ${leader.name} is killed` : ''}`, heal, {
    goOn: isInterrupted ? [] : rest
  })
}

/** A removed peer needs an invitation to join again. */
export async function invitedAgain(peer: ChaosPeer, members: readonly ChaosPeer[], world: World): Promise<void> {
  const invite = () => world.client(world.random.any(members) ?? peer).invite(peer.id, deadline(removeMs))
  await peer.joinInvited(await until(`${peer.name} is invited again`, invite, 3 * removeMs), members)
}

/**
 * A follower is away until it needs the state. While that comes in, the follower or the leader, who sends it, is killed or frozen, or they do not reach
 * each other. Without its leader the third one needs the follower, and with it the whole of the state: nobody must go on before.
 */
export async function transferInterrupted(world: World): Promise<InjectedFault> {
  const { random, bridge } = world
  const leader = await world.leader()
  const receiver = random.any(othersThan([leader], world)) ?? leader
  const isDead = random.chance(0.3)
  if (isDead) await receiver.kill()
  else await bridge.cutWhere(between([receiver]))
  await sleep(random.between(2_000, 3_500))
  const from = receiver.logBytes
  if (isDead) receiver.start()
  else await bridge.heal()
  await until(`the state comes in at ${receiver.name}`, () => receiver.logged('state is coming in', from), transferMs * world.timeoutFactor)
  await sleep(random.between(0, 1_000))
  const sender = await world.leader()
  const others = othersThan([receiver], world)
  const what = `${receiver.name} gets the state${receiver.logged('state installed', from) ? ', and has it' : ''}`
  const beganMs = performance.now()
  const { heal, ...of } = await random.pick([
    () => killed(world, [receiver]),
    () => killed(world, [sender]),
    () => frozen(world, [receiver]),
    () => frozen(world, [sender]),
    () => cut(world, `${receiver.name} from all`, between([receiver])),
    () => cut(world, `${receiver.name} from ${sender.name}`, pair(receiver, sender))
  ])()
  const isWithoutSender = of.what === names([sender])
  return { ...injectedFault(`${what}; ${of.what} is struck`, heal, { goOn: isWithoutSender ? [] : others }), beganMs }
}

export function pair(one: ChaosPeer, other: ChaosPeer): IsCut {
  const ends = [one.number, other.number]
  return (from, to) => ends.includes(from) && ends.includes(to)
}

/** Something is done to the disk of one peer, the leader half of the time, or as often as `leaderShare` says. */
export async function diskFault(
  world: World,
  strike: (disk: Disk) => Promise<void>,
  heal: (disk: Disk, victim: ChaosPeer) => Promise<void>,
  { leaderShare = 0.5 } = {}
): Promise<InjectedFault> {
  const leader = await world.leader()
  const victim = world.random.chance(leaderShare) ? leader : (world.random.any(othersThan([leader], world)) ?? leader)
  const disk = world.disks[victim.number] as Disk
  await strike(disk)
  const what = `${victim.name}, which ${victim === leader ? 'leads' : 'does not lead'}`
  return injectedFault(what, () => heal(disk, victim), { goOn: othersThan([victim], world) })
}

export async function clocksJump(world: World): Promise<InjectedFault> {
  const { random } = world
  const victims = some(world, random.between(1, 3))
  for (const peer of victims) {
    const distanceMs = random.pick([5_000, 60_000, 3_600_000, 86_400_000, 31_536_000_000])
    await peer.shiftClock(random.chance(0.5) ? distanceMs : -distanceMs)
  }
  // They stay wrong: nothing depends on them.
  return injectedFault(names(victims), async () => {}, { goOn: world.running })
}

/** Those that run, and are not among `victims`. */
export function othersThan(victims: readonly ChaosPeer[], { running }: World): readonly ChaosPeer[] {
  return running.filter(peer => !victims.includes(peer))
}

export function between(side: readonly ChaosPeer[]): IsCut {
  const inside = new Set(side.map(({ number }) => number))
  return (from, to) => inside.has(from) !== inside.has(to)
}

/** Not more than there are. */
export function some({ running, random }: World, count: number): readonly ChaosPeer[] {
  const left = [...running]
  const chosen: ChaosPeer[] = []
  while (chosen.length < count && left.length > 0) chosen.push(...left.splice(random.below(left.length), 1))
  return chosen
}

export function names(peers: readonly ChaosPeer[]): string {
  return peers.map(({ name }) => name).join(', ')
}

async function started(peers: readonly ChaosPeer[]): Promise<void> {
  for (const peer of peers) peer.start()
}
