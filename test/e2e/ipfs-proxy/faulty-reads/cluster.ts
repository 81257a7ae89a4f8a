/** Four members on real Kubos, of which the first holds nothing, and a lone Kubo that has all content. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseCid } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'
import type { Random } from '../../../sim/random.ts'
import { blockFile, damageBlock, damages } from '../../../support/block-files.ts'
import { testCid } from '../../../support/cids.ts'
import { TestKubo, useDefaultSettings } from '../../../support/kubo.ts'
import { KuboWorld } from '../../../support/kubo-world.ts'
import { place } from '../../../support/placed.ts'
import { freeBase } from '../../../support/ports.ts'
import { settled } from '../../../support/settled.ts'
import { until } from '../../../support/until.ts'
import { KuboLink, mark, type Trap } from './kubo-link.ts'
import { largeBytes, post } from './reads.ts'

export const faults = ['killed Kubo', 'frozen Kubo', 'killed peer', 'frozen peer', 'bad block'] as const
export type Fault = (typeof faults)[number]

export interface HeldPin {
  readonly cid: Cid
  readonly holders: readonly number[]
  readonly blocks: readonly Cid[]
}

/** Its Kubo has the default settings, so it sends a corrupt block without noticing. */
const unhashing = 3
const placements = [[1, 2], [1], [2, unhashing]]
/** With more than 100 unfinished pins, a member's reports prove no copy. */
const busyCids = Array.from({ length: 130 }, (_, number) => testCid(`nobody has ${number}`))

export class ReadCluster implements AsyncDisposable {
  readonly pins: HeldPin[] = []
  readonly #world: KuboWorld
  readonly #links: readonly KuboLink[]
  readonly #owned: AsyncDisposableStack
  #reference: TestKubo | undefined
  #isBusy = false
  #repairs: (() => unknown)[] = []

  private constructor(world: KuboWorld, links: readonly KuboLink[], owned: AsyncDisposableStack) {
    this.#world = world
    this.#links = links
    this.#owned = owned
  }

