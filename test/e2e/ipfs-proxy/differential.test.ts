/** The same requests, as bytes, to Kubo and through the proxy in front of its twin. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { isAtLeast } from '../../../src/kubo/versions.ts'
import { until } from '../../support/until.ts'
import { type Case, nowhere } from './case.ts'
import { timedOutPinCases } from './cases/pins.ts'
import type { Difference } from './compare.ts'
import { commands, facts } from './coverage.ts'
import { type Allowed, allowed, isAllowed, pending } from './differences.ts'
import { type Asked, allCases, ask } from './differential.ts'
import { startTwins } from './twins.ts'

// Covers: proxy/kubo

describe('nobody can tell the proxy from Kubo', () => {
  let kubo: Asked
  let proxy: Asked
  let client: FlotillaClient
  let cases: readonly Case[]
  const owned = new AsyncDisposableStack()
  before(async () => {
    const { plain, behind, daemon, content } = owned.use(await startTwins())
    kubo = { where: plain.rpc, kubo: plain }
    proxy = { where: daemon.port, kubo: behind }
    client = owned.use(daemon.client())
    cases = allCases(content)
  })
  after(() => owned.disposeAsync())

  test('the requests cover every fact and every command', () => {
    assert.ok(cases.length >= 120)
    const covered = new Set(cases.flatMap(({ covers }) => covers))
    const wanted = [...Object.keys(facts), ...commands.map(command => `command ${command}`)]
    assert.deepEqual(
      wanted.filter(fact => !covered.has(fact)),
      []
    )
  })

  test('status, headers, trailers, body and connection are the same', { timeout: 240_000 }, async t => {
    const used = new Set<Allowed>()
    const open: string[] = []
    const { Version: version } = JSON.parse((await kubo.kubo.call('version')).text)
    for (const one of cases) {
      const skip = one.since !== undefined && !isAtLeast(version, one.since) && `Kubo ${version} does not have this option`
      await t.test(one.title, { skip }, async () => {
        const found = await ask(one, kubo, proxy)
        // The peer reads the root of MFS at intervals, which stores that root. Both Kubos must have the same blocks whenever it does.
        if (one.title.includes('files')) await Promise.all([kubo, proxy].map(side => side.kubo.call('files/stat?arg=/')))
        const wrong = found.filter(difference => {
          const entry = isAllowed(one.title, difference, allowed) ?? isAllowed(one.title, difference, pending)
          if (entry) used.add(entry)
          if (entry && pending.includes(entry)) open.push(`${one.title}: ${difference.field}`)
          return entry === undefined
        })
        assert.deepEqual(wrong, [])
      })
    }
    if (open.length > 0) console.log(`${open.length} differences are still pending`)
    assert.deepEqual(
      [...allowed, ...pending].filter(entry => !used.has(entry)).map(({ cases, field, reason }) => `${cases} ${field}: ${reason}`),
      [],
      'differences that are in the table and do not occur'
    )
  })

  test('a pin that times out gets the same answer, and is rolled back', async () => {
    const form = new FormData()
    form.append('file', new Blob([JSON.stringify({ link: { '/': nowhere } })]))
    const [{ text }] = await Promise.all([kubo.kubo.call('dag/put', form), proxy.kubo.call('dag/put', form)])
    const incomplete: string = JSON.parse(text).Cid['/']
    for (const one of timedOutPinCases(incomplete)) {
      const found = await ask(one, kubo, proxy, 60_000)
      const wrong = found.filter(difference => !isAllowed(one.title, difference, allowed) && !isOtherTimeoutText(difference))
      assert.deepEqual(wrong, [], one.title)
    }
    const failed = [nowhere, incomplete]
    await until('the pins are gone', async () => (await Array.fromAsync(client.allocations())).every(({ cid }) => !failed.includes(cid)))
  })
})

/** With progress, Kubo selects between the pin's error and the end of its context (`pin.go`). If both are ready, either text may come. */
function isOtherTimeoutText({ kubo, proxy }: Difference): boolean {
  return kubo === 'X-Stream-Error: pin: context deadline exceeded' && proxy === 'X-Stream-Error: context deadline exceeded'
}
