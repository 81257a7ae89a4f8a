/** Hosts with limited links to one switch. They are network namespaces with no route out. */
import { execFile, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type Command, DaemonProcess } from '../test/support/daemon-process.ts'
import { whyNoMachines } from '../test/support/machines.ts'
import { until } from '../test/support/until.ts'

/**
 * Runs this program again in namespaces of its own, and returns only there. However it ends, the kernel then removes its processes,
 * links and mounts, and the outer process removes its `tmpdir()`.
 */
export async function isolate(): Promise<void> {
  if (process.pid === 1 && process.env.FLOTILLA_LINKS_ISOLATED) {
    shell('mount -t tmpfs tmpfs /run/netns; ip link add switch up type bridge')
    return
  }
  const obstacle = whyNoMachines()
  if (obstacle) throw new Error(obstacle)
  // Not /tmp, which is often in memory.
  const folder = mkdtempSync(join(process.env.TMPDIR ?? '/var/tmp', 'bench-links-'))
  const env = { ...process.env, TMPDIR: folder, FLOTILLA_LINKS_ISOLATED: '1' }
  const flags = ['--net', '--mount-proc', '--pid', '--kill-child']
  const child = spawn('unshare', [...flags, ...process.argv], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  child.stdout.pipe(process.stdout)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill('SIGKILL'))
  const [code] = await once(child, 'close')
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 })
  process.exit(code ?? 130)
}

export class Host {
  readonly number: number
  /** On the limited link. */
  readonly address: string
  /** On a second link, which only the benchmark reaches, so that its own calls are neither delayed nor counted. */
  readonly controlAddress: string

  private constructor(number: number) {
    this.number = number
    this.address = `10.77.0.${number}`
    this.controlAddress = `10.78.${number}.2`
  }

  static async open(number: number, { mbit, roundTripMs }: { mbit: number; roundTripMs: number }): Promise<Host> {
    const host = new Host(number)
    shell(`ip netns add host${number}
      ip link add port${number} up master switch type veth peer name eth0 netns host${number}
      ip link add control${number} up type veth peer name eth1 netns host${number}
      ip addr add 10.78.${number}.1/24 dev control${number}
      ip -n host${number} addr add ${host.address}/24 dev eth0
      ip -n host${number} addr add ${host.controlAddress}/24 dev eth1
      for card in lo eth0 eth1; do ip -n host${number} link set $card up; done`)
    if (mbit > 0) host.limit(mbit)
    // A round trip passes two links twice.
    if (roundTripMs > 0) await delayLink(number, roundTripMs / 4)
    return host
  }

  /** Sets the rate of each direction. */
  limit(mbit: number): void {
    const bucket = `root tbf rate ${mbit}mbit burst 128k latency 20ms`
    shell(`tc qdisc replace dev port${this.number} ${bucket}; tc -n host${this.number} qdisc replace dev eth0 ${bucket}`)
  }

  /** Bytes on the limited link so far, with headers and acknowledgements. */
  traffic(): { readonly sent: number; readonly received: number } {
    const [, counters = ''] = readFileSync('/proc/net/dev', 'utf8').split(`port${this.number}:`)
    const fields = counters.trim().split(/\s+/)
    return { sent: Number(fields[0]), received: Number(fields[8]) }
  }

  /** @returns the output */
  async run(command: Command, options: { env?: NodeJS.ProcessEnv; timeout?: number } = {}): Promise<string> {
    const words = ['netns', 'exec', `host${this.number}`, ...command]
    return (await promisify(execFile)('ip', words, { ...options, killSignal: 'SIGKILL' })).stdout.trim()
  }

  start(command: Command, env: NodeJS.ProcessEnv): DaemonProcess {
    return new DaemonProcess(['ip', 'netns', 'exec', `host${this.number}`, ...command], { env })
  }
}

/** @param words are `$1` and so on */
export function shell(script: string, ...words: readonly string[]): void {
  execFileSync('sh', ['-ec', script, 'sh', ...words], { stdio: ['ignore', 'ignore', 'pipe'] })
}

/** Puts two devices between a port and the switch, with a delay in each direction: by netem, or else by VDE's wirefilter. */
async function delayLink(number: number, delayMs: number): Promise<void> {
  const [near, far] = [`near${number}`, `far${number}`]
  shell(`ip link add ${near} type veth peer name ${far}`)
  try {
    for (const device of [near, far]) shell(`tc qdisc add dev ${device} root netem delay ${delayMs}ms limit 100000`)
  } catch {
    if (['vde_switch', 'wirefilter'].some(program => spawnSync(program, ['--help']).error))
      throw new Error('a delay needs netem in the kernel, or the packages vde-switch and vde-wirefilter')
    if (number === 1)
      console.log('This kernel lacks netem. wirefilter delays the packets, which costs processor time and may limit the rate.')
    const hub = join(tmpdir(), `hub${number}`)
    shell(`ip link del ${near}; ip tuntap add ${near} mode tap; ip tuntap add ${far} mode tap`)
    // Both programs end when their input does.
    spawn('vde_switch', ['--hub', '--tap', near, '--sock', hub], { stdio: ['pipe', 'ignore', 'ignore'] }).unref()
    await until('the hub listens', () => existsSync(join(hub, 'ctl')))
    spawn('wirefilter', ['-v', `${hub}:tap://${far}`, '-d', String(delayMs)], { stdio: ['pipe', 'ignore', 'ignore'] }).unref()
  }
  shell(`ip link add delay${number} up type bridge
    ip link set port${number} master delay${number}
    ip link set ${near} up master delay${number}
    ip link set ${far} up master switch`)
}
