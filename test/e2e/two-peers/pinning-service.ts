/** The pinning service of real peers, used by the `ipfs` program and by a Kubo that is no part of the cluster and that the cluster cannot reach. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { inline, testCid } from '../../support/cids.ts'
import { until } from '../../support/until.ts'
import { cluster, kubo, program } from './cluster.ts'

const run = promisify(execFile)

describe('ipfs pin remote', () => {
  before(() => ipfs('service', 'add', 'cluster', cluster.peer(0).pinning, 'any-key'))

  async function ipfs(...words: string[]): Promise<string> {
    const { stdout } = await run(program, ['--api', kubo.address, 'pin', 'remote', ...words], {
      env: { ...process.env, IPFS_PATH: kubo.folder },
      timeout: 30_000
    })
    return stdout
  }
  async function added(text: string): Promise<string> {
    const form = new FormData()
    form.set('file', new Blob([text]))
    return (JSON.parse((await kubo.call('add?cid-version=1&pin=false', form)).text) as { Hash: string }).Hash
  }
  /** The same as `ls`, without a process, for polling. */
  async function requests(name: string): Promise<readonly string[]> {
    const { text } = await kubo.call(`pin/remote/ls?service=cluster&name=${name}&status=queued&status=pinning&status=pinned&status=failed`)
    return lines(text)
      .map(line => JSON.parse(line))
      .map(({ Cid, Status }) => `${Cid} ${Status}`)
  }
  const lines = (text: string) => text.split('\n').filter(line => line !== '')

  test('add waits until the cluster has the content, which comes over the connection to the delegates', async () => {
    const cid = await added('x'.repeat(700_000))
    const said = await ipfs('add', '--service=cluster', '--name=precious', cid)
    assert.match(said, new RegExp(`CID: +${cid}\\s+Name: +precious\\s+Status: +pinned`))
    await using client = cluster.client(1)
    assert.equal((await client.allocation(cid as never)).name, 'precious')
    assert.deepEqual(lines(await ipfs('ls', '--service=cluster', '--name=precious')), [`${cid}\tpinned\tprecious`])
    assert.deepEqual(lines(await ipfs('ls', '--service=cluster', `--cid=${cid}`, '--status=queued,pinning,failed')), [])
  })

  test('add in the background returns at once; rm asks for --force before it removes several', async () => {
    const nobodys = testCid(1)
    assert.match(await ipfs('add', '--service=cluster', '--name=far', '--background', nobodys), /Status: +(queued|pinning)/)
    assert.match(await ipfs('add', '--service=cluster', '--name=far', '--background', inline('near')), /Status/)
    const under = ['--service=cluster', '--name=far', '--status=queued,pinning,pinned,failed']
    await until('one is pinned', async () => (await requests('far')).includes(`${inline('near')} pinned`))
    assert.match(await ipfs('ls', ...under), new RegExp(`${nobodys}\t(queued|pinning)\tfar`))
    await assert.rejects(ipfs('rm', ...under), /add --force to confirm/)
    await ipfs('rm', '--force', ...under)
    assert.equal(await ipfs('ls', ...under), '')
    await using client = cluster.client(0)
    await assert.rejects(client.allocation(nobodys))
  })

  test('more than a page is listed whole, removed, and counted by "service ls --stat"', async () => {
    const cids = Array.from({ length: 23 }, (_, at) => inline(`many ${at}`))
    for (const cid of cids)
      assert.equal((await kubo.call(`pin/remote/add?service=cluster&name=many&background=true&arg=${cid}`)).status, 200)
    const listed = async () => lines(await ipfs('ls', '--service=cluster', '--name=many')).map(line => line.split('\t')[0])
    await until('all are pinned', async () => (await requests('many')).filter(line => line.endsWith(' pinned')).length === cids.length)
    assert.deepEqual(await listed(), cids.toReversed())
    const [, , stat = ''] = (await ipfs('service', 'ls', '--stat')).trim().split(/\s+/)
    assert.match(stat, /^0\/0\/2\d\/0$/)
    await ipfs('rm', '--service=cluster', '--name=many', '--force')
    assert.deepEqual(await listed(), [])
  })

  test('the root of the files of a Kubo is pinned, and the pin follows every change', async () => {
    await kubo.call('files/mkdir?arg=/backup')
    const name = 'policy/test/mfs'
    const policy = { Enable: true, PinName: name, RepinInterval: '1s' }
    const json = encodeURIComponent(JSON.stringify(policy))
    const path = 'Pinning.RemoteServices.cluster.Policies.MFS'
    assert.equal((await kubo.call(`config?arg=${path}&arg=${json}&json=true`)).status, 200)
    const root = async () => (JSON.parse((await kubo.call('files/stat?arg=/')).text) as { Hash: string }).Hash
    await using client = cluster.client(1)
    const seen: string[] = []
    for (const file of ['a', 'b', 'c']) {
      const form = new FormData()
      form.set('file', new Blob([`content of ${file}`]))
      await kubo.call(`files/write?arg=/backup/${file}&create=true`, form)
      const cid = await root()
      await until(`the root with ${file} is pinned`, async () => (await requests(name)).join() === `${cid} pinned`, 30_000)
      seen.push(cid)
    }
    assert.equal(new Set(seen).size, 3)
    const roots: string[] = []
    // The old root is removed by a later log entry, which this peer may not have applied yet.
    for await (const pin of client.allocations({ name, consistency: 'linearizable' })) roots.push(pin.cid)
    assert.equal(roots.length, 1)
  })
})
