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
/** The Kubos of the second do not hash, so they fail where those of the first stall. In one cluster, a Kubo that hashes would get all reads. */
let worlds: readonly [KuboWorld, KuboWorld]

async function open(isHashing: boolean): Promise<KuboWorld> {
  // Without Bitswap, no Kubo heals itself.
  const world = await KuboWorld.open({
    peers: 2,
    hasGateways: true,
    configure(config) {
      setSetting(config, 'Bitswap.ServerEnabled', false)
      setSetting(config, 'Datastore.HashOnRead', isHashing)
    }
  })
  await world.source.stop()
  await world.untilStartChecked()
  return world
}

before(async () => {
  worlds = await Promise.all([open(true), open(false)])
})
after(() => Promise.all(worlds.map(world => world[Symbol.asyncDispose]())))

/** The member that a test damages and calls: 0 hashes, and 1 does not. */
const peer = (number: number) => worlds[number === 0 ? 0 : 1].peer(0)
const kubo = (number: number) => worlds[number === 0 ? 0 : 1].kubo(0)
const proxy = (number: number, call: string) => new Request(`${peer(number).proxy}/api/v0/${call}`, { method: 'POST' })
const gateway = (number: number, path: string) => new Request(`http://${peer(number).gateway}/ipfs/${path}`)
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

// Evidence for: A block is corrupt; Damage is repaired
for (const [title, number, bad, request] of reads)
  test(`a bad block is replaced after ${title}`, async ({ signal }) => {
    const folder = await upload(number)
    await damageBlock(kubo(number), folder[bad], 'empty')
    // A read that stalls is aborted when the test ends.
    fetch(request(folder), { signal })
      .then(response => response.arrayBuffer())
      .catch(() => {})
    await untilIntact(number, folder[bad])
  })

// Evidence for: A block is corrupt
test('a block that was emptied while Kubo restarted is replaced, also if the peer has missed the outage', async () => {
  const { leaf } = await upload(1)
  peer(1).process.signal('SIGSTOP')
  await kubo(1).kill()
  await damageBlock(kubo(1), leaf, 'empty')
  await kubo(1).run()
  peer(1).process.signal('SIGCONT')
  await untilIntact(1, leaf)
})

test('a Kubo that stops counts as a disconnect, but aborted calls, errors and uploads do not', async () => {
  const { root, leaf } = await upload(0)
  const absent = 'QmZ2vt5edwUdqanLHsTZMW9Bqkt4UM7njHby2LqkFRSjqS'
  await using transport = new Transport({ api: kubo(0).address, authorization: null, requestTimeoutMs: 10_000 })
  let disconnects = 0
  transport.onDisconnect(() => disconnects++)
  await assert.rejects(transport.call({ path: `pin/add?arg=${absent}&progress=true`, signal: AbortSignal.timeout(700) }))
  await assert.rejects(transport.call({ path: `block/stat?arg=${absent}`, idleMs: 50 }))
  await assert.rejects(transport.call({ path: `block/stat?arg=${absent}&offline=true` }))
  await assert.rejects(transport.bytes(`dag/export?arg=${root}`, { bytesMax: 10 }))
  await damageBlock(kubo(0), leaf, 'empty')
  await assert.rejects(transport.bytes(`dag/export?arg=${root}`, { bytesMax: 1e7 }))
  await transport.bytes('block/put', { file: [randomBytes(1_000)], bytesMax: 1_000 })
  await transport.call({ path: 'id' })
  assert.equal(disconnects, 0)
  await kubo(0).stop()
  await until('the disconnect', () => disconnects > 0)
})

async function upload(number: number): Promise<Folder> {
  const body = new FormData()
  body.append('file', new Blob([randomBytes(900_000)]), 'a b')
  const added = await fetch(proxy(number, 'add?wrap-with-directory=true&flotilla-wait=all'), { body })
  const [file, root] = cidsIn(await added.text())
  const [, , leaf] = cidsIn((await kubo(number).call(`refs?arg=${file}`)).text)
  assert.ok(root && file && leaf)
  return { root, file, leaf }
}

function cidsIn(answer: string): readonly Cid[] {
  return [...answer.matchAll(/"(?:Hash|Ref)":"(\w+)"/g)].map(([, cid = '']) => parseCid(cid))
}

async function untilIntact(number: number, cid: Cid): Promise<void> {
  const isIntact = async () => flawOf({ cid, bytes: await readFile(blockFile(kubo(number), cid)) }) === undefined
  await until('the block is intact', isIntact, 60_000)
}
