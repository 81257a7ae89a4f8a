/** The machines of the scenario `--year`, behind an HAProxy with the shipped configuration. */
import { randomBytes } from 'node:crypto'
import { readFileSync, statfsSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { flotilla, Kubo, Service } from './programs.ts'
import { offsets } from './proxies.ts'
import { type Run, waitFor } from './run.ts'

export const copies = 2
/** The share of its disk that `flotilla install` gives a Kubo. */
const limitShare = 0.9
const repinDelayMs = 15_000

interface Machine {
  readonly peer: Service
  readonly kubo: Kubo
  readonly folder: string
  readonly client: FlotillaClient
  readonly proxy: string
}

interface Site {
  readonly disks: readonly string[]
  readonly program: string
  readonly isReleased: boolean
  /** Of a block of ports for each disk, and one for HAProxy. */
  readonly base: number
}

export class Machines implements AsyncDisposable {
  readonly all: Machine[] = []
  /** Both lead through HAProxy. */
  readonly proxy: string
  readonly client: FlotillaClient
  deathMs = Number.NEGATIVE_INFINITY
  /** Since when all members run. Infinite while one does not. */
  completeSinceMs = 0
  readonly #run: Run
  readonly #site: Site
  readonly #secret = randomBytes(32).toString('hex')
  #balancer: Service | undefined

  constructor(run: Run, site: Site) {
    this.#run = run
    this.#site = site
    this.proxy = `http://127.0.0.1:${this.#portOf('ipfs', site.disks.length)}`
    this.client = new FlotillaClient({ address: `/ip4/127.0.0.1/tcp/${this.#portOf('rest', site.disks.length)}` })
  }

  /** Only the addresses differ from the shipped file. It lists all machines, also one that joins later. */
  async startBalancer(): Promise<void> {
    const { disks } = this.#site
    const ports = { 9094: 'rest', 9095: 'ipfs', 9098: 'gateway' } as const
    const at = (port: string, place: number) => `127.0.0.1:${this.#portOf(ports[Number(port) as keyof typeof ports], place)}`
    const serverLines = (_: string, port: string, rest: string) =>
      disks.map((_, place) => `    server ${'abcde'[place]} ${at(port, place)}${rest.replace(/\/a$/, `/${'abcde'[place]}`)}\n`).join('')
    const config = readFileSync(join(import.meta.dirname, '../../docs/production/haproxy.cfg'), 'utf8')
      .replace(/^ *server a 192\.0\.2\.1:(\d+)(.*)\n *server b .*\n *server c .*\n/gm, serverLines)
      .replace(/192\.0\.2\.1:(\d+)/g, (_, port) => at(port, 0))
      .replace(/(?<=^ *bind )127\.0\.0\.1:(\d+)/gm, (_, port) => at(port, disks.length))
      .replace(/^ *(user|group) .*/gm, '')
    const file = join(this.#run.folder, 'data', 'haproxy.cfg')
    writeFileSync(file, config)
    this.#balancer = new Service(this.#run, 'haproxy', { command: ['haproxy', '-db', '-f', file], variables: {} })
    this.#balancer.start()
    await waitFor('HAProxy answers', () => this.client.id().then(() => false))
  }

  /** The settings are those that `flotilla install` writes. Only times are shortened, because the disks fill thousands of times faster. */
  async create(place: number): Promise<void> {
    const { disks, program, isReleased } = this.#site
    const { bavail, bsize } = statfsSync(disks[place] ?? '')
    const limitBytes = Math.floor(limitShare * bavail * bsize)
    const kubo = await Kubo.start(this.#run, `kubo-${place}`, { within: disks[place] ?? '', limitBytes })
    const [name, folder] = [`peer-${place}`, join(this.#run.folder, 'data', `peer-${place}`)]
    const at = (port: keyof typeof offsets, of = place) => `/ip4/127.0.0.1/tcp/${this.#portOf(port, of)}`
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
      // The default, a tenth of the pins in an hour, would be a tenth of them in the whole year here.
      CLUSTER_FLOTILLA_MASSREMOVALTHRESHOLD: '1000',
      CLUSTER_LISTENMULTIADDRESS: at('peers'),
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: at('rest'),
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at('ipfs'),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at('pinning'),
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: at('gateway'),
      CLUSTER_GATEWAY_NODEMULTIADDRESS: `/ip4/127.0.0.1/tcp/${kubo.repository.gateway}`,
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.repository.address,
      ...(founder && { CLUSTER_PEERADDRESSES: `${at('peers', 0)}/p2p/${founder}` }),
      CLUSTER_FLOTILLA_AUTOGC: 'true',
      ...(!isReleased && { CLUSTER_FLOTILLA_AUTOBALANCE: 'if-new' })
    }
    await flotilla(this.#run, ['init'], { program, variables })
    const peer = new Service(this.#run, name, { command: [program, 'daemon'], variables })
    const [client, proxy] = [new FlotillaClient({ address: at('rest') }), `http://127.0.0.1:${this.#portOf('ipfs', place)}`]
    const machine = { peer, kubo, folder, client, proxy }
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
    await this.#balancer?.end('SIGKILL')
    await Promise.all(this.all.flatMap(({ peer, kubo }) => [peer.end('SIGKILL'), kubo.service.end('SIGKILL')]))
  }

  #portOf(port: keyof typeof offsets, place: number): number {
    return this.#site.base + 10 * place + offsets[port]
  }

  async #start(machine: Machine): Promise<void> {
    const { peer, client } = machine
    peer.start()
    await waitFor(`${peer.name} works`, async () => {
      const { leader, peers, problems } = await client.overview()
      const own = peers.findLast(({ name, role }) => name === peer.name && role !== 'unreachable')
      return (leader === null || own?.kuboError !== '' || own.freeBytes === null) && `it does not. ${problems.join(' ')}`
    })
    this.completeSinceMs = Math.min(this.completeSinceMs, performance.now())
  }

  async #kill(place: number, what: string): Promise<Machine> {
    const machine = this.all[place] as Machine // it has joined
    this.completeSinceMs = Number.POSITIVE_INFINITY
    this.#run.say(`${machine.peer.name} ${what}`)
    this.deathMs = performance.now()
    await Promise.all([machine.peer.end('SIGKILL'), machine.kubo.service.end('SIGKILL')])
    return machine
  }
}
