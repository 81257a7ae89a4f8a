/** The files of ipfs-cluster 1.1.6 and ours, with the real program on the other side. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createWriteStream } from 'node:fs'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { test } from 'node:test'
import { foreignPins } from '../../cli/daemon/foreign-pins.ts'
import { pinFromJson } from '../../src/api/json/pins.ts'
import { exportBytes } from '../../src/pin-files/lines.ts'
import { type PinRequest, requestsOf, storedForm, withRequests } from '../../src/pin-requests.ts'
import type { Pin } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { bin } from '../support/command.ts'
import { isLongRun } from '../support/long-run.ts'
import { ipfsClusterFolder, withoutIpfsCluster } from '../support/optional-programs.ts'
import { examplePin } from '../support/pins.ts'
import { fitConfigTo, isKnown, releasedProgram, releases } from '../support/releases.ts'
import { streamOf } from '../support/stream.ts'

// Covers: cli/config, cli/state, src/pin-files

const program = join(ipfsClusterFolder, 'ipfs-cluster-service')
const skip = withoutIpfsCluster

test('ipfs-cluster loads the service.json that init writes', { skip }, async () => {
  await using folder = await temporaryFolder()
  await run(process.execPath, [bin, 'init'], { FLOTILLA_PATH: folder.path })
  assert.equal(await run(program, ['--config', folder.path, 'state', 'export']), '')
})

// An import into the store of CRDT takes ipfs-cluster half a minute for so many.
for (const [consensus, count] of [
  ['raft', isLongRun ? 100_000 : 3_000],
  ['crdt', isLongRun ? 1_000 : 100]
] as const) {
  test(`${count} pins of an ipfs-cluster with ${consensus} come out of flotilla as they went in, and go back`, { skip }, async () => {
    await using folder = await temporaryFolder()
    const at = (name: string) => join(folder.path, name)
    const [go, own] = [at('go'), { FLOTILLA_PATH: at('own') }]
    // Its "state export" closes the store while a goroutine of CRDT may still read it. Pebble, the default, then panics; LevelDB does not.
    await run(program, ['--config', go, 'init', '--consensus', consensus, ...(consensus === 'crdt' ? ['--datastore', 'leveldb'] : [])])
    await pipeline(Readable.from(exportBytes(pins(count))), createWriteStream(at('made')))
    await run(program, ['--config', go, 'state', 'import', '--force', at('made')])

    const way = await foreignPins(go)
    assert.ok(way?.includes(`"ipfs-cluster-service --config ${go} state export > pins.json"`))
    await run(program, ['--config', go, 'state', 'export', '--file', at('pins.json')])
    await run(process.execPath, [bin, 'init'], own)
    const outcome = await run(process.execPath, [bin, 'state', 'import', '--offline', '--file', at('pins.json')], own)
    assert.equal(outcome, `${count} pins: ${count} added, 0 replaced, 0 as they were\n`)
    await run(process.execPath, [bin, 'state', 'export', '--offline', '--file', at('out.json')], own)
    const expected = await linesOf(at('pins.json'))
    assert.equal(expected.length, count)
    assert.ok(isSame(await linesOf(at('out.json')), expected), 'the export of flotilla is another one')

    await run(program, ['--config', go, 'state', 'import', '--force', at('out.json')])
    await run(program, ['--config', go, 'state', 'export', '--file', at('back.json')])
    assert.ok(isSame(await linesOf(at('back.json')), expected), 'what came back is another one')
  })
}

test('pins with several owners, one with a thousand, go through ipfs-cluster and 0.2.0 and come back with all', {
  skip: skip || (!(await isKnown(releases['0.2.0'])) && 'the commit of 0.2.0 is not in this clone')
}, async () => {
  await using folder = await temporaryFolder()
  const at = (name: string) => join(folder.path, name)
  const shared = [sharedPin(3), sharedPin(1_000)]
  await pipeline(Readable.from(exportBytes(streamOf(shared))), createWriteStream(at('made')))
  /** Imports a file into a new folder, and exports it again. */
  const through = async (flotilla: string, from: string, to: string) => {
    const own = { FLOTILLA_PATH: at(`${to}.peer`) }
    await run(process.execPath, [bin, 'init'], own)
    await fitConfigTo([flotilla], own.FLOTILLA_PATH)
    await run(process.execPath, [flotilla, 'state', 'import', '--offline', '--file', at(from)], own)
    await run(process.execPath, [flotilla, 'state', 'export', '--offline', '--file', at(to)], own)
  }
  await through(bin, 'made', 'new')
  await run(program, ['--config', at('go'), 'init', '--consensus', 'raft'])
  await run(program, ['--config', at('go'), 'state', 'import', '--force', at('new')])
  await run(program, ['--config', at('go'), 'state', 'export', '--file', at('of-go')])
  await through(await releasedProgram(releases['0.2.0']), 'new', 'of-release')
  for (const file of ['of-go', 'of-release']) {
    await through(bin, file, `${file}-back`)
    const back = (await linesOf(at(`${file}-back`))).map(line => storedForm(pinFromJson(JSON.parse(line))))
    // ipfs-cluster cuts the time of a pin, which is that of its base request, to whole seconds.
    const comparable = (one: PinRequest) => (one.key === '' ? { ...one, created: Math.floor(one.created / 1_000) } : one)
    const requests = (pins: readonly Pin[]) =>
      new Map(pins.map(pin => [pin.cid, new Map(requestsOf(pin).map(one => [one.key, comparable(one)]))]))
    assert.deepEqual(requests(back), requests(shared), file)
  }
})

