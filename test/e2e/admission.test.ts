/**
 * Each way by which blocks reach a Kubo, crossed with each reason to refuse them. The verdict is what the Kubo of the `target` member has
 * on its disk afterwards. The Bitswap of the other member sends nothing, so its blocks can come only through the peers.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, statfsSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setSetting } from '../../cli/up/local-kubo.ts'
import { ClusterSink } from '../../src/blocks/cluster-ends.ts'
import { walk } from '../../src/blocks/walk.ts'
import { isFault } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import { blockFile } from '../support/block-files.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { Dags } from '../support/dags.ts'
import { type KuboConfig, TestKubo } from '../support/kubo.ts'
import { beginUpload } from '../support/open-upload.ts'
import { Relay } from '../support/relay.ts'
import { settled } from '../support/settled.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/admission, cluster/pipeline, cluster/content

const mib = 1 << 20
const timeoutMs = 120_000
/** A hundredth of `StorageMax`. */
const reserveBytes = 40 * mib

type World = Awaited<ReturnType<typeof openWorld>>
type File = Awaited<ReturnType<typeof addFile>>

interface Way {
  /** Makes the file, before the reason applies. */
  prepare(world: World): Promise<File>
  /** Returns once the target has taken the file or refused it. */
  send(world: World, file: File): Promise<unknown>
}

const ways = {
  'an upload at the IPFS proxy': {
    prepare: ({ laptop }) => addFile(laptop, mib),
    send: ({ target }, file) => upload(`${target.peer.proxy}/api/v0`, file)
  },
  'an upload at the REST API': {
    prepare: ({ laptop }) => addFile(laptop, mib),
    send: ({ target }, file) => upload(restOf(target.peer), file)
  },
  'an upload without a pin': {
    prepare: ({ laptop }) => addFile(laptop, mib),
    send: ({ target }, file) => upload(`${target.peer.proxy}/api/v0`, file, '&pin=false')
  },
  'a pipeline': {
    prepare: ({ laptop }) => addFile(laptop, 9 * mib),
    async send(world, file) {
      await (await beginPipeline(world, file)).end().catch(error => assert.match(error.message, /taken down/))
      await untilDecided(world, file.cid)
    }
  },
  'a pipeline whose upload breaks off': {
    prepare: ({ laptop }) => addFile(laptop, 9 * mib),
    send: async (world, file) => (await beginPipeline(world, file)).abort()
  },
  'the blocks of a small upload, which are offered': {
    prepare: ({ laptop }) => addFile(laptop, 16_384, '&chunker=size-4096'),
    async send(world, file) {
      await upload(`${world.donor.peer.proxy}/api/v0`, file, '&chunker=size-4096&wrap-with-directory=true')
      await untilDecided(world, file.folder)
    }
  },
  'a slow fetch of small blocks, which are prefetched': {
    prepare: ({ origin }) => addFile(origin, mib / 2, '&chunker=size-4096'),
    send: pinFolder
  },
  'blocks that the peer supplies': {
    prepare: ({ donor }) => addFile(donor.kubo, mib),
    send: pinFolder
  },
  'a repair': {
    async prepare(world) {
      const file = await addFile(world.donor.kubo, mib, '&pin=false')
      await world.donor.peer.client.pin(file.cid)
      await until('the copy exists', async () => (await copyOf(world, file.cid)) === 'pinned', timeoutMs)
      return file
    },
    async send(world, { cid, leaves }) {
      for (const leaf of leaves) await rm(blockFile(world.target.kubo, leaf), { force: true })
      await world.target.peer.client.recover(cid).catch(ignoreRefusal)
      await untilDecided(world, cid)
    }
  },
  'a restore': {
    prepare: ({ laptop }) => addFile(laptop, 4 * mib),
    async send({ laptop, donor, target }, { cid, leaves }) {
      const backup = new Dags()
      for (const block of [cid, ...leaves]) backup.add({ cid: block, bytes: await readFile(blockFile(laptop, block)) })
      const sink = new ClusterSink(donor.peer.client, { peer: (await target.peer.client.id()).id })
      await Array.fromAsync(walk([{ cid }], { sources: [backup], sink }))
        .then(() => sink.flush({}))
        .catch(ignoreRefusal)
    }
  },
  'an upload that is relayed': {
    prepare: ({ laptop }) => addFile(laptop, mib),
    async send({ donor }, file) {
      await donor.kubo.kill()
      // An upload that waits for two copies is refused as soon as the target knows that the other Kubo is down.
      await upload(`${donor.peer.proxy}/api/v0`, file, '&flotilla-wait=committed')
      await donor.kubo.run()
    }
  }
} satisfies Record<string, Way>

interface Reason {
  readonly needsSmallDisk?: boolean
  /** The Kubos have disabled the transports by whose absence a key shows. */
  readonly hidesKeys?: boolean
  /** Default: a short one, so that an attempt whose blocks are refused ends soon. */
  readonly pinTimeout?: string
  /** The ways to which it applies, if not all. */
  readonly applies?: (way: keyof typeof ways) => boolean
  impose(world: World, files: readonly File[]): Promise<unknown>
  /** Waits until the cluster says that the file is gone. */
  settle?(world: World, file: File): Promise<unknown>
}

