/** Both engines keep the same promises. */

import { TestPeers } from '../../support/consensus.ts'
import { three } from '../../support/consensus-pins.ts'
import { consensusSuite, type SuiteCluster } from '../../support/consensus-suite.ts'
import { withoutEtcd } from '../../support/etcd.ts'
import { EtcdPeers } from '../../support/etcd-peers.ts'
import { until } from '../../support/until.ts'

// Covers: cluster/consensus

consensusSuite('Raft', async (): Promise<SuiteCluster> => {
  const peers = await TestPeers.open()
  await three(peers)
  await until('all are ready', () => [1, 2, 3].every(number => peers.get(number).consensus.isReady))
  return {
    get: number => peers.get(number),
    start: number => peers.start(number, number > 3 ? peers.join(1) : peers.found(1, 2, 3)),
    async cutOff(number) {
      for (const other of [1, 2, 3]) if (other !== number) await peers.get(other).kill()
    },
    [Symbol.asyncDispose]: () => peers[Symbol.asyncDispose]()
  }
})

consensusSuite(
  'etcd',
  async (): Promise<SuiteCluster> => {
    const peers = await EtcdPeers.open()
    await Promise.all([1, 2, 3].map(number => peers.start(number)))
    await until('all are ready', () => [1, 2, 3].every(number => peers.get(number).consensus.isReady))
    return {
      get: number => peers.get(number),
      start: number => peers.start(number),
      cutOff: () => peers.servers.kill(0, 'SIGSTOP'),
      [Symbol.asyncDispose]: () => peers[Symbol.asyncDispose]()
    }
  },
  { skip: withoutEtcd }
)
