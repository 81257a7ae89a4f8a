/** Faults of etcd, and of the connections to it. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ChaosEtcd } from './etcd.ts'
import { between, cut, type InjectedFault, injectedFault, killed, some } from './faults.ts'
import type { ChaosPeer } from './peer.ts'
import type { World } from './world.ts'

const betweenCutsMs = 250

export async function etcdLeaderKilled(world: World): Promise<InjectedFault> {
  const etcd = etcdOf(world)
  const leader = await etcd.leader()
  await etcd.kill(leader)
  // After split votes, etcd needs several elections of up to 2 s each, which is not up to the peers.
  const { leaderlessMs } = await etcd.election()
  return { ...injectedFault(`etcd-${leader}, which led`, () => etcd.begin(leader), { goOn: world.running }), beganMs: leaderlessMs }
}

export async function etcdKilled(world: World): Promise<InjectedFault> {
  const etcd = etcdOf(world)
  await Promise.all(etcd.numbers.map(number => etcd.kill(number)))
  const heal = async () => {
    await Promise.all(etcd.numbers.map(number => etcd.begin(number)))
  }
  return injectedFault('all of etcd', heal, { alone: world.running })
}

/** All connections of the peers to etcd are cut, again and again. */
export async function etcdInterrupted(world: World): Promise<InjectedFault> {
  const stop = new AbortController()
  let count = 0
  const interrupt = async () => {
    while (!stop.signal.aborted) {
      const ended = await Promise.all(world.running.map(({ number }) => world.bridge.endConnections(number, etcdOf(world).port)))
      count += ended.reduce((sum, one) => sum + one, 0)
      await sleep(betweenCutsMs, undefined, { signal: stop.signal }).catch(() => {})
    }
  }
  const interrupted = interrupt()
  return injectedFault('connections to etcd', async () => {
    stop.abort()
    await interrupted
    if (count === 0) throw new Error('this kernel does not end connections (CONFIG_INET_DIAG_DESTROY)')
  })
}

/** A peer is killed or cut off, and etcd has compacted the revisions that it missed when it comes back. */
export async function etcdCompacted(world: World): Promise<InjectedFault> {
  const [victim] = some(world, 1) as [ChaosPeer]
  const { what, heal, goOn } = await (world.random.chance(0.5) ? killed(world, [victim]) : cut(world, victim.name, between([victim]), {}))
  const back = async () => {
    await etcdOf(world).compact()
    await heal()
  }
  return injectedFault(`${what} misses a compaction`, back, { goOn })
}

function etcdOf({ etcd }: World): ChaosEtcd {
  if (etcd === undefined) throw new Error('this cluster has no etcd')
  return etcd
}
