/** A year in twenty minutes: four small disks take ten times their capacity, with an outage and a new machine, and without an operator. */
import { randomBytes } from 'node:crypto'
import { readFileSync, statfsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { messageOf } from '../../src/errors.ts'
import type { Random } from '../sim/random.ts'
import { bin } from '../support/command.ts'
import { freeBase } from '../support/ports.ts'
import { released, releasedProgram } from '../support/releases.ts'
import { smallDisk } from '../support/small-disk.ts'
import { bytesOf } from './ledger.ts'
import { flotilla, Kubo, Service } from './programs.ts'
import { offsets } from './proxies.ts'
import { hangMs, type Run, waitFor } from './run.ts'

export const yearMinutes = 20
/** A run in which one of these never succeeded has not tested it. */
export const yearActivities = ['uploads', 'reads', 'unpins', 'outages', 'replacements', 'files read back']

const diskMebibytes = [160, 200, 200, 280]
/** The share of its disk that `flotilla install` gives a Kubo. */
const limitShare = 0.9
const copies = 2
const capacityBytes = (diskMebibytes.reduce((sum, size) => sum + size) * 2 ** 20 * limitShare) / copies
const turnovers = 10
const usedShareMax = 0.95
const clients = 3
const repinDelayMs = 15_000
/** So soon after a machine has died, a call may fail for that reason. */
const afterDeathMs = 15_000
const aboutSpace = /space|full|disk|collect|room/i

interface File {
  readonly number: number
  readonly size: number
  readonly cid: string
  readers: number
}

interface Machine {
  readonly peer: Service
  readonly kubo: Kubo
  readonly folder: string
  readonly client: FlotillaClient
  readonly proxy: string
  /** Clients call only a machine that is in service, as behind a balancer. */
  isInService: boolean
  calls: number
}

export async function year(run: Run, { minutes, isReleased }: { readonly minutes: number; readonly isReleased: boolean }): Promise<void> {
  await using opened = new AsyncDisposableStack()
  const owner = { after: (unmount: () => Promise<void>) => opened.defer(unmount), skip: (reason: string) => run.fail(reason) }
  const disks: string[] = []
  for (const mebibytes of diskMebibytes) disks.push((await smallDisk(owner, { mebibytes })) ?? '')
  if (disks.includes('')) return
  const program = isReleased ? await releasedProgram(released) : bin
  const machines = opened.use(new Machines(run, { disks, program, base: await freeBase(disks.length) }))
  for (const place of disks.keys()) await machines.create(place)
  opened.defer(() => run.end())

  const usedShares = () => disks.map(disk => statfsSync(disk)).map(({ bavail, blocks }) => 1 - bavail / blocks)
  const percents = (shares: readonly number[]) => shares.map(share => `${Math.round(100 * share)} %`).join(', ')
  let peaks = usedShares()
  run.every(100, async () => (peaks = usedShares().map((share, place) => Math.max(share, peaks[place] ?? 0))))
  const load = new Load(run, machines, { bytes: (turnovers * capacityBytes * minutes) / yearMinutes, ms: minutes * 60_000 })
  run.every(30_000, async () => run.say(`${(load.uploadedBytes / capacityBytes).toFixed(1)} capacities; disks ${percents(usedShares())}`))

  const faults = async () => {
    await load.reach(0.3)
    await machines.outage(1)
    await load.reach(0.65)
    await machines.replace(3)
  }
  await Promise.all([run.check(faults()), ...Array.from({ length: clients }, () => load.runClient(run.random.fork()))])
  await load.readAll()
  run.say(`${(load.uploadedBytes / capacityBytes).toFixed(1)} capacities have passed; the disks were at most ${percents(peaks)} full`)
  if (peaks.some(share => share > usedShareMax)) run.fail(`a disk has passed ${percents([usedShareMax])}: ${percents(peaks)}`)
}

/** Clients that upload at a steady pace, and unpin whatever exceeds half of the capacity. */
class Load {
  uploadedBytes = 0
  readonly #run: Run
  readonly #machines: Machines
  readonly #plan: { readonly bytes: number; readonly ms: number }
  readonly #beganMs = performance.now()
  readonly #live: File[] = []
  #files = 0

  constructor(run: Run, machines: Machines, plan: { readonly bytes: number; readonly ms: number }) {
    this.#run = run
    this.#machines = machines
    this.#plan = plan
  }

  /** Returns once this share of all bytes has been uploaded, or the run has given up. */
  async reach(share: number): Promise<void> {
    while (this.uploadedBytes < share * this.#plan.bytes && !this.#isHopeless) await sleep(500)
  }

  async runClient(random: Random): Promise<void> {
    while (this.uploadedBytes < this.#plan.bytes && !this.#isHopeless) {
      await sleep(Math.max(0, this.#beganMs + (this.#plan.ms * this.uploadedBytes) / this.#plan.bytes - performance.now()))
      await this.#upload(random)
      const file = random.any(this.#live)
      if (file) await this.#read('reads', file, this.#machines.any(random))
      while (this.#live.reduce((sum, { size }) => sum + size, 0) > capacityBytes / 2) await this.#unpin(random)
    }
  }

  async readAll(): Promise<void> {
    for (const file of this.#live) for (const machine of this.#machines.all) await this.#read('files read back', file, machine)
  }

  get #isHopeless(): boolean {
    return this.#run.findings.length >= 20
  }

  async #upload(random: Random): Promise<void> {
    const content = { number: this.#files++, size: random.between(1, random.pick([64 << 10, 2 << 20, 4 << 20])) }
    const form = new FormData()
    form.append('file', new Blob([bytesOf(content)]))
    await this.#call('uploads', this.#machines.any(random), { path: 'add?progress=false', form }, answer => {
      const { Hash: cid } = JSON.parse(String(answer))
      if (cid === undefined) throw new Error(String(answer))
      this.#live.push({ ...content, cid, readers: 0 })
      this.uploadedBytes += content.size
    })
  }

  async #read(what: string, file: File, machine: Machine): Promise<void> {
    file.readers++
    await this.#call(what, machine, { path: `cat?arg=${file.cid}` }, answer => {
      if (!answer.equals(bytesOf(file)))
        this.#run.fail(`${file.cid} is wrong at ${machine.peer.name}: ${answer.length} of ${file.size} bytes`)
    })
    file.readers--
  }

  async #unpin(random: Random): Promise<void> {
    const file = random.any(this.#live.filter(({ readers }) => readers === 0)) as File // only a few are being read
    this.#live.splice(this.#live.indexOf(file), 1)
    await this.#call('unpins', this.#machines.any(random), { path: `pin/rm?arg=${file.cid}` }, () => {})
  }

  async #call(what: string, machine: Machine, { path, form }: { path: string; form?: FormData }, take: (answer: Buffer) => void) {
    machine.calls++
    try {
      const answer = await fetch(`${machine.proxy}/api/v0/${path}`, {
        method: 'POST',
        body: form ?? null,
        signal: AbortSignal.timeout(hangMs)
      })
      if (!answer.ok) throw new Error(await answer.text())
      take(Buffer.from(await answer.arrayBuffer()))
      this.#run.count(what)
    } catch (error) {
      const text = `${path} at ${machine.peer.name} has failed: ${messageOf(error).trim()}`
      const isExcused = performance.now() - this.#machines.deathMs < afterDeathMs && !aboutSpace.test(text)
      if (isExcused) this.#run.say(text)
      else this.#run.fail(text)
    } finally {
      machine.calls--
    }
  }
}

