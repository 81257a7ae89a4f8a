/** Pins that people make directly in a Kubo stay there, with their names, whatever the cluster does with the same CIDs. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import { TestDaemon } from '../support/daemon.ts'
import { TestKubo } from '../support/kubo.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker

let kubo: TestKubo
let daemon: TestDaemon

before(async () => {
  kubo = await TestKubo.start()
  daemon = await TestDaemon.start(kubo.address)
})
after(async () => {
  await daemon?.[Symbol.asyncDispose]()
  await kubo?.[Symbol.asyncDispose]()
})

/** Adds a file that is not pinned: one raw block with version 1, and a node with version 0. */
async function file(text: string, version: 0 | 1): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([text]))
  return parseCid(JSON.parse((await kubo.call(`add?pin=false&cid-version=${version}`, form)).text).Hash)
}

/** The pins of Kubo for a CID: their modes and names. */
async function pinsOf(cid: Cid): Promise<string[]> {
  const found: string[] = []
  for (const mode of ['recursive', 'direct']) {
    // Kubo before 0.38 gives names only in the whole list.
    const pin = JSON.parse((await kubo.call(`pin/ls?type=${mode}&names=true`)).text).Keys?.[cid]
    if (pin) found.push(`${mode} ${pin.Name ?? ''}`.trim())
  }
  return found
}

async function untilCopy(cid: Cid, status: string): Promise<void> {
  await using client = daemon.client()
  await until(`${cid} is ${status}`, async () => [...(await client.status(cid)).peers.values()].every(copy => copy.status === status))
}

/** Has the cluster pin and unpin `cid`. @returns the pins of Kubo while the cluster wanted it, and after that */
async function wantedForAWhile(cid: Cid, mode: PinMode): Promise<readonly [string[], string[]]> {
  await using client = daemon.client()
  await client.pin(cid, { name: 'campaign', mode })
  await untilCopy(cid, 'pinned')
  const meanwhile = await pinsOf(cid)
  await client.unpin(cid)
  await untilCopy(cid, 'unpinned')
  return [meanwhile, await pinsOf(cid)]
}

for (const version of [0, 1] as const) {
  const kind = version === 1 ? 'a raw block' : 'a node'

  // Evidence for: An unpin removes only your own request
  test(`${kind} that was pinned by hand stays pinned, with its name, and is not renamed meanwhile`, async () => {
    for (const wanted of ['recursive', 'direct'] as const) {
      const cid = await file(`by hand, then wanted as ${wanted}, ${version}`, version)
      await kubo.call(`pin/add?arg=${cid}&name=mine`)
      assert.deepEqual(await wantedForAWhile(cid, wanted), [['recursive mine'], ['recursive mine']], wanted)
    }
  })

  test(`${kind} that was pinned directly by hand keeps a pin with its name, which may keep more than before`, async () => {
    const direct = await file(`direct, then wanted as direct, ${version}`, version)
    await kubo.call(`pin/add?arg=${direct}&recursive=false&name=mine`)
    assert.deepEqual(await wantedForAWhile(direct, 'direct'), [['direct mine'], ['direct mine']])
    const whole = await file(`direct, then wanted as recursive, ${version}`, version)
    await kubo.call(`pin/add?arg=${whole}&recursive=false&name=mine`)
    assert.deepEqual(await wantedForAWhile(whole, 'recursive'), [['recursive mine'], ['recursive mine']])
  })

  test(`${kind} that is pinned by hand while the cluster has it stays when the cluster lets go`, async () => {
    await using client = daemon.client()
    for (const mode of ['recursive', 'direct'] as const) {
      const cid = await file(`wanted as ${mode}, then by hand, ${version}`, version)
      await client.pin(cid, { name: 'campaign', mode })
      await untilCopy(cid, 'pinned')
      await kubo.call(`pin/add?arg=${cid}&name=mine`)
      await client.unpin(cid)
      await untilCopy(cid, 'unpinned')
      assert.deepEqual(await pinsOf(cid), ['recursive mine'], mode)
    }
  })

  test(`${kind} that only the cluster has pinned leaves Kubo with its pin, also after it was renamed`, async () => {
    await using client = daemon.client()
    for (const mode of ['recursive', 'direct'] as const) {
      const cid = await file(`only wanted as ${mode}, ${version}`, version)
      await client.pin(cid, { name: 'campaign', mode })
      await untilCopy(cid, 'pinned')
      await client.pin(cid, { name: 'renamed', mode })
      await untilCopy(cid, 'pinned')
      assert.deepEqual(await pinsOf(cid), [`${mode} campaign`])
      await client.unpin(cid)
      await untilCopy(cid, 'unpinned')
      assert.deepEqual(await pinsOf(cid), [])
    }
  })
}

/** Adds a file through the cluster, which pins it. */
async function upload(text: string, name: string): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([text]))
  const port = /\/tcp\/(\d+)/.exec(daemon.rest)?.[1]
  const response = await fetch(`http://127.0.0.1:${port}/add?cid-version=1&name=${name}`, { method: 'POST', body: form })
  const cid = parseCid(JSON.parse((await response.text()).trim().split('\n').at(-1) ?? '').cid)
  await untilCopy(cid, 'pinned')
  return cid
}

test('an upload that is pinned by hand afterwards stays when the cluster lets go, and others go', async () => {
  await using client = daemon.client()
  for (const name of ['', 'campaign']) {
    const kept = await upload(`uploaded, then by hand, ${name}`, name)
    await kubo.call(`pin/add?arg=${kept}&name=mine`)
    const gone = await upload(`only uploaded, ${name}`, name)
    for (const cid of [kept, gone]) {
      await client.unpin(cid)
      await untilCopy(cid, 'unpinned')
    }
    assert.deepEqual([await pinsOf(kept), await pinsOf(gone)], [['recursive mine'], []], name)
  }
})

test('a pin of the cluster leaves Kubo also if the same content was uploaded again under another name', async () => {
  await using client = daemon.client()
  for (const [first, second] of [
    ['campaign', 'other'],
    ['', 'other'],
    ['campaign', '']
  ] as const) {
    const [text, uploaded] = [`pinned as ${first}, then uploaded as ${second}`, `uploaded as ${first}, then as ${second}`]
    const pinned = await file(text, 1)
    await client.pin(pinned, { name: first })
    await untilCopy(pinned, 'pinned')
    await upload(uploaded, first)
    for (const cid of [await upload(text, second), await upload(uploaded, second)]) {
      await client.unpin(cid)
      await untilCopy(cid, 'unpinned')
      assert.deepEqual(await pinsOf(cid), [], `${first}, ${second}`)
    }
  }
})

test('an upload that is refused for too few members leaves a pin that was just made by hand, at both ports', async () => {
  const text = 'by hand, then refused'
  const cid = await file(text, 0)
  await kubo.call(`pin/add?arg=${cid}&name=mine`)
  for (const url of [`http://127.0.0.1:${daemon.rest.split('/').at(-1)}/add`, `http://127.0.0.1:${daemon.port}/api/v0/add`]) {
    const body = new FormData()
    body.append('file', new Blob([text]))
    const answer = await fetch(`${url}?replication-min=2&replication-max=2`, { method: 'POST', body })
    assert.match(await answer.text(), /not enough peers/)
    assert.deepEqual(await pinsOf(cid), ['recursive mine'], url)
  }
})
