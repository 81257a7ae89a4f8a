/** A site that is deployed again and again, and read under its domain all the time. */
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Random } from '../sim/random.ts'
import { type Cluster, copies } from './cluster.ts'
import { bytesOf } from './ledger.ts'
import { type Run, routed } from './run.ts'

const [label, domain] = ['books', 'books.example']

/** One file is the same in all editions, so they share blocks. Negative numbers are not those of customers. */
function filesOf(edition: number): Readonly<Record<string, Buffer>> {
  return {
    'index.html': Buffer.from(`<h1>edition ${edition}</h1>`),
    'app.bin': bytesOf({ number: -1 - edition, size: 400_000 }),
    'logo.bin': bytesOf({ number: -1, size: 300_000 })
  }
}

export class Site {
  readonly #run: Run
  readonly #cluster: Cluster
  /** The site has one of the editions from the last acknowledged one to the last attempted one. */
  #acknowledged = 0
  #attempted = 0

  constructor(run: Run, cluster: Cluster) {
    this.#run = run
    this.#cluster = cluster
  }

  async start(): Promise<void> {
    await this.#run.insist('the first deploy', signal => this.#deploy({ signal }))
    this.#run.every(20_000, killer =>
      this.#run.write(
        async () => void (await this.#run.attempt('deploy', (signal, place) => this.#deploy({ killer, signal }, place), routed))
      )
    )
    this.#run.every(700, () => this.#run.attempt('reading the site', (signal, place) => this.#read(signal, place), routed))
  }

  /** Reads the site under its domain, and every kept version from the disks of the Kubos. */
  async verify(where: string): Promise<void> {
    await this.#run.insist(`${where}: reading the site`, signal => this.#read(signal))
    const { versions = [] } = (await this.#cluster.client.name(label)) ?? {}
    if (!versions.some(({ message }) => Number(message) >= this.#acknowledged)) this.#run.fail(`${where}: the last deploy is gone`)
    for (const { cid, message } of versions)
      for (const [file, bytes] of Object.entries(filesOf(Number(message)))) {
        const found = await Promise.all(this.#cluster.machines.map(({ kubo }) => kubo.has(`${cid}/${file}`, bytes)))
        if (found.filter(Boolean).length < copies) this.#run.fail(`${where}: ${file} of edition ${message} lacks copies`)
      }
    this.#run.say(`${where}: read ${versions.length} versions of the site`)
  }

  async #deploy(options: { readonly killer?: Random; readonly signal: AbortSignal }, place?: number): Promise<void> {
    const edition = ++this.#attempted
    const folder = join(this.#run.folder, 'data/site')
    await mkdir(folder, { recursive: true })
    for (const [file, bytes] of Object.entries(filesOf(edition))) await writeFile(join(folder, file), bytes)
    const words = ['deploy', folder, '--name', label, '--domain', domain, '--message', String(edition)]
    const variables = { FLOTILLA_HOST: this.#cluster.proxies.url('rest', place) }
    if ((await this.#cluster.command(words, { ...options, variables })) === undefined) return
    this.#acknowledged = edition
    this.#run.count('deploys')
  }

  async #read(signal: AbortSignal, place?: number): Promise<void> {
    const oldest = this.#acknowledged
    const page = String(await this.#cluster.proxies.read('/', { domain, place, signal }))
    const edition = Number(/^<h1>edition (\d+)<\/h1>$/.exec(page)?.[1])
    if (!(edition <= this.#attempted)) this.#run.fail(`the site shows what was never deployed: ${page.slice(0, 100)}`)
    // Only a peer that catches up after a fault may be behind.
    if (edition < oldest) throw new Error(`it shows edition ${edition} after the deploy of ${oldest}`)
    this.#run.count('visits')
  }
}
