/** `test/e2e/ipfs-proxy/faulty-reads.test.ts` has the archives of real Kubos. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Piece } from '../../../../proxy/http/continued-read.ts'
import { TarPieces } from '../../../../proxy/kubo/reads/tar-pieces.ts'
import { seededRandom } from '../../../support/long-run.ts'

const random = seededRandom()
const below = (bound: number) => Math.floor(random() * bound)
const padded = (bytes: Buffer) => Buffer.concat([bytes], Math.ceil(bytes.length / 512) * 512)

function header(name: string, { size, time, type }: { size: number; time: number; type: string }) {
  const record = Buffer.alloc(512)
  record.write(name.slice(0, 99))
  record.write(size.toString(8).padStart(11, '0'), 124)
  record.write(`${time.toString(8).padStart(11, '0')}\0${String(time % 7).repeat(6)}`, 136)
  record.write(type, 156)
  return record
}

function paxRecord(text: string) {
  const rest = ` ${text}\n`
  return `${rest.length + String(rest.length + String(rest.length).length).length}${rest}`
}

/** Each entry gets a random time, with or without a PAX record for it. */
function archiveOf(files: Readonly<Record<string, Buffer>>) {
  const entries = Object.entries(files).flatMap(([name, data]) => {
    const time = below(2 ** 30)
    const hasPaxSize = name.startsWith('huge')
    const records = [
      ...(random() < 0.8 ? [`mtime=${time}.${'1'.repeat(1 + below(9))}`] : []),
      ...(name.length > 99 ? [`path=${name}`] : []),
      ...(hasPaxSize ? [`size=${data.length}`] : [])
    ]
    const pax = Buffer.from(records.map(paxRecord).join(''))
    const paxEntry = pax.length === 0 ? [] : [header('PaxHeaders', { size: pax.length, time: 0, type: 'x' }), padded(pax)]
    return [...paxEntry, header(name, { size: hasPaxSize ? 0 : data.length, time, type: '0' }), padded(data)]
  })
  return Buffer.concat([...entries, Buffer.alloc(1_024)])
}

/** Reads the bytes in chunks of random lengths. */
function piecesOf(bytes: Buffer) {
  const tar = new TarPieces()
  const pieces: Piece[] = []
  for (let at = 0, length = 0; at < bytes.length; at += length) {
    length = 1 + below(1_500)
    pieces.push(...tar.read(bytes.subarray(at, at + length)))
  }
  const joined = (part: 'bytes' | 'identity') => Buffer.concat(pieces.map(piece => piece[part]))
  return { bytes: joined('bytes'), identity: joined('identity'), isHolding: tar.isHolding }
}

// The first long name fills a PAX record up to where the length of the time decides whether it takes one more block.
const longName = 'n'.repeat(477)
const files = {
  empty: Buffer.alloc(0),
  [longName]: Buffer.from('data'),
  [`${'n'.repeat(100)}\n12 size=512\n`]: Buffer.alloc(700, 'x'),
  huge: Buffer.alloc(2_000, 1),
  'inner.tar': header('inner', { size: 9_999, time: 1, type: 'x' })
}

test('archives that differ only in their times have the same identity, and their bytes pass unchanged', () => {
  const { identity } = piecesOf(archiveOf(files))
  const lengths = new Set<number>()
  for (let run = 0; run < 200; run++) {
    const archive = archiveOf(files)
    lengths.add(archive.length)
    assert.deepEqual(piecesOf(archive), { bytes: archive, identity, isHolding: false })
  }
  assert.ok(lengths.size > 2)
})

test('another name, also beyond the first 99 bytes, and other data give another identity', () => {
  const identityOf = (name: string, data: string) => piecesOf(archiveOf({ [name]: Buffer.from(data) })).identity.toString('hex')
  const all = [
    identityOf('a', '1'),
    identityOf('a', '2'),
    identityOf('b', '1'),
    identityOf(`${longName}a`, '1'),
    identityOf(`${longName}b`, '1')
  ]
  assert.equal(new Set(all).size, all.length)
})

test('damaged archives lose no byte, unless they end inside what is held', () => {
  for (let run = 0; run < 500; run++) {
    const archive = archiveOf(files)
    for (let count = 0; count < 20; count++) archive[below(archive.length)] = random() < 0.5 ? below(256) : 48 + below(8)
    const { bytes, isHolding } = piecesOf(archive)
    assert.ok(bytes.equals(archive.subarray(0, bytes.length)))
    assert.equal(isHolding, bytes.length < archive.length)
  }
})