  static async open(): Promise<ReadCluster> {
    await using owned = new AsyncDisposableStack()
    const port = await freeBase(1)
    const links = Array.from({ length: 4 }, () => owned.use(new KuboLink()))
    for (const [number, link] of links.entries()) await link.listen(port + number)
    const world = await KuboWorld.open({
      peers: links.length,
      ownVariables: number => ({ CLUSTER_IPFSHTTP_NODEMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port + number}` }),
      configure: (config, number) => {
        Object.assign(links[number] ?? {}, { target: Number(String(config.Addresses?.API).split('/').at(-1)) })
        if (number === 0) Object.assign(config.Datastore ?? {}, { StorageMax: '40MB' })
        if (number === unhashing) useDefaultSettings(config)
      }
    })
    owned.use(world)
    const cluster = new ReadCluster(world, links, owned.move())
    await cluster.#fill().catch(async error => {
      await cluster[Symbol.asyncDispose]()
      throw error
    })
    return cluster
  }

  get proxyUrl(): string {
    return `${this.#world.peer(0).proxy}/api/v0`
  }

  get referenceUrl(): string {
    return `${this.#reference?.url}/api/v0`
  }

  async setBusy(isBusy: boolean): Promise<void> {
    if (isBusy === this.#isBusy) return
    this.#isBusy = isBusy
    const { client } = this.#world.peer(0)
    await Promise.all(busyCids.map(cid => (isBusy ? client.pin(cid, { replicationMin: 3, replicationMax: 3 }) : client.unpin(cid))))
  }

  /** Returns when each holder that hashes gets reads of the pin, and the first member has none of its blocks. */
  async untilReady({ cid, holders }: HeldPin): Promise<void> {
    await settled(this.#world.daemons, { ignoresKubos: true })
    const unasked = new Set(holders.filter(number => number !== unhashing))
    for (const [number, link] of this.#links.entries()) link.trapFor = () => void unasked.delete(number)
    const probe = () => post(`${this.proxyUrl}/block/get?arg=${cid}&${mark}`, AbortSignal.timeout(60_000)).then(() => unasked.size === 0)
    await until('all holders answer reads', probe, 120_000)
    await this.#world.kubo(0).call('repo/gc')
  }

  /** The fault strikes the first holder that gets a marked read. @returns a function that says which that was */
  arm(fault: Fault, { pin, atByte, random }: { readonly pin: HeldPin; readonly atByte: number; readonly random: Random }) {
    let victim: number | undefined
    let isTaken = false
    for (const [number, link] of this.#links.entries()) {
      const trapFor = (): Trap | undefined => {
        if (isTaken || !pin.holders.includes(number)) return undefined
        isTaken = true
        const strike = async () => {
          // What has passed the link gets a moment to reach the client. If it does not, the fault only strikes earlier.
          if (fault !== 'bad block') await sleep(50)
          if (link.trapFor !== trapFor) return 'go on'
          victim = number
          return this.#strike(fault, number, { pin, random })
        }
        return { atByte: fault === 'bad block' ? 0 : atByte, strike }
      }
      link.trapFor = trapFor
    }
    return () => victim
  }

  /** Tells a read that hangs inside the first member's Kubo from one that the proxy has not passed to it. */
  async stateOfOwnKubo(): Promise<string> {
    const kubo = this.#world.kubo(0)
    const [commands, wanted, connected] = await Promise.all([kubo.running(), kubo.call('bitswap/wantlist'), kubo.call('swarm/peers')])
    const others = this.#world.kubos.flatMap(({ id }, number) => (connected.text.includes(id) ? number : []))
    return `its Kubo runs [${commands}], is connected to the Kubos [${others}], and wants ${wanted.text.trim()}`
  }

  /** Also disarms a fault that has not struck. */
  async repair(): Promise<void> {
    for (const link of this.#links) link.trapFor = () => undefined
    for (const repair of this.#repairs.splice(0)) await repair()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#owned.disposeAsync()
  }

  async #strike(fault: Fault, number: number, { pin, random }: { pin: HeldPin; random: Random }): Promise<'go on' | 'cut'> {
    const [world, kubo, peer] = [this.#world, this.#world.kubo(number), this.#world.peer(number).process]
    const thawed = Promise.withResolvers<'go on'>()
    switch (fault) {
      case 'killed Kubo': {
        const killed = kubo.kill()
        this.#repairs.push(() => killed.then(() => kubo.run()))
        return killed.then(() => 'cut')
      }
      case 'killed peer': {
        const killed = peer.kill()
        this.#repairs.push(() => killed.then(() => world.start(number)))
        return killed.then(() => 'cut')
      }
      case 'frozen Kubo':
        kubo.freeze()
        this.#repairs.push(
          () => kubo.thaw(),
          () => thawed.resolve('go on')
        )
        return thawed.promise
      case 'frozen peer':
        peer.signal('SIGSTOP')
        this.#repairs.push(
          () => peer.signal('SIGCONT'),
          () => thawed.resolve('go on')
        )
        return thawed.promise
      case 'bad block': {
        const block = random.any(pin.blocks) ?? assert.fail()
        const bytes = await readFile(blockFile(kubo, block))
        await damageBlock(kubo, block, random.any(damages) ?? assert.fail(), 0.5)
        this.#repairs.push(() => writeFile(blockFile(kubo, block), bytes))
        return 'go on'
      }
    }
  }

  async #fill(): Promise<void> {
    const world = this.#world
    await world.peer(0).client.setDuty(await world.idOf(0), 'cordoned')
    // A crowded member also relays reads to holders that seem distant, as they can on a busy machine.
    const filler = new FormData()
    filler.append('file', new Blob([bytesOf('filler', 25_000_000)]))
    await world.kubo(0).call('add?pin=true', filler)
    for (const holders of placements) {
      const cid = await addFolder(world.source, holders.join())
      const { text } = await world.source.call(`refs?arg=${cid}/large&recursive=true`)
      const leaves = Array.from(text.matchAll(/"Ref":"(\w+)"/g), ([, ref = '']) => parseCid(ref))
      this.pins.push({ cid, holders, blocks: [cid, ...leaves] })
    }
    await place(world, new Map(this.pins.map(({ cid, holders }) => [cid, holders])))
    await world.source.stop()
    this.#reference = this.#owned.use(await TestKubo.start({ like: world.source, flags: ['--offline'] }))
  }
}

/** A large file, and a sharded folder of small ones, of which some have names that need a PAX record. */
async function addFolder(kubo: TestKubo, name: string): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([bytesOf(name, largeBytes)]), 'large')
  form.append('file', new Blob([], { type: 'application/x-directory' }), 'tree')
  for (let number = 0; number < 60; number++) {
    const file = number % 10 === 0 ? `${number} ${'é'.repeat(number * 2)}` : String(number)
    form.append('file', new Blob([bytesOf(`${name} ${number}`, number * 128)]), encodeURIComponent(`tree/${file}`))
  }
  const { text } = await kubo.call('add?wrap-with-directory=true&progress=false&max-directory-links=20&max-hamt-fanout=16', form)
  return parseCid(JSON.parse(text.trim().split('\n').at(-1) ?? '').Hash)
}

function bytesOf(seed: string, outputLength: number): Buffer<ArrayBuffer> {
  return Buffer.from(createHash('shake128', { outputLength }).update(seed).digest())
}
