import { test } from 'node:test'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import type { Multiaddr } from '../../../src/types.ts'
import { MemoryIo } from '../../support/memory-io.ts'
import type { MemoryRpc } from '../../support/memory-rpc.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

test('the others dial the new address of a peer that keeps running', async t => {
  const created = t.mock.method(MemoryIo.prototype, 'createNetwork')
  await testCluster({ peers: 2 })
  const [first, second] = created.mock.calls.map(({ result }) => result as unknown as MemoryRpc & { addresses: Multiaddr[] })
  const address = parseMultiaddr(`/ip4/192.0.2.7/tcp/9096/p2p/${peerIds[1]}`)

  Object.assign(second ?? {}, { addresses: [address] })

  await until('the first peer has it', () => JSON.stringify(first?.members).includes(address))
})
