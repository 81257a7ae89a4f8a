/**
 * The rows of `compare.ts`. Each case prepares its own input, times its calls, and then checks their results, so any of them can run alone.
 * A call is timed until its answer, unless the name of the row says otherwise.
 */
import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import { type Cid, parseCid } from '../src/index.ts'
import type { Cluster, Figure } from './compare-cluster.ts'
import { type Inputs, scaled, type Upload } from './compare-inputs.ts'
import {
  type Call,
  type CallName,
  catAndCompare,
  formOf,
  type Interface,
  interfaces,
  linesOf,
  proxy,
  rest,
  rpc,
  runPinCommand,
  send,
  type Target
} from './compare-interfaces.ts'

export interface Case {
  readonly name: string
  /** The unit in which the figures are printed. */
  readonly unit: '/s' | 'ms' | 'MiB'
  readonly isFor: (cluster: Cluster) => boolean
  /** @throws Error if a call fails, or has a wrong result */
  readonly measure: (cluster: Cluster, inputs: Inputs) => Promise<Figure>
}

type Measure = Case['measure']
type Check = (answer: string, cluster: Cluster, cid: Cid) => boolean

/** The calls that one client, or several at once, make through an interface. */
interface Load {
  readonly clients: number
  readonly calls: number
  /** Reads are quick, so it takes more of them to get a steady figure. */
  readonly reads: number
}

const hasCid: Check = (answer, _, cid) => answer.includes(cid)
const isPinned: Check = answer => /\bpinned\b/i.test(answer)
const hasAnyMember: Check = (answer, { members }) => members.some(({ peerId }) => answer.includes(peerId))
const hasAllMembers: Check = (answer, { members }) => members.every(({ peerId }) => answer.includes(peerId))

const smallCalls: readonly Case[] = [
  { ...once('peer: memory when idle', cluster => cluster.idleMemory()), unit: 'MiB' },
  ...repeated('add', 'add of 8 KiB', [1, 32], (add, load) => addEach(add, load.clients, inputs => inputs.small(load.calls))),
  ...repeated('pin', 'pin add', [1, 32], pinEach),
  ...repeated('unpin', 'pin rm', [1, 32], unpinEach),
  ...repeated('lookUp', 'pin ls CID', [1, 32], read(hasCid)),
  ...repeated('status', 'status CID', [1, 32], read(isPinned)),
  ...repeated('recover', 'recover CID', [1], read(hasCid)),
  ...repeated('id', 'id', [1], read(hasAnyMember)),
  ...repeated('peers', 'peers ls', [1], read(hasAllMembers)),
  ...repeated('graph', 'health graph', [1], read(hasAllMembers)),
  rate('proxy: cat of 8 KiB, 1 client', catEach(1, 100)),
  rate('proxy: cat of 8 KiB, 32 clients', catEach(32, 600)),
  rate('proxy: pin/update, 1 client', updateEach),
  rate(
    'proxy: block/put of 8 KiB, 1 client',
    addEach(putBlock, 1, inputs => inputs.small(scaled(100)))
  ),
  rate(
    'proxy: repo/stat, 1 client',
    read(answer => JSON.parse(answer).RepoSize > 0)(target => rpc(target, 'repo/stat'), loadOf(proxy, 1))
  ),
  // ipfs-cluster makes one folder of several files.
  { ...rate('proxy: one add of 2,000 roots', addManyRoots), isFor: ({ name }) => name !== 'ipfs-cluster' },
  rate('REST: pins for every member, 64 clients', pinEverywhere)
]

/** The collections come first, because they take longer with each pin that other cases leave. */
const content: readonly Case[] = [
  ...offering('collect', (name, collect) => [once(`${name}: repo gc of 3,000 files`, collectGarbage(collect))]),
  ...offering('add', (name, add) => [
    once(
      `${name}: add of 64 KiB to 4 MiB`,
      addEach(add, 1, inputs => inputs.medium(scaled(20)))
    ),
    once(
      `${name}: add of 200 MiB, until all copies exist`,
      addFully(add, inputs => inputs.large())
    ),
    once(
      `${name}: add -r of 3,000 files, until all copies exist`,
      addFully(add, inputs => inputs.folder(scaled(3_000)))
    )
  ]),
  once('command: pin add of 200 MiB, until all copies exist', pinLarge),
  once('ipfs: cat of 200 MiB at a holder', catLarge(true)),
  { ...once('ipfs: cat of 200 MiB at another member', catLarge(false)), isFor: ({ copies, targets }) => copies < targets.length }
]

