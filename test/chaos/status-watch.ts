/**
 * Compares what every peer says of the copies with what their Kubos have, while these are killed, frozen, emptied or lose pins. Each Kubo is read
 * before and after the peers are asked; an answer counts as wrong only if it contradicts both snapshots, and nothing was done to the Kubo in between.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { messageOf } from '../../src/errors.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import type { Cid, PinStatus } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { uploaded } from '../support/pin-storm.ts'
import type { ChaosKubo, KuboSnapshot } from './kubo.ts'

export interface WatchedPeer {
  readonly id: string
  readonly name: string
  /** URLs: the IPFS proxy and the REST API. */
  readonly proxy: string
  readonly rest: string
  readonly kubo: ChaosKubo
}

interface WatchedClient extends WatchedPeer {
  readonly client: FlotillaClient
}

/** What a Kubo had of a pin over the whole span of a question; `null` if it changed, or nobody knows. */
type Truth = 'has' | 'lacks' | 'silent' | null

interface Wrong {
  readonly behind: keyof typeof lags
  readonly epoch: number | null
  readonly sinceMs: number
  isReported: boolean
}

interface Judged {
  /** What is wrong; empty if nothing is. */
  readonly wrong: string
  /** The kind of change that the answer may lag behind. */
  readonly behind: keyof typeof lags
  /** Of the Kubo. */
  readonly epoch: number | null
  readonly askedMs: number
}

/** Pins that exist nowhere else. Every second one is asked for by itself: that makes a peer check its Kubo, and others must be found without it. */
const documentsMax = 24
const documentBytes = 20 << 10
const askMs = 20_000
const readyMs = 60_000

/** How long lists and `health` may lag behind a Kubo, in milliseconds. */
const lags = {
  /** It is asked every five seconds, and has five for its answer; peers report every two. */
  silent: 15_000,
  /** It has a new identity or an emptied repository. */
  emptied: 15_000,
  /** A pin was removed in it manually. */
  unpinnedManually: 60_000,
  /** It has the pin again. */
  back: 15_000
} as const
/** From the end of all fault until everything is pinned again: a pin that was removed by hand is missed within a minute, and then fetched. */
const settleMs = lags.unpinnedManually + 15_000
const violationsMax = 10

export interface WatchSettings {
  readonly random: Random
  /** Multiplies the lags that are allowed. */
  readonly timeoutFactor: number
  /** Nobody asks for a single pin before the end, which would make a peer check its Kubo. */
  readonly isQuiet: boolean
}

export class StatusWatch implements AsyncDisposable {
  readonly documents: Cid[] = []
  readonly #sites: readonly WatchedClient[]
  readonly #random: Random
  readonly #timeoutFactor: number
  readonly #isQuiet: boolean
  readonly #stop = new AbortController()
  readonly #running: Promise<void>[] = []
  readonly #wrong = new Map<string, Wrong>()
  readonly #violations: string[] = []
  /** Answers that were compared, by what the Kubo had. */
  readonly compared = { has: 0, lacks: 0, silent: 0 }
  /** How long lists and `health` lagged, in milliseconds. */
  readonly longest: Record<keyof typeof lags, number> = { silent: 0, emptied: 0, unpinnedManually: 0, back: 0 }

  constructor(peers: readonly WatchedPeer[], { random, timeoutFactor, isQuiet }: WatchSettings) {
    this.#sites = peers.map(peer => ({ ...peer, client: new FlotillaClient({ address: peer.rest }) }))
    this.#random = random
    this.#timeoutFactor = timeoutFactor
    this.#isQuiet = isQuiet
  }

