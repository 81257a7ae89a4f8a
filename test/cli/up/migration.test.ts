import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtempDisposable } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { cidFor, rawCode } from '../../../cli/up/built-in-node/hashes.ts'
import { Store } from '../../../cli/up/built-in-node/store.ts'
import type { PeerLayout } from '../../../cli/up/nodes/layout.ts'
import { moveIntoKubos } from '../../../cli/up/nodes/migration.ts'

// Covers: cli/up

const bytes = Buffer.from('content')
const cid = cidFor(bytes, { codec: rawCode, version: 1 })
const confirmations = { 'block/put': { Key: String(cid) }, 'pin/add': { Pins: [String(cid)] } }

test('a pin moves with its name, also one that kubo-rpc-client would drop', async () => {
  const { error, isKept, calls } = await move(confirmations)
  assert.deepEqual([error, isKept], ['', false])
  assert.equal(calls.at(-1), `/api/v0/pin/add?arg=${cid}&recursive=true&name=undefined`)
})

test('the old store stays unless Kubo confirms each block and pin, even if it answers 200', async () => {
  for (const [change, message] of [
    [{ 'block/put': undefined }, /Kubo has not taken block/],
    [{ 'block/put': { Key: 'bafkqaaa' } }, /Kubo has stored block \w+ as bafkqaaa/],
    [{ 'pin/add': undefined }, /Kubo has not pinned/]
  ] as const) {
    const { error, isKept } = await move({ ...confirmations, ...change })
    assert.match(error, message)
    assert.ok(isKept)
  }
})

/** @param answers by command; `undefined`: the command fails after status 200, with the error in a trailer */
async function move(answers: Readonly<Record<string, object | undefined>>) {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-moving-'))
  const builtInFolder = join(folder.path, 'node')
  const store = await Store.open(builtInFolder)
  await store.put(cid, bytes)
  await store.pin(cid, { mode: 'recursive', name: 'undefined' })
  const calls: string[] = []
  await using kubo = createServer(async (request, response) => {
    for await (const _ of request);
    calls.push(request.url ?? '')
    const answer = answers[/v0\/([^?]*)/.exec(request.url ?? '')?.[1] ?? '']
    response.writeHead(200, { Trailer: 'X-Stream-Error', Connection: 'close' })
    if (answer === undefined) response.addTrailers({ 'X-Stream-Error': 'no space left on device' })
    response.end(answer && JSON.stringify(answer))
  })
  await once(kubo.listen(0, '127.0.0.1'), 'listening')
  const layout = { name: 'peer-0', builtInFolder, kubo: { rpc: (kubo.address() as AddressInfo).port } } as PeerLayout
  const error = await moveIntoKubos([layout], { say: () => {} }).then(() => '', String)
  return { error, calls, isKept: existsSync(join(builtInFolder, 'store')) }
}
