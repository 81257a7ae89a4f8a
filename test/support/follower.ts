/** A follower of a published pinset: the program, and a Kubo of its own. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readStatusFile } from '../../cli/follow/follow-file.ts'
import type { FollowStatus } from '../../cluster/features/followers/volunteer/follower.ts'
import { bin, type Outcome } from './command.ts'
import { runInSharedProcess } from './command-process.ts'
import { DaemonProcess } from './daemon-process.ts'
import { type KuboOptions, TestKubo } from './kubo.ts'

export class TestFollower implements AsyncDisposable {
  readonly kubo: TestKubo
  readonly #folder: string
  #process: DaemonProcess | undefined

  private constructor(kubo: TestKubo, folder: string) {
    this.kubo = kubo
    this.#folder = folder
  }

  static async open(options: KuboOptions = {}): Promise<TestFollower> {
    return new TestFollower(await TestKubo.start(options), await mkdtemp(join(tmpdir(), 'flotilla-follower-')))
  }

  get #variables(): Readonly<Record<string, string>> {
    return { FLOTILLA_FOLLOW_PATH: this.#folder }
  }

  /** Runs the program until {@link stop}. */
  follow(...words: string[]): DaemonProcess {
    const env = { ...process.env, ...this.#variables }
    const kubo = words.includes('--kubo') ? [] : ['--kubo', this.kubo.address]
    this.#process = new DaemonProcess([process.execPath, bin, 'follow', ...words, ...kubo], { env })
    return this.#process
  }

  /** Runs `flotilla follow …` to its end. */
  command(...words: string[]): Promise<Outcome> {
    return runInSharedProcess({ words: ['follow', ...words], env: this.#variables })
  }

  /** What `follow ls` shows, without a process for each look. @param name default: the first list */
  async status(name?: string): Promise<FollowStatus | undefined> {
    const { lists = [] } = (await readStatusFile(this.#folder)) ?? {}
    return name === undefined ? lists[0] : lists.find(list => list.name === name)
  }

  /** CIDs of recursive pins in Kubo, with their names. */
  async pins(): Promise<ReadonlyMap<string, string>> {
    const { text } = await this.kubo.call('pin/ls?type=recursive&names=true')
    const { Keys } = JSON.parse(text) as { readonly Keys: Readonly<Record<string, { readonly Name?: string }>> }
    return new Map(Object.entries(Keys).map(([cid, { Name = '' }]) => [cid, Name]))
  }

  async stop(): Promise<void> {
    await this.#process?.stop()
  }

  async kill(): Promise<void> {
    await this.#process?.kill()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
    await this.kubo[Symbol.asyncDispose]()
    await rm(this.#folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }
}
