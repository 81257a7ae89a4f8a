/**
 * `node repair-scale-kubo.ts PINS PORT:ID…` stands in for the Kubos of all members. Each has its pins of `repair-scale-list.ts`, fetches any
 * other at once, and waits for ever for a dead one. `/fetched` says how many copies they have made. After `/deny` a Kubo
 * denies having the next pin that it is asked about, which makes its peer sweep.
 */
import { createServer, type ServerResponse } from 'node:http'
import { slices } from '../src/runtime/batches.ts'
import type { Cid } from '../src/types.ts'
import { blockAt, cidAt, holdersOf, isDead, numberOfCid, pinsHeldBy } from './repair-scale-list.ts'

const [pins = '0', ...kubos] = process.argv.slice(2)
const shape = { pins: Number(pins), members: kubos.length }
const ids = kubos.map(kubo => kubo.split(':')[1] ?? '')
const emptyFolder = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'
let fetched = 0

class StandIn {
  readonly #member: number
  /** The pins that were added or removed since the start. */
  readonly #changed = new Map<Cid, boolean>()

  #deniesNext = false

  constructor(member: number) {
    this.#member = member
  }

  async answer(url: URL, response: ServerResponse): Promise<unknown> {
    const cids = url.searchParams.getAll('arg').map(arg => arg.replace('/ipfs/', '') as Cid) // unless the command takes others
    const [cid] = cids
    const command = url.pathname.replace('/api/v0/', '')
    const isRecursive = url.searchParams.get('type') === 'recursive'
    const send = (value: unknown, status = 200) => response.writeHead(status).end(`${JSON.stringify(value)}\n`)
    const fail = (Message: string) => send({ Message, Code: 0, Type: 'error' }, 500)
    switch (command) {
      case '/deny':
        this.#deniesNext = true
        return send({})
      case 'pin/ls':
        if (cid === undefined) return isRecursive ? this.#list(response) : response.end()
        return isRecursive && this.#has(cid) && !this.#takeDenial()
          ? send({ Keys: { [cid]: { Type: 'recursive', Name: '' } } })
          : fail(`path '${cid}' is not pinned`)
      case 'pin/add':
        if (cids.some(one => isDead(numberOfCid(one) ?? 1))) return response.write('{"Pins":null}\n')
        fetched += cids.filter(one => !this.#has(one)).length
        for (const one of cids) this.#changed.set(one, true)
        return send({ Pins: cids })
      case 'pin/rm':
        for (const one of cids) this.#changed.set(one, false)
        return send({ Pins: cids })
      case 'block/get':
      case 'block/stat':
      case 'dag/stat':
      case 'files/stat': {
        if (cid === undefined || cid === '/') return send({ Hash: emptyFolder, Size: 0, CumulativeSize: 4, Type: 'directory' })
        const number = numberOfCid(cid)
        if (number === undefined || !this.#has(cid)) return fail(`block was not found locally (offline): ipld: could not find ${cid}`)
        if (command === 'block/get') return response.end(blockAt(number))
        return send({ Key: cid, Hash: cid, Size: 32, CumulativeSize: 32, UniqueBlocks: 1, TotalSize: 32, Type: 'file' })
      }
      default: {
        const fixed = this.#fixedAnswers()[command]
        return fixed === undefined ? response.writeHead(404).end('404 page not found\n') : send(fixed)
      }
    }
  }

  #takeDenial(): boolean {
    const denies = this.#deniesNext
    this.#deniesNext = false
    return denies
  }

  #has(cid: Cid): boolean {
    const number = numberOfCid(cid)
    return this.#changed.get(cid) ?? (number !== undefined && !isDead(number) && holdersOf(number, shape.members).includes(this.#member))
  }

  async #list(response: ServerResponse): Promise<void> {
    const linesOf = (cids: readonly Cid[]) => cids.map(cid => `{"Cid":"${cid}","Type":"recursive"}\n`).join('')
    for await (const numbers of slices(pinsHeldBy(this.#member, shape), 2_000)) {
      if (response.destroyed) return
      const cids = numbers.flatMap(number => (isDead(number) ? [] : cidAt(number))).filter(cid => !this.#changed.has(cid))
      await new Promise(resolve => response.write(linesOf(cids), resolve))
    }
    response.end(linesOf([...this.#changed].flatMap(([cid, isPinned]) => (isPinned ? cid : []))))
  }

  #fixedAnswers(): Readonly<Record<string, unknown>> {
    const id = ids[this.#member]
    const others = ids.filter(other => other !== id)
    return {
      '/fetched': fetched,
      id: { ID: id, Addresses: [`/ip4/127.0.0.1/tcp/1/p2p/${id}`], AgentVersion: 'kubo/0.43.1/' },
      version: { Version: '0.43.1' },
      'config/show': { Datastore: { HashOnRead: true, BlockKeyCacheSize: 0 }, Routing: { Type: 'none' } },
      'repo/stat': { RepoSize: 1e12, StorageMax: 85e12, NumObjects: 0 },
      'swarm/peers': { Peers: others.map(Peer => ({ Peer, Addr: '/ip4/127.0.0.1/tcp/1' })) },
      'swarm/peering/ls': { Peers: others.map(ID => ({ ID, Addrs: ['/ip4/127.0.0.1/tcp/1'] })) },
      'swarm/peering/add': {},
      'swarm/peering/rm': {},
      'swarm/connect': { Strings: [] },
      'bitswap/wantlist': { Keys: [] },
      'key/list': { Keys: [] }
    }
  }
}

for (const [member, kubo] of kubos.entries()) {
  const standIn = new StandIn(member)
  createServer({ keepAliveTimeout: 600_000, maxHeaderSize: 1 << 20 }, (request, response) => {
    request.resume()
    standIn.answer(new URL(request.url ?? '', 'http://kubo'), response).catch(() => response.destroy())
  }).listen(Number.parseInt(kubo, 10), '127.0.0.1')
}
console.log('listening')
