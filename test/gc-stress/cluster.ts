/** Four members with real Kubos that are short of space, and slow links between these. It reads their collections from their logs. */
import { truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Random } from '../sim/random.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { TestKubo } from '../support/kubo.ts'
import { Relay } from '../support/relay.ts'
import { settled } from '../support/settled.ts'
import { bytesOf, formOf } from './contents.ts'

export interface Member {
  readonly name: string
  readonly id: string
  readonly daemon: Daemon
  readonly restUrl: string
  readonly kubo: TestKubo
  readonly isNearlyFull: boolean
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
}

const memberCount = 4
/** All members begin with the same free space, so that placement favours none. It is 9 % of the first limit, and 22.5 % of the second. */
const freeBytes = 900e6
const storageMaxBytes = { nearlyFull: 10e9, short: 4e9 }
/** A member that has grown by less is still at the level at which it began. */
const growthBytesMax = 390e6
/** Kubo reads each of them while it marks. */
const tinyBlocks = 10_000

/** @param options.collects without it, `auto_gc` is off */
export async function openCluster(random: Random, { collects }: { readonly collects: boolean }): Promise<Cluster> {
  await using stack = new AsyncDisposableStack()
  const relay = stack.use(new Relay())
  const daemons = stack.use(await Daemons.open({ peers: memberCount }))
  const unpinDelay = random.pick(['0s', '3s'])
  const bytesPerSecond = random.pick([30_000, 60_000])
  const [aliased, firstNearlyFull] = [random.below(memberCount), random.below(memberCount)]
  const members: Member[] = []
  for (let number = 0; number < memberCount; number++) {
    const isNearlyFull = (number + firstNearlyFull) % memberCount < 2
    const relayed = await relay.open(() => kubo.swarm, { bytesPerSecond })
    const kubo: TestKubo = stack.use(await startKubo({ number, relayed, isNearlyFull }))
    const daemon = await daemons.start(number, {
      NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import ${import.meta.resolve('./eager-gc.js')}`,
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address,
      CLUSTER_IPFSPROXY_NODEMULTIADDRESS: number === aliased ? `/dns4/localhost/tcp/${kubo.rpc}` : kubo.address,
      CLUSTER_MDNSINTERVAL: '0s',
      CLUSTER_REPLICATIONFACTORMIN: '2',
      CLUSTER_REPLICATIONFACTORMAX: '2',
      CLUSTER_STATESYNCINTERVAL: '10s',
      CLUSTER_FLOTILLA_AUTOGC: String(collects),
      // The clients remove most of what they pin, which would pause all collections.
      CLUSTER_FLOTILLA_MASSREMOVALTHRESHOLD: '-1',
      ...(unpinDelay !== '0s' && { CLUSTER_FLOTILLA_UNPINDELAY: unpinDelay })
    })
    await daemon.process.logs('ready')
    const [{ id }, restUrl] = [await daemon.client.id(), `http://127.0.0.1:${daemon.rest.split('/').at(-1)}`]
    members.push({ name: `peer-${number}`, id, daemon, restUrl, kubo, isNearlyFull, collections: new Map() })
  }
  const [{ daemon, kubo }] = members as [Member] // The loop has made four.
  await settled(members.map(member => member.daemon))
  const customerToken = (await daemon.client.addToken('customer', { prefix: 'customer/' })).token.reveal()
  await settled(members.map(member => member.daemon))
  const kuboVersion: string = JSON.parse((await kubo.call('version')).text).Version
  const nearlyFull = members.filter(({ isNearlyFull }) => isNearlyFull).map(({ name }) => name)
  const description = `Kubo ${kuboVersion}, links of ${bytesPerSecond / 1_000} kB/s, unpin_delay ${unpinDelay}, ${nearlyFull.join(' and ')} nearly full, the proxy of peer-${aliased} calls localhost`
  const owned = stack.move()
  return { members, customerToken, kuboVersion, description, [Symbol.asyncDispose]: () => owned.disposeAsync() }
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