const reasons: Record<string, Reason> = {
  'the file was taken down': {
    // Nobody ever learns the CID of that upload.
    applies: way => way !== 'a pipeline whose upload breaks off',
    async impose({ donor, target }, files) {
      for (const { cid } of files) await donor.peer.client.deny(cid, { reason: 'complaint' })
      await until('the rules are known', async () => (await Array.fromAsync(target.peer.client.denyRules())).length === files.length)
    },
    async settle(world, { cid, folder }) {
      await until('the folder is unpinned', async () => (await copyOf(world, folder)) === 'unpinned', timeoutMs)
      const states = async () => (await Array.fromAsync(world.donor.peer.client.denyRules({ cid }))).flatMap(({ peers }) => peers)
      // The donor has a manual pin of one file.
      await until('it is removed', async () => (await states()).every(({ state }) => state === 'removed' || state === 'kept'), timeoutMs)
    }
  },
  'its disk is at the reserve': {
    needsSmallDisk: true,
    async impose(world) {
      leaveFree(world, reserveBytes - 10 * mib)
      await untilNotReady(world)
    }
  },
  'its space is promised to a running pin': {
    needsSmallDisk: true,
    // On the slow link, the pin may wait for seconds behind prefetched blocks. If it timed out, its space would be free again.
    pinTimeout: '2m',
    // Pins and uploads are stopped only once they prove too large, see `large-pins.test.ts`.
    applies: way => way === 'a restore' || way === 'a pipeline whose upload breaks off',
    async impose(world) {
      const { client } = world.target.peer
      const { cid } = await addFile(world.origin, 32 * mib, '&chunker=size-65536')
      await client.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations: [(await client.id()).id] })
      const progress = async () => [...(await client.status(cid, { local: true })).peers.values()][0]?.progress
      await until('its size is known', async () => (await progress())?.size, timeoutMs)
      leaveFree(world, reserveBytes + 34 * mib - ((await progress())?.bytes ?? 0))
    }
  },
  'it lacks the swarm key': { impose: loseKey },
  'it lacks a swarm key that the other Kubo hides': { hidesKeys: true, impose: loseKey }
}

test('without a reason to refuse them, each way brings blocks', async t => {
  await using world = await openWorld({})
  for (const [name, way] of Object.entries<Way>(ways))
    await t.test(name, async () => {
      const file = await way.prepare(world)
      await way.send(world, file)
      await until('blocks have come', () => storedOf(world, file) > 0, timeoutMs)
    })
  const metrics = await (await fetch(`http://${world.target.peer.metrics}/metrics`)).text()
  assert.match(metrics, /^flotilla_copied_bytes_total\{way="offer"\} [1-9]/m)
})

for (const [cause, { needsSmallDisk, hidesKeys, pinTimeout, applies = () => true, impose, settle }] of Object.entries(reasons))
  test(`a Kubo ends without a block of a file if ${cause}`, async t => {
    const disk = needsSmallDisk ? await smallDisk(t, { mebibytes: 2_000 }) : undefined
    if (needsSmallDisk && disk === undefined) return
    await using world = await openWorld({ disk, hidesKeys, pinTimeout })
    const chosen = Object.entries<Way>(ways).filter(([name]) => applies(name as keyof typeof ways))
    const cases = await Promise.all(chosen.map(async ([name, way]) => ({ name, way, file: await way.prepare(world) })))
    const files = cases.map(({ file }) => file)
    await impose(world, files)
    for (const { name, way, file } of cases)
      await t.test(name, async () => {
        await way.send(world, file)
        await settle?.(world, file)
        assert.equal(storedOf(world, file), 0)
      })
    for (const { name, file } of cases) assert.equal(storedOf(world, file), 0, `in the end, after ${name}`)
  })

interface WorldOptions {
  readonly disk?: string | undefined
  readonly hidesKeys?: boolean | undefined
  readonly pinTimeout?: string | undefined
}

