import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KuboForClient, resolveArgument } from '../../../../proxy/kubo/commands/context.ts'
import { OwnNameMatcher } from '../../../../proxy/kubo/commands/own-names.ts'
import { readCall } from '../../../../proxy/kubo/commands/read-call.ts'
import { Upstream } from '../../../../proxy/kubo/http/upstream.ts'
import { isFault } from '../../../../src/errors.ts'
import { testCid } from '../../../support/cids.ts'
import { type Scripted, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { MemoryContent } from '../../../support/memory-content.ts'

const cid = testCid(1)
const names = new OwnNameMatcher(new MemoryContent())
const { signal } = new AbortController()

function callOf(query: string) {
  const call = readCall(`/api/v0/pin/add?${query}`)?.call
  assert.ok(call)
  return call
}

test('a CID and its own path need no Kubo; every other argument is resolved by it', async () => {
  await using kubo = await ScriptedKubo.start({ 'dag/resolve': says({ Cid: { '/': cid }, RemPath: '' }) })
  using upstream = new Upstream(kubo.api, null)
  const asked = { kubo: new KuboForClient(upstream, 'Bearer x'), names, call: callOf('arg=x&offline=true'), signal }
  assert.equal(await resolveArgument(asked, cid), cid)
  assert.deepEqual(kubo.calls, [])
  assert.equal(await resolveArgument(asked, '/ipns/example/a b'), cid)
  assert.deepEqual(kubo.calls, ['dag/resolve?arg=%2Fipns%2Fexample%2Fa+b&offline=true'])
})

test('what is wrong with an argument gets the message of Kubo', async () => {
  const refuses: Scripted = (_request, response) => {
    response.writeHead(500, { 'content-type': 'application/json' })
    response.end('{"Message":"invalid path \\"x\\": too short","Code":0,"Type":"error"}')
  }
  await using kubo = await ScriptedKubo.start({ 'dag/resolve': refuses })
  using upstream = new Upstream(kubo.api, null)
  const asked = { kubo: new KuboForClient(upstream, undefined), names, call: callOf('arg=x'), signal }
  await assert.rejects(
    resolveArgument(asked, 'x'),
    error => isFault(error, 'kubo_error') && error.message === 'invalid path "x": too short'
  )
})