/** The operator and customers, each with a replication of its own. */
function sharedPin(owners: number): Pin {
  const requests = Array.from({ length: owners }, (_, number): PinRequest => {
    const copies = number === 1 ? -1 : 1 + (number % 3)
    return {
      ...{ user: `user-${number}`, name: `user-${number}/<Zürich> & "file"`, created: 1_700_000_000_123 + number, origins: [] },
      ...{ meta: { note: 'n'.repeat(200) }, replicationMin: copies, replicationMax: copies },
      ...(number === 0 ? { key: '' } : { key: number.toString(16).padStart(16, '0'), ...(number % 2 === 0 && { isPlain: true }) }),
      ...(number % 2 === 0 && { expireAt: Date.UTC(2130, 1, 2, 3, 4, 5) })
    }
  })
  return withRequests({ ...examplePin, cid: inline(`${owners} owners`), allocations: [] }, requests)
}

async function* pins(count: number): AsyncGenerator<Pin> {
  for (let number = 0; number < count; number++) {
    yield {
      ...examplePin,
      cid: inline(`pin ${number}`),
      name: number % 3 === 0 ? '' : `<Zürich> & "${number}"`,
      replicationMin: -1,
      replicationMax: -1,
      allocations: [],
      metadata: number % 5 === 0 ? { owner: 'ann', number: String(number) } : {},
      expireAt: number % 7 === 0 ? Date.UTC(2130, 1, 2, 3, 4, 5) : null,
      ...(number % 11 === 0 && { mode: 'direct', maxDepth: 0 })
    }
  }
}

/** Sorted, as ipfs-cluster exports in no order. */
async function linesOf(file: string): Promise<readonly string[]> {
  const lines = (await readFile(file, 'utf8')).trim().split('\n')
  return lines.map(line => JSON.stringify(JSON.parse(line))).sort()
}

/** A hundred thousand differences are not to be printed. */
function isSame(lines: readonly string[], others: readonly string[]): boolean {
  const different = lines.findIndex((line, index) => line !== others[index])
  if (different === -1) return lines.length === others.length
  assert.equal(lines[different], others[different])
  return false
}

/** @returns what it prints */
function run(file: string, words: readonly string[], variables: Readonly<Record<string, string>> = {}): Promise<string> {
  const options = { env: { PATH: process.env.PATH ?? '', HOME: tmpdir(), ...variables }, maxBuffer: 64 << 20 }
  return new Promise((done, fail) =>
    execFile(file, words, options, (error, out, err) => {
      if (error === null) done(out)
      else fail(new Error(`${words.join(' ')}: ${err.slice(-1_000)}`))
    })
  )
}

async function temporaryFolder() {
  const path = await mkdtemp(join(tmpdir(), 'flotilla-service-'))
  return { path, [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true }) }
}