/** Two members in a private swarm, an `origin` in that swarm behind a slow link, and a `laptop` that is connected to nobody. */
async function openWorld({ disk, hidesKeys, pinTimeout = '4s' }: WorldOptions) {
  await using owned = new AsyncDisposableStack()
  const startKubo = async (settings: Record<string, unknown>, within?: string) => {
    const transports = hidesKeys && { 'Swarm.Transports.Network': { QUIC: false, WebTransport: false } }
    const configure = (config: KuboConfig) => {
      for (const [key, value] of Object.entries({ ...settings, ...transports })) setSetting(config, key, value)
    }
    const kubo = owned.use(await TestKubo.prepare({ configure, within }))
    await writeFile(join(kubo.folder, 'swarm.key'), `/key/swarm/psk/1.0.0/\n/base16/\n${'a'.repeat(64)}\n`)
    await kubo.run()
    return kubo
  }
  const slowLink: string = `/ip4/127.0.0.1/tcp/${await owned.use(new Relay()).open(() => origin.swarm, { bytesPerSecond: mib / 4 })}`
  const [laptop, origin, ...kubos] = await Promise.all([
    startKubo({}),
    startKubo({ 'Addresses.Announce': [slowLink] }),
    startKubo({ 'Bitswap.ServerEnabled': false }),
    startKubo({ 'Datastore.StorageMax': '4000MiB' }, disk)
  ])
  const daemons = owned.use(await Daemons.open({ peers: 2 }))
  const startMember = async (number: 0 | 1) => {
    const kubo = kubos[number]
    await kubo.call(`swarm/connect?arg=${slowLink}/p2p/${origin.id}`)
    const peer = await daemons.start(number, {
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address,
      CLUSTER_IPFSHTTP_PINTIMEOUT: pinTimeout,
      CLUSTER_METRICS_ENABLESTATS: 'true',
      CLUSTER_DISK_METRICTTL: '2s',
      CLUSTER_FLOTILLA_PINWAIT: 'committed',
      CLUSTER_FLOTILLA_LOGLEVEL: 'debug'
    })
    await peer.process.logs('ready')
    return { kubo, peer }
  }
  const [donor, target] = [await startMember(0), await startMember(1)]
  await settled([donor.peer, target.peer])
  await donor.peer.process.says('"partners":1,"msg":"swarm of kubo changed"')
  return Object.assign(owned.move(), { laptop, origin, donor, target, disk })
}

async function loseKey(world: World) {
  const { kubo } = world.target
  await kubo.stop()
  await rm(join(kubo.folder, 'swarm.key'))
  const config = JSON.parse(await readFile(join(kubo.folder, 'config'), 'utf8'))
  setSetting(config, 'Swarm.Transports.Network', {})
  await writeFile(join(kubo.folder, 'config'), JSON.stringify(config))
  await kubo.run()
  const problems = async () => (await world.donor.peer.client.overview()).problemDetails ?? []
  await until('health names it', async () => (await problems()).some(({ code }) => code === 'kubo-lacks-swarm-key'), timeoutMs)
  await untilNotReady(world)
}

function leaveFree({ disk = '' }: World, bytes: number) {
  const { blocks, bfree, bsize } = statfsSync(disk)
  execFileSync('mount', ['-o', `remount,size=${(blocks - bfree) * bsize + bytes}`, disk])
}

function untilNotReady({ target }: World) {
  return until('it is not ready', async () => (await fetch(`${restOf(target.peer)}/health/ready`)).status === 503, timeoutMs)
}

/** Adds a new file, inside a folder. */
async function addFile(kubo: TestKubo, length: number, options = '') {
  const bytes = randomBytes(length)
  const { text } = await kubo.call(`add?cid-version=1&wrap-with-directory=true&progress=false${options}`, formOf(bytes))
  const [cid, folder] = text.match(/bafy\w+/g) as [Cid, Cid]
  const leaves = (await kubo.call(`refs?arg=${cid}&recursive=true`)).text.match(/bafk\w+/g) as [Cid, ...Cid[]]
  return { bytes, cid, folder, leaves }
}

function formOf(bytes: Buffer<ArrayBuffer>) {
  const form = new FormData()
  form.append('file', new Blob([bytes]), 'file')
  return form
}

/** A refusal may break the connection, so the answer is not looked at. */
function upload(api: string, { bytes }: File, options = '') {
  const answer = fetch(`${api}/add?cid-version=1${options}`, { method: 'POST', body: formOf(bytes) })
  return answer.then(response => response.text()).catch(() => {})
}

async function beginPipeline(world: World, file: File) {
  const { peer } = world.donor
  const logLength = peer.process.output.length
  const begun = await beginUpload(`${peer.proxy}/api/v0/add?cid-version=1&flotilla-wait=committed`, file.bytes, { peer })
  const isLeftOut = () => /"hasPipeline":false|dropped from a pipeline/.test(peer.process.output.slice(logLength))
  await until('the target has blocks, or is left out', () => storedOf(world, file) > 0 || isLeftOut(), timeoutMs)
  return begun
}

/** A pin of the denied file itself would be refused before any block moves. */
async function pinFolder(world: World, { folder }: File) {
  await world.target.peer.client.pin(folder).catch(ignoreRefusal)
  await untilDecided(world, folder)
}

async function copyOf({ target }: World, cid: Cid) {
  return [...(await target.peer.client.status(cid, { local: true })).peers.values()][0]?.status
}

async function untilDecided(world: World, cid: Cid) {
  await world.target.peer.client.allocation(cid, { consistency: 'linearizable' }).catch(ignoreRefusal)
  await until('the attempt has ended', async () => /^(pinned|pin_error|unpinned)$/.test((await copyOf(world, cid)) ?? ''), timeoutMs)
}

function storedOf({ target }: World, { leaves }: File) {
  return leaves.filter(leaf => existsSync(blockFile(target.kubo, leaf))).length
}

function restOf({ rest }: Daemon) {
  return `http://127.0.0.1:${rest.split('/').at(-1)}`
}

function ignoreRefusal(error: unknown) {
  if (!isFault(error, 'refused') && !isFault(error, 'not_pinned')) throw error
}
