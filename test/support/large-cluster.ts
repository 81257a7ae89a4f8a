/**
 * A cluster of five peers with 1.2 million pins, each of which is computed on demand: for pictures of the dashboard, and for
 * tests of long lists.
 */
import { base58btc } from 'multiformats/bases/base58'
import type { EventsOptions, StatusesOptions } from '../../src/api.ts'
import { ClusterError } from '../../src/errors.ts'
import { parseMultiaddr, parsePeerId } from '../../src/text/codec.ts'
import type {
  ActivitySlot,
  Cid,
  ClusterEvent,
  Overview,
  PeerId,
  PeerInfo,
  PeerStatus,
  Pin,
  PinFilter,
  PinQuery,
  PinStatus,
  PinsPage,
  Problem,
  RepositorySize,
  Shortage,
  Status
} from '../../src/types.ts'
import { testCid } from './cids.ts'
import { MemoryCluster } from './memory-cluster.ts'

const [GB, minuteMs, hourMs] = [1e9, 60_000, 3_600_000]

interface Machine {
  readonly id: PeerId
  readonly name: string
  readonly region: string
  readonly maxBytes: number
  readonly usedBytes: number
  readonly pinned: number
}

const machines: readonly Machine[] = (
  [
    ['tern', 'north', 8_000, 4_980, 812_440],
    ['heron', 'north', 8_000, 5_030, 806_118],
    ['plover', 'south', 4_000, 3_190, 519_872],
    ['egret', 'south', 12_000, 6_290, 1_021_406],
    ['curlew', 'west', 4_000, 2_810, 453_118]
  ] as const
).map(([name, region, max, used, pinned], at) => ({ id: idOf(at), name, region, maxBytes: max * GB, usedBytes: used * GB, pinned }))

/** The id of a key that nobody has. */
function idOf(seed: number): PeerId {
  return parsePeerId(
    base58btc
      .encode(Uint8Array.from([0, 0x24, 8, 1, 0x12, 0x20, ...Array.from({ length: 32 }, (_, at) => mix(seed * 99 + at) & 0xff)]))
      .slice(1)
  )
}

/** A number from a number, always the same. */
function mix(seed: number): number {
  let n = Math.imul((seed + 0x9e3779b9) ^ (seed >>> 16), 0x45d9f3b)
  n = Math.imul(n ^ (n >>> 16), 0x45d9f3b)
  return (n ^ (n >>> 16)) >>> 0
}

const padded = (n: number, to: number, width: number) => String((n % to) + 1).padStart(width, '0')
const one = <T>(all: readonly T[], n: number) => all[n % all.length] as T

/** What the older pins are: their share of a thousand, the usual size, and a name from a number. */
const kinds: readonly (readonly [share: number, bytes: number, nameOf: (n: number) => string])[] = [
  [210, 48e6, n => `seed-catalogue/${1880 + (n % 47)}/plate-${padded(n >>> 8, 412, 3)}.tif`],
  [140, 310e6, n => `field-recordings/${one(['reed-bed', 'mole', 'north-quay', 'salt-marsh'], n)}/2026-${padded(n >>> 3, 12, 2)}.flac`],
  [130, 9e6, n => `maps/harbour/${12 + (n % 5)}/${4000 + ((n >>> 4) % 900)}-${2000 + ((n >>> 14) % 700)}.png`],
  [120, 240e3, n => `tide-tables/${one(['aalesund', 'cuxhaven', 'oban', 'roscoff', 'vigo', 'wick'], n)}-${1950 + ((n >>> 5) % 77)}.csv`],
  [160, 3.4e6, n => `letters/box-${padded(n, 64, 2)}/page-${padded(n >>> 6, 900, 3)}.jpg`],
  [60, 120e6, n => `builds/kettle-4.${n % 31}.${(n >>> 6) % 9}-${one(['amd64', 'arm64'], n >>> 10)}.tar.zst`],
  [50, 1.7e9, n => `lectures/${2019 + (n % 8)}/week-${padded(n >>> 4, 14, 2)}.webm`],
  [130, 600e3, n => `minutes/${2004 + (n % 23)}-${padded(n >>> 5, 12, 2)}-${padded(n >>> 9, 28, 2)}.pdf`]
]

