import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Daemons } from '../support/daemons.ts'

// Covers: cli/daemon, cluster/features/config

test('after "config set admission=invitation", the secret of a stolen machine admits no new identity', async () => {
  await using daemons = await Daemons.open({ peers: 2 })
  const first = await daemons.start(0)
  await first.process.logs('ready')
  await first.client.changeConfig({ set: { admission: 'invitation' } })
  await (await daemons.start(1)).process.says('only peers with an invitation')
  assert.equal((await first.client.overview()).peers.length, 1)
})
