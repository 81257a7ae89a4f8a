/**
 * The contract of the Kubo model in `test/support/kubo-model`: each scenario runs on the model and on a real Kubo, and both must give the same
 * statuses, lines and errors. The real answers may have more fields.
 */
import assert from 'node:assert/strict'
import { mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { encode } from 'cborg'
import { base32upper } from 'multiformats/bases/base32'
import { CID } from 'multiformats/cid'
import type { Dispatcher } from 'undici'
import { carHeader, cborLink, readCar } from '../../src/blocks/car.ts'
import { rawCid } from '../../src/blocks/cids.ts'
import { sectionHead } from '../../src/blocks/sections.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { Agent } from '../../src/runtime/http-agent.ts'
import type { Cid } from '../../src/types.ts'
import { Random } from '../sim/random.ts'
import { blocksByCid, files, prefetched, simulatedContent, smallFiles, withNames } from '../sim-copies/content.ts'
import { blockOf } from '../support/dags.ts'
import { TestKubo } from '../support/kubo.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import { commands } from '../support/kubo-model/commands.ts'
import { ModelKubo } from '../support/kubo-model/model-kubo.ts'
import { SimulatedServer } from '../support/kubo-model/simulated-server.ts'
import { swarmOf } from '../support/kubo-model/swarm.ts'
import { streamOf } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/kubo, src/kubo

interface Answer {
  readonly status: number
  readonly lines: readonly Record<string, unknown>[]
  readonly lateError: string
}

/** A Kubo, and what can be done to its disk. */
interface Subject {
  /** @param form a multipart body with the boundary `part` */
  dispatch(path: string, handler: Dispatcher.DispatchHandler, form?: Buffer): void
  put(block: Block): Promise<void>
  lose(block: Block): Promise<void>
  /** Adds a raw block with `--nocopy`. @returns a function that moves its file away, or back */
  link(block: Block): Promise<() => Promise<void>>
  restart(): Promise<void>
}

/** Runs calls on one Kubo, and records their answers. */
class Session {
  readonly answers: [string, unknown][] = []
  readonly kubo: Subject

  constructor(kubo: Subject) {
    this.kubo = kubo
  }

  async put(...blocks: readonly Block[]): Promise<void> {
    for (const block of blocks) await this.kubo.put(block)
  }

  /** @param only what is compared, if not the whole answer */
  async ask(path: string, only: (answer: Answer) => unknown = answer => answer): Promise<void> {
    used.add(path.split('?')[0] ?? '')
    this.answers.push([path, only(await this.begin(path).answer)])
  }

  /** A call with a file, or with a binary answer. @param only what is compared of the bytes of a successful answer */
  async transfer(path: string, only: (bytes: Buffer) => unknown, file?: readonly Uint8Array[]): Promise<void> {
    used.add(path.split('?')[0] ?? '')
    const head = '--part\r\nContent-Disposition: form-data; name="file"; filename="file"\r\n\r\n'
    const form = file && Buffer.concat([Buffer.from(head), ...file, Buffer.from('\r\n--part--\r\n')])
    const chunks: Buffer[] = []
    let status = 0
    await new Promise((resolve, reject) => {
      const handler: Dispatcher.DispatchHandler = {
        onRequestStart() {},
        onResponseStart: (_, code) => (status = code),
        onResponseData: (_, chunk) => chunks.push(chunk),
        onResponseError: (_, error) => reject(error),
        onResponseEnd: resolve
      }
      this.kubo.dispatch(`/api/v0/${path}`, handler, form)
    })
    this.answers.push([path, status === 200 ? await only(Buffer.concat(chunks)) : status])
  }

  begin(path: string): { readonly answer: Promise<Answer>; readonly text: () => string; readonly disconnect: () => void } {
    const { promise, resolve, reject } = Promise.withResolvers<Answer>()
    let status = 0
    let text = ''
    let disconnect = () => {}
    this.kubo.dispatch(`/api/v0/${path}`, {
      onRequestStart: controller => (disconnect = () => controller.abort(new Error('the client leaves'))),
      onResponseStart: (_, code) => (status = code),
      onResponseData: (_, chunk) => (text += chunk),
      onResponseError: (_, error) => reject(error),
      onResponseEnd(_, trailers) {
        const lines = text.split('\n').flatMap(line => (line === '' ? [] : [JSON.parse(line)]))
        resolve({ status, lines, lateError: String(trailers['x-stream-error'] ?? '') })
      }
    })
    promise.catch(() => {})
    return { answer: promise, text: () => text, disconnect: () => disconnect() }
  }
}

const [plain, direct, holed, rootless, linked, , interrupted] = files as readonly [Block, Block, Block, Block, Block, Block, Block]
const [small, otherSmall, garbage, absent] = smallFiles as readonly [Block, Block, Block, Block]
const leafOf = ({ links }: Block) => links[0] as Block
const lookup = ({ cid }: Block, mode = 'recursive') => `pin/ls?arg=${cid}&type=${mode}&names=true`
const check = ({ cid }: Block) => `dag/stat?arg=${cid}&progress=false&offline=true`
const collect = 'repo/gc?stream-errors=true'
const someNode = '12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA'

/** How often Kubo reports progress depends on its speed, and so does whether an error is the body or a trailer. */
const outcome = ({ lines, lateError }: Answer) => lateError || lines.at(-1)
/** A real repository has pins and blocks of its own. */
const sorted = ({ lines }: Answer) =>
  lines.filter(({ Cid }) => blocksByCid.has(String(Cid))).sort((a, b) => String(a.Cid).localeCompare(String(b.Cid)))
const removed = ({ lines }: Answer) =>
  lines
    .map(line => withNames(JSON.stringify(line)))
    .filter(line => /small|leaf/.test(line))
    .sort()
const types = ({ lines }: Answer) =>
  JSON.parse(JSON.stringify(lines[0]), (_, value) => (value?.constructor === Object ? value : typeof value))

const scenarios: Readonly<Record<string, (session: Session) => Promise<void>>> = {
  async 'pins, their names and modes'(s) {
    await s.put(...blocksOf(plain), direct, small, otherSmall)
    await s.ask(lookup(plain))
    await s.ask(`pin/add?arg=${plain.cid}&recursive=true&progress=true&name=first`, outcome)
    await s.ask(lookup(plain))
    await s.ask(lookup(plain, 'direct'))
    await s.ask(`pin/add?arg=${plain.cid}&recursive=false`)
    await s.ask(`pin/add?arg=${plain.cid}`)
    await s.ask(lookup(plain))
    await s.ask(`pin/add?arg=${direct.cid}&recursive=false&name=root`)
    await s.ask(`pin/add?arg=${small.cid}&recursive=false&name=root`)
    await s.ask('pin/ls?type=direct&stream=true&names=true', sorted)
    await s.ask(`pin/add?arg=${small.cid}&arg=${otherSmall.cid}`)
    await s.ask(lookup(small, 'direct'))
    await s.ask('pin/ls?type=recursive&stream=true', sorted)
    await s.ask(`pin/rm?arg=${leafOf(plain).cid}`)
    for (const { cid } of [direct, direct, otherSmall]) await s.ask(`pin/rm?arg=${cid}`)
    await s.ask('pin/ls?type=direct&stream=true')
  },
  async 'reads of whole and of absent content'(s) {
    for (const block of [plain, small]) {
      for (const command of ['dag/stat', 'block/stat', 'dag/get']) await s.ask(`${command}?arg=${block.cid}`)
      await s.ask(check(block))
      for (const command of ['files/stat', 'resolve']) await s.ask(`${command}?arg=/ipfs/${block.cid}`)
    }
    await s.ask(check(absent))
    await s.ask(`block/stat?arg=${absent.cid}&progress=false&offline=true`)
  },
  async 'garbage collection takes what no pin keeps'(s) {
    await s.put(garbage)
    await s.ask(collect, removed)
    for (const block of [plain, direct, garbage]) await s.ask(check(block))
  },
  async 'a pin with a lost leaf is still listed'(s) {
    await s.put(...blocksOf(holed))
    await s.ask(`pin/add?arg=${holed.cid}`)
    await s.kubo.lose(leafOf(holed))
    await s.ask(lookup(holed))
    await s.ask(check(holed))
    await s.ask(`dag/stat?arg=${holed.cid}&offline=true`)
    await s.ask(collect, removed)
  },
  async 'a pin with a lost root stops garbage collection, and can be removed'(s) {
    await s.put(...blocksOf(rootless), garbage)
    await s.ask(`pin/add?arg=${rootless.cid}`)
    await s.kubo.lose(rootless)
    await s.ask(check(rootless))
    await s.ask(collect)
    await s.ask(check(garbage))
    await s.ask(`pin/rm?arg=${rootless.cid}`)
    await s.ask(collect, removed)
  },
  async 'a moved --nocopy file cannot be read, is not fetched, and a second pin/add loses its pin'(s) {
    const move = await s.kubo.link(leafOf(linked))
    await s.put(...blocksOf(linked))
    await s.ask(`pin/add?arg=${linked.cid}`)
    await move()
    await s.put(leafOf(linked))
    await s.ask(lookup(linked))
    await s.ask(check(linked))
    await s.ask(`dag/stat?arg=${linked.cid}`)
    await s.ask(`block/stat?arg=${leafOf(linked).cid}&offline=true`)
    await s.ask(`dag/get?arg=${leafOf(linked).cid}`)
    await s.ask(collect, removed)
    await move()
    await s.ask(check(linked))
    await move()
    await s.ask(`pin/add?arg=${linked.cid}`)
    await s.ask(lookup(linked))
    await s.ask(collect, removed)
  },
  async 'a second pin/add removes the pin until it ends, and a collection waits for it'(s) {
    await s.put(...blocksOf(interrupted))
    await s.ask(`pin/add?arg=${interrupted.cid}`)
    await s.kubo.lose(leafOf(interrupted))
    const again = s.begin(`pin/add?arg=${interrupted.cid}&progress=true`)
    const reports = () => again.text().split('Progress').length
    await until('Kubo reports progress', async () => reports() > 1)
    await s.ask(lookup(interrupted))
    const collection = s.begin(collect)
    // Three more reports of progress are a second of Kubo's time.
    const wanted = reports() + 3
    await until('Kubo goes on reporting', async () => reports() >= wanted)
    const probe = s.begin('pin/update?arg=bafkqaaa&arg=bafkqaaa&fast-provide-root=false')
    await until('Kubo goes on reporting', async () => reports() >= wanted + 2)
    s.answers.push(['what has answered meanwhile', [collection.text(), probe.text()]])
    again.disconnect()
    s.answers.push(['the collection', removed(await collection.answer)], ['the probe', await probe.answer])
    await s.ask(lookup(interrupted))
  },
  async 'many blocks are imported, exported and fetched by a list'(s) {
    const [root, hole] = prefetched.backlog as [Block, Block, ...Block[]]
    const car = [carHeader(), ...blocksOf(root).flatMap(({ cid, bytes }) => [sectionHead({ cid: rawCid(cid), bytes }), bytes])]
    const cidsIn = async (bytes: Buffer) => (await Array.fromAsync(readCar(streamOf([bytes])))).map(({ cid }) => cid)
    const listOf = async (cids: readonly Cid[]) => {
      const list = blockOf(encode(cids.map(cborLink)), 0x71)
      await s.transfer('block/put?mhtype=sha2-256&offline=true', String, [list.bytes])
      return list.cid
    }
    await s.transfer('dag/import?pin-roots=false&fast-provide-root=false&silent=true', String, car)
    for (const { cid } of [root, hole]) await s.transfer(`block/get?arg=${rawCid(cid)}&offline=true`, bytes => bytes.toString('hex'))
    await s.transfer(`dag/export?arg=${await listOf([root.cid])}&offline=true`, cidsIn)
    await s.transfer(`dag/export?arg=${await listOf([hole.cid, root.cid].map(rawCid))}&offline=true&local-only=true`, cidsIn)
    await s.ask(`refs?arg=${await listOf(blocksOf(root).map(({ cid }) => rawCid(cid)))}`)
  },
  async 'a local walk ends at the first missing block'(s) {
    const [whole, partial] = prefetched.tree.links as [Block, Block, ...Block[]]
    await s.put(prefetched.tree, ...blocksOf(whole), partial, leafOf(partial))
    for (const { cid } of [whole, prefetched.tree, leafOf(whole), absent])
      await s.ask(`refs?arg=${cid}&recursive=true&unique=true&offline=true`)
    for (const { cid } of [partial, absent]) await s.ask(`dag/get?arg=${cid}&offline=true`, ({ status }) => status)
  },
  async 'a pinned list keeps its blocks by their multihash, and not what they link to'(s) {
    const [root, other] = prefetched.backlog.slice(2) as [Block, Block, ...Block[]]
    const list = blockOf(encode([root, leafOf(other), absent].map(({ cid }) => cborLink(rawCid(cid)))), 0x71)
    const collectAndLook = async () => {
      await s.ask(collect, ({ lines, lateError }) => [lateError, lines.filter(line => 'Error' in line)])
      for (const { cid } of [root, other].flatMap(blocksOf)) await s.ask(`block/stat?arg=${cid}&offline=true`)
    }
    await s.put(...[root, other].flatMap(blocksOf))
    await s.transfer('block/put?cid-codec=dag-cbor&pin=true', String, [list.bytes])
    await s.ask(`pin/ls?arg=${list.cid}&type=recursive&names=true`)
    await collectAndLook()
    await s.ask(`pin/rm?arg=${list.cid}`)
    await collectAndLook()
  },
  async 'a pin has its missing block on the wantlist, and goes on when that is put'(s) {
    const block = leafOf(prefetched.largeBlocks)
    const pin = s.begin(`pin/add?arg=${block.cid}`)
    const isListed = ({ lines }: Answer) => JSON.stringify(lines[0]?.Keys).includes(`{"/":"${block.cid}"}`)
    await until('the block is wanted', async () => isListed(await s.begin('bitswap/wantlist').answer))
    await s.ask('bitswap/wantlist', isListed)
    await s.transfer('block/put?cid-codec=85&mhtype=sha2-256&mhlen=32&allow-big-block=true', String, [block.bytes])
    s.answers.push(['the pin', await pin.answer])
  },
  async 'a restart keeps pins, and forgets peerings'(s) {
    const add = `swarm/peering/add?arg=/sni/flotilla-a/p2p/${someNode}&arg=/sni/flotilla-b/p2p/${someNode}`
    const peerings = ({ lines }: Answer) => lines[0]?.Peers ?? []
    await s.ask(add)
    await s.ask('swarm/peering/ls', peerings)
    await s.ask(`swarm/peering/rm?arg=${someNode}`)
    await s.ask('swarm/peering/ls', peerings)
    await s.ask(add)
    await s.kubo.restart()
    await s.ask('swarm/peering/ls', peerings)
    await s.ask(lookup(plain))
  },
  async 'an update keeps the old pin, and takes its name'(s) {
    const [from, to] = prefetched.backlog.slice(-2) as [Block, Block]
    const update = `pin/update?arg=${from.cid}&arg=${to.cid}&unpin=false`
    for (const root of [from, to]) await s.put(...blocksOf(root))
    await s.ask(update)
    await s.ask(`pin/add?arg=${from.cid}&name=first`)
    for (const path of [update, update, lookup(from), lookup(to)]) await s.ask(path)
  },
  async 'what a Kubo without connections says of itself'(s) {
    for (const path of ['id', 'version', 'repo/stat?size-only=true', 'diag/sys']) await s.ask(path, types)
    await s.ask('config/show', ({ lines }) => [lines[0]?.Bitswap, typeof lines[0]?.Datastore])
    for (const path of ['swarm/addrs/autonat', 'key/list', 'files/stat?arg=/&offline=true']) await s.ask(path)
    await s.ask('diag/cmds', ({ lines }) => Array.isArray(lines[0]))
    await s.ask('swarm/addrs/listen', types)
    await s.ask('provide/stat', types)
    await s.ask('swarm/filters', ({ lines }) => lines[0]?.Strings ?? [])
    await s.ask('swarm/peers', ({ lines }) => lines[0]?.Peers ?? [])
    await s.ask(`swarm/connect?arg=/p2p/${someNode}`, ({ status }) => status)
    await s.ask(`swarm/disconnect?arg=/p2p/${someNode}`, ({ status }) => status)
    await s.ask(`routing/findprovs?arg=${absent.cid}`, ({ lines }) => lines.filter(({ Type }) => Type === 4))
  }
}

const used = new Set<string>()
const owned = new AsyncDisposableStack()
const model = modelSubject()
let real: Subject
before(async () => {
  real = await realSubject()
})
after(() => owned.disposeAsync())

// The scenarios build on each other.
for (const [title, scenario] of Object.entries(scenarios)) {
  test(`the model answers as Kubo does: ${title}`, async () => {
    const [ofModel, ofKubo] = [new Session(model), new Session(real)]
    await scenario(ofKubo)
    await scenario(ofModel)
    assert.deepEqual(comparable(ofModel.answers), comparable(cutTo(ofModel.answers, ofKubo.answers)))
  })
}

test('every command of the model is compared', () => {
  assert.deepEqual([...used].toSorted(), Object.keys(commands).toSorted())
})

/** `value` without the fields that `shape` lacks. */
function cutTo(shape: unknown, value: unknown): unknown {
  if (Array.isArray(shape) && Array.isArray(value)) return value.map((item, at) => cutTo(shape[at], item))
  if (shape?.constructor !== Object || value?.constructor !== Object) return value
  return Object.fromEntries(Object.entries(shape).map(([name, inner]) => [name, cutTo(inner, Reflect.get(value, name))]))
}

/** One line for each answer, with names for CIDs and without the folder of files. */
function comparable(answers: unknown): readonly string[] {
  return (answers as unknown[]).map(answer => withNames(JSON.stringify(answer)).replace(/open \S*\//g, 'open '))
}

function modelSubject(): Subject {
  const kubo = new ModelKubo('model', { clock: systemClock, swarm: swarmOf(() => []), ...simulatedContent, onChange() {} })
  const server = new SimulatedServer({ kubo, random: new Random(1), onCall() {}, onFailure: assert.ifError })
  const client = { name: 'test', life: new AbortController().signal }
  return {
    dispatch: (path, handler, form) => server.dispatch(client, path, handler, form),
    put: async block => kubo.add({ ...block, links: [] }, null),
    lose: async ({ cid }) => void kubo.blocks.delete(cid),
    async link(block) {
      kubo.add(block, null)
      return async () => void kubo.blocks.set(block.cid, kubo.canRead(block) ? 'unreadable' : 'readable')
    },
    async restart() {
      kubo.kill()
      kubo.start()
    }
  }
}

async function realSubject(): Promise<Subject> {
  const kubo = owned.use(
    await TestKubo.start({
      configure(config) {
        config.Experimental = { ...config.Experimental, FilestoreEnabled: true }
      }
    })
  )
  // Kubo links only to files below the parent of its repository.
  const folder = await mkdtemp(join(dirname(kubo.folder), 'flotilla-files-'))
  owned.defer(() => rm(folder, { recursive: true }))
  const agent = owned.adopt(new Agent(), opened => opened.destroy())
  const restart = async (meanwhile = async () => {}) => {
    await kubo.stop()
    await meanwhile()
    await kubo.run()
  }
  const upload = async (path: string, { bytes, cid }: Block, header = '') => {
    const head = `--part\r\nContent-Disposition: form-data; name="file"; filename="file"\r\n${header}\r\n`
    const body = Buffer.concat([Buffer.from(head), bytes, Buffer.from('\r\n--part--\r\n')])
    const headers = { 'content-type': 'multipart/form-data; boundary=part' }
    const answer = await agent.request({ origin: kubo.url, path: `/api/v0/${path}`, method: 'POST', headers, body })
    assert.match(await answer.body.text(), new RegExp(cid))
  }
  return {
    dispatch: (path, handler, body) => {
      const form = body && { body, headers: { 'content-type': 'multipart/form-data; boundary=part' } }
      agent.dispatch({ origin: kubo.url, path, method: 'POST', ...form }, handler)
    },
    put: block => upload(`block/put?cid-codec=${block.links.length > 0 ? 'dag-pb' : 'raw'}`, block),
    // A running Kubo remembers that it has the block.
    lose: ({ cid }) =>
      restart(async () => {
        const blocks = join(kubo.folder, 'blocks')
        const name = `${base32upper.baseEncode(CID.parse(cid).multihash.bytes)}.data`
        await rm(join(blocks, (await readdir(blocks, { recursive: true })).find(file => file.endsWith(name)) ?? name))
      }),
    async link(block) {
      let [here, there] = [join(folder, block.name), join(folder, 'moved')]
      await writeFile(here, block.bytes)
      await upload('add?nocopy=true&pin=false&cid-version=1', block, `Abspath: ${here}\r\n`)
      return async () => {
        await rename(here, there)
        ;[here, there] = [there, here]
      }
    },
    restart
  }
}
