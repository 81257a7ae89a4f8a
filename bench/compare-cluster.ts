/** A running system of `compare.ts`. It times calls, and asks its Kubos directly whether they had their effect. */
import assert from 'node:assert/strict'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Agent } from 'undici'
import { type Cid, FlotillaClient } from '../src/index.ts'
import { ipfsClusterFolder } from '../test/support/optional-programs.ts'
import type { InstalledPackage } from '../test/support/package.ts'
import { until } from '../test/support/until.ts'
import { Inputs, scaled, type Upload } from './compare-inputs.ts'
import { proxy, rpc, send, type Target } from './compare-interfaces.ts'
import { Member } from './links-member.ts'
import { type Host, shell } from './links-network.ts'
import { cpuMs, memoryMiB, settled } from './processes.ts'

export const memberCount = Number(process.env.MEMBERS ?? 3)
const copiesOfEachPin = Number(process.env.COPIES ?? 2)
const warmUpUploads = scaled(Number(process.env.WARM_UP ?? 300))
/** A case fails if it has waited this long for the copies of one pin. */
const copiesMaxMs = 300_000
/** ipfs-cluster is asked this often to recover a pin whose copies are awaited. */
const recoverMs = 1_000

export interface System {
  readonly name: string
  readonly hosts: readonly Host[]
  /** Only flotilla has a package. */
  readonly installed?: InstalledPackage
}

export interface Figure {
  /** The milliseconds for one call, or MiB. Less is better. */
  readonly cost: number
  /** The processor time of all peers for one call, until they are idle again. */
  readonly peersMs?: number
}

export class Cluster implements AsyncDisposable {
  readonly name: string
  readonly copies: number
  readonly targets: readonly Target[]
  /** The large pinset, once a case has made it. */
  pinset: readonly Cid[] = []
  readonly #dispatcher = new Agent()
  #isWarm = false
  #busyAtMs = 0

  constructor({ name, hosts, installed }: System) {
    this.name = name
    this.copies = Math.min(copiesOfEachPin, hosts.length)
    const settings = { system: installed?.folder ?? name, replication: this.copies }
    this.targets = hosts.map(host => ({
      system: name,
      member: new Member(host, { ...settings, isInMemory: false, hasDefaultKubo: true, hashesOnRead: true }),
      program: installed?.program ?? join(ipfsClusterFolder, 'ipfs-cluster-ctl'),
      client: new FlotillaClient({ address: `http://${host.controlAddress}:9094` }),
      dispatcher: this.#dispatcher
    }))
  }

  get members(): readonly Member[] {
    return this.targets.map(({ member }) => member)
  }

  async start(): Promise<void> {
    const { members } = this
    await Promise.all(members.map(member => member.init()))
    for (const [at, member] of members.entries()) await member.start(members.slice(0, at))
    const knowsAll = async (member: Member) => (await member.askPeer<unknown[]>('/monitor/metrics/freespace')).length === members.length
    if (this.name !== 'kubo') for (const member of members) await until('all members know each other', () => knowsAll(member), 120_000)
    this.#busyAtMs = performance.now()
  }

  async assertAnswers(): Promise<void> {
    const answers = Promise.all(this.targets.map(target => rpc(target, 'repo/stat?size-only=true')))
    assert.ok(await Promise.race([answers, sleep(10_000, false, { ref: false })]), 'the cluster has stopped answering')
  }

