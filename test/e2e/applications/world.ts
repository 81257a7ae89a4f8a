/** Three members and an application's machine, set up with the shipped HAProxy file and the settings that the manual prints. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { initFolder } from '../../../cli/folder/peer-folder.ts'
import { isReady } from '../../../cli/probe.ts'
import { bin } from '../../support/command.ts'
import { DaemonProcess } from '../../support/daemon-process.ts'
import { kuboProgram } from '../../support/kubo.ts'
import { checkDuration } from '../../support/long-run.ts'
import { MachineKubo } from '../../support/machine-kubo.ts'
import { type Machine, Machines } from '../../support/machines.ts'
import { until } from '../../support/until.ts'

const docs = (file: string): string => readFileSync(join(import.meta.dirname, '../../../docs', file), 'utf8')
const servers = ['a', 'b', 'c'] as const
export type Server = (typeof servers)[number]
export const secret = 'of-the-application'

/** The block of code in a page that has this text. */
export function blockWith(text: string, page = 'applications.md'): string {
  const blocks = [...docs(page).matchAll(/^```\w+\n([\s\S]*?)^```/gm)].map(([, block = '']) => block.trim())
  return blocks.find(block => block.includes(text)) ?? assert.fail(`${page} has no block with ${text}`)
}

export class ApplicationWorld implements AsyncDisposable {
  readonly #opened = new AsyncDisposableStack()
  readonly #members: Readonly<Record<Server, Machine>>
  readonly #application: Machine
  readonly folder: string
  #admin = ''
  #balancer: DaemonProcess | undefined
  token = ''

  private constructor(machines: Machines) {
    this.#opened.use(machines)
    this.#opened.defer(() => this.#balancer?.kill())
    this.#members = { a: machines.add('192.0.2.1/24'), b: machines.add('192.0.2.2/24'), c: machines.add('192.0.2.3/24') }
    this.#application = machines.add('192.0.2.20/24')
    this.folder = join(machines.folder, 'application')
  }

  static async open(): Promise<ApplicationWorld> {
    await using stack = new AsyncDisposableStack()
    const world = stack.use(new ApplicationWorld(await Machines.open()))
    await mkdir(world.folder)
    for (const server of servers) await world.#startMember(server)
    await world.#followTutorial()
    stack.move()
    return world
  }