class Machines implements AsyncDisposable {
  readonly all: Machine[] = []
  deathMs = Number.NEGATIVE_INFINITY
  readonly #run: Run
  readonly #site: { readonly disks: readonly string[]; readonly program: string; readonly base: number }
  readonly #secret = randomBytes(32).toString('hex')

  constructor(run: Run, site: { readonly disks: readonly string[]; readonly program: string; readonly base: number }) {
    this.#run = run
    this.#site = site
  }

  any(random: Random): Machine {
    return random.any(this.all.filter(({ isInService }) => isInService)) as Machine // one fails at a time
  }

  /** The settings are those that `flotilla install` writes. Only times are shortened, because the disks fill thousands of times faster. */
  async create(place: number): Promise<void> {
    const { disks, program, base } = this.#site
    const limitBytes = Math.floor(limitShare * (diskMebibytes[place] ?? 0) * 2 ** 20)
    const kubo = await Kubo.start(this.#run, `kubo-${place}`, { within: disks[place] ?? '', limitBytes })
    const [name, folder] = [`peer-${place}`, join(this.#run.folder, 'data', `peer-${place}`)]
    const portOf = (port: keyof typeof offsets, of = place) => base + 10 * of + offsets[port]
    const at = (port: keyof typeof offsets, of = place) => `/ip4/127.0.0.1/tcp/${portOf(port, of)}`
    const founder = place === 0 ? undefined : JSON.parse(readFileSync(join(this.all[0]?.folder ?? '', 'identity.json'), 'utf8')).id
    const variables = {
      FLOTILLA_PATH: folder,
      CLUSTER_SECRET: this.#secret,
      CLUSTER_PEERNAME: name,
      CLUSTER_MDNSINTERVAL: '0s',
      CLUSTER_REPLICATIONFACTORMIN: String(copies),
      CLUSTER_REPLICATIONFACTORMAX: String(copies),
      CLUSTER_DISK_METRICTTL: '1s',
      CLUSTER_FLOTILLA_REPINDELAY: `${repinDelayMs}ms`,
      CLUSTER_LISTENMULTIADDRESS: at('peers'),
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: at('rest'),
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at('ipfs'),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at('pinning'),
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: at('gateway'),
      CLUSTER_GATEWAY_NODEMULTIADDRESS: `/ip4/127.0.0.1/tcp/${kubo.repository.gateway}`,
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.repository.address,
      ...(founder && { CLUSTER_PEERADDRESSES: `${at('peers', 0)}/p2p/${founder}` }),
      ...(program === bin && { CLUSTER_FLOTILLA_AUTOGC: 'true' })
    }
    await flotilla(this.#run, ['init'], { program, variables })
    const peer = new Service(this.#run, name, { command: [program, 'daemon'], variables })
    const [client, proxy] = [new FlotillaClient({ address: at('rest') }), `http://127.0.0.1:${portOf('ipfs')}`]
    const machine = { peer, kubo, folder, client, proxy, isInService: false, calls: 0 }
    this.all[place] = machine
    await this.#start(machine)
  }

  async outage(place: number): Promise<void> {
    const machine = await this.#kill(place, 'is away')
    await sleep(4 * repinDelayMs)
    this.#run.say(`${machine.peer.name} returns`)
    machine.kubo.service.start()
    await this.#start(machine)
    this.#run.count('outages')
  }

  async replace(place: number): Promise<void> {
    const { kubo, folder } = await this.#kill(place, 'is lost with its disks')
    await Promise.all([kubo.destroy(), rm(folder, { recursive: true })])
    await this.create(place)
    this.#run.count('replacements')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.all.flatMap(({ peer, kubo }) => [peer.end('SIGKILL'), kubo.service.end('SIGKILL')]))
  }

  async #start(machine: Machine): Promise<void> {
    const { peer, client } = machine
    peer.start()
    await waitFor(`${peer.name} works`, async () => {
      const { leader, peers, problems } = await client.overview()
      const own = peers.findLast(({ name, role }) => name === peer.name && role !== 'unreachable')
      return (leader === null || own?.kuboError !== '' || own.freeBytes === null) && `it does not. ${problems.join(' ')}`
    })
    machine.isInService = true
  }

  async #kill(place: number, what: string): Promise<Machine> {
    const machine = this.all[place] as Machine // there are four
    machine.isInService = false
    await waitFor('its calls have ended', async () => machine.calls > 0 && `${machine.calls} are left`)
    this.#run.say(`${machine.peer.name} ${what}`)
    this.deathMs = performance.now()
    await Promise.all([machine.peer.end('SIGKILL'), machine.kubo.service.end('SIGKILL')])
    return machine
  }
}
