/**
 * One to three real peers in this process, for tests of the servers, the clients, the CLI and the dashboard. They agree by Raft, have their
 * stores and their network in memory, and pin in one `FakeKubo` each.
 */
import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { parseConfig } from '../../cli/config/parse.ts'
import { peerSettings } from '../../cli/daemon/peer-settings.ts'
import { Timing } from '../../cli/daemon/timing.ts'
import { type Peer, startPeer } from '../../cluster/peer.ts'
import type { Store } from '../../cluster/state/store/store.ts'
import type { PeerParts, PeerSettings } from '../../cluster/wiring/settings.ts'
import { type Clock, systemClock } from '../../src/runtime/clock.ts'
import { openLog } from '../../src/runtime/log.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { Cid, PeerStatus, Pin } from '../../src/types.ts'
import { FakeKubo, type Fault } from './fake-kubo.ts'
import { MemoryIo } from './memory-io.ts'
import { identities, kuboIds, peerIds } from './peer-ids.ts'
import { until } from './until.ts'

export interface TestClusterOptions {
  /** They are called `peer-0` and so on, and have the ids in `peerIds`. Default: 1. */
  readonly peers?: 1 | 2 | 3
  /** Replaces settings of every peer. The others are the defaults of the product. */
  readonly settings?: Partial<PeerSettings>
  /** The `service.json` of each peer. No port is opened. */
  readonly files?: readonly object[]
  /** Default: a minute, so that no election ever happens. */
  readonly electionMs?: number
  /** The wall clock of each peer, by its number. It has no effect on timers. */
  readonly wallMs?: (number: number) => number
  /** Called with each Kubo before its peer starts. */
  readonly prepare?: (kubo: FakeKubo, number: number) => void
}

/** The first peer, which leads. Disposing of it stops the whole cluster. */
export type TestCluster = Peer & Controls

interface Member {
  readonly peer: Peer
  readonly kubo: FakeKubo
  readonly store: Store
  /** Stops the peer, which stays a member. */
  stop(): Promise<void>
  /** Stops the peer, and starts it again on its store. `member` then has the new peer. Not for the first one. */
  restart(): Promise<void>
}

interface Controls {
  readonly kubos: readonly FakeKubo[]
  /** The clock of the first peer. The others share all of it but `wallMs`. */
  readonly clock: Clock
  member(number: number): Member
  /** The agreed pins, in the order of their last changes. */
  pinset(): Promise<Map<Cid, Pin>>
  /** Kubos that begin to pin `cid` from now on report progress, and do not finish before `release`. */
  hold(cid: Cid): void
  /** Kubos that begin to pin `cid` from now on fail with `message`, until `release`. */
  fail(cid: Cid, message: string): void
  release(cid: Cid): void
  /** Makes every Kubo resolve `path` to `cid`. */
  link(path: string, cid: Cid): void
  /** Waits until every copy of every pin is pinned, has failed, or is held. */
  settled(): Promise<void>
}

/** A cluster that stops when the calling test ends or, outside of a test, when the file does. In a hook, use `startCluster`. */
export function testCluster(options?: TestClusterOptions): Promise<TestCluster> {
  const starting = startCluster(options)
  after(async () => (await starting)[Symbol.asyncDispose]())
  return starting
}

/** Resolves once each peer votes, and knows the Kubos of all. */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const { peers = 1, wallMs = systemClock.wallMs, prepare } = options
  await using opened = new AsyncDisposableStack()
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-test-cluster-'))
  opened.defer(() => rm(folder, { recursive: true, force: true, maxRetries: 5 }))
  const io = new MemoryIo()
  const parts: PeerParts = {
    io,
    clock: { ...systemClock, wallMs: () => wallMs(0) },
    log: openLog({ level: process.env.PEER_LOG ? 'debug' : 'silent', name: 'peer' }),
    onFatal: error => queueMicrotask(() => assert.ifError(error)),
    onLeft: () => {},
    onRejoined: () => {},
    onWait: () => {},
    strayError: () => null,
    notify: undefined
  }
  const members: Member[] = []
  const stopped = new Set<Peer>()
  const untilComplete = (): Promise<boolean> =>
    until('the peers know each other', () => {
      // A peer reports at once over a new link, and otherwise only after half a second.
      io.announceLinks()
      return isComplete(
        members.filter(({ peer }) => !stopped.has(peer)),
        members.length
      )
    })
  for (const [number, id] of kuboIds.slice(0, peers).entries()) {
    const kubo = opened.use(await FakeKubo.start({ id }))
    kubo.maxBytes = 100e9
    for (const other of kuboIds.slice(0, peers)) if (other !== id) kubo.connections.add(other)
    prepare?.(kubo, number)
    const settings = { ...settingsOf(number, kubo, folder, options.files?.[number]), ...options.settings }
    if (options.electionMs !== undefined) Object.assign(settings.raft.timing, { electionMs: options.electionMs })
    await mkdir(settings.dataFolder, { recursive: true })
    const clock: Clock = Object.assign(Object.create(parts.clock), number > 0 && { wallMs: () => wallMs(number) })
    const start = async (): Promise<void> => {
      const peer = await startPeer({ ...parts, clock }, settings)
      const dispose = peer[Symbol.asyncDispose]
      const store = io.stores[number] ?? assert.fail()
      const restart = async (): Promise<void> => {
        await dispose()
        io.reopen(store)
        await start()
        await untilComplete()
      }
      const stop = async (): Promise<void> => {
        stopped.add(peer)
        await dispose()
      }
      members[number] = { peer, kubo, store, stop, restart }
    }
    await start()
    opened.defer(() => members[number]?.stop())
  }
  const { peer: first } = members[0] ?? assert.fail()
  await untilComplete()
  const owned = opened.move()
  return Object.assign(first, controlsOf(first, members, parts.clock), { [Symbol.asyncDispose]: () => owned.disposeAsync() })
}