  async #startMember(server: Server): Promise<void> {
    const machine = this.#members[server]
    this.#opened.use(await MachineKubo.start(machine, `192.0.2.${servers.indexOf(server) + 1}`))
    await initFolder(machine.folder, {}, { force: true, variables: {} })
    const file = join(machine.folder, 'service.json')
    const config = JSON.parse(await readFile(file, 'utf8'))
    Object.assign(config.api, JSON.parse(blockWith('"gateway"')).api)
    Object.assign(config.flotilla, JSON.parse(blockWith('"door_access"').replace('SECRET', secret)).flotilla)
    await writeFile(file, JSON.stringify(config))
    const variables = {
      CLUSTER_SECRET: 'ab'.repeat(32),
      CLUSTER_MDNSINTERVAL: '0',
      CLUSTER_PEERNAME: server,
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: `/ip4/0.0.0.0/tcp/9094,/unix${machine.folder}.sock`,
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9095'
    }
    machine.startPrepared(variables, ...(server === 'a' ? [] : ['--bootstrap', '/ip4/192.0.2.1/tcp/9096']))
    await machine.daemon.logs('ready')
  }

  async #followTutorial(): Promise<void> {
    await using client = this.#members.a.client()
    const voters = async () => (await client.overview()).peers.filter(one => one.isVoter && one.freeBytes).length
    await until('all vote and have reported', async () => (await voters()) === 3, 90_000)
    await this.on('a', blockWith('unpin_delay=', 'production.md'))
    this.#admin = (await client.addToken('admin', { may: 'administer' })).token.reveal()
    this.token = (await client.addToken('application', { may: 'pin' })).token.reveal()
    await client.changeConfig({ set: { require_token: 'true' } })
    // Only the setting is taken from the tutorial's command, which would change the files of this machine.
    const [, retries] = /net\.ipv4\.tcp_retries2=(\d+)/.exec(blockWith('sysctl', 'production.md')) ?? assert.fail('no kernel setting')
    await this.on('application', `echo ${retries} > /proc/sys/net/ipv4/tcp_retries2`)
  }

  /** Runs a script of the shell on a machine, with `ipfs` and `flotilla` as the manual means them. @returns its output */
  async on(where: Server | 'application', script: string): Promise<string> {
    const { namespace, folder } = where === 'application' ? this.#application : this.#members[where]
    const programs = `ipfs() { '${await kuboProgram()}' "$@"; }; flotilla() { '${process.execPath}' '${bin}' "$@"; }; hostname() { echo ${where}; }`
    const variables = { HOME: this.folder, IPFS_PATH: `${folder}-kubo`, ...(this.#admin && { FLOTILLA_TOKEN: this.#admin }) }
    const options = { cwd: this.folder, env: { PATH: process.env.PATH, ...variables }, maxBuffer: 64 << 20, timeout: 300_000 }
    return (await promisify(execFile)('ip', ['netns', 'exec', namespace, 'sh', '-ec', `${programs}\n${script}`], options)).stdout
  }

  /** Starts HAProxy anew, once all members that it is to use are ready. */
  async balance({ login, enabled = [], first = 'a' }: { login: string; enabled?: readonly string[]; first?: Server }): Promise<void> {
    await this.#balancer?.kill()
    let config = docs('production/haproxy.cfg')
    for (const line of [blockWith('set-header'), ...enabled]) {
      assert.ok(config.includes(`# ${line}\n`), `haproxy.cfg has the line ${line}`)
      config = config.replace(`# ${line}\n`, `${line.replace('TOKEN', login)}\n`)
    }
    const firstAddress = `192.0.2.${servers.indexOf(first) + 1}:`
    config = config.replace(/192\.0\.2\.\d:/g, one => (one === firstAddress ? '192.0.2.1:' : one === '192.0.2.1:' ? firstAddress : one))
    // The log only observes: it has a line for each call that has ended.
    const logged = 'defaults\n    log stdout format raw local0\n    log-format "call %Ta %ST %si %HP"\n'
    await writeFile(join(this.folder, 'haproxy.cfg'), config.replace('defaults\n', logged))
    const command = ['netns', 'exec', this.#application.namespace, 'haproxy', '-db', '-f', join(this.folder, 'haproxy.cfg')]
    this.#balancer = new DaemonProcess(['ip', ...command], { env: process.env })
    const answers = () => this.on('application', 'curl -sf -X POST 127.0.0.1:9095/api/v0/version').catch(() => '')
    await until('the balancer answers', answers)
  }

  /** The calls that have ended at the present balancer. */
  get calls(): readonly { readonly tookMs: number; readonly status: number; readonly server: Server | undefined }[] {
    return [...(this.#balancer?.output ?? '').matchAll(/^call (\d+) (-?\d+) (?:192\.0\.2\.(\d))?/gm)].map(([, took, status, number]) => ({
      tookMs: Number(took),
      status: Number(status),
      server: servers[Number(number) - 1]
    }))
  }

  /**
   * Runs `work`, during which the member in use stops sending and receiving packets. The kernel does that once the member has received
   * `afterBytes` from the application, so it happens in the middle of a call. The member stays cut off until {@link reconnect}.
   */
  async losingMember<T>(afterBytes: number, work: () => Promise<T>): Promise<{ readonly lost: Server; readonly result: T }> {
    const before = this.calls.length
    await this.on('application', 'curl -sf -X POST 127.0.0.1:9095/api/v0/id')
    const lost = await until('the call is logged', () => this.calls.slice(before).at(-1)?.server)
    const rules = `table ip cut {
      set off { type inet_proto; flags dynamic; }
      chain in { type filter hook input priority 0; iif lo accept; tcp dport 9095 quota over ${afterBytes} bytes add @off { meta l4proto }; meta l4proto @off drop; }
      chain out { type filter hook output priority 0; oif lo accept; meta l4proto @off drop; }
    }`
    await this.on(lost, `nft '${rules}'`)
    const result = await work()
    assert.match(await this.on(lost, 'nft list set ip cut off'), /elements/, 'the member was cut off while the program worked')
    await until('the call that was under way is logged', () => this.calls.some(({ status, server }) => server === lost && status !== 200))
    checkDuration(`the longest of ${this.calls.length} calls`, {
      tookMs: Math.max(...this.calls.map(call => call.tookMs)),
      limitMs: 90_000
    })
    return { lost, result }
  }

  async reconnect(): Promise<void> {
    for (const server of servers) await this.on(server, 'nft flush ruleset')
    for (const [name, { folder }] of Object.entries(this.#members))
      await until(`${name} is ready`, () => isReady({ address: `/unix${folder}.sock` }), 180_000)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#opened.disposeAsync()
  }
}
