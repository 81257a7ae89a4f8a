/** A real Kubo beside a peer, in the same network of its own, and what can be done to it. */

import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Cid } from '../../src/types.ts'
import { emptyRepository, kuboProgram, prepareTestKubo } from '../support/kubo.ts'
import { sendSignal } from '../support/send-signal.ts'
import { until } from '../support/until.ts'
import { addressOf, namespaceOf } from './bridge.ts'

const ports = { rpc: 5001, gateway: 8080, swarm: 4001 }
const readyMs = 60_000
const answerMs = 2_000

/** What a Kubo has at one moment, seen from outside. */
export interface KuboSnapshot {
  /** Equal in two snapshots if no fault was injected in between. `null` while one is being injected. */
  readonly epoch: number | null
  /** Its process has ended, or stands still. */
  readonly isSilent: boolean
  /** `null` if it did not answer. */
  readonly pins: ReadonlySet<string> | null
}

export class ChaosKubo {
  readonly number: number
  /** Of its RPC, for the clients of the harness. */
  readonly url: string
  /** Pins that were taken away by hand since the repository was new. */
  readonly unpinnedManually = new Set<Cid>()
  readonly #folder: string
  readonly #binary: string
  readonly #niceness: number
  #child: ChildProcess | undefined
  #isFrozen = false
  #epoch = 0
  #changes = 0

  private constructor(number: number, folder: string, binary: string, niceness: number) {
    this.number = number
    this.url = `http://${addressOf(number)}:${ports.rpc}`
    this.#folder = folder
    this.#binary = binary
    this.#niceness = niceness
  }

  /** @param options.niceness is added to that of the harness, as by `nice -n` */
  static async prepare(number: number, dir: string, { niceness }: { readonly niceness: number }): Promise<ChaosKubo> {
    const binary = await kuboProgram()
    const kubo = new ChaosKubo(number, join(dir, `kubo-${number}`), binary, niceness)
    await kubo.#initialize()
    return kubo
  }

  async start(): Promise<void> {
    if (this.#child !== undefined) return
    await this.#change(async () => {
      const log = openSync(`${this.#folder}.log`, 'a')
      const command = ['nice', '-n', `${this.#niceness}`, this.#binary, 'daemon']
      this.#child = spawn('nsenter', [`--net=/run/netns/${namespaceOf(this.number)}`, ...command], {
        env: { ...process.env, IPFS_PATH: this.#folder },
        stdio: ['ignore', log, log]
      })
      closeSync(log)
      await until(`Kubo ${this.number} answers`, () => this.id().catch(() => undefined), readyMs)
    })
  }

  async id(): Promise<string> {
    const answer = await this.#ask('id')
    return ((await answer.json()) as { ID: string }).ID
  }

  /** kill -9. Returns when the process is gone. */
  async kill(): Promise<void> {
    const child = this.#child
    if (child === undefined) return
    await this.#change(async () => {
      this.#child = undefined
      this.#isFrozen = false
      if (child.exitCode !== null || child.signalCode !== null) return
      const ended = new Promise(resolve => child.once('exit', resolve))
      child.kill('SIGKILL')
      await ended
    })
  }

  async freeze(): Promise<void> {
    await this.#change(async () => {
      this.#isFrozen = this.#child !== undefined && sendSignal(this.#child, 'SIGSTOP')
    })
  }

  async thaw(): Promise<void> {
    await this.#change(async () => {
      this.#child?.kill('SIGCONT')
      this.#isFrozen = false
    })
  }

  /** One that does not run forgets all it had; it is another node afterwards, or the same one. */
  async empty({ isAnother }: { readonly isAnother: boolean }): Promise<void> {
    await this.#change(async () => {
      this.unpinnedManually.clear()
      if (!isAnother) return emptyRepository(this.#binary, this.#folder)
      await rm(this.#folder, { recursive: true })
      await this.#initialize()
    })
  }

  /** Removes pins by hand, as a user with access to this Kubo may do. @returns how many of them it had */
  async rob(cids: readonly Cid[]): Promise<number> {
    let count = 0
    await this.#change(async () => {
      for (const cid of cids) {
        const answer = await this.#ask(`pin/rm?arg=${cid}`)
        await answer.text()
        if (answer.status !== 200) continue
        this.unpinnedManually.add(cid)
        count++
      }
    })
    return count
  }

  /** @param cid looks for this pin only */
  async snapshot(cid?: Cid): Promise<KuboSnapshot> {
    // A snapshot says nothing if a fault was injected meanwhile.
    const epoch = this.#changes === 0 ? this.#epoch : null
    const isSilent = this.#child === undefined || this.#isFrozen
    const pins = isSilent ? null : await this.#pins(cid).catch(() => null)
    return { epoch: epoch === this.#epoch ? epoch : null, isSilent, pins }
  }

  async #pins(cid: Cid | undefined): Promise<ReadonlySet<string> | null> {
    const answer = await this.#ask(`pin/ls?type=recursive${cid === undefined ? '' : `&arg=${cid}`}`)
    const text = await answer.text()
    if (answer.status === 200) return new Set(Object.keys((JSON.parse(text) as { Keys: object }).Keys))
    return text.includes('is not pinned') ? new Set() : null
  }

  #ask(path: string): Promise<Response> {
    return fetch(`${this.url}/api/v0/${path}`, { method: 'POST', signal: AbortSignal.timeout(answerMs) })
  }

  async #change(work: () => Promise<void>): Promise<void> {
    this.#epoch++
    this.#changes++
    try {
      await work()
    } finally {
      this.#changes--
    }
  }

  async #initialize(): Promise<void> {
    await prepareTestKubo(this.#binary, this.#folder, ports)
    const file = join(this.#folder, 'config')
    const config = JSON.parse(await readFile(file, 'utf8'))
    config.Addresses.API = `/ip4/0.0.0.0/tcp/${ports.rpc}`
    config.Addresses.Swarm = [`/ip4/${addressOf(this.number)}/tcp/${ports.swarm}`]
    await writeFile(file, JSON.stringify(config))
  }
}
