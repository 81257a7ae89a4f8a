/** Four members with real Kubos that are short of space, and slow links between these. It reads their collections from their logs. */
import { truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Cid, PeerId } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { TestKubo } from '../support/kubo.ts'
import { Relay } from '../support/relay.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'
import { bytesOf, formOf } from './contents.ts'
import { buildProduct, speeds, timesAt } from './product.ts'

export interface Member {
  readonly name: string
  readonly id: PeerId
  /** The one that was started last. */
  daemon: Daemon
  /** Since when its peer and its Kubo work, in Unix milliseconds. Infinite from before either is stopped. */
  upSince: number
  /** The same for its Kubo alone. */
  kuboUpSince: number
  readonly restUrl: string
  readonly kubo: TestKubo
  readonly isNearlyFull: boolean
  /** The manual pins that its Kubo had before the peer started: the tiny blocks, and the empty folder of `ipfs init`. */
  readonly firstPins: ReadonlySet<Cid>
  /** By their lines in the log, in order. */
  readonly collections: Map<string, Collection>
}

export interface Collection {
  /** Unix milliseconds. */
  readonly endedAt: number
  readonly tookMs: number
  readonly blocks: number
  /** Why it has failed, if it has. */
  readonly failure: string | undefined
}

export interface Cluster extends AsyncDisposable {
  readonly members: readonly Member[]
  readonly customerToken: string
  readonly kuboVersion: string
  /** What the seed has chosen. */
  readonly description: string
  /** Whether all members have worked ever since this time. */
  wasWholeSince(at: number): boolean
  anyRunning(random: Random): Member
  stopPeer(member: Member, options: { readonly isKilled: boolean }): Promise<void>
  stopKubo(member: Member): Promise<void>
  /**
   * Starts what is stopped, and waits until the member works.
   * @param options.beforeKuboCounts is called if the Kubo was stopped, right before `kuboUpSince` is set
   */
  start(member: Member, options: { readonly speed: number; readonly beforeKuboCounts?: () => Promise<void> }): Promise<void>
}

interface ClusterOptions {
  /** Without it, `auto_gc` is off. */
  readonly collects: boolean
  /** See `buildProduct`. */
  readonly commit?: string | undefined
}

const memberCount = 4
/** All members begin with the same free space, so that placement favours none. It is 9 % of the first limit, and 22.5 % of the second. */
const freeBytes = 900e6
const storageMaxBytes = { nearlyFull: 10e9, short: 4e9 }
/** A member that has grown by less is still at the level at which it began. */
const growthBytesMax = 390e6
/** Kubo reads each of them while it marks. */
const tinyBlocks = 10_000
/** It only ends a start that hangs. */
const startMs = 120_000

