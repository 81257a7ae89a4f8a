/** An archivist adds versions of a folder, and gets files back by name: with real Kubos, two copies, and `Import` settings of their own. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { parseCid } from '../../src/text/codec.ts'
import { type Outcome, runInSharedProcess } from '../support/command-process.ts'
import { kuboProgram } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cli/commands/add, cli/commands/files, cli/pin-names.ts, cli/extraction.ts, src/files, proxy/rest

const totalBytes = 4_000_000
let world: KuboWorld
let scratch: fs.DisposableTempDir

before(async () => {
  scratch = fs.mkdtempDisposableSync(join(tmpdir(), 'flotilla-versions-'))
  world = await KuboWorld.open({
    peers: 3,
    configure: config => Object.assign(config.Import ?? {}, { CidVersion: 1, UnixFSChunker: 'size-65536', UnixFSFileMaxLinks: 10 }),
    variables: { CLUSTER_REPLICATIONFACTORMIN: '2', CLUSTER_REPLICATIONFACTORMAX: '2' }
  })
})
after(async () => {
  await world[Symbol.asyncDispose]()
  scratch.remove()
})

const at = (...names: string[]): string => join(scratch.path, ...names)

interface RunOptions {
  readonly peer?: number
  readonly token?: string
  /** Sees each chunk on its way to the peer. If it throws, the connection breaks. */
  readonly onChunk?: (chunk: Buffer, sentBytes: number) => Promise<void> | void
}

/** Runs a command in the scratch folder, through a relay that counts what it sends. */
async function run(line: string, { peer = 0, token, onChunk }: RunOptions = {}): Promise<Outcome & { readonly sentBytes: number }> {
  let sentBytes = 0
  async function* counted(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    for await (const chunk of chunks) {
      await onChunk?.(chunk, sentBytes)
      sentBytes += chunk.length
      yield chunk
    }
  }
  await using relay: Server = createServer(client => {
    const server = connect(Number(world.peer(peer).rest.split('/')[4]), '127.0.0.1')
    pipeline(client, counted, server, client).catch(() => {})
  }).listen(0, '127.0.0.1')
  await once(relay, 'listening')
  const env = { FLOTILLA_HOST: `127.0.0.1:${(relay.address() as AddressInfo).port}`, ...(token && { FLOTILLA_TOKEN: token }) }
  return { ...(await runInSharedProcess({ words: line.split(' '), env, cwd: scratch.path })), sentBytes }
}

async function succeeds(line: string, options?: RunOptions): ReturnType<typeof run> {
  const outcome = await run(line, options)
  assert.equal(outcome.code, 0, `${line}: ${outcome.err}`)
  return outcome
}

function makeFolder(name: string): void {
  fs.mkdirSync(at(name, '1921'), { recursive: true })
  fs.writeFileSync(at(name, 'film'), randomBytes(totalBytes / 2))
  for (let number = 0; number < 20; number++) fs.writeFileSync(at(name, '1921', `scan-${number}`), randomBytes(totalBytes / 40))
  fs.writeFileSync(at(name, 'empty'), '')
  fs.symlinkSync('film', at(name, 'link'))
}

function change(name: string): void {
  fs.writeFileSync(at(name, '1921', 'scan-7'), randomBytes(20_000))
  fs.writeFileSync(at(name, 'film'), 'a new title', { flag: 'r+' })
}

async function cidOfIpfsAdd(name: string, ...options: string[]): Promise<string> {
  const words = ['add', '-rQ', '--only-hash', ...options, at(name)]
  return (await promisify(execFile)(await kuboProgram(), words, { env: { IPFS_PATH: world.kubo(0).folder } })).stdout.trim()
}

test('a new version sends what has changed, also to a peer without the old one, and has the CID of ipfs add and two copies', async () => {
  for (const options of [[], ['--cid-version=0']]) {
    const name = `archive${options.length}`
    const add = ['add -rQ', ...options, name].join(' ')
    makeFolder(name)
    const first = await succeeds(`${add} --allocations peer-0,peer-1 --wait=all`)
    assert.ok(first.sentBytes > totalBytes)
    assert.equal(first.out.trim(), await cidOfIpfsAdd(name, ...options))
    await settled(world.daemons)
    for (const peer of [2, 0]) {
      change(name)
      const { out, sentBytes } = await succeeds(add, { peer })
      assert.ok(sentBytes < totalBytes / 20, `${add} has sent ${sentBytes} bytes to peer ${peer}`)
      assert.equal(out.trim(), await cidOfIpfsAdd(name, ...options))
      assert.ok((await world.holders(parseCid(out.trim()))).length >= 2)
      await settled(world.daemons)
    }
  }
})

/** Leaves more than half of a new folder in the first Kubo, without a pin. */
async function interruptUpload(name: string): Promise<void> {
  makeFolder(name)
  const lastScan = await cidOfIpfsAdd(join(name, '1921', 'scan-9'))
  const onChunk = async (_: Buffer, sentBytes: number): Promise<void> => {
    if (sentBytes < 0.8 * totalBytes) return
    await until('Kubo has the scans', async () => (await world.kubo(0).call(`block/stat?offline=true&arg=${lastScan}`)).status === 200)
    throw new Error('the link is down')
  }
  assert.equal((await run(`add -r ${name}`, { onChunk })).code, 1)
  assert.equal((await succeeds(`ls --name ${name}`)).out, '')
}

