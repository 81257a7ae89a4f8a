/** Quotas of bytes on real peers with real Kubos: what counts, and how uploads end for `ipfs`, curl and `flotilla add`. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import { before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import type { Cid } from '../../../src/types.ts'
import { bin } from '../../support/command.ts'
import { formOf } from '../../support/sicknesses.ts'
import { until } from '../../support/until.ts'
import { cluster, owned, program } from './cluster.ts'

const run = promisify(execFile)
const limit = 1_000_000

describe('quotas of a running cluster', () => {
  let files = 0
  /** Those that Kubo had before these tests. */
  let firstPins: Set<string>
  before(async () => {
    firstPins = new Set(await kuboPins())
  })

  const admin = (peer: number) => owned.use(cluster.client(peer))
  const fileOf = async (content: number | string | Buffer, folder = cluster.dir) => {
    const path = join(folder, `file-${files++}`)
    await writeFile(path, typeof content === 'number' ? randomBytes(content) : content)
    return path
  }
  const output = async (file: string, words: readonly string[], env: object = {}) =>
    (await run(file, words, { env: { ...process.env, ...env }, timeout: 60_000 })).stdout.trim()
  const operator = async (peer: number, ...words: string[]) => (await cluster.ipfs(peer, ...words)).trim()
  const proxy = () => `http://127.0.0.1:${cluster.peer(0).door.split('/').at(-1)}`
  const askKubo = async (call: string, peer = 0, body: FormData | null = null) =>
    (await fetch(`${cluster.peer(peer).kubo}/api/v0/${call}`, { method: 'POST', body })).text()
  const storedBytes = async (): Promise<number> => JSON.parse(await askKubo('repo/stat?size-only=true')).RepoSize
  const kuboPins = async () => Object.keys(JSON.parse(await askKubo('pin/ls?type=recursive')).Keys ?? {})
  const strayPins = async () => new Set(await kuboPins()).difference(await cluster.agreed(0)).difference(firstPins)
  const noStrayPin = (what: string) => until(`after ${what}, Kubo has only pins of the cluster`, async () => (await strayPins()).size === 0)

  /** A customer who calls the first peer. */
  async function customer(name: string, bytesMax?: number) {
    const token = (await admin(0).addToken(name, { prefix: `${name}/`, bytesMax })).token.reveal()
    const { rest, door } = cluster.peer(0)
    return {
      token,
      client: owned.use(new FlotillaClient({ address: rest, token })),
      ipfs: (...words: string[]) =>
        output(program, ['--api', door, '--api-auth', `bearer:${token}`, ...words], { IPFS_PATH: join(cluster.dir, 'client') }),
      flotilla: (...words: string[]) => output(process.execPath, [bin, ...words], { FLOTILLA_HOST: rest, FLOTILLA_TOKEN: token }),
      curl: (path: string, ...paths: string[]) => {
        const origin = path.startsWith('/api/') ? proxy() : rest
        const form = paths.flatMap(file => ['-F', `file=@${file}`])
        return output('curl', ['-s', '-H', `Authorization: Bearer ${token}`, ...form, `${origin}${path}`])
      },
      uses: (pins: number, bytes: number) =>
        until(`both peers count ${pins} pins of ${bytes} bytes`, async () => {
          const listed = await Promise.all([0, 1].map(peer => admin(peer).token(name)))
          return listed.every(use => use.pins === pins && use.bytes === bytes && use.unsizedPins === 0)
        })
    }
  }

  /** A DAG in one Kubo, with a root of its own codec above random bytes. */
  async function dagIn(peer: number, codec: 'dag-cbor' | 'dag-pb', bytes: number) {
    const link = { '/': JSON.parse(await askKubo('add?pin=false', peer, formOf(randomBytes(bytes)))).Hash }
    // A folder, which states that its file has one byte.
    const node = codec === 'dag-cbor' ? { link } : { Data: { '/': { bytes: 'CAE' } }, Links: [{ Hash: link, Name: 'small', Tsize: 1 }] }
    const { Cid: root } = JSON.parse(await askKubo(`dag/put?store-codec=${codec}`, peer, formOf(JSON.stringify(node))))
    const cid: Cid = root['/']
    const { TotalSize } = JSON.parse(await askKubo(`dag/stat?progress=false&arg=${cid}`, peer))
    return { cid, size: TotalSize as number }
  }

  async function archiveOf(cid: Cid): Promise<string> {
    const answer = await fetch(`${cluster.peer(1).kubo}/api/v0/dag/export?arg=${cid}`, { method: 'POST' })
    return fileOf(Buffer.from(await answer.bytes()))
  }

  test('every peer counts what the one holder stores, for every codec, and pages show the same sizes', async () => {
    const { client, uses } = await customer('free')
    const [cbor, direct] = [await dagIn(1, 'dag-cbor', 600_000), await dagIn(1, 'dag-cbor', 300_000)]
    const understated = await dagIn(1, 'dag-pb', 400_000)
    const one = { replicationMin: 1, replicationMax: 1 }
    const { version } = await client.pin(cbor.cid, one)
    await client.pin(understated.cid, one)
    await client.pin(direct.cid, { ...one, mode: 'direct' })
    const rootBytes = Number(/Size: (\d+)/.exec(await operator(1, 'block', 'stat', direct.cid))?.[1])
    await uses(3, cbor.size + understated.size + rootBytes)
    for (const reader of [client, admin(1)]) {
      const sizes = new Map((await reader.findPins()).pins.map(({ cid, size }) => [cid, size]))
      assert.deepEqual([sizes.get(cbor.cid), sizes.get(understated.cid), sizes.get(direct.cid)], [cbor.size, understated.size, rootBytes])
    }
    assert.equal((await client.allocation(cbor.cid)).version, version)
  })

  test('a root that understates its size is refused if its content is here, and blocks further pins once it was fetched', async () => {
    const { client, uses } = await customer('liar', limit)
    await assert.rejects(client.pin((await dagIn(0, 'dag-pb', 2 * limit)).cid), /allows 1\.0 MB.*this one has 2\.0 MB/)
    const elsewhere = await dagIn(1, 'dag-pb', 2 * limit)
    await client.pin(elsewhere.cid)
    await uses(1, elsewhere.size)
    await assert.rejects(client.pin((await dagIn(0, 'dag-cbor', 10)).cid), /its pins have 2\.0 MB/)
  })

  test('every command that stores bytes ends at the limit, says why, and leaves no pin in Kubo', async () => {
    type Customer = Awaited<ReturnType<typeof customer>>
    const large = () => fileOf(8 * limit)
    const archive = async () => archiveOf((await dagIn(1, 'dag-cbor', 4 * limit)).cid)
    const blocks = () => Promise.all(Array.from({ length: 8 }, () => fileOf(limit / 2)))
    const nodes = () => Promise.all(Array.from({ length: 8 }, () => fileOf(`"${randomBytes(limit / 4).toString('hex')}"`)))
    const uploads: Record<string, (one: Customer) => Promise<string>> = {
      'ipfs add': async ({ ipfs }) => ipfs('add', await large()),
      'ipfs add of several files': async ({ ipfs }) => ipfs('add', await fileOf(10), await fileOf(10), await large()),
      'ipfs add without a pin': async ({ ipfs }) => ipfs('add', '--pin=false', '--quieter', await large()),
      'ipfs block put': async ({ ipfs }) => ipfs('block', 'put', ...(await blocks())),
      'ipfs dag put': async ({ ipfs }) => ipfs('dag', 'put', '--pin', ...(await nodes())),
      'ipfs dag import': async ({ ipfs }) => ipfs('dag', 'import', '--pin-roots=false', await archive()),
      'curl at the proxy': async ({ curl }) => curl('/api/v0/add', await large()),
      'curl at the REST API': async ({ curl }) => curl('/add', await fileOf(10), await fileOf(10), await large()),
      'curl with an archive': async ({ curl }) => curl('/add?format=car&no-pin=true', await archive()),
      'flotilla add': async ({ flotilla }) => flotilla('add', await large())
    }
    for (const [at, [what, upload]] of Object.entries(uploads).entries()) {
      const before = await storedBytes()
      const said = await upload(await customer(`large-${at}`, limit)).catch(error => error.stderr)
      assert.match(said, /allows 1\.0 MB, and this upload has more/, what)
      const grown = (await storedBytes()) - before
      assert.ok(grown < 2 * limit, `${what} has stored ${grown} bytes`)
      await noStrayPin(what)
    }
  })

  test('the roots after one that the quota refuses do not stay pinned in Kubo', async () => {
    const { ipfs } = await customer('several', limit)
    await ipfs('add', await fileOf(0.9 * limit))
    await assert.rejects(
      ipfs('add', await fileOf(0.2 * limit), await fileOf(10), await fileOf(10), await fileOf(10)),
      /this one has 200\.0 kB/
    )
    await noStrayPin('the refusal')
  })

  test('a customer who leaves during an upload leaves no pin in Kubo', async () => {
    const { token } = await customer('leaving', limit)
    const part = '--edge\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n'
    for (const url of [`${proxy()}/api/v0/add`, `${cluster.peer(0).rest}/add`]) {
      const before = await storedBytes()
      const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'multipart/form-data; boundary=edge' }
      const upload = request(url, { method: 'POST', headers }).on('error', () => {})
      upload.write(`${part}${url}\r\n${part.replace('"a"', '"b"')}`)
      upload.write(randomBytes(0.6 * limit))
      await until('Kubo has the first file', async () => (await storedBytes()) > before)
      upload.destroy()
      // A later upload has ended, so Kubo is done with this one.
      await operator(0, 'add', await fileOf(10))
      await noStrayPin(url)
    }
  })

  test('a file that just fits is accepted, and can be uploaded again and again at both ports', async () => {
    const { ipfs, curl, uses } = await customer('exact', 200_000)
    const file = await fileOf(200_000)
    const cid = await ipfs('add', '--quieter', '--cid-version=1', file)
    await uses(1, 200_000)
    for (let round = 0; round < 4; round++)
      for (const path of ['/add', '/api/v0/add']) assert.match(await curl(`${path}?cid-version=1`, file), new RegExp(cid))
    assert.equal(await ipfs('add', '--quieter', '--only-hash', await fileOf(limit)).then(text => text.length), 46)
  })

  test('a site of more than half the limit is replaced day after day, but uploads that are never pinned are refused', async () => {
    const { ipfs, curl } = await customer('site', limit)
    const build = async (...options: string[]) => {
      const folder = join(cluster.dir, `site-${files++}`)
      await mkdir(folder)
      for (let page = 0; page < 100; page++) await fileOf(6_000, folder)
      return ipfs('add', '--quieter', '--recursive', ...options, folder)
    }
    let cid = await build()
    for (let day = 0; day < 6; day++) {
      const next = await build('--pin=false')
      await ipfs('pin', 'update', cid, next)
      cid = next
    }
    assert.equal(await ipfs('pin', 'ls', '--quiet', '--type=recursive'), cid)
    const before = await storedBytes()
    const answers = await Promise.all(Array.from({ length: 12 }, async () => curl('/api/v0/add?pin=false', await fileOf(0.6 * limit))))
    assert.ok(answers.filter(answer => /lately that are not pinned/.test(answer)).length >= 7, answers.join('\n'))
    assert.ok((await storedBytes()) - before < 4 * limit)
  })
})
