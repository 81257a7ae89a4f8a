/**
 * One side of the comparison: three members that one version of the program has created and runs, their Kubos, and one more Kubo with the
 * content. Both sides have the same identities, names and content, and never connect to each other.
 */
import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readFile, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { generateKeyPairFromSeed, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { type Outcome, runInSharedProcess } from '../../support/command-process.ts'
import { DaemonProcess } from '../../support/daemon-process.ts'
import { kuboProgram, TestKubo } from '../../support/kubo.ts'
import { freeBase } from '../../support/ports.ts'
import { settled } from '../../support/settled.ts'
import { until } from '../../support/until.ts'
import { prepareInputs, unavailable } from './inputs.ts'
import type { CommandStep } from './steps.ts'

type Variables = Readonly<Record<string, string>>

interface CommandOptions {
  readonly peer: number
  readonly env?: Variables
  readonly stdin?: string
  readonly output?: CommandStep['output']
}

interface Member {
  readonly id: string
  readonly name: string
  readonly kubo: TestKubo
  readonly client: FlotillaClient
}

interface ListedPin {
  readonly cid: string
  readonly mode: string
  readonly allocations: readonly string[]
}

const members = [0, 1, 2]
/** The ports of a member within its block of ten. */
const offsets = { rest: 0, proxy: 1, libp2p: 2, pinning: 3, gateway: 4 }
/** The block after those of the members is for `flotilla up`, and nothing listens in the one after it. */
const blocks = members.length + 2
/** A new repository of Kubo has this pin. */
const emptyFolder = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

export class Side implements AsyncDisposable {
  /** What `$name` stands for in the script. */
  readonly values = new Map<string, string>()
  /** The working folder of all commands. */
  readonly folder: string
  readonly #program: string
  readonly #basePort: number
  readonly #resources = new AsyncDisposableStack()
  readonly #processes = new Map<string, DaemonProcess>()
  readonly #kubos: TestKubo[] = []
  readonly #members: Member[] = []
  #known: { readonly pins: readonly string[]; readonly lines: readonly string[] } = { pins: [], lines: [] }

  private constructor(program: string, folder: string, basePort: number) {
    this.#program = program
    this.folder = folder
    this.#basePort = basePort
    this.#resources.defer(() => rm(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 }))
  }

  /** @param program the path of `bin.js` */
  static async open(program: string): Promise<Side> {
    const side = new Side(program, await realpath(await mkdtemp(join(tmpdir(), 'flotilla-side-'))), await freeBase(blocks))
    try {
      await side.#start()
      return side
    } catch (error) {
      await side[Symbol.asyncDispose]()
      throw error
    }
  }

  portOf(peer: number, name: keyof typeof offsets): number {
    return this.#basePort + 10 * peer + offsets[name]
  }

  /** A name for each port, which is the same on both sides. */
  get portNames(): ReadonlyMap<number, string> {
    const own = Array.from({ length: 10 * blocks }, (_, offset) => [this.#basePort + offset, `<port ${offset}>`] as const)
    const ofKubos = this.#kubos.flatMap((kubo, number) =>
      (['rpc', 'gateway', 'swarm'] as const).map(name => [kubo[name], `<${name} of Kubo ${number}>`] as const)
    )
    return new Map([...own, ...ofKubos])
  }

  command(words: readonly string[], { peer, env, stdin = '', output }: CommandOptions): Promise<Outcome> {
    return runInSharedProcess({
      program: this.#program,
      words,
      env: { ...this.#variablesOf(peer), ...env },
      stdin,
      output,
      cwd: this.folder
    })
  }

  launch(name: string, words: readonly string[], peer: number): DaemonProcess {
    const launched = new DaemonProcess([process.execPath, this.#program, ...words], { env: this.#variablesOf(peer), cwd: this.folder })
    this.#processes.set(name, launched)
    // `flotilla up` has children, which only it can stop.
    this.#resources.defer(async () => void (await (words[0] === 'up' ? launched.stop() : launched.kill())))
    return launched
  }

  process(name: string): DaemonProcess {
    return this.#processes.get(name) ?? assert.fail(`no step has started ${name}`)
  }

  /** Waits until the members that remain have the current reports of each other. After a change, that can take seconds. */
  async settled(): Promise<void> {
    const remaining = await this.#remaining()
    if (remaining.length > 0 && remaining.every(({ name }) => this.process(name).isRunning)) await settled(remaining)
  }

  /**
   * Reads the pins and their requests, and waits until each Kubo has exactly the pins that its member should hold.
   * @returns one line each. While the cluster is stopped, they are those from before
   */
  async pins(): Promise<readonly string[]> {
    if (!this.process('peer-0').isRunning) return this.#known.lines
    const pins = await this.#lines('/allocations?consistency=linearizable')
    // A pin has a version, which changes with each of its requests.
    if (pins.join() === this.#known.pins.join()) return this.#known.lines
    const parsed: readonly ListedPin[] = pins.map(line => JSON.parse(line))
    const requests = pins.length === 0 ? [] : await this.#lines(`/requests?cids=${parsed.map(({ cid }) => cid).join()}`)
    for (const member of await this.#remaining()) await this.#untilCopied(member, parsed)
    this.#known = { pins, lines: [...pins.map(line => `pin ${line}`), ...requests.map(line => `request ${line}`)] }
    return this.#known.lines
  }

  /** Removes all pins, and empties the trash. */
  async clear(): Promise<void> {
    if (!this.process('peer-0').isRunning) return
    const cids = (await this.#lines('/allocations')).map(line => JSON.parse(line).cid)
    // A release that does not know the option removes all requests anyway.
    for (const cid of cids)
      await fetch(`http://127.0.0.1:${this.portOf(0, 'rest')}/pins/${cid}?all=true`, { method: 'DELETE' }).then(answer => answer.text())
    await this.command(['trash', 'empty', '--all', '--yes'], { peer: 0 })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#resources.disposeAsync()
  }

  async #start(): Promise<void> {
    for (const number of [...members, members.length]) {
      const { id, key } = await identityOf(10 + number)
      const within = join(this.folder, `kubo-${number}`)
      await mkdir(within)
      const kubo = await TestKubo.start({
        within,
        configure(config) {
          config.Identity = { PeerID: id, PrivKey: key }
          // Copies are placed by free space, so it must differ by more than the script stores.
          config.Datastore = { ...config.Datastore, StorageMax: `${40 - 10 * number}GB` }
        }
      })
      this.#kubos.push(this.#resources.use(kubo))
      this.values.set(`kubo${number}Id`, id).set(`kubo${number}Folder`, kubo.folder).set(`kubo${number}Url`, kubo.url)
    }
    const source = this.#kubos[members.length] ?? assert.fail()
    for (const [name, value] of await prepareInputs(this.folder, source)) this.values.set(name, value)
    this.values
      .set('version', JSON.parse(await readFile(join(this.#program, '../../package.json'), 'utf8')).version)
      .set('folder', this.folder)
      .set('kuboProgram', await kuboProgram())
      .set('upPort', String(this.portOf(members.length, 'rest')))
      .set('closedUrl', `http://127.0.0.1:${this.portOf(members.length + 1, 'rest')}`)
      .set('gatewayUrl', `http://127.0.0.1:${this.portOf(0, 'gateway')}`)
      .set('sourceGatewayUrl', `http://127.0.0.1:${source.gateway}`)
    for (const number of members) await this.#startMember(number)
    await this.settled()
  }

  async #startMember(number: number): Promise<void> {
    const kubo = this.#kubos[number] ?? assert.fail()
    // The members would connect their Kubos too, but in the background.
    for (const other of this.#kubos.slice(number + 1))
      await kubo.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${other.swarm}/p2p/${other.id}`)
    const { id, key } = await identityOf(1 + number)
    this.values.set(`peer${number}Id`, id)
    const at = (port: number) => `/ip4/127.0.0.1/tcp/${port}`
    const env = {
      CLUSTER_ID: id,
      CLUSTER_PRIVATEKEY: key,
      CLUSTER_SECRET: 'ab'.repeat(32),
      CLUSTER_PEERNAME: `peer-${number}`,
      CLUSTER_LISTENMULTIADDRESS: at(this.portOf(number, 'libp2p')),
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: at(this.portOf(number, 'rest')),
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at(this.portOf(number, 'proxy')),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at(this.portOf(number, 'pinning')),
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: at(this.portOf(number, 'gateway')),
      CLUSTER_GATEWAY_NODEMULTIADDRESS: at(kubo.gateway),
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address,
      CLUSTER_MDNSINTERVAL: '0s',
      // A busy machine must not change the leader, nor a full one the free space.
      CLUSTER_RAFT_HEARTBEATTIMEOUT: '10s',
      CLUSTER_FLOTILLA_CHECKKUBODISK: 'false',
      // Long enough that a pin fails only after the first heartbeat of its answer, as it does with the default.
      CLUSTER_IPFSHTTP_PINTIMEOUT: '25s'
    }
    const { code, err } = await this.command(['init'], { peer: number, env })
    assert.equal(code, 0, err)
    const words = number === 0 ? [] : ['--bootstrap', at(this.portOf(0, 'libp2p'))]
    await this.launch(`peer-${number}`, ['daemon', ...words], number).logs('ready')
    const client = this.#resources.use(new FlotillaClient({ address: at(this.portOf(number, 'rest')) }))
    this.#members.push({ id, name: `peer-${number}`, kubo, client })
  }

  /** No command can reach the home folder or the default ports of the machine. */
  #variablesOf(peer: number): Variables {
    return {
      HOME: this.folder,
      FLOTILLA_PATH: join(this.folder, `peer-${peer}`),
      FLOTILLA_HOST: `127.0.0.1:${this.portOf(peer, 'rest')}`
    }
  }

  async #lines(path: string): Promise<readonly string[]> {
    const response = await fetch(`http://127.0.0.1:${this.portOf(0, 'rest')}${path}`)
    const text = await response.text()
    assert.ok(response.ok, `GET ${path}: ${text}`)
    return text.split('\n').filter(line => line !== '')
  }

  async #remaining(): Promise<readonly Member[]> {
    if (!this.process('peer-0').isRunning) return []
    const { peers = [] } = (await this.#members[0]?.client.overview()) ?? {}
    return this.#members.filter(member => peers.some(({ id }) => id === member.id))
  }

  async #untilCopied({ id, name, kubo }: Member, pins: readonly ListedPin[]): Promise<void> {
    const ignored = [emptyFolder, ...unavailable.map(name => this.values.get(name))]
    const held = pins.filter(({ cid, allocations }) => !ignored.includes(cid) && (allocations.length === 0 || allocations.includes(id)))
    const wanted = new Set(held.map(({ cid, mode }) => `${cid} ${mode}`))
    let wrong: readonly string[] = []
    const isRight = async () => {
      const all = [...(await pinsIn(kubo, 'recursive')), ...(await pinsIn(kubo, 'direct'))]
      const found = new Set(all.filter(pin => !ignored.includes(pin.split(' ')[0])))
      wrong = [...wanted.symmetricDifference(found)].map(pin => `${found.has(pin) ? 'has' : 'lacks'} ${pin}`)
      return wrong.length === 0
    }
    await until('the copies follow the pins', isRight, 60_000).catch(cause => {
      throw new Error(`the Kubo of ${name} ${wrong.join(', ')}`, { cause })
    })
  }
}

/** The pins of a Kubo, without the lists of published pinsets. */
async function pinsIn(kubo: TestKubo, type: string): Promise<readonly string[]> {
  const { Keys = {} }: { Keys?: Record<string, { Name?: string }> } = JSON.parse((await kubo.call(`pin/ls?type=${type}&names=true`)).text)
  return Object.entries(Keys).flatMap(([cid, { Name = '' }]) => (Name.startsWith('published list ') ? [] : [`${cid} ${type}`]))
}

async function identityOf(seed: number): Promise<{ readonly id: string; readonly key: string }> {
  const key = await generateKeyPairFromSeed('Ed25519', new Uint8Array(32).fill(seed))
  return { id: peerIdFromPrivateKey(key).toString(), key: Buffer.from(privateKeyToProtobuf(key)).toString('base64') }
}
