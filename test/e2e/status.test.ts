/** What a status reports while the Kubo of a copy is not as the cluster left it. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, describe, test } from 'node:test'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, PeerStatus } from '../../src/types.ts'
import { start } from '../support/command.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { TestKubo } from '../support/kubo.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker, cluster/copies, src/status

describe('status', () => {
  const stack = new AsyncDisposableStack()
  let kubo: TestKubo
  let asked: Daemon
  before(async () => {
    const kubos = [stack.use(await TestKubo.start()), stack.use(await TestKubo.start())] as const
    kubo = kubos[1]
    const daemons = stack.use(await Daemons.open({ peers: 2 }))
    const started: Daemon[] = []
    for (const [number, { address }] of kubos.entries()) {
      const settings = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: address, CLUSTER_IPFSHTTP_PINTIMEOUT: '3s' }
      started.push(await daemons.start(number, settings))
    }
    for (const daemon of started) await daemon.process.logs('ready')
    asked = started[0] as Daemon
    await settled(started)
  })
  after(() => stack.disposeAsync())

  /** The copy in `kubo`, as `GET /pins/{cid}` of the other peer reports it. */
  async function copyOf(cid: Cid): Promise<PeerStatus> {
    const { peers } = await asked.client.status(cid)
    const copy = [...peers.values()].find(({ ipfsId }) => ipfsId === kubo.id)
    assert.ok(copy)
    return copy
  }

  const hasPin = async (cid: Cid) => (await kubo.call(`pin/ls?arg=${cid}&type=recursive`)).status === 200
  const isPinned = (cid: Cid) =>
    until(`${cid} to be pinned`, async () => (await copyOf(cid)).status === 'pinned' && (await hasPin(cid)), 30_000)

  async function flotilla(...words: string[]): Promise<{ code: number; said: string }> {
    const { code, out, err } = await start([...words, '--host', asked.rest])
    return { code, said: out + err }
  }

  /** Content that both have pinned. */
  async function pinned(): Promise<Cid> {
    const form = new FormData()
    form.append('file', new Blob([randomUUID()]))
    const { text } = await kubo.call('add?pin=false&cid-version=1', form)
    const cid = parseCid((JSON.parse(text) as { Hash: string }).Hash)
    await asked.client.pin(cid)
    await isPinned(cid)
    // The tests empty and freeze this Kubo, which is the only source until the other one has its copy.
    await until('both copies', async () => (await asked.client.status(cid)).peers.values().every(({ status }) => status === 'pinned'))
    return cid
  }

  test('a pin that was removed in Kubo is not pinned, and comes back by itself', async () => {
    const [seen, unseen] = [await pinned(), await pinned()]
    for (const cid of [seen, unseen]) assert.equal((await kubo.call(`pin/rm?arg=${cid}`)).status, 200)
    const { status } = await copyOf(seen)
    assert.ok(status !== 'pinned' || (await hasPin(seen)), status)
    await until('the pin that nobody asks for', () => hasPin(unseen), 60_000)
    await isPinned(seen)
  })

  test('a copy in a frozen Kubo is not pinned, in a status and soon in lists, until Kubo goes on', async () => {
    const cid = await pinned()
    kubo.freeze()
    try {
      const { status, error } = await copyOf(cid)
      assert.equal(status, 'cluster_error')
      assert.match(error, /^Kubo at \S+ did not answer/)
      assert.match((await flotilla('status', cid)).said, /cluster_error[\s\S]*did not answer/)
      const failed: Cid[] = []
      for await (const one of asked.client.statuses({ filter: ['cluster_error'] })) failed.push(one.cid)
      assert.ok(failed.includes(cid))
    } finally {
      kubo.thaw()
    }
    await isPinned(cid)
  })

  // Evidence for: A disk is lost; Damage is repaired
  test('a Kubo that comes back with an empty repository has no pinned copies, and gets them again', async () => {
    const cid = await pinned()
    await kubo.kill()
    assert.equal((await copyOf(cid)).status, 'cluster_error')
    await kubo.empty()
    await kubo.run()
    const { status } = await copyOf(cid)
    assert.ok(status !== 'pinned' || (await hasPin(cid)), status)
    await isPinned(cid)
  })

  test('a pin whose content nobody has stays failed, with the reason, while it is tried again', async () => {
    const cid = parseCid('bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy')
    const { code, said } = await flotilla('pin', 'add', '--wait', cid)
    assert.notEqual(code, 0)
    assert.match(said, /no reachable node seems to have the content/)
    // The answer comes with the first peer that gives up.
    await until('the other peer to give up', async () => (await copyOf(cid)).status === 'pin_error', 30_000)
    const attempts = new Set<number>()
    await until(
      'two more attempts',
      async () => {
        const { status, error, attemptCount, nextAttempt } = await copyOf(cid)
        assert.equal(status, 'pin_error')
        assert.match(error, /no reachable node/)
        assert.ok(nextAttempt)
        return attempts.add(attemptCount).size === 3
      },
      60_000
    )
    const found: Cid[] = []
    for await (const one of asked.client.statuses({ filter: ['pin_error'] })) found.push(one.cid)
    assert.deepEqual(found, [cid])
    assert.match((await flotilla('status', cid)).said, /pin_error, attempt \d[\s\S]*no reachable node/)
    await asked.client.unpin(cid)
  })
})
