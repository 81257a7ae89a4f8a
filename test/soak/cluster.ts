/** Three machines, each a peer with its Kubo, and what an operator does with them. A new machine gets the addresses of the old one. */
import { randomBytes } from 'node:crypto'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { bin } from '../support/command.ts'
import { type CommandOptions, flotilla, Kubo, Service, type Variables } from './programs.ts'
import { offsets, type Proxies } from './proxies.ts'
import { hangMs, type Run, waitFor } from './run.ts'

export interface Machine {
  readonly peer: Service
  readonly kubo: Kubo
  readonly folder: string
  /** Reaches this peer past the reverse proxy. */
  readonly client: FlotillaClient
}

export const copies = 2
/** By the place of a machine. So each pin belongs on the first machine and on one other, and has to return there after a fault. */
const regions = ['eu', 'us', 'us']

/** Those of docs/production.md. Delays of minutes and days are shortened, so that a run sees their ends. */
const settings: Variables = {
  CLUSTER_MDNSINTERVAL: '0s',
  CLUSTER_REPLICATIONFACTORMIN: String(copies),
  CLUSTER_REPLICATIONFACTORMAX: String(copies),
  CLUSTER_BALANCED_ALLOCATEBY: 'tag:region,freespace',
  CLUSTER_FLOTILLA_REQUIRETOKEN: 'true',
  CLUSTER_FLOTILLA_ADMISSION: 'invitation',
  CLUSTER_FLOTILLA_REPINDELAY: '15s',
  CLUSTER_FLOTILLA_FOLLOWERINTERVAL: '10s',
  CLUSTER_FLOTILLA_SCRUBINTERVAL: '30s',
  CLUSTER_STATESYNCINTERVAL: '15s',
  CLUSTER_RAFT_TRAILINGLOGS: '1000',
  CLUSTER_FLOTILLA_UNPINDELAY: '30s',
  CLUSTER_GATEWAY_PINNEDONLY: 'true',
  // More than a customer has. By default it would be about 25, and a customer whose pins fail during a fault goes on removing.
  CLUSTER_FLOTILLA_MASSREMOVALTHRESHOLD: '110'
}

export class Cluster implements AsyncDisposable {
  readonly machines: Machine[] = []
  readonly proxies: Proxies
  /** The operator's, through the reverse proxy. */
  readonly client: FlotillaClient
  readonly #run: Run
  readonly #ports: readonly number[]
  readonly #login: string
  #made = 0

  /** @param ports the first port of each peer */
  constructor(run: Run, { proxies, ports }: { readonly proxies: Proxies; readonly ports: readonly number[] }) {
    const password = randomBytes(12).toString('hex')
    this.#run = run
    this.#ports = ports
    this.#login = `operator:${password}`
    this.proxies = proxies
    this.client = new FlotillaClient({ address: proxies.url('rest'), basicAuth: this.#login })
    run.secrets.add(password).add(btoa(this.#login))
  }

  /** Runs a command through the reverse proxy, as the operator unless a token is given. */
  command(words: readonly string[], options: CommandOptions = {}): Promise<string | undefined> {
    const login = options.variables?.FLOTILLA_TOKEN ? {} : { FLOTILLA_BASIC_AUTH: this.#login }
    const variables = { FLOTILLA_HOST: this.proxies.url('rest'), NODE_EXTRA_CA_CERTS: this.proxies.authorityFile, ...login }
    return flotilla(this.#run, words, { ...options, variables: { ...variables, ...options.variables } })
  }

  /** Repeats a command that a fault has interrupted. */
  async insist(...words: readonly string[]): Promise<string> {
    return (await this.#run.insist(words.join(' '), signal => this.command(words, { signal }))) ?? ''
  }

  async found(program: string): Promise<void> {
    for (const place of this.#ports.keys()) await this.#add(place, program, this.machines[0])
    await this.isWhole()
  }

  /** Restarts one peer after the other with this version. */
  async upgrade(pause: () => Promise<void>): Promise<void> {
    for (const { peer } of this.machines) {
      await this.#run.fault(async begin => {
        begin(`${peer.name} is upgraded`)
        await peer.end('SIGTERM')
        peer.command = [bin, 'daemon']
        peer.start()
        await this.isWhole()
      })
      await pause()
    }
    this.#run.count('upgrades')
  }

  /** Empties a peer, and then balances the disks. Faults go on meanwhile. */
  async drainAndBalance({ peer: { name }, client }: Machine): Promise<void> {
    this.#run.say(`${name} is drained`)
    await this.#run.fault(async () => {
      this.#run.isDraining = true
      await this.insist('peers', 'drain', name)
    })
    const copiesLeft = async () => {
      const { pinned } = (await client.overview()).peers.find(peer => peer.name === name) ?? {}
      return pinned !== 0 && `it has ${pinned} copies`
    }
    // A copy may leave only while both other machines confirm theirs, so most faults hold up the drain.
    const emptied = waitFor(`${name} is empty`, copiesLeft, hangMs, () => this.#run.isInFault)
    await this.#run.check(emptied.then(() => this.#run.count('drains')))
    const startedMs = Date.now()
    // Together, so that new pins do not fill the peer first, and no fault keeps it out of the balance.
    await this.#run.fault(async () => {
      // The blocks that a drain leaves behind count as used space, and would make the disks look even.
      await this.insist('ipfs', 'gc')
      await this.insist('peers', 'uncordon', name)
      this.#run.isDraining = false
      await this.insist('peers', 'balance', '--yes', '--include-older', '--no-wait')
    })
    const progress = async () => {
      const last = await this.client.balance()
      if (last?.endedAt === null) return last.text
      // If nothing had to move, the last balance is that of an earlier round.
      const status = last && last.startedAt >= startedMs ? last : undefined
      this.#run.say(`balance: ${status?.text ?? 'nothing had to move'}`)
      if (status && status.bytes > 0) this.#run.count('balances')
    }
    // A balance pauses while any member is sick.
    await waitFor('the balance ends', progress, hangMs, () => this.#run.isInFault)
  }

  /** Destroys a machine, and replaces it as docs/members.md says. Content with a single copy would rightly be lost, so there is none. */
  async replace(place: number): Promise<void> {
    await this.#run.fault(async begin => {
      const [lost, member] = [this.machines[place], this.machines[(place + 1) % this.machines.length]] as [Machine, Machine]
      await this.#run.withoutWrites(async () => {
        await this.hasAllCopies()
        begin(`${lost.peer.name} is lost with its disks, and replaced`, [place])
        await destroy(lost)
      })
      await this.insist('peers', 'rm', '--force', lost.peer.name)
      await this.#add(place, bin, member)
      await this.isWhole()
      this.#run.count('replacements')
    })
  }

