/** The ways in which one member of a cluster on real Kubos is made sick. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ProblemCode } from '../../src/types.ts'
import type { TestKubo } from './kubo.ts'
import type { KuboWorld } from './kubo-world.ts'
import { until } from './until.ts'

export interface Sickness {
  /** What `health` must report. */
  readonly problem: ProblemCode
  /** @returns what ends it */
  begin(world: KuboWorld, member: number): Promise<() => unknown>
}

export const sicknesses = {
  'Kubo is stopped': {
    problem: 'kubo-unreachable',
    async begin(world, member) {
      await world.kubo(member).kill()
      return () => startKubo(world, member)
    }
  },
  'Kubo is frozen': {
    problem: 'kubo-unreachable',
    async begin(world, member) {
      world.kubo(member).freeze()
      return () => world.kubo(member).thaw()
    }
  },
  // The repository must be on a `smallDisk`.
  'Kubo is out of disk': {
    problem: 'kubo-full',
    async begin(world, member) {
      const filler = join(world.kubo(member).folder, '../filler')
      await assert.rejects(writeFile(filler, Array(1_000).fill(Buffer.alloc(1 << 20))), { code: 'ENOSPC' })
      return async () => {
        await rm(filler)
        // After one failed write, Kubo's LevelDB refuses all others. `health` advises this restart.
        await world.kubo(member).kill()
        await until('the peer has noticed', async () =>
          (await world.peer(member).client.overview()).peers.some(({ kuboError }) => kuboError)
        )
        await startKubo(world, member)
      }
    }
  },
  'Kubo is in a long collection': {
    problem: 'kubo-blocked',
    begin: (world, member) => beginLongCollection(world.kubo(member))
  },
  'peer is frozen': {
    problem: 'peer-unreachable',
    async begin(world, member) {
      world.peer(member).process.signal('SIGSTOP')
      return () => world.peer(member).process.signal('SIGCONT')
    }
  },
  'peer is killed': {
    problem: 'peer-unreachable',
    async begin(world, member) {
      await world.kill(member)
      return () => world.start(member)
    }
  }
} satisfies Record<string, Sickness>

/** A manual pin that finds nothing keeps the collection waiting, and that keeps all other pins waiting. @returns what ends it */
export async function beginLongCollection(kubo: TestKubo): Promise<() => Promise<void>> {
  const nobodyHas = JSON.parse((await kubo.call('add?only-hash=true&cid-version=1', formOf(randomBytes(32)))).text).Hash
  const root = JSON.parse((await kubo.call('dag/put', formOf(JSON.stringify({ link: { '/': nobodyHas } })))).text).Cid['/']
  const fetching = new AbortController()
  const fetched = fetch(`${kubo.url}/api/v0/pin/add?arg=${root}`, { method: 'POST', signal: fetching.signal }).catch(() => {})
  await until('the fetch has begun', async () => (await kubo.call('bitswap/wantlist')).text.includes(nobodyHas))
  const collected = kubo.call('repo/gc').catch(() => {})
  await until('the collection waits', async () => (await kubo.running()).includes('repo/gc'))
  // Kubo lists a call just before that call queues for the lock, and reports nothing of the lock.
  await sleep(200)
  return async () => {
    fetching.abort()
    await Promise.all([fetched, collected])
  }
}

export async function untilHealthy(world: KuboWorld): Promise<void> {
  let problems: readonly string[] = []
  const isHealthy = async (member: number) => {
    const overview = await world.peer(member).client.overview()
    problems = overview.problems
    return problems.length === 0 && overview.peers.every(({ freeBytes, queued, pinning }) => freeBytes && queued + pinning === 0)
  }
  for (const member of world.daemons.keys())
    await until('all is well', () => isHealthy(member), 120_000).catch(error => assert.fail(`${error} ${problems}`))
}

async function startKubo({ kubos, source }: KuboWorld, member: number): Promise<void> {
  await kubos[member]?.run()
  await kubos[member]?.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${source.swarm}/p2p/${source.id}`)
}

export function formOf(content: string | Buffer<ArrayBuffer>): FormData {
  const form = new FormData()
  form.append('file', new Blob([content]), 'file')
  return form
}
