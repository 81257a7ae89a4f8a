/** Bad blocks in real Kubos are found by a read or a start, long before the next scrub. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { after, before, test } from 'node:test'
import { setSetting } from '../../cli/up/local-kubo.ts'
import { Transport } from '../../cluster/kubo/transport.ts'
import { flawOf } from '../../src/blocks/verify.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { blockFile, damageBlock } from '../support/block-files.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker/scrub, cluster/content

type Folder = Readonly<Record<'root' | 'file' | 'leaf', Cid>>
let world: KuboWorld

before(async () => {
  // Without Bitswap, no Kubo heals itself. The second one does not hash, so it fails where the first one stalls.
  world = await KuboWorld.open({
    peers: 2,
    hasGateways: true,
    configure(config, number) {
      setSetting(config, 'Bitswap.ServerEnabled', false)
      setSetting(config, 'Datastore.HashOnRead', number === 0)
    }
  })
  await world.source.stop()
  await world.untilStartChecked()
})
after(() => world[Symbol.asyncDispose]())

const proxy = (number: number, call: string) => new Request(`${world.peer(number).proxy}/api/v0/${call}`, { method: 'POST' })
const gateway = (number: number, path: string) => new Request(`http://${world.peer(number).gateway}/ipfs/${path}`)
const reads: readonly (readonly [title: string, peer: number, bad: keyof Folder, request: (folder: Folder) => Request])[] = [
  ['cat that fails at a folder', 0, 'root', ({ root }) => proxy(0, `cat?arg=/ipfs/${root}/a+b`)],
  ['cat that stalls in a file', 0, 'leaf', ({ root }) => proxy(0, `cat?arg=${root}/a+b`)],
  ['cat of an inner CID that fails midway', 1, 'leaf', ({ file }) => proxy(1, `cat?arg=${file}`)],
  ['a download that fails at once', 0, 'file', ({ root }) => gateway(0, `${root}/a%20b?download=true`)],
  ['a download that stalls', 0, 'leaf', ({ root }) => gateway(0, `${root}/a%20b`)],
  ['a truncated CAR', 0, 'leaf', ({ root }) => gateway(0, `${root}?format=car`)],
  ['a truncated TAR', 1, 'leaf', ({ root }) => gateway(1, `${root}?format=tar`)],
  // This one is last, because the gateway then avoids that Kubo for a while.
  ['a download that is cut off', 1, 'leaf', ({ root }) => gateway(1, `${root}/a%20b`)]
]

// Evidence for: A corrupt or missing block in Kubo; Damage is repaired
for (const [title, number, bad, request] of reads)
  test(`a bad block is replaced after ${title}`, async ({ signal }) => {
    const folder = await upload()
    await damageBlock(world.kubo(number), folder[bad], 'empty')
    // A read that stalls is aborted when the test ends.
    fetch(request(folder), { signal })
      .then(response => response.arrayBuffer())
      .catch(() => {})
    await untilIntact(number, folder[bad])
  })

// Evidence for: A corrupt or missing block in Kubo
test('a block that was emptied while Kubo restarted is replaced, also if the peer has missed the outage', async () => {
  const { leaf } = await upload()
  world.peer(1).process.signal('SIGSTOP')
  await world.kubo(1).kill()
  await damageBlock(world.kubo(1), leaf, 'empty')
  await world.kubo(1).run()
  world.peer(1).process.signal('SIGCONT')
  await untilIntact(1, leaf)
})

test('a Kubo that stops counts as a disconnect, but aborted calls, errors and uploads do not', async () => {
  const { root, leaf } = await upload()
  const absent = 'QmZ2vt5edwUdqanLHsTZMW9Bqkt4UM7njHby2LqkFRSjqS'
  await using transport = new Transport({ api: world.kubo(0).address, authorization: null, requestTimeoutMs: 10_000 })
  let disconnects = 0
  transport.onDisconnect(() => disconnects++)
  await assert.rejects(transport.call({ path: `pin/add?arg=${absent}&progress=true`, signal: AbortSignal.timeout(700) }))
  await assert.rejects(transport.call({ path: `block/stat?arg=${absent}`, idleMs: 50 }))
  await assert.rejects(transport.call({ path: `block/stat?arg=${absent}&offline=true` }))
  await assert.rejects(transport.bytes(`dag/export?arg=${root}`, { bytesMax: 10 }))
  await damageBlock(world.kubo(0), leaf, 'empty')
  await assert.rejects(transport.bytes(`dag/export?arg=${root}`, { bytesMax: 1e7 }))
  await transport.bytes('block/put', { file: [randomBytes(1_000)], bytesMax: 1_000 })
  await transport.call({ path: 'id' })
  assert.equal(disconnects, 0)
  await world.kubo(0).stop()
  await until('the disconnect', () => disconnects > 0)
})

async function upload(): Promise<Folder> {
  const body = new FormData()
  body.append('file', new Blob([randomBytes(900_000)]), 'a b')
  const added = await fetch(proxy(0, 'add?wrap-with-directory=true&flotilla-wait=all'), { body })
  const [file, root] = cidsIn(await added.text())
  const [, , leaf] = cidsIn((await world.kubo(0).call(`refs?arg=${file}`)).text)
  assert.ok(root && file && leaf)
  return { root, file, leaf }
}

function cidsIn(answer: string): readonly Cid[] {
  return [...answer.matchAll(/"(?:Hash|Ref)":"(\w+)"/g)].map(([, cid = '']) => parseCid(cid))
}

async function untilIntact(number: number, cid: Cid): Promise<void> {
  const isIntact = async () => flawOf({ cid, bytes: await readFile(blockFile(world.kubo(number), cid)) }) === undefined
  await until('the block is intact', isIntact, 60_000)
}
