/** Finding pins and changing many of them, with real daemons and Kubos: sizes, statuses, and a peer that is killed in the middle of a call. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { isFault } from '../../src/errors.ts'
import type { WishedChange } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { collect, streamOf } from '../support/stream.ts'
import { until } from '../support/until.ts'

test('a page has size and copies; a call that ends with its peer is repeated through another', async () => {
  await using cluster = await LocalCluster.start()
  await using client = cluster.client(0)
  const [file] = await client.upload([{ path: 'Harbour.txt', content: new Blob([randomBytes(600_000)]) }], {
    name: 'Harbour wall'
  })
  assert.ok(file)
  // A page waits only briefly for a size that is still being measured.
  const page = await until('all copies are pinned, and the size is known', async () => {
    const page = await client.findPins({ search: 'harbour W' })
    const copies = [...(page.pins[0]?.copies.values() ?? [])]
    const arePinned = copies.length === 3 && copies.every(({ status }) => status === 'pinned')
    return arePinned && page.pins[0]?.size != null ? page : undefined
  })
  assert.deepEqual([page.total, page.isTotalExact, page.next], [1, true, null])
  assert.ok(Math.abs((page.pins[0]?.size ?? 0) - 600_000) < 1_000, `${page.pins[0]?.size}`)

  const changes = Array.from(
    { length: 3_000 },
    (_, number): WishedChange => ({ cid: inline(`many ${number}`), options: { name: `many ${number}` } })
  )
  const options = { key: 'a text that is new for each call' }
  const other = cluster.client(1)
  await using _other = other
  let seen = 0
  try {
    for await (const { isDone } of client.changePins(streamOf(changes), options)) {
      assert.ok(isDone)
      if (++seen === 1) await cluster.kill(0)
    }
  } catch (error) {
    assert.ok(isFault(error, 'outcome_unknown') || isFault(error, 'peer_unreachable'), String(error))
  }
  await until('another peer leads', async () => {
    const { leader, peers } = await other.overview()
    return leader !== null && leader !== peers.find(({ name }) => name === 'peer-0')?.id
  })
  const outcomes = await collect(other.changePins(streamOf(changes), options))
  assert.ok(outcomes.every(({ isDone }) => isDone))
  assert.ok(outcomes[0]?.isRepeated)
  const { total, pins } = await until('the names are counted', async () => {
    const page = await other.findPins({ search: 'MANY 29', order: 'name', limit: 3 })
    return page.isTotalExact ? page : undefined
  })
  assert.deepEqual([total, pins.map(({ name }) => name)], [111, ['many 29', 'many 290', 'many 2900']])
})
