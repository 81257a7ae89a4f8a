/** `pin/ls` and `pin/verify` at the IPFS proxy: what they call pinned, and that no search of the pins stops uploads. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { confirmManual } from '../../cluster/copies/endpoints.ts'
import { serveLocalCopies } from '../../cluster/copies/local-copies.ts'
import { emptyCid, emptyFolderCid } from '../../src/blocks/cids.ts'
import { asRaw, parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { Random } from '../sim/random.ts'
import { damageBlock } from '../support/block-files.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { inputCount, testSeed } from '../support/long-run.ts'
import { advised, untilEnded, untilProblem } from '../support/remedies.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: proxy/kubo, cluster/kubo

let world: KuboWorld

before(async () => {
  const variables = { CLUSTER_REPLICATIONFACTORMIN: '2', CLUSTER_REPLICATIONFACTORMAX: '3', CLUSTER_FLOTILLA_UNPINDELAY: '24h' }
  world = await KuboWorld.open({ peers: 3, variables })
})
after(() => world[Symbol.asyncDispose]())

async function atProxy(path: string, init: RequestInit = {}): Promise<string> {
  return (await fetch(`${world.peer(0).proxy}/api/v0/${path}`, { method: 'POST', ...init })).text()
}

function formOf(text: string): FormData {
  const form = new FormData()
  form.append('file', new Blob([text]))
  return form
}

function linesOf<Line = Readonly<Record<string, string>>>(text: string): readonly Line[] {
  return text.split('\n').flatMap(line => (line === '' ? [] : JSON.parse(line)))
}

/** Stores a node in the Kubo of the first member, without a pin. */
async function putNode(name: string, links: readonly Cid[]): Promise<Cid> {
  const { text } = await world.kubo(0).call('dag/put', formOf(JSON.stringify([name, ...links.map(cid => ({ '/': cid }))])))
  return parseCid(JSON.parse(text).Cid['/'])
}

async function upload(text: string): Promise<Cid> {
  return parseCid(linesOf(await atProxy('add?progress=false', { body: formOf(text) }))[0]?.Hash ?? '')
}

test('in a random graph, exactly the blocks below pins of the cluster and manual pins are called pinned', async () => {
  const random = new Random(testSeed())
  const below = new Map<Cid, ReadonlySet<Cid>>()
  const roots = { cluster: [] as Cid[], removed: [] as Cid[], manual: [] as Cid[], none: [] as Cid[] }
  const count = inputCount({ gate: 40, long: 150 })
  for (let number = 0; number < count; number++) {
    const links = number < count / 3 ? [] : [0, 1].map(() => random.any([...below.keys()]) as Cid)
    const cid = await putNode(`node ${number}`, links)
    below.set(cid, new Set(links.flatMap(link => [link, ...(below.get(link) ?? [])])))
    roots[links.length === 0 ? 'none' : random.pick(['cluster', 'removed', 'removed', 'removed', 'manual', 'none'])].push(cid)
  }
  for (const cid of [...roots.cluster, ...roots.removed]) assert.match(await atProxy(`pin/add?arg=${cid}&flotilla-wait=all`), /Pins/)
  for (const cid of roots.removed) assert.match(await atProxy(`pin/rm?arg=${cid}`), /Pins/)
  for (const cid of roots.manual) await world.kubo(0).call(`pin/add?arg=${cid}`)
  await settled(world.daemons)
  for (const cid of roots.removed) assert.ok((await world.holders(cid)).includes(0), 'a removed pin is held')

  const lasting = [...roots.cluster, ...roots.manual]
  const keepersOf = (cid: Cid): readonly Cid[] => lasting.filter(root => below.get(root)?.has(cid))
  const others = [...below.keys()].filter(cid => !roots.cluster.includes(cid))
  const indirect = others.filter(cid => keepersOf(cid).length > 0).sort()
  const isKeptBy = (cid: Cid, type = ''): boolean => keepersOf(cid).some(root => type === `indirect through ${root}`)

  assert.deepEqual(
    linesOf(await atProxy('pin/ls?type=indirect&stream=true'))
      .map(({ Cid }) => Cid)
      .sort(),
    indirect
  )
  assert.deepEqual(Object.keys(JSON.parse(await atProxy('pin/ls')).Keys).sort(), [...roots.cluster, ...indirect].sort())
  assert.deepEqual(
    linesOf(await atProxy('pin/verify?verbose=true'))
      .map(({ Cid }) => Cid)
      .sort(),
    // A new Kubo has a pin of the empty folder.
    [...lasting, emptyFolderCid].sort()
  )
  for (const cid of others)
    for (const type of ['all', 'indirect']) {
      const [line] = linesOf(await atProxy(`pin/ls?arg=${cid}&type=${type}&stream=true`))
      if (indirect.includes(cid)) assert.ok(isKeptBy(cid, line?.Type), `${cid}: ${JSON.stringify(line)}`)
      else assert.match(line?.Message ?? '', /is not pinned/, `${cid}: ${JSON.stringify(line)}`)
    }
  const together = linesOf(await atProxy(`pin/ls?stream=true${indirect.map(cid => `&arg=${cid}`).join('')}`))
  assert.deepEqual(
    together.flatMap(({ Cid = '', Type }) => (isKeptBy(parseCid(Cid), Type) ? Cid : [])),
    indirect
  )
})

