/** The barrier of the other tests, on daemons whose commit notices and reports are delayed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inline } from '../support/cids.ts'
import { DaemonWorld } from '../support/daemon-world.ts'
import { settled } from '../support/settled.ts'

// Covers: cluster/reports

test('after the barrier, every member has the pin and knows of all its copies', async () => {
  await using world = await DaemonWorld.open({ variables: { NODE_OPTIONS: `--import=${import.meta.resolve('../support/lag.js')}` } })
  const counts = async (number: number) => {
    const { pins, peers } = await world.peer(number).client.overview()
    return [pins, ...peers.map(({ pinned }) => pinned)]
  }
  const expected = (await counts(0)).map(count => count + 1)
  await world.pinEverywhere(0, inline('new'))
  await settled(world.peers)
  assert.deepEqual(await Promise.all([0, 1, 2].map(counts)), [expected, expected, expected])
})
