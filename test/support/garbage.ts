/** A cluster for tests of how a garbage collection is reported. */
import { testCid } from './cids.ts'
import { answering, type TestCluster, testCluster } from './test-cluster.ts'

export const garbage = testCid('garbage')

/** The first two Kubos each have the block `garbage` to remove, and the third one fails. */
export async function clusterWithGarbage(): Promise<TestCluster> {
  const cluster = await testCluster({ peers: 3 })
  for (const { faults } of cluster.kubos) faults.set('repo/gc', answering({ Key: { '/': garbage } }))
  cluster.member(2).kubo.faults.set('repo/gc', { type: 'error', message: 'connection refused' })
  return cluster
}
