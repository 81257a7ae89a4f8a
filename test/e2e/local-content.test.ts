import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import type { LocalContent } from '../../cluster/features/local-content/local-content-notes.ts'
import { key } from '../../cluster/state/store/keys.ts'
import { unseal } from '../../cluster/state/store/seal.ts'
import { testCid } from '../support/cids.ts'
import { bin } from '../support/command.ts'
import { TestDaemon } from '../support/daemon.ts'
import { kuboProgram, TestKubo } from '../support/kubo.ts'
import { StoredPeers } from '../support/stored-peers.ts'
import { answering } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/local-content

test('MFS, an earlier pin and a key are in one note, whose commands end it', { timeout: 400_000 }, async () => {
  await using kubo = await TestKubo.start()
  const programs = `ipfs() { '${await kuboProgram()}' "$@"; }; flotilla() { '${process.execPath}' '${bin}' "$@"; }`
  const run = (script: string, host = '') =>
    promisify(execFile)('sh', ['-ec', `${programs}; ${script}`], {
      cwd: kubo.folder,
      env: { ...process.env, IPFS_PATH: kubo.folder, FLOTILLA_HOST: host }
    })
  await run('echo old | ipfs add; echo photo | ipfs files write --create /photo; ipfs key gen books')
  await using daemon = await TestDaemon.start(kubo.address)
  await using client = daemon.client()
  await client.upload([{ path: 'new', content: new Blob(['a pin of the cluster']) }])
  const note = async () => (await client.overview()).notes?.filter(text => text.includes('one machine only')).join('\n') ?? ''

  await until('all three are named', async () => /MFS on alone.* 1 manual pin on alone.* 1 IPNS key on alone/.test(await note()), 120_000)
  assert.match(await note(), /set flotilla\.take_over_pins/)
  for (const [, command = ''] of (await note()).matchAll(/"([^"]+)"/g))
    await run(command.replaceAll('KEY', 'books').replace('CID', 'bafkqaaa'), daemon.rest)
  await until('the note has ended', async () => (await note()) === '', 120_000)
})

test('an incomplete or direct pin of MFS is not called safe, and a dead member is still named after restarts', {
  timeout: 400_000
}, async () => {
  await using world = await StoredPeers.open({ peers: 3 })
  const [complete, stalled, direct, removed] = [testCid('complete'), testCid('stalled'), testCid('direct'), testCid('removed')]
  for (const [number, root] of [complete, stalled, direct].entries()) {
    world.kubos[number]?.faults.set('files/stat /', answering({ Hash: root, CumulativeSize: 1 }))
    world.kubos[number]?.faults.set(`pin/add ${stalled}`, { type: 'stuck' })
  }
  world.kubos[1]?.pins.set(removed, { mode: 'recursive', name: 'by hand' })
  await world.fill('others', 2)
  await world.sweep(1)
  const api = world.peer(0)
  for (const cid of [complete, stalled, removed]) await api.pin(cid)
  await api.pin(direct, { mode: 'direct' })
  await api.unpin(removed)
  const says = (number: number, pattern: RegExp) =>
    until(
      `peer-${number} says ${pattern}`,
      async () => (await world.peer(number).overview()).notes?.some(note => pattern.test(note)),
      120_000
    )

  await says(0, /Files in MFS on peer-1, peer-2:/)
  await says(0, new RegExp(`still kept by 1 manual pin on peer-1\\..*ipfs pin rm ${removed}`))

  const hasStored = async (number: number) => {
    const row = await world.store(number).get(key('p/local-content'))
    return row && Object.values(unseal(row) as Record<string, LocalContent>).filter(({ mfs }) => mfs > 0).length === 2
  }
  await until('the reports are stored', async () => (await hasStored(0)) && (await hasStored(1)))
  await world.stop(2)
  await says(0, /do not answer.*files in MFS on peer-2\./)
  world.kubos[1]?.faults.set('files/stat /', { type: 'error', message: 'input/output error' })
  await world.stop(1)
  await world.start(1)
  await says(1, /do not answer.*files in MFS on .*peer-2\./)
  await says(1, /Files in MFS on peer-1:/)
})