function kindAt(index: number) {
  let share = mix(index) % 1_000
  return kinds.find(([own]) => (share -= own) < 0) ?? one(kinds, 0)
}

type Copy = readonly [machine: number, status: Status, share?: number]

/** The newest pins. */
const newest: readonly (readonly [name: string, bytes: number, copies: readonly Copy[], metadata?: Readonly<Record<string, string>>])[] = [
  [
    'harbour-wall-scan.e57',
    18.4e9,
    [
      [0, 'pinned'],
      [1, 'pinning', 0.62],
      [3, 'pinning', 0.31]
    ],
    { owner: 'ines', project: 'harbour wall' }
  ],
  [
    'Winter newsletter.pdf',
    4.1e6,
    [
      [0, 'pinned'],
      [1, 'pinned'],
      [4, 'pinned']
    ],
    { owner: 'jonas' }
  ],
  [
    'lectures/2026/week-13.webm',
    2.6e9,
    [
      [3, 'pinned'],
      [4, 'pinning', 0.88],
      [0, 'pinned']
    ]
  ],
  [
    'field-recordings/mole/2026-12-21.flac',
    412e6,
    [
      [1, 'pinned'],
      [2, 'pin_queued'],
      [3, 'pinned']
    ]
  ],
  [
    'site 2026-12-21',
    86e6,
    [
      [0, 'pinned'],
      [2, 'pinned'],
      [3, 'pinned']
    ],
    { owner: 'ines', branch: 'main' }
  ],
  [
    '',
    1.2e6,
    [
      [1, 'pinned'],
      [3, 'pinned'],
      [4, 'pinned']
    ]
  ],
  [
    '<b>tide</b> & "swell".html',
    18e3,
    [
      [0, 'pinned'],
      [1, 'pinned'],
      [3, 'pinned']
    ]
  ],
  [
    'خريطة الميناء.pdf',
    9.7e6,
    [
      [2, 'pinned'],
      [3, 'pinned'],
      [0, 'pinned']
    ]
  ],
  [
    'The complete and unabridged correspondence of the lighthouse keepers, with notes, volume 3 of 11, second scan.pdf',
    734e6,
    [
      [1, 'pinned'],
      [3, 'pinned'],
      [4, 'pinned']
    ]
  ]
]

interface Given {
  /** Number of pins. */
  readonly total?: number
  /** A peer is away, another one nearly full, and some pins have failed. */
  readonly isTroubled?: boolean
}

export class LargeCluster extends MemoryCluster {
  readonly #total: number
  readonly #isTroubled: boolean
  readonly #nowMs = Date.now()
  readonly #indexes = new Map<Cid, number>()

  constructor({ total = 1_204_318, isTroubled = false }: Given = {}) {
    super()
    this.#total = total
    this.#isTroubled = isTroubled
  }

  get peerIds(): readonly PeerId[] {
    return machines.map(({ id }) => id)
  }

  timeOf(index: number): number {
    return this.#nowMs - index * 37_400 - (mix(index) % 30) * 1_000 - 95_000
  }

  nameAt(index: number): string {
    const known = newest[index]
    if (known) return known[0]
    return kindAt(index)[2](mix(index + 11))
  }

