/** Three peers with their Kubos and gateways, files that only some of them hold, and nginx in front of a holder's Kubo. */
import { createCipheriv, createHash } from 'node:crypto'
import { once } from 'node:events'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { parseCid } from '../src/text/codec.ts'
import type { Cid } from '../src/types.ts'
import { bin } from '../test/support/command.ts'
import { type Daemon, Daemons } from '../test/support/daemons.ts'
import { TestKubo } from '../test/support/kubo.ts'
import { until } from '../test/support/until.ts'

export interface GatewayPeer extends Daemon {
  readonly kubo: TestKubo
  /** Port of its gateway. */
  readonly port: number
}

export interface PinnedFile {
  readonly cid: Cid
  readonly bytes: number
  readonly sha256: string
}

export interface GatewayCluster extends AsyncDisposable {
  /** The first has founded the cluster, and leads it. */
  readonly peers: readonly [GatewayPeer, GatewayPeer, GatewayPeer]
}

/** @param gateways environment variables of each peer that has a gateway. A peer without one asks its Kubo for the address of that one's */
export async function startGatewayCluster(gateways: readonly Readonly<Record<string, string>>[]): Promise<GatewayCluster> {
  await using opened = new AsyncDisposableStack()
  const flags = ['--min-semi-space-size=8', '--max-semi-space-size=8', ...(process.env.NODE_FLAGS?.match(/\S+/g) ?? [])]
  // As the second line of bin.js starts a daemon.
  const daemons = opened.use(await Daemons.open({ peers: 3, command: [process.execPath, ...flags, bin, 'daemon'] }))
  const startKubo = async () => opened.use(await TestKubo.start())
  const kubos = await Promise.all([startKubo(), startKubo(), startKubo()])
  const start = async (number: 0 | 1 | 2): Promise<GatewayPeer> => {
    const kubo = kubos[number]
    const variables = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address, CLUSTER_MDNSINTERVAL: '0s', MALLOC_ARENA_MAX: '2' }
    const daemon = await daemons.start(
      number,
      { ...variables, ...gateways[number] },
      gateways[number] === undefined ? {} : { gateway: `/ip4/127.0.0.1/tcp/${kubo.gateway}` }
    )
    await daemon.process.logs('ready')
    return { ...daemon, kubo, port: Number(daemon.rest.split('/').at(-1)) + 4 }
  }
  const peers = [await start(0), ...(await Promise.all([start(1), start(2)]))] as const
  const owned = opened.move()
  return { peers, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

/** The highest term of Raft, which each election raises. */
export async function termOf({ peers }: GatewayCluster): Promise<number> {
  return Math.max(...(await Promise.all(peers.map(async ({ client }) => (await client.overview()).term))))
}

export function verdict(holds: boolean): string {
  return holds ? '(holds)' : '(FAILS)'
}

/** Adds a file of random bytes to the Kubos of `holders`, and pins it on exactly those. */
export async function pinFile(bytes: number, holders: readonly [GatewayPeer, ...GatewayPeer[]]): Promise<PinnedFile> {
  const hash = createHash('sha256')
  for (const piece of contentOf(bytes)) hash.update(piece)
  const [cid] = (await Promise.all(holders.map(({ kubo }) => add(kubo, bytes)))) as [Cid]
  const userAllocations = await Promise.all(holders.map(async ({ client }) => (await client.id()).id))
  const [{ client }] = holders
  const options = { userAllocations, replicationMin: holders.length, replicationMax: holders.length }
  await until('the holders can take pins', () => client.pin(cid, options).catch(() => undefined))
  const isPinned = async ({ kubo }: GatewayPeer) => (await kubo.call(`pin/ls?arg=${cid}&type=recursive`)).status === 200
  await until('the holders have pinned it', async () => (await Promise.all(holders.map(isPinned))).every(Boolean), 120_000)
  return { cid, bytes, sha256: hash.digest('hex') }
}

async function add({ url }: TestKubo, bytes: number): Promise<Cid> {
  const boundary = 'a-boundary-that-random-bytes-do-not-contain'
  const headers = { 'content-type': `multipart/form-data; boundary=${boundary}` }
  const upload = request(`${url}/api/v0/add?pin=false&cid-version=1&fast-provide-root=false`, { method: 'POST', headers })
  const [[response]] = await Promise.all([
    once(upload, 'response'),
    pipeline(function* () {
      yield `--${boundary}\r\nContent-Disposition: form-data; name="file"; filename="file"\r\n\r\n`
      yield* contentOf(bytes)
      yield `\r\n--${boundary}--\r\n`
    }, upload)
  ])
  return parseCid(JSON.parse(await text(response)).Hash)
}

/** The same for each size, and without a block in common with any other size. */
function* contentOf(bytes: number): Iterable<Buffer> {
  const cipher = createCipheriv('aes-256-ctr', createHash('sha256').update(String(bytes)).digest(), Buffer.alloc(16))
  const zeros = Buffer.alloc(1 << 20)
  for (let left = bytes; left > 0; left -= zeros.length) yield cipher.update(zeros.subarray(0, left))
}