const manyPins: readonly Case[] = [
  once(
    'REST: 20,000 named pins, until all copies exist',
    async (cluster, inputs) => (await cluster.time(1, () => fill(cluster, inputs)))[0]
  ),
  { ...once('peer: memory with 20,000 pins', memoryWithPins), unit: 'MiB' },
  ...offering('list', (name, list) => [once(`${name}: pin ls of 20,000 pins`, listPins(list, hasAllPins))]),
  ...offering('statuses', (name, list) => [once(`${name}: status of 20,000 pins`, listPins(list, hasAllPins))]),
  once(
    'pinning service: first page of 20,000 pins',
    listPins(target => send(target, 'GET', '9097/pins?limit=100'), isFullPage)
  ),
  once(
    'pinning service: one of 20,000 pins by name',
    listPins((target, cid) => send(target, 'GET', `9097/pins?name=${nameOf(cid)}`), isOnly)
  ),
  once('command: pin rm of 1,000 CIDs, until no copy is left', unpinMany)
]

/** Each suite gets new clusters, so that the pins of one do not slow down another. */
export const suites: readonly (readonly Case[])[] = [smallCalls, content, manyPins]

/** One Kubo alone has only the calls of the proxy. */
function once(name: string, measure: Measure): Case {
  return {
    name,
    unit: 'ms',
    isFor: cluster => cluster.name !== 'kubo' || (/^(proxy|ipfs):/.test(name) && !name.includes('20,000')),
    measure
  }
}

function rate(name: string, measure: Measure): Case {
  return { ...once(name, measure), unit: '/s' }
}

/** The cases of each interface that offers the call. */
function offering<K extends CallName | 'add'>(
  key: K,
  casesOf: (name: string, call: NonNullable<Interface[K]>, way: Interface) => readonly Case[]
): readonly Case[] {
  return interfaces.flatMap(way => (way[key] ? casesOf(way.name, way[key], way) : []))
}

/** A case for each interface and number of clients. Commands run only one at a time. */
function repeated<K extends CallName | 'add'>(
  key: K,
  title: string,
  clientCounts: readonly number[],
  measureOf: (call: NonNullable<Interface[K]>, load: Load) => Measure
): readonly Case[] {
  return offering(key, (name, call, way) =>
    way.isCommand
      ? [once(`${name}: ${title}`, measureOf(call, loadOf(way, 1)))]
      : clientCounts.map(count => rate(`${name}: ${title}, ${count} client${count > 1 ? 's' : ''}`, measureOf(call, loadOf(way, count))))
  )
}

function loadOf({ isCommand }: Interface, clients: number): Load {
  if (isCommand) return { clients, calls: scaled(12), reads: scaled(12) }
  return clients === 1 ? { clients, calls: scaled(100), reads: scaled(500) } : { clients, calls: scaled(600), reads: scaled(2_000) }
}

function addEach(add: NonNullable<Interface['add']>, clients: number, uploadsOf: (inputs: Inputs) => readonly Upload[]): Measure {
  return async (cluster, inputs) => {
    const uploads = uploadsOf(inputs)
    const [figure, cids] = await cluster.timeCalls(clients, uploads, add)
    await cluster.assertStored(cids, uploads)
    return figure
  }
}

function addFully(add: NonNullable<Interface['add']>, uploadOf: (inputs: Inputs) => Upload): Measure {
  return async (cluster, inputs) => {
    const upload = uploadOf(inputs)
    const [figure, cid] = await cluster.time(1, async () => {
      const root = await add(cluster.targetOf(0), upload)
      await cluster.untilCopies([root])
      return root
    })
    await cluster.assertStored([cid], [upload])
    return figure
  }
}