export async function openCluster(random: Random, { collects, commit }: ClusterOptions): Promise<Cluster> {
  await using stack = new AsyncDisposableStack()
  const relay = stack.use(new Relay())
  const { command } = stack.use(await buildProduct(commit))
  const daemons = stack.use(await Daemons.open({ peers: memberCount, command }))
  const unpinDelay = random.pick(['0s', '3s'])
  const bytesPerSecond = random.pick([30_000, 60_000])
  const [aliased, firstNearlyFull] = [random.below(memberCount), random.below(memberCount)]
  const startPeer = async (number: number, kubo: TestKubo, speed: number): Promise<Daemon> => {
    const daemon = await daemons.start(number, {
      ...timesAt(speed),
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address,
      CLUSTER_IPFSPROXY_NODEMULTIADDRESS: number === aliased ? `/dns4/localhost/tcp/${kubo.rpc}` : kubo.address,
      CLUSTER_MDNSINTERVAL: '0s',
      CLUSTER_REPLICATIONFACTORMIN: '2',
      CLUSTER_REPLICATIONFACTORMAX: '2',
      CLUSTER_FLOTILLA_AUTOGC: String(collects),
      // The clients remove most of what they pin, which would pause all collections.
      CLUSTER_FLOTILLA_MASSREMOVALTHRESHOLD: '-1',
      ...(unpinDelay !== '0s' && { CLUSTER_FLOTILLA_UNPINDELAY: unpinDelay })
    })
    await daemon.process.logs('ready')
    return daemon
  }
  const members: Member[] = []
  for (let number = 0; number < memberCount; number++) {
    const isNearlyFull = (number + firstNearlyFull) % memberCount < 2
    const relayed = await relay.open(() => kubo.swarm, { bytesPerSecond })
    const kubo: TestKubo = stack.use(await startKubo({ number, relayed, isNearlyFull }))
    const firstPins = await pinsInKubo({ kubo })
    const daemon = await startPeer(number, kubo, speeds.load)
    const [{ id }, restUrl] = [await daemon.client.id(), `http://127.0.0.1:${daemon.rest.split('/').at(-1)}`]
    members.push({
      name: `peer-${number}`,
      id,
      daemon,
      upSince: 0,
      kuboUpSince: 0,
      restUrl,
      kubo,
      isNearlyFull,
      firstPins,
      collections: new Map()
    })
  }
  const [{ daemon, kubo }] = members as [Member] // The loop has made four.
  await settled(members.map(member => member.daemon))
  const customerToken = (await daemon.client.addToken('customer', { prefix: 'customer/' })).token.reveal()
  await settled(members.map(member => member.daemon))
  const kuboVersion: string = JSON.parse((await kubo.call('version')).text).Version
  const nearlyFull = members.filter(({ isNearlyFull }) => isNearlyFull).map(({ name }) => name)
  const description = `Kubo ${kuboVersion}, links of ${bytesPerSecond / 1_000} kB/s, unpin_delay ${unpinDelay}, ${nearlyFull.join(' and ')} nearly full, the proxy of peer-${aliased} calls localhost`
  const owned = stack.move()
  return {
    members,
    customerToken,
    kuboVersion,
    description,
    wasWholeSince: at => members.every(({ upSince }) => upSince <= at),
    anyRunning: random => random.any(members.filter(({ upSince }) => upSince <= Date.now())) as Member, // Most members run.
    stopPeer,
    async stopKubo(member) {
      member.kuboUpSince = Number.POSITIVE_INFINITY
      await member.kubo.stop()
    },
    async start(member, { speed, beforeKuboCounts }) {
      const wasKuboStopped = member.kuboUpSince > Date.now()
      if (wasKuboStopped) await member.kubo.run()
      member.daemon = await startPeer(members.indexOf(member), member.kubo, speed)
      await until(`${member.name} works again`, () => isWorking(member, members), startMs)
      if (wasKuboStopped) {
        await beforeKuboCounts?.()
        member.kuboUpSince = Date.now()
      }
      member.upSince = Date.now()
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

export async function pinsInKubo({ kubo }: Pick<Member, 'kubo'>): Promise<ReadonlySet<Cid>> {
  const lists = await Promise.all(['recursive', 'direct'].map(type => kubo.call(`pin/ls?type=${type}`)))
  return new Set(
    lists.flatMap(({ status, text }) => {
      if (status !== 200) throw new Error(`Kubo answers pin/ls with ${text}`)
      return Object.keys(JSON.parse(text).Keys ?? {}) as Cid[] // Kubo has made them.
    })
  )
}

/** Call it every few seconds, because only the end of a log is kept. */
export function readCollections({ daemon, collections }: Member): readonly Collection[] {
  for (const [line] of daemon.process.output.matchAll(/^\{.*"msg":"garbage (not )?collected".*\}$/gm)) {
    if (collections.has(line)) continue
    const { time, tookMs, blocks, reason, msg } = JSON.parse(line)
    // The copy lets go of the log, of which the line is a slice.
    const key = Buffer.from(line).toString()
    collections.set(key, { endedAt: new Date(time).getTime(), tookMs, blocks, failure: msg === 'garbage collected' ? undefined : reason })
  }
  return [...collections.values()]
}

/** What the Kubo stores beside its ballast, and whether that still leaves it at its level. */
export async function growthOf({ kubo }: Member): Promise<{ readonly bytes: number; readonly fits: boolean }> {
  const { RepoSize, StorageMax } = JSON.parse((await kubo.call('repo/stat?size-only=true')).text)
  const bytes = RepoSize - (StorageMax - freeBytes)
  return { bytes, fits: bytes < growthBytesMax }
}

async function stopPeer(member: Member, { isKilled }: { readonly isKilled: boolean }): Promise<void> {
  const { process } = member.daemon
  if (!process.isRunning) throw new Error(`${member.name} has ended by itself: ${process.output.slice(-1_000)}`)
  member.upSince = Number.POSITIVE_INFINITY
  await (isKilled ? process.kill() : process.stop())
  readCollections(member)
}

/** Whether the peer has a leader and the reports of all that run, and its Kubo is connected to theirs. */
async function isWorking(member: Member, members: readonly Member[]): Promise<boolean> {
  const others = members.filter(other => other !== member && other.kuboUpSince <= Date.now())
  const overview = await member.daemon.client.overview().catch(() => undefined)
  const isReported = ({ id }: Member) => overview?.peers.some(peer => peer.id === id && peer.kuboError === '' && peer.freeBytes !== null)
  const { text: connections } = await member.kubo.call('swarm/peers')
  return Boolean(overview?.leader) && [member, ...others].every(isReported) && others.every(({ kubo }) => connections.includes(kubo.id))
}

async function startKubo({ number, relayed, isNearlyFull }: { number: number; relayed: number; isNearlyFull: boolean }): Promise<TestKubo> {
  const maxBytes = isNearlyFull ? storageMaxBytes.nearlyFull : storageMaxBytes.short
  const kubo = await TestKubo.start({
    configure: config => {
      config.Addresses = { ...config.Addresses, Announce: [`/ip4/127.0.0.1/tcp/${relayed}`] }
      config.Datastore = { ...config.Datastore, StorageMax: `${maxBytes}B` }
    }
  })
  // Kubo counts the length of every file in this folder as used space. A sparse file takes neither time nor disk.
  const ballast = join(kubo.folder, 'datastore', 'ballast')
  await writeFile(ballast, '')
  await truncate(ballast, maxBytes - freeBytes)
  await kubo.call('add?chunker=size-32&raw-leaves=false&quieter=true', formOf(bytesOf(`ballast ${number}`, 32 * tinyBlocks)))
  return kubo
}