test("a collection's list of kept blocks is no manual pin", async () => {
  await using kubo = kuboClient(world.source.address, { timeoutMs: 60_000 })
  const self = await world.idOf(0)
  const rpc = { self, handle() {} } as never
  serveLocalCopies({ rpc, kubo, tracker: { kuboError: '' }, records: { get: async () => undefined } } as never)
  const [manual = emptyCid] = await world.content(1)
  await world.source.call(`pin/add?arg=${manual}`)
  const list = Promise.withResolvers<Cid>()
  await kubo.batches.pinList([asRaw(manual)], { beforePin: async cid => list.resolve(cid) })

  const verdicts = [await list.promise, manual].map(cid => confirmManual.call(rpc, self, cid))

  assert.deepEqual(await Promise.all(verdicts), [false, true])
})

test('beside a pin that lacks a block', async t => {
  const kubo = world.kubo(0)
  const [lost, sound, unpinned] = [await putNode('lost', []), await putNode('sound', []), await putNode('unpinned', [])]
  const [broken, whole] = [await putNode('broken', [lost]), await putNode('whole', [sound])]
  for (const cid of [broken, whole]) await kubo.call(`pin/add?arg=${cid}`)
  await damageBlock(kubo, lost, 'delete')

  await t.test('every form of pin/ls at the proxy ends, and leaves no search in Kubo', async () => {
    assert.match(await atProxy(`pin/ls?arg=${unpinned}`), /is not pinned/)
    assert.match(await atProxy(`pin/ls?arg=${sound}`), new RegExp(`indirect through ${whole}`))
    assert.match(await atProxy('pin/ls'), new RegExp(sound))
    await until('no search is left', async () => !(await kubo.running()).includes('pin/ls'))
    assert.ok((await world.holders(await upload('after the searches'))).includes(0))
  })

  await t.test('pin/verify describes the pin as Kubo does', async () => {
    for (const query of ['', 'encoding=text', 'encoding=text&quiet=true', 'encoding=xml', 'cid-base=base36'])
      assert.equal(await atProxy(`pin/verify?${query}`), (await kubo.call(`pin/verify?${query}`)).text, query)
  })

  await t.test('a search that is sent to Kubo itself has uploads go to another member, and health says how to end it', async () => {
    const program = new AbortController()
    fetch(`${kubo.url}/api/v0/pin/ls?arg=${unpinned}`, { method: 'POST', signal: program.signal }).catch(() => {})
    await until('the search waits for the block', async () => (await kubo.call('bitswap/wantlist')).text.includes(lost))

    const uploads = [await upload('Kubo has this one already'), await upload('this one is relayed at once')]

    const { client } = world.peer(1)
    const problem = await untilProblem(client, 'kubo-blocked', await world.idOf(0))
    assert.match(JSON.stringify(problem), /sent directly to its Kubo.*diag cmds.*pin verify/)
    assert.deepEqual(advised(problem, 'ipfs').slice(-2), ['diag', 'cmds'])
    assert.match((await kubo.call('diag/cmds')).text, new RegExp(`"Active":true,"Command":"pin/ls"[^\\]]*${unpinned}`))
    program.abort()
    await untilEnded(client, 'kubo-blocked')
    assert.match((await kubo.call('pin/verify')).text, new RegExp(broken))
    for (const cid of uploads) assert.ok((await world.holders(cid)).length >= 2)
    assert.ok((await world.holders(await upload('after the search'))).includes(0))
  })
})