  /** A pin with its size and its copies. Place 0 is the newest. */
  pinAt(index: number): Pin & { readonly size: number; readonly copies: ReadonlyMap<PeerId, PeerStatus> } {
    const cid = testCid(`harbour ${index}`)
    this.#indexes.set(cid, index)
    const [, known, copies = [0, 1, 2].map(at => [(mix(index) + at * (1 + (mix(index + 1) % 2))) % 5, 'pinned'] as Copy), metadata = {}] =
      newest[index] ?? []
    const size = Math.round(known ?? (0.3 + (mix(index + 3) % 1_500) / 1_000) * kindAt(index)[1])
    const timestamp = this.timeOf(index)
    const statuses = copies.map(([at, status, share]) => {
      const machine = one(machines, at)
      const isAway = this.#isTroubled && machine.name === 'curlew'
      const isFailed = this.#isTroubled && machine.name === 'egret' && (index === 4 || index === 7)
      const progress =
        share === undefined || isAway ? null : { nodes: 70_000 * share, bytes: Math.round(size * share), size, lastBlock: Date.now() - 900 }
      const shown: PeerStatus = {
        ...{
          peerName: machine.name,
          ipfsId: null,
          ipfsAddresses: [],
          attemptCount: isFailed ? 6 : 0,
          priorityPin: false,
          progress,
          timestamp
        },
        status: isAway ? 'cluster_error' : isFailed ? 'pin_error' : status,
        error: isAway ? 'does not answer' : isFailed ? 'no node that can be reached has its blocks; asked 214 nodes' : ''
      }
      return [machine.id, shown] as const
    })
    const allocations = statuses.map(([id]) => id)
    return {
      ...{
        cid,
        type: 'pin',
        name: this.nameAt(index),
        mode: 'recursive',
        replicationMin: 2,
        replicationMax: 3,
        allocations,
        expireAt: null,
        metadata
      },
      ...{ pinUpdate: null, origins: [], maxDepth: -1, reference: null, shardSize: 0, timestamp, version: this.#total - index },
      ...{ size, copies: new Map(statuses) }
    }
  }

  /** The first index that is not younger than `time`. */
  #placeAt(time: number): number {
    let [low, high] = [0, this.#total]
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.timeOf(middle) <= time) high = middle
      else low = middle + 1
    }
    return low
  }

  override async findPins({ search = '', status, before, order = 'newest', limit = 50, cursor }: PinQuery = {}): Promise<PinsPage> {
    const wanted = search.toLowerCase()
    const isFound = (index: number) => wanted === '' || this.nameAt(index).toLowerCase().includes(wanted)
    const hasStatus = (index: number) => !status || [...this.pinAt(index).copies.values()].some(copy => status.includes(copy.status))
    const from = before === undefined ? 0 : this.#placeAt(before)
    // Only the newest pins are on their way, or have failed.
    const end = status ? Math.min(this.#total, 50) : this.#total
    const indexes: number[] = []
    if (wanted === '' && !status) {
      const start = order === 'oldest' ? end - limit : cursor === undefined ? from : Number(cursor)
      for (let index = Math.max(0, start); index < Math.min(end, start + limit); index++) indexes.push(index)
      const next = start + limit
      return this.#page(order === 'oldest' ? indexes.reverse() : indexes, { total: end - from, next: next < end ? next : null })
    }
    for (let index = from; index < end; index++) if (isFound(index) && hasStatus(index)) indexes.push(index)
    const start = Number(cursor ?? 0)
    return this.#page(indexes.slice(start, start + limit), {
      total: indexes.length,
      next: start + limit < indexes.length ? start + limit : null
    })
  }

  #page(indexes: readonly number[], { total, next }: { readonly total: number; readonly next: number | null }): PinsPage {
    return { pins: indexes.map(index => this.pinAt(index)), total, isTotalExact: true, next: next === null ? null : String(next) }
  }

  override async *allocations({ order, before, limit }: PinFilter = {}): AsyncIterable<Pin> {
    yield* (await this.findPins({ before, limit, order })).pins
  }

  override async *statuses({ cids = [] }: StatusesOptions = {}): AsyncIterable<PinStatus> {
    for (const cid of cids) yield await this.status(cid)
  }

  #known(cid: Cid) {
    const index = this.#indexes.get(cid) ?? newest.findIndex((_, at) => testCid(`harbour ${at}`) === cid)
    if (index === -1) throw new ClusterError({ code: 'not_pinned', cid }, `${cid} is not part of the pinset`)
    return this.pinAt(index)
  }

  override async allocation(cid: Cid): Promise<Pin> {
    return this.#known(cid)
  }

  override async status(cid: Cid): Promise<PinStatus> {
    const { name, allocations, origins, timestamp, metadata, copies } = this.#known(cid)
    return { cid, name, allocations, origins, created: timestamp, metadata, peers: copies }
  }

  override async explain(cid: Cid) {
    const { allocations } = this.#known(cid)
    const peers = machines.map(({ id, name, region, maxBytes, usedBytes }) => {
      const isChosen = allocations.includes(id)
      const reason = isChosen ? 'should hold it' : 'not needed now'
      return { peer: id, peerName: name, isChosen, reason, freeBytes: maxBytes - usedBytes, places: { region } }
    })
    return { cid, isPinned: true, replicationMin: 2, replicationMax: 3, problem: '', peers }
  }

  override async id(): Promise<PeerInfo> {
    return infoOf(one(machines, 0))
  }

  override async *peers(): AsyncIterable<PeerInfo> {
    yield* machines.map(infoOf)
  }

  override async *repositories(): AsyncIterable<RepositorySize> {
    for (const { id, usedBytes, maxBytes, name } of machines) {
      const used = this.#isTroubled && name === 'plover' ? 3_788 * GB : usedBytes
      yield { peer: id, repoBytes: BigInt(used), maxBytes: BigInt(maxBytes), objects: 0n, error: '' }
    }
  }

  override async plan({ drained }: { readonly drained?: PeerId | undefined } = {}) {
    const leaving = machines.find(({ id }) => id === drained)
    const free = machines.filter(machine => machine !== leaving).reduce((sum, { maxBytes, usedBytes }) => sum + maxBytes - usedBytes, 0)
    return machines.map(machine => {
      const { id, name, maxBytes, usedBytes } = machine
      const isLeaving = machine === leaving
      const gains = leaving === undefined || isLeaving ? 0 : Math.round((leaving.pinned * (maxBytes - usedBytes)) / free)
      return { peer: id, peerName: name, gains, losses: isLeaving ? machine.pinned : 0 }
    })
  }

  override async *events(_options: EventsOptions = {}): AsyncIterable<ClusterEvent> {
    const event = (ago: number, at: number, kind: ClusterEvent['kind'], text: string) => {
      const { id, name } = one(machines, at)
      return { timestamp: this.#nowMs - ago, peer: id, peerName: name, kind, text }
    }
    yield event(49 * hourMs, 0, 'decision', 'curlew joined with an invitation of ines')
    yield event(26.2 * hourMs, 1, 'alert_begins', 'heron does not answer tern')
    yield event(26.1 * hourMs, 1, 'alert_ends', 'heron does not answer tern')
    yield event(26 * hourMs, 0, 'decision', 'tern leads in term 14')
    yield event(7.5 * hourMs, 0, 'decision', 'egret is not missed for a while, as an operator has put it into maintenance')
    yield event(5.7 * hourMs, 3, 'decision', 'egret takes pins again, as an operator has said')
    yield event(5.6 * hourMs, 3, 'alert_begins', 'egret: pins wait, because its Kubo does not answer')
    yield event(5.4 * hourMs, 3, 'alert_ends', 'egret: pins wait, because its Kubo does not answer')
    yield event(2.1 * hourMs, 0, 'decision', '312 pins were removed, as the time was over')
    if (this.#isTroubled) yield event(23 * minuteMs, 0, 'alert_begins', 'curlew does not answer tern')
    yield event(15 * minuteMs, 2, 'decision', '40 pins got new holders, as there is room for more copies')
    if (!this.#isTroubled) return
    yield event(13 * minuteMs, 0, 'decision', 'copies of 453,118 pins begin to go to others, as curlew has been away for 10 minutes')
  }

  #problems(): readonly Problem[] {
    if (!this.#isTroubled) return []
    const [plover, egret, curlew] = [2, 3, 4].map(at => one(machines, at).id) as [PeerId, PeerId, PeerId] // there are five
    return [
      {
        ...{ id: 'peer-unreachable-1', code: 'peer-unreachable', urgency: 'mending', since: this.#nowMs - 23 * minuteMs, peers: [curlew] },
        figures: { silent_seconds: 1_380, pins_copied: 7_812, pins_incomplete: 20 },
        text: 'curlew does not answer tern for 1380 s.',
        help: [{ text: 'It catches up when it is back.' }]
      },
      {
        ...{ id: 'kubo-nearly-full-1', code: 'kubo-nearly-full', urgency: 'later', since: this.#nowMs - hourMs, peers: [plover] },
        figures: { free_bytes: 212 * GB, max_bytes: 4_000 * GB },
        text: 'plover: its Kubo will be full soon, 5 % of Datastore.StorageMax are free.',
        help: [{ text: 'Raise that limit if its disk has free space, add a peer, or remove pins.' }]
      },
      {
        ...{ id: 'pins-failed-1', code: 'pins-failed', urgency: 'mending', since: this.#nowMs - hourMs, peers: [egret] },
        figures: { pins: 3 },
        text: 'egret: 3 pins failed and will be tried again.',
        help: []
      }
    ]
  }

  override async shortage(): Promise<Shortage> {
    return { ageMs: 1_000, pins: this.#total, short: this.#isTroubled ? 445_306 : 0, unreachable: 0, arriving: 0 }
  }

  override async activity(): Promise<readonly ActivitySlot[]> {
    const slotMs = 10 * minuteMs
    return Array.from({ length: 144 }, (_, at) => {
      const start = Math.floor(this.#nowMs / slotMs) * slotMs - (143 - at) * slotMs
      const day = Math.max(0, Math.sin(((at - 18) / 90) * Math.PI))
      const pins = Math.round(2 + 26 * day * (0.55 + (mix(at + 77) % 100) / 110) + (at === 71 ? 61 : 0))
      const moved = this.#isTroubled ? ([5_904, 1_908][at - 142] ?? 0) : 0
      return { start, pins, copies: pins * 3 + (mix(at) % 5) + moved }
    })
  }

  override async overview(): Promise<Overview> {
    const isTroubled = this.#isTroubled
    const peers = machines.map(({ id, name, region, maxBytes, usedBytes, pinned }, at) => {
      const isAway = isTroubled && name === 'curlew'
      const isBusy = isTroubled && !isAway
      return {
        ...{ id, name, pinned, isVoter: true, kuboError: '', duty: this.duties.get(id) ?? 'full', tags: { region } },
        ...{ role: isAway ? ('unreachable' as const) : at === 0 ? ('leader' as const) : ('follower' as const) },
        ...{ lagEntries: isAway ? null : 0, appliedIndex: isAway ? null : 2_511_873, stateHash: isAway ? '' : '2511873:5f0c' },
        freeBytes: isAway ? null : isTroubled && name === 'plover' ? 212 * GB : maxBytes - usedBytes,
        queued: [isBusy ? 120 : 0, 0, isBusy ? 41 : 0, isBusy ? 388 : 0, 0][at] ?? 0,
        pinning: isAway ? 0 : isBusy ? ([10, 1, 10, 10, 1][at] ?? 0) : 0,
        failed: isTroubled && name === 'egret' ? 3 : 0,
        inspectionAgeMs: ([19, 21, 30, 44, 12][at] ?? 0) * hourMs,
        recordsAgeMs: 12_000,
        silentMs: isAway ? 23 * minuteMs : at === 0 ? 0 : 400
      }
    })
    return {
      ...{
        clusterId: 'e2c5b7f0',
        answeredBy: one(machines, 0).id,
        leader: one(machines, 0).id,
        term: 14,
        voters: 5,
        votersReached: isTroubled ? 4 : 5,
        peers
      },
      pins: this.#total,
      copies: isTroubled ? { pinned: 3_159_836, pinning: 31, pin_queued: 549, pin_error: 3 } : { pinned: 3_612_954 },
      problems: this.#problems().map(({ text }) => text),
      problemDetails: this.#problems()
    }
  }
}

function infoOf({ id, name }: Machine): PeerInfo {
  const host = `/dns4/${name}.example.net/tcp`
  const services = { rest: 9094, pinning: 9097, gateway: 9098, metrics: 8888 }
  return {
    ...{ id, name, version: '1.2.0', rpcProtocolVersion: '/flotilla/1', error: '', clusterPeers: [], clusterPeersAddresses: [] },
    addresses: [parseMultiaddr(`${host}/9096/p2p/${id}`)],
    ipfs: { id: null, addresses: [], error: '' },
    services: {
      ...Object.fromEntries(Object.entries(services).map(([service, port]) => [service, [parseMultiaddr(`${host}/${port}/https`)]])),
      proxy: [parseMultiaddr('/ip4/127.0.0.1/tcp/9095')]
    }
  }
}
