/** Which servers a peer can do without. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openServers } from '../../proxy/servers.ts'
import { isFault } from '../../src/errors.ts'
import { openLog } from '../../src/runtime/log.ts'
import { openTestServer, restSettings } from '../support/rest.ts'
import { partsOf, testCluster } from '../support/test-cluster.ts'

test('a peer starts without the pinning service if another program has its port, unless the operator has chosen that port', async () => {
  await using other = await openTestServer(await testCluster())
  const parts = { ...partsOf(await testCluster()), log: openLog({ level: 'silent', name: 'test' }) }
  const settings = (isByDefault: boolean) => ({
    ...{ kubo: null, metrics: null, gateway: null, rest: restSettings },
    pinning: { ...restSettings, listen: other.addresses, isByDefault }
  })
  await using servers = await openServers(parts, settings(true))
  assert.deepEqual([servers.rest.length, servers.pinning.length], [1, 0])
  await assert.rejects(openServers(parts, settings(false)), error => isFault(error, 'cannot_start'))
})