  async start(): Promise<void> {
    for (let number = 0; number < documentsMax; number++) {
      const { proxy } = this.#random.any(this.#sites) as WatchedClient
      this.documents.push(await uploaded(proxy, this.#random, documentBytes))
    }
    const flaws = await this.#settled(new Set(this.documents), readyMs)
    if (flaws.length > 0) throw new Error(`the cluster does not get ready: ${flaws.join('; ')}`)
    if (!this.#isQuiet) this.#loop(() => this.#compareOne())
    this.#loop(() => this.#compareLists())
  }

  get hasFailed(): boolean {
    return this.#violations.length > 0
  }

  /**
   * Once all Kubos run again.
   *
   * @param used every CID that was pinned at any time: those that are not agreed any more must be gone
   * @returns what was wrong since the start, and what is missing at the end
   */
  async verify(used: ReadonlySet<Cid>): Promise<readonly string[]> {
    const agreed = new Set<Cid>()
    for await (const { cid } of (this.#sites[0] as WatchedClient).client.allocations()) agreed.add(cid)
    const flaws = this.hasFailed ? [] : await this.#settled(agreed, settleMs * this.#timeoutFactor, used.difference(agreed))
    await this.#end()
    for (const flaw of flaws) this.#violate(`${flaw}, ${settleMs / 1_000} s after the end of all fault`)
    if (this.hasFailed) return this.#violations
    for (const cid of agreed) {
      const statuses = await Promise.all(this.#sites.map(({ client }) => client.status(cid, { signal: deadline(askMs) })))
      for (const [at, status] of statuses.entries()) {
        const said = this.#sites.map(({ id }) => statusText(status, id))
        if (said.some(text => text !== 'pinned')) this.#violate(`${this.#sites[at]?.name} says of ${cid} at the end: ${said.join(', ')}`)
      }
    }
    return this.#violations
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#end()
    await Promise.all(this.#sites.map(({ client }) => client[Symbol.asyncDispose]()))
  }

  async #end(): Promise<void> {
    this.#stop.abort()
    await Promise.all(this.#running)
  }

  #loop(work: () => Promise<void>): void {
    const run = async () => {
      while (!this.#stop.signal.aborted) {
        await work().catch(error => this.#violate(`a peer gives no status: ${messageOf(error)}`))
        await sleep(this.#random.between(50, 500), undefined, { signal: this.#stop.signal }).catch(() => {})
      }
    }
    this.#running.push(run())
  }

  /** `GET /pins/{cid}` asks the Kubos: it is never late. */
  async #compareOne(): Promise<void> {
    const cid = this.#random.any(this.documents.filter((_, at) => at % 2 === 0)) as Cid
    const asked = this.#random.any(this.#sites) as WatchedClient
    const before = await this.#snapshot(cid)
    const status = await asked.client.status(cid, { signal: deadline(askMs) })
    const after = await this.#snapshot(cid)
    for (const [at, site] of this.#sites.entries()) {
      const truth = truthOf(cid, before[at], after[at])
      if (truth !== null) this.compared[truth]++
      if (truth === null || truth === 'has' || statusText(status, site.id) !== 'pinned') continue
      this.#violate(`GET /pins/${cid} of ${asked.name} says that ${site.name} has it pinned, and its Kubo ${said[truth]}`)
    }
  }

  /** `GET /pins` and `health` of all peers go by records, which may lag. */
  async #compareLists(): Promise<void> {
    const askedMs = performance.now()
    const before = await this.#snapshot()
    const answers = await Promise.all(
      this.#sites.map(async ({ client }) => {
        const signal = deadline(askMs)
        const [list, { problemDetails = [] }] = await Promise.all([listOf(client, signal), client.overview({ signal })])
        return { list, problems: problemDetails }
      })
    )
    const after = await this.#snapshot()
    for (const [at, site] of this.#sites.entries()) {
      const { epoch = null, isSilent = false } = before[at] ?? {}
      for (const [of, { list, problems }] of answers.entries()) {
        const asked = this.#sites[of] as WatchedClient
        for (const cid of this.documents) {
          const truth = truthOf(cid, before[at], after[at])
          if (truth !== null) this.compared[truth]++
          const text = statusText(list.get(cid), site.id)
          const isWrong = truth !== null && (text === 'pinned') !== (truth === 'has')
          this.#judge(`${asked.name} ${site.name} ${cid}`, {
            wrong: isWrong ? `GET /pins of ${asked.name} says of ${cid} on ${site.name}: ${text}; its Kubo ${said[truth]}` : '',
            behind: changeOf(truth, site.kubo.unpinnedManually.has(cid)),
            epoch,
            askedMs
          })
        }
        const isNamed = problems.some(({ code, peers }) => code === 'kubo-unreachable' && peers.some(peer => peer === site.id))
        const isWrong = epoch !== null && epoch === after[at]?.epoch && isNamed !== isSilent
        this.#judge(`${asked.name} ${site.name} health`, {
          wrong: isWrong ? `health of ${asked.name} ${isNamed ? 'names' : 'does not name'} the Kubo of ${site.name}` : '',
          behind: isSilent ? 'silent' : 'back',
          epoch,
          askedMs
        })
      }
    }
  }

