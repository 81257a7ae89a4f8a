/**
 * A year in forty minutes: small disks take ten times their capacity, with an outage, a new and a replaced machine, pins that can never be
 * completed, and no operator.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as dagPb from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { messageOf } from '../../src/errors.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import { formatSize } from '../../src/text/size.ts'
import type { Cid } from '../../src/types.ts'
import { buildWithFasterGrace } from '../gc-stress/product.ts'
import type { Random } from '../sim/random.ts'
import { blockOf } from '../support/dags.ts'
import { freeBase } from '../support/ports.ts'
import { released } from '../support/releases.ts'
import { smallDisk, usedShareOf } from '../support/small-disk.ts'
import { bytesOf } from './ledger.ts'
import { Kubo } from './programs.ts'
import { hangMs, type Run } from './run.ts'
import { copies, Machines } from './year-machines.ts'

export const yearMinutes = 40
/** A run in which one of these never succeeded has not tested it. */
export const yearActivities = [
  'uploads',
  'small files',
  'reads',
  'unpins',
  'outages',
  'joins',
  'replacements',
  'pins read back',
  'dead pins',
  'partial pins',
  'parts fetched'
]

/** The last one joins half-way. */
const diskMebibytes = [160, 200, 200, 280, 200]
/** Content is measured in the blocks of the disk that it takes. A third of those belong to files of under 2 KiB. */
const blockBytes = 4_096
const smallShare = 1 / 3
/** A disk has an inode for each 16 KiB, so this content runs out of those first. Kubo's folders take some too. */
const inodes = { perMebibyte: 64, ofKubo: 1_100, perBlock: smallShare + (1 - smallShare) / 48 } as const
const turnovers = 10
const usedShareMax = 0.95
const clients = 3
/** One pin in so many is dead or partial. */
const badPinEvery = 50
/** So soon after a machine has died, a call may fail for that reason. So soon after its return, the others may still be too full. */
const afterDeathMs = 15_000
const aboutSpace = /space|full|fill|disk|inode|collect|room/i

interface File {
  readonly number: number
  readonly size: number
}

/** One file, a folder of small ones, or a pin that cannot be completed. */
interface Upload {
  /** Of a partial pin, those that can be had. */
  readonly files: readonly File[]
  readonly cid: string
  readonly isBad?: boolean
  readers: number
}

export async function year(run: Run, { minutes, isReleased }: { readonly minutes: number; readonly isReleased: boolean }): Promise<void> {
  await using opened = new AsyncDisposableStack()
  const owner = { after: (unmount: () => Promise<void>) => opened.defer(unmount), skip: (reason: string) => run.fail(reason) }
  const disks: string[] = []
  for (const mebibytes of diskMebibytes) disks.push((await smallDisk(owner, { mebibytes, isLikeLarge: true })) ?? '')
  if (disks.includes('')) return
  const { program } = opened.use(await buildWithFasterGrace(isReleased ? released : undefined, (365 * 24 * 60) / yearMinutes))
  const machines = opened.use(new Machines(run, { disks, program, isReleased, base: await freeBase(disks.length + 1) }))
  for (let place = 0; place < disks.length - 1; place++) await machines.create(place)
  await machines.startBalancer()
  const origin = await Kubo.start(run, 'origin-kubo', { within: join(run.folder, 'data'), limitBytes: 1e9 })
  opened.defer(() => origin.destroy())
  opened.defer(() => run.end())

  const percents = (shares: readonly number[]) => shares.map(share => `${Math.round(100 * share)} %`).join(', ')
  let peaks = disks.map(usedShareOf)
  run.every(100, async () => (peaks = disks.map((disk, place) => Math.max(usedShareOf(disk), peaks[place] ?? 0))))
  const firstBlocks = capacityBlocksOf(disks.length - 1)
  const load = new Load(run, { machines, origin }, { blocks: (turnovers * firstBlocks * minutes) / yearMinutes, ms: minutes * 60_000 })
  const watch = new HealthWatch(run, machines)
  run.every(500, () => watch.check())
  // The peers' clocks are real, so the trash is emptied of what was removed a day ago in the time of this run.
  const dayMs = (yearMinutes * 60_000) / 365
  run.every(dayMs, async () => void (await Array.fromAsync(machines.client.emptyTrash({ until: Date.now() - dayMs })).catch(() => {})))
  const passed = () => `${(load.uploadedBlocks / firstBlocks).toFixed(1)} capacities`
  run.every(30_000, async () => run.say(`${passed()}; disks ${percents(disks.map(usedShareOf))}; ${watch.balancedBytes.size} balances`))

  const faults = async () => {
    await load.reach(0.25)
    await machines.outage(0)
    await load.reach(0.5)
    run.say('a fifth machine joins')
    await machines.create(disks.length - 1)
    run.count('joins')
    await load.reach(0.75)
    await machines.replace(3)
  }
  await Promise.all([run.check(faults()), ...Array.from({ length: clients }, () => load.runClient(run.random.fork()))])
  await load.readAll()
  const movedBytes = watch.balancedBytes.values().reduce((sum, bytes) => sum + bytes, 0)
  run.say(`${passed()} have passed; the disks were at most ${percents(peaks)} full`)
  run.say(
    `${watch.balancedBytes.size} balances have moved at most ${formatSize(movedBytes)}; ${formatSize(load.uploadedBytes)} were uploaded`
  )
  if (peaks.some(share => share > usedShareMax)) run.fail(`a disk has passed ${percents([usedShareMax])}: ${percents(peaks)}`)
  if (movedBytes >= load.uploadedBytes) run.fail('the balances have moved more than was uploaded')
}