async function addManyRoots(cluster: Cluster, inputs: Inputs): Promise<Figure> {
  const uploads = inputs.small(scaled(2_000))
  const form = formOf(uploads.flatMap(({ files }) => files))
  const [figure, answer] = await cluster.time(uploads.length, () => rpc(cluster.targetOf(0), 'add', form))
  await cluster.assertStored(
    linesOf(answer).map(line => parseCid(JSON.parse(line).Hash)),
    uploads
  )
  return figure
}

async function putBlock(target: Target, { files }: Upload): Promise<Cid> {
  return parseCid(JSON.parse(String(await rpc(target, 'block/put?pin=true', formOf(files)))).Key)
}

function pinEach(pin: Call, { clients, calls }: Load): Measure {
  return async (cluster, inputs) => {
    const cids = inputs.cids(calls)
    const [figure] = await cluster.timeCalls(clients, cids, pin)
    await cluster.untilCopies(cids)
    return figure
  }
}

async function pinEverywhere(cluster: Cluster, inputs: Inputs): Promise<Figure> {
  const cids = inputs.cids(scaled(3_000))
  const pin: Call = (_, cid) => send(cluster.targetOf(0), 'POST', `9094/pins/${cid}?replication-min=-1&replication-max=-1`)
  const [figure] = await cluster.timeCalls(64, cids, pin)
  await cluster.untilCopies(cids, cluster.targets.length)
  return figure
}

/** One Kubo has the file, and every member is to hold it, so that the choice of holders does not decide how much is copied. */
async function pinLarge(cluster: Cluster, inputs: Inputs): Promise<Figure> {
  const [upload, target, copies] = [inputs.large(), cluster.targetOf(0), cluster.targets.length]
  const cid = parseCid(await target.member.ipfs('add', '-Q', '--pin=false', upload.path))
  const [figure] = await cluster.time(1, async () => {
    await runPinCommand(target, 'add', `--replication-min=${copies}`, `--replication-max=${copies}`, cid)
    await cluster.untilCopies([cid], copies)
  })
  await cluster.assertStored([cid], [upload])
  return figure
}

async function updateEach(cluster: Cluster, inputs: Inputs): Promise<Figure> {
  const olds = await cluster.store(inputs.small(scaled(100)))
  const news = inputs.cids(olds.length)
  const paths = olds.map((old, at) => `pin/update?arg=${old}&arg=${news[at]}`)
  const [figure] = await cluster.timeCalls(1, paths, rpc)
  await cluster.untilCopies(news)
  await cluster.untilCopies(olds, 0)
  return figure
}

function unpinEach(unpin: Call, { clients, calls }: Load): Measure {
  return async (cluster, inputs) => {
    const cids = await cluster.store(inputs.small(calls))
    const [figure] = await cluster.timeCalls(clients, cids, unpin)
    await cluster.untilCopies(cids, 0)
    return figure
  }
}

/** ipfs-cluster-ctl takes only one CID. ipfs-cluster gets one REST call after another, which is faster than a command for each. */
async function unpinMany(cluster: Cluster, inputs: Inputs): Promise<Figure> {
  const [cids, target] = [(await pinsetOf(cluster, inputs)).slice(0, scaled(1_000)), cluster.targetOf(0)]
  const [figure] = await cluster.time(1, async () => {
    if (cluster.name === 'ipfs-cluster') for (const cid of cids) await rest.unpin(target, cid)
    else await runPinCommand(target, 'rm', ...cids)
    await cluster.untilCopies(cids, 0)
  })
  return figure
}

function read(check: Check): (call: Call, load: Load) => Measure {
  return (call, { clients, reads }) =>
    async (cluster, inputs) => {
      const stored = await cluster.store(inputs.small(scaled(30)))
      const cids = Array.from({ length: reads }, (_, turn) => stored[turn % stored.length] as Cid) // within the list
      return timeReads(cluster, cids, { clients, call, check })
    }
}