  /** Lets V8 compile the peers' code, and the Kubos create the folders of their blocks. Only the first call does anything. */
  async warmUp(): Promise<void> {
    if (this.#isWarm) return
    this.#isWarm = true
    using inputs = new Inputs('warm-up')
    await this.store(inputs.small(warmUpUploads))
  }

  /** The members are called in turn, as by a balancer. */
  targetOf(turn: number): Target {
    return this.targets[turn % this.targets.length] as Target // within the list
  }

  /** Makes one call for each item. @returns the answers, in the order of the items */
  async inTurns<T, R>(clients: number, items: readonly T[], call: (target: Target, item: T) => Promise<R>): Promise<readonly R[]> {
    const answers: R[] = []
    const turns = items.entries()
    const client = async (): Promise<void> => {
      for (const [turn, item] of turns) answers[turn] = await call(this.targetOf(turn), item)
    }
    // All clients end before a failure is thrown, so that none of them runs into the next case.
    for (const end of await Promise.allSettled(Array.from({ length: clients }, client))) if (end.status === 'rejected') throw end.reason
    return answers
  }

  /** Times `work`, which makes `calls` calls, from a moment when the disk and the daemons are idle. */
  async time<R>(calls: number, work: () => Promise<R>): Promise<readonly [Figure, R]> {
    shell('sync -f "$1"', tmpdir())
    await this.#settle()
    const [beforeMs, startMs] = [cpuMs(this.#peers), performance.now()]
    const result = await work()
    const elapsedMs = performance.now() - startMs
    await this.#settle()
    this.#busyAtMs = performance.now()
    return [{ cost: elapsedMs / calls, peersMs: (cpuMs(this.#peers) - beforeMs) / calls }, result]
  }

  /** Times one call for each item but the first, whose call opens a connection or fills the cache of a command. */
  async timeCalls<T, R>(
    clients: number,
    items: readonly T[],
    call: (target: Target, item: T) => Promise<R>
  ): Promise<readonly [Figure, readonly R[]]> {
    const first = await this.inTurns(1, items.slice(0, 1), call)
    const [figure, others] = await this.time(items.length - 1, () => this.inTurns(clients, items.slice(1), call))
    return [figure, [...first, ...others]]
  }

  /** The resident memory of the largest peer, half a minute after the start or the last timed call. */
  async idleMemory(): Promise<Figure> {
    await sleep(Math.max(0, this.#busyAtMs + scaled(30_000) - performance.now()))
    return { cost: Math.max(...this.#peers.map(pid => memoryMiB(pid))) }
  }

  /** Uploads without timing it. @returns the roots, once all their copies exist */
  async store(uploads: readonly Upload[]): Promise<readonly Cid[]> {
    const cids = await this.inTurns(8, uploads, proxy.add)
    await this.untilCopies(cids)
    // A member of ipfs-cluster that holds no copy may not know the pins yet.
    await this.#settle()
    return cids
  }

  /** Deletes the unpinned blocks of each Kubo, such as those that an upload has left at the member that took it. */
  async dropUnpinned(): Promise<void> {
    await Promise.all(this.members.map(member => member.askKubo('repo/gc')))
  }

  async holdersOf(cid: Cid): Promise<readonly Target[]> {
    const holds = await Promise.all(this.targets.map(target => succeeds(askKubo(target, `pin/ls?type=recursive&arg=${cid}`))))
    return this.targets.filter((_, at) => holds[at])
  }

  /** Waits until at least `copies` Kubos have pinned each CID or, for 0, until none has. */
  async untilCopies(cids: readonly Cid[], copies: number = this.copies): Promise<void> {
    const isDone = (count: number): boolean => (copies === 0 ? count === 0 : count >= copies)
    const startMs = performance.now()
    // Listing all pins would slow the Kubos down, so it is done only when the last pending CID is done.
    for (let pending = cids; pending.length > 0;) {
      const [last, endMs] = [pending.at(-1) as Cid, performance.now() + copiesMaxMs] // the list is not empty
      let recoveredMs = performance.now()
      while (!isDone((await this.holdersOf(last)).length)) {
        assert.ok(performance.now() < endMs, `${last} does not get ${copies} copies`)
        await sleep(10 + (performance.now() - startMs) / 100)
        if (copies === 0 || performance.now() - recoveredMs < recoverMs) continue
        await this.#recover([last])
        recoveredMs = performance.now()
      }
      if (pending.length === 1) return
      const lists = await Promise.all(this.members.map(async member => JSON.parse(await member.askKubo('pin/ls?type=recursive')).Keys))
      pending = pending.filter(cid => !isDone(lists.filter(keys => keys?.[cid]).length))
      if (copies > 0) await this.#recover(pending)
    }
  }

  /** ipfs-cluster overlooks a few in a thousand concurrent pins until its next check of all pins. Those minutes are not counted against it. */
  async #recover(cids: readonly Cid[]): Promise<void> {
    if (this.name === 'ipfs-cluster') await this.inTurns(4, cids, (target, cid) => send(target, 'POST', `9094/pins/${cid}/recover`))
  }

  /** Waits for all copies of the uploads, and checks the bytes of each file in one holder. */
  async assertStored(cids: readonly Cid[], uploads: readonly Upload[]): Promise<void> {
    assert.equal(cids.length, uploads.length)
    await this.untilCopies(cids)
    for (const [at, cid] of cids.entries()) {
      const [holder] = await this.holdersOf(cid)
      assert.ok(holder)
      await this.inTurns(4, uploads[at]?.files ?? [], async (_, { name, bytes }) => {
        const path = name.replace(/^[^/]+/, cid)
        assert.ok(bytes.equals(await askKubo(holder, `cat?offline=true&arg=${path}`)), `${path} has other bytes`)
      })
    }
  }

  async assertCollected(cid: Cid): Promise<void> {
    for (const target of this.targets)
      assert.ok(!(await succeeds(askKubo(target, `block/stat?offline=true&arg=${cid}`))), `a Kubo still has ${cid}`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#dispatcher.destroy()
    await Promise.all(this.targets.flatMap(({ client, member }) => [client[Symbol.asyncDispose](), member[Symbol.asyncDispose]()]))
  }

  async #settle(): Promise<void> {
    const pids = this.members.flatMap(({ daemons }) => daemons.map(({ pid }) => pid))
    await settled(pids, 60_000, { intervalMs: 150 })
  }

  get #peers(): readonly number[] {
    return this.members.flatMap(({ peer }) => peer?.pid ?? [])
  }
}

function askKubo(target: Target, path: string): Promise<Buffer> {
  return send(target, 'POST', `5001/api/v0/${path}`)
}

/** Only a refusal by Kubo means no. A failure of the connection has a code, and is thrown. */
function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    error => (error.code === undefined ? false : Promise.reject(error))
  )
}