function capacityBlocksOf(machines: number): number {
  const free = diskMebibytes.slice(0, machines).reduce((sum, mebibytes) => sum + mebibytes * inodes.perMebibyte - inodes.ofKubo, 0)
  return free / inodes.perBlock / copies
}

function blocksOf(files: readonly File[]): number {
  return files.reduce((sum, { size }) => sum + Math.ceil(size / blockBytes), 0)
}

class HealthWatch {
  /** By the start of each balance. Small files count with the space that they take, so this is an upper bound. */
  readonly balancedBytes = new Map<number, number>()
  readonly #run: Run
  readonly #machines: Machines
  #isWarning = false

  constructor(run: Run, machines: Machines) {
    this.#run = run
    this.#machines = machines
  }

  async check(): Promise<void> {
    const { client } = this.#machines
    // The clients' calls show whether the cluster answers.
    const [overview, balance] = await Promise.all([client.overview(), client.balance()]).catch(() => [])
    if (balance) this.balancedBytes.set(balance.startedAt, balance.bytes)
    if (overview === undefined || performance.now() < this.#machines.completeSinceMs + afterDeathMs) return
    const warning = overview.problems.find(problem => / (is|be) full|will fill|used up/.test(problem))
    if (warning !== undefined && !this.#isWarning) this.#run.fail(`while all members run, health says: ${warning.slice(0, 200)}`)
    this.#isWarning = warning !== undefined
  }
}

/** Clients that upload at a steady pace, and unpin whatever exceeds half of the capacity. */
class Load {
  uploadedBlocks = 0
  uploadedBytes = 0
  readonly #run: Run
  readonly #machines: Machines
  /** A Kubo outside the cluster, which has what can be had of the partial pins. */
  readonly #origin: Kubo
  readonly #plan: { readonly blocks: number; readonly ms: number }
  readonly #beganMs = performance.now()
  readonly #live: Upload[] = []
  #files = 0
  #smallFiles = 0
  #pins = 0

  constructor(
    run: Run,
    { machines, origin }: { machines: Machines; origin: Kubo },
    plan: { readonly blocks: number; readonly ms: number }
  ) {
    this.#run = run
    this.#origin = origin
    this.#machines = machines
    this.#plan = plan
  }

  /** Returns once this share of all content has been uploaded, or the run has given up. */
  async reach(share: number): Promise<void> {
    while (this.uploadedBlocks < share * this.#plan.blocks && !this.#isHopeless) await sleep(500)
  }

  async runClient(random: Random): Promise<void> {
    const liveBlocks = () => this.#live.reduce((sum, { files }) => sum + blocksOf(files), 0)
    while (this.uploadedBlocks < this.#plan.blocks && !this.#isHopeless) {
      await sleep(Math.max(0, this.#beganMs + (this.#plan.ms * this.uploadedBlocks) / this.#plan.blocks - performance.now()))
      await (++this.#pins % badPinEvery === 0 ? this.#pinBad(random) : this.#upload(random))
      const upload = random.any(this.#readable)
      if (upload) await this.#read('reads', upload, this.#machines.proxy)
      while (liveBlocks() > capacityBlocksOf(this.#machines.all.length) / 2) await this.#unpin(random)
    }
  }

  async readAll(): Promise<void> {
    for (const upload of this.#readable) for (const { proxy } of this.#machines.all) await this.#read('pins read back', upload, proxy)
    for (const upload of this.#live) await this.#countParts(upload)
  }

  get #readable(): readonly Upload[] {
    return this.#live.filter(({ isBad }) => !isBad)
  }

  get #isHopeless(): boolean {
    return this.#run.findings.length >= 20
  }

  async #upload(random: Random): Promise<void> {
    const isSmall = this.#smallFiles < smallShare * this.uploadedBlocks
    const count = isSmall ? random.between(1, random.pick([1, 100, 300])) : 1
    const sizeMax = () => (isSmall ? 2_047 : random.pick([64 << 10, 2 << 20, 4 << 20]))
    const files = Array.from({ length: count }, () => ({ number: this.#files++, size: random.between(isSmall ? 32 : 2_048, sizeMax()) }))
    if (isSmall) this.#smallFiles += count
    const form = new FormData()
    for (const file of files) form.append('file', new Blob([bytesOf(file)]), `${file.number}`)
    const path = `add?progress=false&wrap-with-directory=${count > 1}`
    await this.#call('uploads', this.#machines.proxy, { path, form }, answer => {
      const { Hash: cid, Name: name } = JSON.parse(String(answer).trim().split('\n').at(-1) ?? '')
      if (cid === undefined || (count > 1 && name !== '')) throw new Error(String(answer).slice(-300))
      this.#live.push({ files, cid, readers: 0 })
      this.uploadedBlocks += blocksOf(files)
      this.uploadedBytes += files.reduce((sum, { size }) => sum + size, 0)
      if (isSmall) this.#run.count('small files', count)
    })
  }

  /** Dead and partial pins take turns. Both stay for as long as any other pin, and the cluster has its default timeouts for them. */
  async #pinBad(random: Random): Promise<void> {
    const isPartial = this.#pins % (2 * badPinEvery) === 0
    const files = isPartial ? [{ number: this.#files++, size: random.between(2_048, random.pick([64 << 10, 4 << 20])) }] : []
    const absent = blockOf(bytesOf({ number: this.#files++, size: 100 })).cid
    const cid = isPartial ? await this.#storeFolder(files, absent) : absent
    const { swarm, id } = this.#origin.repository
    const origins = [parseMultiaddr(`/ip4/127.0.0.1/tcp/${swarm}/p2p/${id}`)]
    await this.#attempt(isPartial ? 'partial pins' : 'dead pins', `the pin of ${cid}`, async () => {
      await this.#machines.client.pin(cid, { origins, signal: AbortSignal.timeout(hangMs) })
      this.#live.push({ files, cid, isBad: true, readers: 0 })
    })
  }

  /** Gives the origin a folder of `files` that also links to `absent`. */
  async #storeFolder(files: readonly File[], absent: Cid): Promise<Cid> {
    const formOf = (bytes: Uint8Array) => {
      const form = new FormData()
      form.append('file', new Blob([Buffer.from(bytes)]))
      return form
    }
    const Links = [{ Name: 'absent', Hash: CID.parse(absent), Tsize: 100 }]
    for (const file of files) {
      const { Hash, Size } = JSON.parse(String(await this.#origin.call('add?progress=false', formOf(bytesOf(file)))))
      Links.push({ Name: `${file.number}`, Hash: CID.parse(Hash), Tsize: Number(Size) })
    }
    const folder = blockOf(dagPb.encode(dagPb.prepare({ Data: new UnixFS({ type: 'directory' }).marshal(), Links })), dagPb.code)
    await this.#origin.call('block/put?cid-codec=dag-pb', formOf(folder.bytes))
    return folder.cid
  }

  /** Without this count, the partial pins might all have been dead ones. */
  async #countParts({ cid, files, isBad }: Upload): Promise<void> {
    for (const file of isBad ? files : []) {
      const found = await Promise.all(this.#machines.all.map(({ kubo }) => kubo.has(`${cid}/${file.number}`, bytesOf(file))))
      if (found.includes(true)) this.#run.count('parts fetched')
    }
  }

  async #read(what: string, upload: Upload, proxy: string): Promise<void> {
    const { cid, files } = upload
    upload.readers++
    await this.#call(what, proxy, { path: `${files.length > 1 ? 'get' : 'cat'}?arg=${cid}` }, answer => {
      const isRight = files.every(file => (files.length > 1 ? answer.includes(bytesOf(file)) : answer.equals(bytesOf(file))))
      if (!isRight) this.#run.fail(`${cid} is wrong at ${proxy}, with ${answer.length} bytes`)
    })
    upload.readers--
  }

  async #unpin(random: Random): Promise<void> {
    const upload = random.any(this.#live.filter(({ readers }) => readers === 0)) as Upload // only a few are being read
    this.#live.splice(this.#live.indexOf(upload), 1)
    await this.#countParts(upload)
    await this.#call('unpins', this.#machines.proxy, { path: `pin/rm?arg=${upload.cid}` }, () => {})
  }

  async #call(what: string, proxy: string, { path, form }: { path: string; form?: FormData }, take: (answer: Buffer) => void) {
    await this.#attempt(what, path, async () => {
      const answer = await fetch(`${proxy}/api/v0/${path}`, { method: 'POST', body: form ?? null, signal: AbortSignal.timeout(hangMs) })
      if (!answer.ok) throw new Error(await answer.text())
      take(Buffer.from(await answer.arrayBuffer()))
    })
  }

  /** @param what is counted if `call` succeeds */
  async #attempt(what: string, subject: string, call: () => Promise<void>): Promise<void> {
    try {
      await call()
      this.#run.count(what)
    } catch (error) {
      const text = `${subject} has failed: ${messageOf(error).trim()}`
      const isExcused = performance.now() - this.#machines.deathMs < afterDeathMs && !aboutSpace.test(text)
      if (isExcused) this.#run.say(text)
      else this.#run.fail(text)
    }
  }
}