function listPins(call: Call, check: Check): Measure {
  return async (cluster, inputs) => timeReads(cluster, (await pinsetOf(cluster, inputs)).slice(0, 4), { clients: 1, call, check })
}

async function timeReads(cluster: Cluster, cids: readonly Cid[], how: { clients: number; call: Call; check: Check }): Promise<Figure> {
  const [figure, answers] = await cluster.timeCalls(how.clients, cids, how.call)
  for (const [at, cid] of cids.entries()) {
    const answer = answers[at]
    const text =
      typeof answer === 'string' || Buffer.isBuffer(answer) ? String(answer) : inspect(answer, { depth: 4, maxArrayLength: null })
    assert.ok(how.check(text, cluster, cid), `wrong answer: ${text.slice(0, 400)}`)
  }
  return figure
}

function hasAllPins(answer: string, { pinset }: Cluster): boolean {
  const words = new Set(answer.match(/\w+/g))
  return pinset.every(cid => words.has(cid))
}

function isFullPage(answer: string, { pinset }: Cluster): boolean {
  return JSON.parse(answer).results.length >= Math.min(100, pinset.length)
}

function isOnly(answer: string, _: Cluster, cid: Cid): boolean {
  const { results } = JSON.parse(answer)
  return results.length === 1 && results[0].pin.cid === cid
}

/** Each file is read once at each member, so no read finds blocks that an earlier one has left there. */
function catEach(clients: number, count: number): Measure {
  return async (cluster, inputs) => {
    const uploads = inputs.small(scaled(count))
    const cids = await cluster.store(uploads)
    await cluster.dropUnpinned()
    const reads = uploads.flatMap(({ files }, at) => cluster.targets.map(() => ({ cid: cids[at], bytes: files[0]?.bytes })))
    const [figure] = await cluster.timeCalls(clients, reads, async (target, { cid, bytes }) =>
      assert.ok(bytes?.equals(await rpc(target, `cat?arg=${cid}`)), `${cid} has other bytes`)
    )
    return figure
  }
}

function catLarge(isAtHolder: boolean): Measure {
  return async (cluster, inputs) => {
    const upload = inputs.large()
    const [cid] = await cluster.store([upload])
    assert.ok(cid)
    await cluster.dropUnpinned()
    const holders = await cluster.holdersOf(cid)
    const target = cluster.targets.find(target => holders.includes(target) === isAtHolder)
    assert.ok(target, 'every member holds the file')
    return (await cluster.time(1, () => catAndCompare(target, cid, upload.path)))[0]
  }
}

/** The garbage is a folder that the cluster has held and unpinned. */
function collectGarbage(collect: Call): Measure {
  return async (cluster, inputs) => {
    const [cid] = await cluster.store([inputs.folder(scaled(3_000))])
    assert.ok(cid)
    await cluster.dropUnpinned()
    await proxy.unpin(cluster.targetOf(0), cid)
    await cluster.untilCopies([cid], 0)
    const [figure] = await cluster.time(1, () => collect(cluster.targetOf(0), cid))
    await cluster.assertCollected(cid)
    return figure
  }
}

async function fill(cluster: Cluster, inputs: Inputs): Promise<void> {
  const cids = inputs.cids(scaled(20_000))
  await cluster.inTurns(32, cids, (target, cid) => send(target, 'POST', `9094/pins/${cid}?name=${nameOf(cid)}`))
  await cluster.untilCopies(cids)
  cluster.pinset = cids
}

/** The cases share one large pinset, because it takes minutes to make. */
async function pinsetOf(cluster: Cluster, inputs: Inputs): Promise<readonly Cid[]> {
  if (cluster.pinset.length === 0) await cluster.time(1, () => fill(cluster, inputs))
  return cluster.pinset
}

async function memoryWithPins(cluster: Cluster, inputs: Inputs): Promise<Figure> {
  await pinsetOf(cluster, inputs)
  return cluster.idleMemory()
}

function nameOf(cid: Cid): string {
  return `pin-${cid.slice(-24)}`
}
