/**
 * A network of its own for each peer: a namespace, a veth pair, and one bridge in between, where the clients are.
 *
 * A cut sends one peer's packets for another to an unused MAC address: they are dropped silently, as on a broken line. Each
 * direction is cut apart. It needs no packet filter, which a kernel may lack.
 */
import { execFile } from 'node:child_process'
import { mkdir } from 'node:fs/promises'
import { promisify } from 'node:util'

const run = promisify(execFile)
const bridgeName = 'chaos'
const clients = '10.77.0.254'
const nobody = '02:00:00:00:77:00'

export class Bridge {
  readonly #count: number
  readonly #cuts = new Set<string>()

  private constructor(count: number) {
    this.#count = count
  }

  /** In the network of this process, which must be its own. */
  static async open(count: number): Promise<Bridge> {
    const bridge = new Bridge(count)
    // Names of namespaces are files: here, they are seen by this process alone.
    await mkdir('/run/netns', { recursive: true })
    await run('mount', ['-t', 'tmpfs', 'names', '/run/netns'])
    await batch([
      'link set lo up',
      `link add ${bridgeName} type bridge`,
      `addr add ${clients}/24 dev ${bridgeName}`,
      `link set ${bridgeName} up`
    ])
    for (let peer = 0; peer < count; peer++) {
      await run('ip', ['netns', 'add', namespaceOf(peer)])
      await batch([
        `link add cable${peer} type veth peer name eth0 netns ${namespaceOf(peer)} address ${cardOf(peer)}`,
        `link set cable${peer} master ${bridgeName} up`
      ])
      await batch(['link set lo up', `addr add ${addressOf(peer)}/24 dev eth0`, 'link set eth0 up'], peer)
    }
    await bridge.heal()
    return bridge
  }

  /** Numbers of networks that no peer has. */
  last(count: number): readonly number[] {
    return Array.from({ length: count }, (_, at) => this.#count - count + at)
  }

  /** One direction. */
  async cut(from: number, to: number): Promise<void> {
    await this.#set([[from, to]], true)
  }

  /** Cuts each direction for which `isCut` is true. */
  async cutWhere(isCut: (from: number, to: number) => boolean): Promise<void> {
    await this.#set(
      this.#pairs().filter(([from, to]) => isCut(from, to)),
      true
    )
  }

  async heal(isHealed: (from: number, to: number) => boolean = () => true): Promise<void> {
    await this.#set(
      this.#pairs().filter(([from, to]) => isHealed(from, to)),
      false
    )
  }

  /** Ends all connections of a peer to `port` of others, as by a firewall that forgets them. @returns how many there were */
  async endConnections(peer: number, port: number): Promise<number> {
    const { stdout } = await run('ip', ['netns', 'exec', namespaceOf(peer), 'ss', '-HtK', 'dport', '=', String(port)])
    return stdout.split('\n').filter(line => line.includes('ESTAB')).length
  }

  get isWhole(): boolean {
    return this.#cuts.size === 0
  }

  #pairs(): (readonly [number, number])[] {
    const all = Array.from({ length: this.#count }, (_, peer) => peer)
    return all.flatMap(from => all.filter(to => to !== from).map(to => [from, to] as const))
  }

  async #set(pairs: readonly (readonly [number, number])[], isCut: boolean): Promise<void> {
    const bySender = Map.groupBy(pairs, ([from]) => from)
    for (const [from, to] of pairs) this.#cuts[isCut ? 'add' : 'delete'](`${from} ${to}`)
    await Promise.all(
      [...bySender].map(([from, its]) =>
        batch(
          its.map(([, to]) => `neigh replace ${addressOf(to)} lladdr ${isCut ? nobody : cardOf(to)} dev eth0 nud permanent`),
          from
        )
      )
    )
  }
}

export function namespaceOf(peer: number): string {
  return `peer-${peer}`
}

export function addressOf(peer: number): string {
  return `10.77.0.${peer + 1}`
}

function cardOf(peer: number): string {
  return `02:00:00:00:07:${(peer + 1).toString(16).padStart(2, '0')}`
}

/** Runs several `ip` commands in one process, in the namespace of a peer or in that of the clients. */
async function batch(lines: readonly string[], peer?: number): Promise<void> {
  const child = run('ip', [...(peer === undefined ? [] : ['-n', namespaceOf(peer)]), '-batch', '-'])
  child.child.stdin?.end(`${lines.join('\n')}\n`)
  await child
}
