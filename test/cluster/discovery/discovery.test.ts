import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Discovery, type DiscoveryParts } from '../../../cluster/discovery/discovery.ts'
import type { Neighbour } from '../../../cluster/discovery/mdns.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { runWorker } from '../../../src/runtime/worker.ts'
import type { Multiaddr, PeerId } from '../../../src/types.ts'

const at = (host: number) => `/ip4/10.0.0.${host}/tcp/9096` as Multiaddr
const heard = (number: number, clusterId: string | null): Neighbour => ({
  peer: `p${number}` as PeerId,
  addresses: [at(number)],
  clusterId
})

/** Looks around `rounds` times. Peers 1 to 3 are members, 4 and 5 are another cluster with the same secret, 6 and 7 know another secret. */
async function look(rounds: number, hears: (round: number) => readonly Neighbour[], names: readonly Multiaddr[] = []) {
  const dialled: string[] = []
  const called: string[] = []
  const stop = new AbortController()
  let round = 0
  const parts: DiscoveryParts = {
    network: {
      self: 'p1' as PeerId,
      isConnected: peer => peer === 'p2',
      resolve: async () => [at(2), at(5)],
      dialAny: async address => {
        const host = Number(address.split('/')[2]?.split('.').at(-1))
        dialled.push(`p${host}`)
        if (host >= 6) throw new ClusterError({ code: 'refused' }, 'another secret')
        return `p${host}` as PeerId
      },
      call: async peer => {
        called.push(peer)
        throw new ClusterError({ code: 'wrong_cluster' }, 'another cluster')
      }
    },
    nearby: {
      get neighbours() {
        return hears(round)
      }
    },
    members: () => ['p1', 'p2', 'p3'] as PeerId[],
    clusterId: () => 'own',
    clock: {
      monotonicMs: () => round * 2_000,
      sleep: async () => {
        if (round++ === rounds) throw stop.signal.reason
      }
    } as Partial<Clock> as Clock,
    log: { debug() {} } as unknown as DiscoveryParts['log']
  }
  const discovery = new Discovery(parts, names)
  stop.abort(new Error('enough'))
  await assert.rejects(runWorker(discovery.worker, { clock: parts.clock, signal: new AbortController().signal }), /enough/)
  return { dialled, called }
}

test('another cluster with the secret is called once, at one of its peers; other peers are probed once, and members only if they are missing', async () => {
  const all = [heard(2, 'own'), heard(4, 'other'), heard(5, 'other'), heard(6, 'strange'), heard(7, 'strange'), heard(8, null)]
  const { dialled, called } = await look(10, () => all)
  assert.deepEqual(dialled, ['p4', 'p6'])
  assert.deepEqual(called, ['p4'])
})

test('a missing member is dialled where it is heard', async () => {
  assert.deepEqual((await look(1, () => [heard(3, 'own')])).dialled, ['p3'])
})

test('another cluster is found behind a name, too, and called again until it is gone', async () => {
  assert.deepEqual((await look(2, () => [], ['/dns4/peers/tcp/9096' as Multiaddr])).called, ['p5'])
  assert.deepEqual((await look(40, round => (round < 15 ? [heard(4, 'other')] : []))).called, ['p4', 'p4'])
})
