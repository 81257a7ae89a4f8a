/** The proxy of a peer whose Kubo is stopped or frozen. The other two Kubos have other `Import` settings, and require a secret. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { parseCid } from '../../../src/text/codec.ts'
import { type Daemon, Daemons } from '../../support/daemons.ts'
import { call } from '../../support/ipfs-proxy.ts'
import { type KuboConfig, kuboProgram, TestKubo } from '../../support/kubo.ts'
import { settled } from '../../support/settled.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/kubo, cluster/content

const otherImport = {
  CidVersion: 1,
  HashFunction: 'sha2-512',
  UnixFSRawLeaves: true,
  UnixFSChunker: 'size-1000',
  UnixFSDAGLayout: 'trickle',
  UnixFSFileMaxLinks: 3,
  UnixFSDirectoryMaxLinks: 2,
  UnixFSHAMTDirectoryMaxFanout: 16,
  UnixFSHAMTDirectorySizeThreshold: '2KiB',
  UnixFSHAMTDirectorySizeEstimation: 'block'
}
const addOptions = [[], ['--cid-version=1'], ['--hash=blake2b-256', '-t'], ['--cid-version=1', '--mtime=5'], ['--max-directory-links=2']]

function form(content: string | Buffer<ArrayBuffer>, names: readonly string[] = ['file']): FormData {
  const body = new FormData()
  for (const name of names) body.append('file', new Blob([content]), encodeURIComponent(name))
  return body
}

const rootOf = ({ text }: { text: string }): string => JSON.parse(text.trim().split('\n').at(-1) ?? '').Hash ?? assert.fail(text)
const bearer = (secret: string) => ({ authorization: `Bearer ${secret}` })

describe('a proxy whose Kubo is down', { timeout: 300_000 }, () => {
  const held = new AsyncDisposableStack()
  const kubos: TestKubo[] = []
  const peers: Daemon[] = []
  let daemons: Daemons
  let folder: string
  const kubo = (number: number): TestKubo => kubos[number] ?? assert.fail()
  const peer = (number: number): Daemon => peers[number] ?? assert.fail()
  const portOf = (number: number): number => Number(peer(number).rest.split('/').at(-1)) + 1
  const proxy = (number = 0) => ({ url: `http://127.0.0.1:${portOf(number)}` })

  async function ipfs(words: readonly string[], { input = '' as string | Buffer, port = portOf(0) } = {}): Promise<string> {
    const options = { cwd: folder, env: { ...process.env, IPFS_PATH: folder }, maxBuffer: 64 << 20 }
    const running = promisify(execFile)(await kuboProgram(), [`--api=/ip4/127.0.0.1/tcp/${port}`, ...words], options)
    running.child.stdin?.on('error', () => {}).end(input)
    return (await running).stdout.trim()
  }

  async function startPeer(number: number): Promise<void> {
    peers[number] = await daemons.start(number, {
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo(number).address,
      CLUSTER_REPLICATIONFACTORMIN: '1',
      CLUSTER_REPLICATIONFACTORMAX: '1',
      ...(number > 0 && { CLUSTER_FLOTILLA_KUBOAUTHORIZATION: 'bearer:peer' })
    })
    await peer(number).process.logs('ready')
  }

  const untilWorking = (count: number) =>
    until(`${count} Kubos work`, async () => {
      const overview = await peer(0).client.overview()
      const working = overview.peers.filter(({ kuboError, freeBytes }) => kuboError === '' && freeBytes !== null)
      return overview.leader !== null && overview.votersReached === 3 && working.length === count
    })

  before(async () => {
    daemons = held.use(await Daemons.open({ peers: 3 }))
    const configure = (config: KuboConfig) => {
      config.Import = otherImport
      config.API = { Authorizations: { peer: { AuthSecret: 'bearer:peer', AllowedPaths: ['/api/v0'] } } }
    }
    kubos.push(held.use(await TestKubo.start({ configure: config => void (config.Import = { UnixFSChunker: 'size-100000' }) })))
    for (const _ of [1, 2]) kubos.push(held.use(await TestKubo.start({ configure, authorization: 'Bearer peer' })))
    await startPeer(0)
    await Promise.all([1, 2].map(startPeer))
    await settled(peers)
    folder = daemons.folderOf(9)
    await mkdir(join(folder, 'tree', 'inner'), { recursive: true })
    for (const name of ['a', 'b', 'inner/c', 'inner/d', 'inner/e']) await writeFile(join(folder, 'tree', name), name)
    await writeFile(join(folder, 'tree', 'large'), randomBytes(500_000))
  })
  after(() => held.disposeAsync())

  test('calls that reach a Kubo as it freezes move to a member, and leave no pin behind', async () => {
    const headers = bearer('peer')
    const pins = async (): Promise<string> => (await kubo(0).call('pin/ls?type=recursive')).text
    const pinsBefore = await pins()
    const earlier = rootOf(await call(proxy(1), 'add', { body: form('earlier'), headers }))
    const own = rootOf(await call(proxy(), 'add', { body: form('own') }))
    const large = randomBytes(12 << 20)
    const expected = [rootOf(await kubo(0).call('add?n', form('small'))), rootOf(await kubo(0).call('add?n', form(large)))]
    kubo(0).freeze()
    try {
      const [read, files, removed, ...added] = await Promise.all([
        call(proxy(), `cat?arg=${earlier}`),
        call(proxy(), 'files/ls'),
        call(proxy(), `pin/rm?arg=${own}`),
        call(proxy(), 'add', { body: form('small') }),
        call(proxy(), 'add', { body: form(large) })
      ])
      assert.deepEqual([read.text, files.status, removed.status, added.map(rootOf)], ['earlier', 502, 200, expected])
      const back = await fetch(`${proxy().url}/api/v0/cat?arg=${expected[1]}`, { method: 'POST' })
      assert.ok(large.equals(await back.bytes()))
      assert.equal(await ipfs(['cat', await ipfs(['add', '-Q'], { input: 'later' })]), 'later')
      await assert.rejects(ipfs(['key', 'list']), /the Kubo of this peer does not answer/)
    } finally {
      kubo(0).thaw()
    }
    await until('Kubo is used again', async () => (await call(proxy(), 'id')).text.includes(kubo(0).id))
    await until('its uploads have ended', async () => !(await kubo(0).running()).includes('add'))
    await until('it has no new pins', async () => (await pins()) === pinsBefore)
  })

  test('if only its Kubo could check a client, a peer serves only tokens', async () => {
    await settled(peers)
    const cid = rootOf(await call(proxy(), 'add', { body: form('private') }))
    const { token } = await peer(1).client.addToken('reader', { may: 'read' })
    await kubo(1).kill()
    try {
      for (const headers of [{}, bearer('wrong')]) {
        assert.equal((await call(proxy(1), `cat?arg=${cid}`, { headers })).status, 502)
        assert.equal((await call(proxy(1), 'add', { body: form('x'), headers })).status, 502)
      }
      assert.equal((await call(proxy(1), `cat?arg=${cid}`, { headers: bearer(token.reveal()) })).text, 'private')
      assert.equal((await call(proxy(1), 'add', { body: form('x'), headers: bearer(token.reveal()) })).status, 403)
    } finally {
      await kubo(1).run()
    }
    await settled(peers)
  })

  describe('because it is stopped', () => {
    const uploads = [...addOptions.map(options => ['add', '-rQ', ...options, 'tree']), ['block', 'put'], ['dag', 'put']]
    const input = '{"a":1}'
    const cids: string[] = []
    before(async () => {
      for (const words of uploads) cids.push(await ipfs([...words, '--pin=false'], { input, port: kubo(0).rpc }))
      await kubo(0).stop()
    })

    test('uploads get the CIDs that its own Kubo gives them', async () => {
      for (const [at, words] of uploads.entries()) {
        assert.equal(await ipfs([...words, '--pin'], { input }), cids[at], words.join(' '))
        await peer(0).client.allocation(parseCid(cids[at] ?? ''))
      }
    })

    test('the ipfs program reads, imports, pins and unpins', async () => {
      const [root = ''] = cids
      await untilWorking(2)
      // The proxy confirms the outage after the peer has reported it. Until then, it passes the body of a read to its own Kubo.
      await until('the proxy has confirmed the outage', async () => (await call(proxy(), 'cat', { body: form(`${root}/a`) })).text === 'a')
      assert.match(await ipfs(['ls', root]), /inner\//)
      assert.equal((await ipfs(['refs', root])).split('\n').length, 4)
      assert.equal(await ipfs(['cat'], { input: `${root}/inner/c` }), 'inner/c')
      assert.equal(await ipfs(['dag', 'get', cids.at(-1) ?? '']), input)
      assert.equal(await ipfs(['block', 'get', cids.at(-2) ?? '']), input)
      await ipfs(['get', root, '-o', 'copy'])
      assert.deepEqual(await readFile(join(folder, 'copy', 'large')), await readFile(join(folder, 'tree', 'large')))
      const archive = await (await fetch(`${proxy().url}/api/v0/dag/export/${root}`, { method: 'POST' })).bytes()
      assert.match(await ipfs(['dag', 'import'], { input: Buffer.from(archive) }), /success/)
      assert.match(await ipfs(['pin', 'add', `${root}/inner`]), /^pinned /)
      assert.match(await ipfs(['pin', 'rm', `${root}/inner`]), /^unpinned /)
      await assert.rejects(ipfs(['cat', `${root}/none`]), /no link named/)
    })

    test('calls about that node get 502, and foreign pages 403', async () => {
      for (const path of ['id', 'files/ls', 'key/list', 'config/show', 'swarm/peers', 'refs/local', `block/rm?arg=${cids[0]}`])
        assert.equal((await call(proxy(), path)).status, 502, path)
      for (const path of ['add?nocopy=true', 'add?to-files=/x', 'add?pin=false', 'block/put'])
        assert.equal((await call(proxy(), path, { body: form('x') })).status, 502, path)
      assert.equal((await call(proxy(), `ls?arg=${cids[0]}`, { headers: { origin: 'https://example.com' } })).status, 403)
    })

    test('a folder that the other Kubos would shard is refused, and pinned nowhere', async () => {
      const names = Array.from({ length: 60 }, (_, number) => `wide/${number}`)
      const { status, text } = await call(proxy(), 'add?silent&pin-name=wide', { body: form('x', names) })
      assert.equal(status, 502)
      assert.match(text, /Import settings/)
      for (const number of [1, 2]) await until('no pin', async () => (await kubo(number).call('pin/ls?name=wide&stream')).text === '')
    })

    test('a customer keeps its prefix and its quotas', async () => {
      const { token } = await peer(0).client.addToken('shop', { may: 'pin', prefix: 'shop/', pinsMax: 1, bytesMax: 1_000_000 })
      const auth = `--api-auth=bearer:${token.reveal()}`
      await assert.rejects(ipfs([auth, 'add'], { input: randomBytes(1_100_000) }), /allows 1\.0 MB/)
      const cid = await ipfs([auth, 'add', '-Q'], { input: 'of the shop' })
      assert.match((await peer(0).client.allocation(parseCid(cid))).name, /^shop\//)
      await assert.rejects(ipfs([auth, 'add', '-r', 'tree/inner']), /allows 1 pin,/)
    })

    test("a read whose client leaves ends in the member's Kubo", async () => {
      const absent = rootOf(await kubo(1).call('add?n', form('absent')))
      const isRunning = async () => [...(await kubo(1).running()), ...(await kubo(2).running())].includes('cat')
      const client = new AbortController()
      const ended = assert.rejects(call(proxy(), `cat?arg=${absent}`, { signal: client.signal }))
      await until('it runs', isRunning)
      client.abort()
      await ended
      await until('it has ended', async () => !(await isRunning()))
    })

    test('a read moves on if the peer that has taken it freezes', async () => {
      const cid = rootOf(await kubo(1).call('add?n', form('comes late')))
      const read = call(proxy(), `cat?arg=${cid}`)
      const taker = await until('it runs', async () => {
        for (const number of [1, 2]) if ((await kubo(number).running()).includes('cat')) return number
        return undefined
      })
      peer(taker).process.signal('SIGSTOP')
      await kubo(3 - taker).call('add?pin=false', form('comes late'))
      const { text } = await read.finally(() => peer(taker).process.signal('SIGCONT'))
      assert.equal(text, 'comes late')
    })

    test('a peer that starts without its Kubo still knows its settings', async () => {
      await peer(0).process.stop()
      await startPeer(0)
      await untilWorking(2)
      assert.equal(await ipfs(['add', '-rQ', 'tree']), cids[0])
    })
  })
})
