/** Draws the reads that holders answer, and reduces an answer to what must be the same at every Kubo. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { request } from 'node:http'
import { gunzipSync } from 'node:zlib'
import { readable } from '../../../../proxy/kubo/access/token-rights.ts'
import { relayedReads } from '../../../../proxy/kubo/reads/content-read.ts'
import type { Cid } from '../../../../src/types.ts'
import type { Random } from '../../../sim/random.ts'

export const largeBytes = 2_500_000

/** The paths below a pin that each command reads. The first is drawn most often, and some fail. */
const paths: Readonly<Record<string, readonly string[]>> = {
  cat: ['/large', '/tree/7', '/tree', '/none'],
  get: ['', '/large', '/tree', '/none'],
  ls: ['/tree', '', '/large', '/none'],
  'block/get': ['/large', '', '/tree/7'],
  'dag/get': ['/tree', '', '/large', '/none'],
  'dag/export': ['', '/large', '/tree'],
  'dag/stat': ['', '/tree'],
  'dag/resolve': ['/tree', '/none'],
  resolve: ['/tree/7', '/none']
}
const withSeveralPaths = ['cat', 'ls', 'dag/stat']
const range = (random: Random) => String(random.below(largeBytes))
/** By the name of an option, or by command and name. Any other option is a flag. */
const values: Readonly<Record<string, (random: Random) => string>> = {
  offset: range,
  length: range,
  'cat o': range,
  'cat l': range,
  output: () => 'name',
  'get o': () => 'name',
  'compression-level': random => String(random.between(1, 9)),
  'get l': random => String(random.between(1, 9)),
  'output-codec': random => random.pick(['dag-json', 'dag-cbor', 'dag-pb', 'raw']),
  'dht-record-count': () => '4',
  dhtrc: () => '4',
  'dht-timeout': () => '10s',
  dhtt: () => '10s',
  'cid-base': random => random.pick(['base32', 'base36']),
  // With `true` this Kubo answers, and lacks the content.
  'local-only': () => 'false'
}

/** Downloads are drawn most often, because most of their faults strike after the first byte. @returns the command with its query */
export function drawRead(random: Random, pin: Cid): string {
  const command = random.any([...relayedReads, 'cat', 'cat', 'get', 'get', 'get', 'dag/export']) ?? assert.fail()
  const [usual = assert.fail(`no paths are known for ${command}`), ...others] = paths[command] ?? []
  const drawPath = () => (random.chance(0.6) ? usual : random.any(others))
  const query = new URLSearchParams({ arg: `/ipfs/${pin}${drawPath()}` })
  if (withSeveralPaths.includes(command) && random.chance(0.2)) query.append('arg', `/ipfs/${pin}${drawPath()}`)
  const names = [...(readable[command] ?? []), 'cid-base', 'upgrade-cidv0-in-output']
  for (const [at, name] of names.entries()) {
    // An alias follows its option. Of the two, Kubo would take either.
    if (/^(\w|dht\w+)$/.test(name) && query.has(names[at - 1] ?? '')) continue
    const draw = values[`${command} ${name}`] ?? values[name] ?? (() => String(random.chance(0.75)))
    if (random.chance(0.12)) query.append(name, draw(random))
  }
  return `${command}?${query}`
}

export interface Answer {
  readonly status: number
  /** Of the trailer, or the reason why the answer broke off. */
  readonly error: string | undefined
  readonly body: Buffer
}

/** Unlike `fetch`, this reads trailers. */
export function post(url: string, signal: AbortSignal): Promise<Answer> {
  return new Promise(resolve => {
    const chunks: Buffer[] = []
    let status = 0
    const end = (error: string | undefined) => resolve({ status, error, body: Buffer.concat(chunks) })
    request(url, { method: 'POST', agent: false, signal }, response => {
      status = response.statusCode ?? 0
      response.on('data', chunk => chunks.push(chunk))
      response.on('end', () => end(response.trailers['x-stream-error'])).on('error', ({ message }) => end(message))
    })
      .on('error', ({ message }) => end(message))
      .end()
  })
}

/** Leaves out the times in an archive, and the order of a streamed list. */
export function essenceOf(read: string, { status, error, body }: Answer): object {
  if (status !== 200) return { status, text: String(body) }
  if (error !== undefined) return { status, error }
  const isGzip = read.startsWith('get?') && /&(compress|C)=true/.test(read)
  const content = isGzip ? gunzipSync(body) : body
  if (read.startsWith('get?') && (!isGzip || /&(archive|a)=true/.test(read))) return { status, entries: entriesOf(content) }
  if (/^ls\?.*&(stream|s)=true/.test(read)) return { status, lines: digestOf(String(body).split('\n').sort().join('\n')) }
  return { status, bytes: content.length, digest: digestOf(content) }
}

/** One digest of the headers without their times, and of the data. It fails for a header with a wrong checksum. */
function entriesOf(tar: Buffer): string {
  const hash = createHash('sha256')
  let at = 0
  while (tar[at] !== 0) {
    const header = Buffer.from(tar.subarray(at, at + 512))
    const numberAt = (start: number, length: number) => Number.parseInt(header.toString('latin1', start, start + length), 8)
    const [size, checksum] = [numberAt(124, 12), numberAt(148, 8)]
    const sum = header.fill(' ', 148, 156).reduce((sum, byte) => sum + byte, 0)
    assert.equal(checksum, sum, `the checksum of the header at byte ${at}`)
    const data = tar.subarray(at + 512, at + 512 + size)
    if (header.toString('latin1', 156, 157) === 'x') hash.update(String(data).replace(/\d+ mtime=.*\n/, ''))
    else hash.update(header.fill(0, 136, 156)).update(data)
    at += 512 + Math.ceil(size / 512) * 512
  }
  return `${hash.digest('hex')}, and ${tar.length - at} bytes at the end`
}

function digestOf(content: Buffer | string): string {
  return createHash('sha256').update(content).digest('hex')
}
