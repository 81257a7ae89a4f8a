/**
 * `npm run bench -- add`: what an upload costs through `POST /add` of the REST API, beside the same upload through the IPFS proxy: processor time of the peer alone,
 * and together with its Kubo, which works on it in both cases; and how much memory the peer took on. One peer and one Kubo, by turns, each time with new content.
 * A figure is the median of the rounds, the ratio the median of the rounds' ratios.
 *
 * Environment: KUBO_BIN; MIB of an upload (default 1024); ROUNDS (default 3).
 */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import Table from 'cli-table3'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { socketAddressOf, urlOf } from '../src/text/address.ts'
import { TestDaemon } from '../test/support/daemon.ts'
import { TestKubo } from '../test/support/kubo.ts'
import { cpuMs, median, memoryMiB, settled } from './processes.ts'

const mib = Number(process.env.MIB ?? 1_024)
const rounds = Number(process.env.ROUNDS ?? 3)
/** As Kubo cuts files: each piece is another one, so nothing is stored already. */
const pieceBytes = 256 << 10

process.env.KUBO_BIN = await ensureKubo({ say: line => console.log(line) })
await using kubo = await TestKubo.start()
await using daemon = await TestDaemon.start(kubo.address)

const pieces = randomBytes(pieceBytes)
let count = 0

/** A form with one file. */
function* form(): Generator<Buffer> {
  yield Buffer.from('--b\r\nContent-Disposition: form-data; name="file"; filename="f"\r\nContent-Type: application/octet-stream\r\n\r\n')
  for (let left = mib << 20; left > 0; left -= pieceBytes) {
    const piece = Buffer.from(pieces)
    piece.writeUInt32BE(++count)
    yield piece
  }
  yield Buffer.from('\r\n--b--\r\n')
}

interface Cost {
  readonly peerMs: number
  readonly bothMs: number
  readonly grownMiB: number
}

async function upload(url: string): Promise<Cost> {
  const pids = [daemon.pid, kubo.pid]
  await settled(pids, 60_000)
  // The most memory it had is counted anew.
  writeFileSync(`/proc/${daemon.pid}/clear_refs`, '5')
  const [peerMs, bothMs, before] = [cpuMs([daemon.pid]), cpuMs(pids), memoryMiB(daemon.pid)]
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    const headers = { 'content-type': 'multipart/form-data; boundary=b' }
    const call = request(url, { method: 'POST', headers }, resolve).on('error', reject)
    Readable.from(form(), { objectMode: false }).pipe(call)
  })
  const body = await text(answer)
  if (answer.statusCode !== 200 || !/"(Hash|cid)":"/.test(body)) throw new Error(`${url}: ${answer.statusCode} ${body}`)
  await settled(pids, 60_000)
  return {
    peerMs: cpuMs([daemon.pid]) - peerMs,
    bothMs: cpuMs(pids) - bothMs,
    grownMiB: memoryMiB(daemon.pid, 'VmHWM') - before
  }
}

const rest = `${urlOf(socketAddressOf(daemon.rest))}/add`
const proxy = `${urlOf(socketAddressOf(daemon.proxy))}/api/v0/add`
const results: { readonly rest: Cost; readonly proxy: Cost }[] = []
for (let round = 0; round < rounds; round++) {
  // Whoever comes first changes from round to round.
  const first = await upload(round % 2 === 0 ? rest : proxy)
  const second = await upload(round % 2 === 0 ? proxy : rest)
  results.push(round % 2 === 0 ? { rest: first, proxy: second } : { rest: second, proxy: first })
}

const table = new Table({ head: [`${mib} MiB`, 'POST /add', 'IPFS proxy', 'ratio'], style: { head: [], border: [] } })
const row = (what: string, of: keyof Cost) =>
  table.push([
    what,
    median(results.map(({ rest }) => rest[of])),
    median(results.map(({ proxy }) => proxy[of])),
    of === 'grownMiB' ? '' : median(results.map(({ rest, proxy }) => rest[of] / proxy[of])).toFixed(2)
  ])
row('processor time of the peer, ms', 'peerMs')
row('with its Kubo, ms', 'bothMs')
row('memory of the peer grew by, MiB', 'grownMiB')
console.log(table.toString())