  /** Waits until every peer reaches all peers, and all Kubos answer. */
  async isWhole(): Promise<void> {
    for (const { peer, client } of this.machines)
      await waitFor(`${peer.name} sees a whole cluster`, async () => {
        const { votersReached, leader, peers, problems } = await client.overview()
        const areUp = peers.every(({ kuboError, freeBytes, lagEntries }) => kuboError === '' && freeBytes !== null && lagEntries !== null)
        return !(areUp && leader !== null && votersReached === this.#ports.length) && `it reaches ${votersReached}. ${problems.join(' ')}`
      })
    for (const { kubo } of this.machines) await waitFor(`${kubo.service.name} answers`, () => kubo.call('id').then(() => false))
  }

  async hasAllCopies(): Promise<void> {
    await waitFor('every pin has its copies', async () => {
      for await (const { cid, peers } of this.client.statuses()) {
        const statuses = Array.from(peers.values(), ({ status, error }) => `${status} ${error}`.trim())
        if (statuses.filter(status => status === 'pinned').length < copies) return `${cid} is ${statuses.join(', ')}`
      }
    })
  }

  async isSpread(): Promise<void> {
    await waitFor('either region may fail', async () => {
      const { tolerance } = await this.client.overview()
      return !tolerance?.domains.some(({ failures }) => failures > 0) && `the cluster tolerates ${JSON.stringify(tolerance)}`
    })
  }

  async destroyMachines(): Promise<void> {
    await Promise.all(this.machines.splice(0).map(destroy))
  }

  /** Leaves the folders, for a look after a failure. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.machines.flatMap(({ peer, kubo }) => [peer.end('SIGKILL'), kubo.service.end('SIGKILL')]))
  }

  async #add(place: number, program: string, member: Machine | undefined): Promise<void> {
    const number = this.#made++
    const [name, kubo] = [`peer-${number}`, await Kubo.start(this.#run, `kubo-${number}`)]
    const folder = join(this.#run.folder, 'data', name)
    const at = (port: keyof typeof offsets) => `/ip4/127.0.0.1/tcp/${(this.#ports[place] ?? 0) + offsets[port]}`
    const variables = {
      ...settings,
      FLOTILLA_PATH: folder,
      FLOTILLA_HOST: at('rest'),
      CLUSTER_PEERNAME: name,
      CLUSTER_TAGS_TAGS: `region:${regions[place]}`,
      CLUSTER_LISTENMULTIADDRESS: at('peers'),
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: at('rest'),
      CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: this.#login,
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at('ipfs'),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at('pinning'),
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: at('gateway'),
      CLUSTER_GATEWAY_NODEMULTIADDRESS: `/ip4/127.0.0.1/tcp/${kubo.repository.gateway}`,
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.repository.address
    }
    const printed = member && (await this.command(['peers', 'add'], { program, variables: member.peer.variables, printsSecret: true }))
    const invitation = printed?.trim()
    await flotilla(this.#run, ['init'], { program, variables: { ...variables, ...(invitation && { FLOTILLA_INVITATION: invitation }) } })
    const json = async (file: string) => JSON.parse(await readFile(join(folder, file), 'utf8'))
    for (const secret of [invitation, (await json('service.json')).cluster.secret, (await json('identity.json')).private_key])
      if (secret) this.#run.secrets.add(secret)
    const probe = { NODE_OPTIONS: `--require ${JSON.stringify(join(import.meta.dirname, 'heap-probe.cjs'))}` }
    const peer = new Service(this.#run, name, { command: [program, 'daemon'], variables: { ...variables, ...probe } })
    const client = new FlotillaClient({ address: at('rest'), basicAuth: this.#login })
    this.machines[place] = { peer, kubo, folder, client }
    peer.start()
    await waitFor(`${name} is ready`, async () => (await client.overview()).leader === null && 'it has no leader')
  }
}

async function destroy({ peer, kubo, folder }: Machine): Promise<void> {
  await Promise.all([peer.end('SIGKILL'), kubo.destroy()])
  await rm(folder, { recursive: true })
}