test('the same command continues an interrupted upload', async () => {
  await interruptUpload('resumed')
  const { out, err, sentBytes } = await succeeds('add -r resumed')
  assert.ok(sentBytes < 0.6 * totalBytes, `it has sent ${sentBytes} bytes`)
  assert.match(err, /^sent [\d.]+ MB of 4\.0 MB: the cluster had the rest$/m)
  assert.ok(out.endsWith(`${await cidOfIpfsAdd('resumed')}  resumed\n`))
})

test('if a collection takes blocks that the upload has left out, all files are sent', async () => {
  await interruptUpload('collected')
  const onChunk = async (chunk: Buffer): Promise<void> => {
    if (chunk.includes('vnd.flotilla.delta')) for (const kubo of world.kubos) assert.equal((await kubo.call('repo/gc')).status, 200)
  }
  const { out, err } = await succeeds('add -r collected', { onChunk })
  assert.match(err, /cannot be read now: all files are sent\n/)
  assert.equal(out.trimEnd().split('\n').length, 25)
  assert.ok(out.endsWith(`${await cidOfIpfsAdd('collected')}  collected\n`))
})

test('a customer adds two versions, lists them, and gets files of both from a peer without a copy, all without a CID', async () => {
  const token = (await world.peer(0).client.addToken('ann', { prefix: 'ann/' })).token.reveal()
  await settled(world.daemons)
  const asAnn = (line: string, peer = 2) => succeeds(line, { peer, token })
  makeFolder('letters')
  const oldScan = fs.readFileSync(at('letters/1921/scan-7'))
  await asAnn('add -r letters --allocations peer-0,peer-1', 0)
  change('letters')
  assert.ok((await asAnn('add -r letters --allocations peer-0,peer-1 --meta shelf=12', 0)).sentBytes < totalBytes / 20)
  await settled(world.daemons)
  fs.renameSync(at('letters'), at('original'))

  const line = (label: string): string => String.raw`\d{4}-\d\d-\d\d [\d:]+ UTC +[\d.]+ MB  ${label}\n`
  assert.match((await asAnn('ls --versions letters')).out, new RegExp(`^${line('letters@1')}${line('letters@2')}$`))
  assert.match((await asAnn('ls --meta shelf=12')).out, new RegExp(`^${line('ann/letters')}$`))
  assert.equal((await asAnn('ls letters')).out, '       -  1921/\n     0 B  empty\n  2.0 MB  film\n       -  link -> film\n')
  assert.match((await asAnn('ls -r letters@1')).out, /^100\.0 kB {2}1921\/scan-7$/m)

  await asAnn('get letters@1/1921/scan-7')
  assert.ok(fs.readFileSync(at('scan-7')).equals(oldScan))
  await asAnn('get letters')
  await promisify(execFile)('diff', ['-r', '--no-dereference', at('letters'), at('original')])

  const other = await run('get letters/1921/scan-7', { token })
  assert.deepEqual([other.code, fs.readFileSync(at('scan-7')).equals(oldScan)], [3, true])
  assert.match(other.err, /something else has that name already/)
})

test('a customer reads no pin of another owner, and a name from a file gives no pin to a customer', async () => {
  const token = (await world.peer(0).client.addToken('bob', { prefix: 'bob' })).token.reveal()
  fs.writeFileSync(at('bobsleigh.txt'), 'private')
  const cid = (await succeeds('add -Q bobsleigh.txt')).out.trim()
  assert.equal((await world.peer(0).client.allocation(parseCid(cid))).name, '')
  for (const command of ['ls', 'get']) assert.match((await run(`${command} ${cid}`, { token })).err, /not (pinned|part of)/)
})

test('get follows no link that has the name of its target, and no name of a pin leads out of the current folder', async () => {
  fs.mkdirSync(at('source/inner'), { recursive: true })
  fs.writeFileSync(at('source/inner/file'), 'text')
  fs.mkdirSync(at('elsewhere'))
  const cid = (await succeeds('add -rQ source --name a/..')).out.trim()
  await succeeds('get a/..')
  assert.equal(fs.readFileSync(at(cid, 'inner/file'), 'utf8'), 'text')

  fs.symlinkSync('elsewhere', at('inner'))
  assert.equal((await run(`get ${cid}/inner`)).code, 3)
  assert.deepEqual(fs.readdirSync(at('elsewhere')), [])
})

test('a file of which no member has a block is left out whole, and the others are written', async () => {
  fs.mkdirSync(at('holed'))
  const [start, end] = [randomBytes(65_536), randomBytes(1_000)]
  fs.writeFileSync(at('holed/a'), Buffer.concat([start, end]))
  fs.writeFileSync(at('holed/b'), 'sound')
  fs.writeFileSync(at('end'), end)
  const env = { IPFS_PATH: world.kubo(1).folder }
  const cid = (await promisify(execFile)(await kuboProgram(), ['add', '-rQ', '--pin=false', at('holed')], { env })).stdout.trim()
  await world.kubo(1).call(`block/rm?arg=${await cidOfIpfsAdd('end')}`)

  const { code, err } = await run(`get ${cid} -o rest`)
  assert.deepEqual([code, fs.readdirSync(at('rest'))], [3, ['b']])
  assert.match(err, /^not written: rest\/a \(\w+\): the block \w+ cannot be read: /)
})
