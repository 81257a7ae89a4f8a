/** A file inside a folder is taken down while one Kubo is stopped. The tests build on each other. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { truncate } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { SavedBlock } from '../../cluster/features/takedown/saved-block.ts'
import { Blocks } from '../../cluster/kubo/blocks.ts'
import { Transport } from '../../cluster/kubo/transport.ts'
import type { ListedDenyRule } from '../../src/api/takedown.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { isFault } from '../../src/errors.ts'
import { otherVersionOf, parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { TestKubo } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { untilEnded, untilProblem } from '../support/remedies.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/takedown, cli/commands/deny, src/deny-refusals.ts

const chunkBytes = 262_144
/** On a busy machine a removal may preempt a pin, and then pauses for a minute. */
const removalMs = 150_000
const numbers = [0, 1, 2]
const isTakenDown = (error: unknown) => isFault(error, 'refused') && error.fault.isDenied === true && /was taken down/.test(error.message)

describe('a takedown on three Kubos, with flotilla.unpin_delay', () => {
  const owned = new AsyncDisposableStack()
  const chunks = Array.from({ length: 6 }, () => randomBytes(chunkBytes))
  /** The chunks of the denied file that other files have too. The first is in a pin of the cluster, under the other version of its CID. */
  const [inPin, inManualPin, inMfs] = chunks as [Buffer, Buffer, Buffer]
  const customers: FlotillaClient[] = []
  let world: KuboWorld
  let cids: Record<'file' | 'folder' | 'older' | 'unrelated' | 'manual' | 'loose', Cid>
  let blocks: readonly Cid[]
  const operator = () => world.peer(0).client

  /** @returns the CID of the file, or of the folder around several */
  async function add(kubo: TestKubo, files: Readonly<Record<string, readonly Buffer[]>>, query = 'pin=false'): Promise<Cid> {
    const form = new FormData()
    for (const [name, parts] of Object.entries(files)) form.append('file', new Blob([Buffer.concat(parts)]), name)
    const isFolder = Object.keys(files).length > 1
    const { text } = await kubo.call(`add?raw-leaves=false&wrap-with-directory=${isFolder}&${query}`, form)
    return parseCid((JSON.parse(text.trim().split('\n').at(-1) ?? '') as { Hash: string }).Hash)
  }
  const other = () => [randomBytes(chunkBytes)]
  const has = async (kubo: TestKubo, cid: Cid) => (await kubo.call(`block/stat?arg=${cid}&offline=true`)).status === 200
  const isWhole = async (kubo: TestKubo, cid: Cid) => /UniqueBlocks/.test((await kubo.call(`dag/stat?arg=${cid}&offline=true`)).text)
  const chunksIn = async (kubo: TestKubo) => (await Promise.all(blocks.map(cid => has(kubo, cid)))).flatMap((is, at) => (is ? [at] : []))
  const untilPinned = (cid: Cid) => Array.fromAsync(operator().follow(cid, { until: 'all' }))
  const ruleOf = async (cid: Cid) => (await Array.fromAsync(operator().denyRules({ cid })))[0]
  const statesOf = ({ peers }: ListedDenyRule) =>
    peers.map(({ peerName, state, keptBy }) => [peerName, state, ...keptBy.map(({ kind, name }) => `${kind} ${name}`)].join(' ')).sort()

  async function untilStates(cid: Cid, expected: readonly string[]): Promise<void> {
    let rule: ListedDenyRule | undefined
    const isReached = async () => String(statesOf((rule = await ruleOf(cid)) as ListedDenyRule)) === String(expected)
    await until('the states of the rule', isReached, removalMs).catch(() => assert.fail(`${JSON.stringify(rule)} should be ${expected}`))
  }

  before(async () => {
    world = owned.use(await KuboWorld.open({ peers: 3, hasGateways: true, variables: { CLUSTER_FLOTILLA_UNPINDELAY: '168h' } }))
    const { source } = world
    cids = {
      file: await add(source, { file: chunks }),
      folder: await add(source, { file: chunks, other: other() }),
      older: await add(source, { file: chunks, older: other() }),
      unrelated: await add(source, { unrelated: [inPin, ...other()] }, 'pin=false&cid-version=1'),
      manual: await add(world.kubo(0), { manual: [inManualPin, ...other()] }, 'pin=true&cid-version=1'),
      loose: await add(world.kubo(0), { loose: [inMfs, ...other()] }, 'pin=false&to-files=/loose')
    }
    const { text } = await source.call(`refs?arg=${cids.file}`)
    blocks = text
      .trim()
      .split('\n')
      .map(line => parseCid((JSON.parse(line) as { Ref: string }).Ref))
    for (const name of ['ann', 'bob']) {
      const { token } = await operator().addToken(name, { prefix: `${name}/` })
      customers.push(owned.use(new FlotillaClient({ address: world.peer(0).rest, token: token.reveal() })))
      await customers.at(-1)?.pin(cids.folder, { name: 'site' })
    }
    for (const name of ['older', 'unrelated'] as const) await operator().pin(cids[name], { name })
    for (const cid of [cids.folder, cids.older, cids.unrelated]) await untilPinned(cid)
    await operator().unpin(cids.older)
    await source.stop()
    // Kubo's own `block/rm` would overlook both.
    assert.equal((await world.kubo(1).call(`pin/add?arg=${otherVersionOf(cids.file)}&name=mine`)).status, 200)
    assert.equal((await world.kubo(1).call(`files/cp?arg=/ipfs/${cids.folder}&arg=/site`)).status, 200)
  })
  after(() => owned.disposeAsync())

  test('the preview names the folder with both owners, and a held pin', async () => {
    const items = await Array.fromAsync(operator().previewDeny(cids.file))
    assert.deepEqual(
      items.flatMap(({ pins }) => pins).sort((one, another) => Number(one.isHeld) - Number(another.isHeld)),
      [
        { cid: cids.folder, name: 'bob/site', owners: ['ann', 'bob'], isHeld: false },
        { cid: cids.older, name: 'older', owners: [''], isHeld: true }
      ]
    )
    assert.deepEqual(
      { ...items.at(-1), pins: [] },
      { pins: [], found: 2, unindexed: 0, unsearched: [], holdMs: 168 * 3_600_000, done: true }
    )
  })

  test('the pins go to the trash without a hold, and a manual pin, MFS and a stopped Kubo are reported', async () => {
    await world.kubo(2).stop()
    await operator().deny(cids.file, { reason: 'complaint 7' })
    await untilStates(cids.file, ['peer-0 removed', `peer-1 kept pin ${otherVersionOf(cids.file)} mfs /site/file`, 'peer-2 unknown'])

    const rows = await Array.fromAsync(operator().trash({ cids: [cids.folder, cids.older] }))
    assert.deepEqual(rows.map(({ name, reason, heldUntil, deniedCid }) => [name, reason, heldUntil, deniedCid]).sort(), [
      ['ann/site', 'denied', null, cids.file],
      ['bob/site', 'denied', null, cids.file],
      ['older', 'removed', null, cids.file]
    ])
    assert.deepEqual(
      (await Array.fromAsync(operator().allocations())).map(({ cid }) => cid),
      [cids.unrelated]
    )
    assert.ok(await isWhole(world.kubo(1), cids.folder), 'what MFS has is whole')
  })

  test('both versions of the CID, and paths in its pins, get 410 on every peer, without the reason', async () => {
    // A gateway reads its local state, and the state "unknown" does not show that peer 2 has applied the takedown.
    await settled(world.daemons, { ignoresKubos: true })
    for (const number of numbers)
      for (const path of [cids.file, otherVersionOf(cids.file), `${cids.folder}/file`, `${otherVersionOf(cids.folder)}/other`]) {
        const answer = await fetch(`http://${world.peer(number).gateway}/ipfs/${path}`)
        assert.equal(answer.status, 410)
        assert.doesNotMatch(await answer.text(), /complaint/)
      }
  })

  test('the blocks go from a Kubo that was down, and once nothing keeps them; shared chunks stay', async () => {
    await world.kubo(2).run()
    await untilProblem(operator(), 'denied-content-kept')
    await world.kubo(1).call(`pin/rm?arg=${otherVersionOf(cids.file)}`)
    await world.kubo(1).call('files/rm?arg=/site&recursive=true')
    await untilStates(cids.file, ['peer-0 removed', 'peer-1 removed', 'peer-2 removed'])
    await untilEnded(operator(), 'denied-content-kept')

    assert.deepEqual(await Promise.all(world.kubos.map(chunksIn)), [[0, 1, 2], [0], [0]])
    for (const kubo of world.kubos) assert.ok(await isWhole(kubo, cids.unrelated))
    for (const cid of [cids.manual, cids.loose]) assert.ok(await isWhole(world.kubo(0), cid))
  })

  test('the trash has one remainder for each request, which every Kubo holds, also the one that was down', async () => {
    const held = (await Array.fromAsync(operator().trash())).filter(({ heldUntil }) => heldUntil !== null)
    assert.deepEqual(held.map(({ name, metadata }) => [name, metadata['remainder-of']]).sort(), [
      ['ann/site', cids.folder],
      ['bob/site', cids.folder],
      ['older', cids.older]
    ])
    for (const kubo of world.kubos)
      for (const { cid } of held) assert.equal((await kubo.call(`pin/ls?arg=${cid}&type=recursive`)).status, 200)
  })

  test('an outside Kubo that is connected to all gets the block from nobody', async () => {
    await using outside = await TestKubo.start()
    for (const { swarm, id } of world.kubos)
      assert.equal((await outside.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${swarm}/p2p/${id}`)).status, 200)
    assert.equal((await outside.call(`block/stat?arg=${cids.unrelated}&timeout=20s`)).status, 200)

    const answers = await Promise.all([cids.file, blocks.at(-1)].map(cid => outside.call(`block/stat?arg=${cid}&timeout=2s`)))
    for (const { text } of answers) assert.match(text, /deadline exceeded/)
  })

  test('the file and the folders cannot be pinned or restored, and an upload of the file is removed again', async () => {
    const [ann = operator()] = customers
    for (const cid of [cids.file, cids.folder, otherVersionOf(cids.older) as Cid]) await assert.rejects(ann.pin(cid), isTakenDown)
    for (const { result, error } of await Array.fromAsync(operator().restoreTrash({ cids: [cids.folder, cids.older] }))) {
      assert.equal(result, 'failed')
      assert.match(error, /, which was taken down/)
    }
    const upload = ann.upload([{ path: 'file', content: new Blob([Buffer.concat(chunks)]) }])
    await assert.rejects(upload, isTakenDown)
    await until('the upload is removed', async () => String(await chunksIn(world.kubo(0))) === '0,1,2')
  })

  test('a new pin that contains the file is taken down, and a waiting client learns why, whether the block is there or not', async () => {
    const folders = await Promise.all(['whole', 'stuck'].map(name => add(world.kubo(0), { file: chunks, [name]: other() })))
    const [whole, stuck] = folders as [Cid, Cid]
    await operator().pin(whole)
    await until('the pin is gone', async () => (await Array.fromAsync(operator().trash({ cids: [whole] }))).length === 1)
    await untilStates(cids.file, ['peer-0 removed', 'peer-1 removed', 'peer-2 removed'])

    await operator().pin(stuck)
    await assert.rejects(untilPinned(stuck), isTakenDown)
  })

  test('a direct pin stays that a Kubo has recursively, and becomes direct there once that pin is removed', async () => {
    const kubo = world.kubo(0)
    const child = await add(kubo, { child: [Buffer.from('below a direct pin')] })
    const root = await add(kubo, { child: [Buffer.from('below a direct pin')], sibling: other() }, 'pin=true')
    await operator().pin(root, { mode: 'direct' })
    await untilPinned(root)
    assert.equal((await Array.fromAsync(operator().previewDeny(child))).at(-1)?.found, 0)
    await operator().deny(child, { reason: 'complaint 8' })
    await untilStates(child, [`peer-0 kept pin ${root}`, 'peer-1 removed', 'peer-2 removed'])

    await kubo.call(`pin/rm?arg=${root}`)
    await untilStates(child, ['peer-0 removed', 'peer-1 removed', 'peer-2 removed'])
    // The state of the rule does not wait for the tracker.
    await until('the pin is direct', async () => (await kubo.call(`pin/ls?arg=${root}&type=direct`)).status === 200)
    await operator().unpin(root)
  })

  test('an upload that Kubo lets finish before it removes a chunk stays whole, although it has the other version of the CID', async () => {
    const kubo = world.kubo(0)
    // So many chunks that their removal is still going on when the upload begins.
    const content = randomBytes(2_000 * 512)
    const denied = await add(kubo, { denied: [content] }, 'pin=false&chunker=size-512')
    await operator().deny(denied, { reason: 'complaint 9' })
    await until('the denied block is gone', async () => !(await has(kubo, denied)))

    const upload = request(`http://127.0.0.1:${kubo.rpc}/api/v0/add?chunker=size-512&cid-version=1&raw-leaves=false&progress=true`, {
      method: 'POST',
      headers: { 'content-type': 'multipart/form-data; boundary=end' }
    })
    upload.write('--end\r\ncontent-disposition: form-data; name="file"; filename="upload"\r\n\r\n')
    upload.write(content)
    // With the first line of progress, the upload has Kubo's pin lock.
    const [answer] = (await once(upload, 'response')) as [IncomingMessage]
    await until('a removal waits for the upload', async () => (await kubo.running()).includes('block/rm'))
    upload.end('and more\r\n--end--\r\n')
    const uploaded = parseCid((JSON.parse((await textOf(answer)).trim().split('\n').at(-1) ?? '') as { Hash: string }).Hash)

    await untilStates(denied, ['peer-0 removed', 'peer-1 removed', 'peer-2 removed'])
    assert.ok(await isWhole(kubo, uploaded))
  })

  test('a saved block is put back by the next process, unless a crash has cut its file', async () => {
    const kubo = world.kubo(1)
    await using transport = new Transport({ api: `http://127.0.0.1:${kubo.rpc}`, authorization: null, requestTimeoutMs: 60_000 })
    const file = join(kubo.folder, 'removed-block')
    const open = () => new SavedBlock(new Blocks(transport), file)
    for (const cutAt of [0, 10, 100, undefined]) {
      const cid = await add(kubo, { block: [randomBytes(1_000)] })
      await open().save(cid, {})
      await kubo.call(`block/rm?arg=${cid}`)
      if (cutAt !== undefined) await truncate(file, cutAt)
      await open().putBack({})
      assert.deepEqual([await has(kubo, cid), existsSync(file)], [cutAt === undefined, false])
    }
  })

  test('after the rule is removed, the pins stay in the trash and can be restored', async () => {
    await operator().removeDenyRule(otherVersionOf(cids.file) as Cid)
    assert.equal((await Array.fromAsync(operator().allocations())).length, 1)
    const outcomes = await Array.fromAsync(operator().restoreTrash({ cids: [cids.folder] }))
    assert.deepEqual(
      outcomes.map(({ result, content }) => `${result} ${content}`),
      ['restored gone', 'restored gone']
    )
    const { problems } = await operator().overview()
    assert.doesNotMatch(problems.join(), /trash restore/)
    await operator().unpin(cids.folder, { isAll: true })
  })

  for (const [kind, query] of [
    ['a folder', 'cid-version=0'],
    ['a sharded folder', 'cid-version=1&max-directory-links=4&max-hamt-fanout=8']
  ] as const)
    test(`${kind} without its denied files survives a garbage collection, has the CID that Kubo gives it, and is restored`, async () => {
      const [ann = operator()] = customers
      const kubo = world.kubo(0)
      const letters = Array.from({ length: 24 }, (_, at) => [`${at}.txt`, [Buffer.from(`letter ${at} of ${kind}`)]] as const)
      const cidOf = (files: typeof letters) => add(kubo, Object.fromEntries(files), `pin=false&${query}`)
      const root = await cidOf(letters)
      await ann.pin(root, { name: 'letters' })
      await untilPinned(root)
      const denied = await Promise.all(letters.slice(0, 8).map(letter => cidOf([letter])))
      // The second group is taken out of the first remainder.
      for (const group of [denied.slice(0, 1), denied.slice(1)]) {
        await Promise.all(group.map(cid => operator().deny(cid, { reason: 'complaint 10' })))
        for (const cid of group) await untilStates(cid, ['peer-0 removed', 'peer-1 removed', 'peer-2 removed'])
      }
      const remainder = await cidOf(letters.slice(8))
      for (const one of world.kubos) await one.call('repo/gc')

      for (const one of world.kubos) assert.ok(await isWhole(one, remainder))
      const outcomes = await Array.fromAsync(ann.restoreTrash({ cids: [remainder] }))
      assert.deepEqual(
        outcomes.map(({ request, result, content }) => `${request.name} ${result} ${content}`),
        ['ann/letters restored present']
      )
    })
})