  /** What is wrong may be so for a while, from the first answer since something was done to the Kubo. */
  #judge(key: string, { wrong, behind, epoch, askedMs }: Judged): void {
    const known = this.#wrong.get(key)
    if (wrong === '') this.#wrong.delete(key)
    else if (known?.epoch !== epoch || known.behind !== behind) this.#wrong.set(key, { behind, epoch, sinceMs: askedMs, isReported: false })
    else {
      const lagMs = askedMs - known.sinceMs
      this.longest[behind] = Math.max(this.longest[behind], Math.round(lagMs))
      if (known.isReported || lagMs <= lags[behind] * this.#timeoutFactor) return
      known.isReported = true
      this.#violate(`${wrong}, for ${Math.round(lagMs / 1_000)} s`)
    }
  }

  /** Waits until every Kubo has every pin, all lists say so, and nothing is wrong. @returns what is not so within the time */
  async #settled(agreed: ReadonlySet<Cid>, limitMs: number, ended: ReadonlySet<Cid> = new Set()): Promise<readonly string[]> {
    const end = performance.now() + limitMs
    for (;;) {
      const flaws = await this.#flaws([...agreed], [...ended]).catch(error => [messageOf(error)])
      if (flaws.length === 0 || performance.now() > end) return flaws.slice(0, violationsMax)
      await sleep(500)
    }
  }

  async #flaws(cids: readonly Cid[], ended: readonly Cid[]): Promise<readonly string[]> {
    const snapshots = await this.#snapshot()
    const flaws = this.#sites.flatMap(({ name }, at) => {
      const missing = cids.filter(cid => !snapshots[at]?.pins?.has(cid))
      const left = ended.filter(cid => snapshots[at]?.pins?.has(cid))
      return [
        ...(missing.length === 0 ? [] : [`the Kubo of ${name} lacks ${missing.length} pins, such as ${missing[0]}`]),
        ...(left.length === 0 ? [] : [`the Kubo of ${name} still has ${left.length} pins that nobody wants, such as ${left[0]}`])
      ]
    })
    for (const { name, client } of this.#sites) {
      const signal = deadline(askMs)
      const { problems, problemDetails = [] } = await client.overview({ signal })
      // The load may well remove a tenth of the pins.
      const faults = problems.filter((_, at) => problemDetails[at]?.code !== 'mass-removal')
      flaws.push(...faults.map(problem => `health of ${name} says "${problem}"`))
      const list = await listOf(client, signal)
      for (const { id, name: holder } of this.#sites) {
        const unlisted = cids.filter(cid => statusText(list.get(cid), id) !== 'pinned')
        const [first] = unlisted
        if (first === undefined) continue
        flaws.push(`${name} lists ${unlisted.length} pins as not pinned on ${holder}, such as ${first}: ${statusText(list.get(first), id)}`)
      }
    }
    return flaws
  }

  #snapshot(cid?: Cid): Promise<readonly KuboSnapshot[]> {
    return Promise.all(this.#sites.map(({ kubo }) => kubo.snapshot(cid)))
  }

  #violate(what: string): void {
    if (this.#violations.length < violationsMax) this.#violations.push(what)
  }
}

const said = { has: 'has it', lacks: 'lacks it', silent: 'is dead or frozen' } as const

function truthOf(cid: Cid, before: KuboSnapshot | undefined, after: KuboSnapshot | undefined): Truth {
  if (before === undefined || after === undefined || before.epoch === null || before.epoch !== after.epoch) return null
  if (before.isSilent) return 'silent'
  if (before.pins === null || after.pins === null || before.pins.has(cid) !== after.pins.has(cid)) return null
  return before.pins.has(cid) ? 'has' : 'lacks'
}

function changeOf(truth: Truth, isUnpinnedManually: boolean): keyof typeof lags {
  if (truth === 'lacks') return isUnpinnedManually ? 'unpinnedManually' : 'emptied'
  return truth === 'silent' ? 'silent' : 'back'
}

async function listOf(client: FlotillaClient, signal: AbortSignal): Promise<ReadonlyMap<Cid, PinStatus>> {
  const list = new Map<Cid, PinStatus>()
  for await (const status of client.statuses({ signal })) list.set(status.cid, status)
  return list
}

function statusText(status: PinStatus | undefined, peer: string): string {
  for (const [id, copy] of status?.peers ?? []) if (id === peer) return copy.error === '' ? copy.status : `${copy.status} (${copy.error})`
  return 'not listed'
}