/** For `FakeKubo.faults`: the command answers with these lines. */
export function answering(...lines: readonly unknown[]): Fault {
  return { type: 'body', text: lines.map(line => `${JSON.stringify(line)}\n`).join('') }
}

/** What the daemon passes from its peer to the servers. */
export function partsOf(peer: Peer) {
  const { access, content, failover, uploads, copiedBytes, pinRequests, repairedBlocks, trashSize, canTakePins, observeConsensus } = peer
  return {
    api: peer,
    access,
    content,
    failover,
    uploads,
    copiedBytes,
    pinRequests,
    repairedBlocks,
    trashSize,
    canTakePins,
    observeConsensus
  }
}

export function settingsOf(number: number, kubo: FakeKubo, folder: string, file: object = {}): PeerSettings {
  const variables = {
    CLUSTER_PEERNAME: `peer-${number}`,
    CLUSTER_MDNSINTERVAL: '0s',
    CLUSTER_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${9096 + number}`,
    CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.api
  }
  const { config } = parseConfig(JSON.stringify(file), { file: 'service.json', variables })
  const timing = new Timing(config)
  // Tests with a browser or a command run in real time, where a busy machine must not cause an election.
  timing.raft.electionMs = 60_000
  const secrets: PeerSettings['secrets'] = {
    present: { current: new Uint8Array(32), next: null, previous: null },
    hindrance: async () => '',
    keep: async present => void Object.assign(secrets, { present })
  }
  const settings = peerSettings(config, {
    folder: join(folder, `peer-${number}`),
    identity: identities[number] ?? assert.fail(),
    bootstrap: number === 0 ? [] : [parseMultiaddr(`/ip4/127.0.0.1/tcp/9096/p2p/${peerIds[0]}`)],
    invitedBy: undefined,
    timing,
    secrets,
    wayToPins: null
  })
  return { ...settings, proxyKubo: null }
}

/** @param members those that run */
async function isComplete(members: readonly Member[], total: number): Promise<boolean> {
  const overviews = await Promise.all(members.map(({ peer }) => peer.overview()))
  return overviews.every(({ peers, voters }) => {
    const ready = peers.filter(({ freeBytes, recordsAgeMs }) => freeBytes !== null && recordsAgeMs !== null)
    return ready.length >= members.length && voters === total
  })
}

/** The calls are taken from the peer at once, so that a test which overrides them does not change the controls. */
function controlsOf({ allocations, statuses }: Peer, members: readonly Member[], clock: Clock): Controls {
  const kubos = members.map(({ kubo }) => kubo)
  const releases = new Map<Cid, () => void>()
  const isSettled = (cid: Cid, { status, progress }: PeerStatus) =>
    status === 'pinning'
      ? releases.has(cid) && Boolean(progress?.nodes)
      : ['pinned', 'pin_error', 'remote', 'cluster_error'].includes(status)
  return {
    kubos,
    clock,
    member: number => members[number] ?? assert.fail(`there is no peer-${number}`),
    async pinset() {
      const pins = await Array.fromAsync(allocations())
      return new Map(pins.toSorted((one, other) => one.version - other.version).map(pin => [pin.cid, pin]))
    },
    hold(cid) {
      const { promise, resolve } = Promise.withResolvers<void>()
      releases.set(cid, resolve)
      for (const { faults } of kubos) faults.set(`pin/add ${cid}`, { type: 'slow', until: promise })
    },
    fail(cid, message) {
      for (const { faults } of kubos) faults.set(`pin/add ${cid}`, { type: 'error', message })
    },
    release(cid) {
      for (const { faults } of kubos) faults.delete(`pin/add ${cid}`)
      releases.get(cid)?.()
      releases.delete(cid)
    },
    link(path, cid) {
      for (const { faults } of kubos) faults.set(`resolve ${path}`, answering({ Path: `/ipfs/${cid}` }))
    },
    async settled() {
      await until('every copy is pinned, has failed, or is held', async () => {
        const all = await Array.fromAsync(statuses())
        return all.every(({ cid, peers }) => peers.values().every(copy => isSettled(cid, copy)))
      })
    }
  }
}
