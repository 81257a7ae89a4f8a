/**
 * What clients of ipfs-cluster see is what they saw: the same calls are made to a cluster of ipfs-cluster 1.1.6 and to one of flotilla that has taken over its
 * machines, and the answers are compared. Differences that are meant are in `ipfs-cluster-ctl-differences.ts`.
 */

import assert from 'node:assert/strict'
import { createReadStream } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { compare } from '../support/answers.ts'
import { npmPackages } from '../support/client-programs.ts'
import { Machines, type RunningCluster } from '../support/go-cluster.ts'
import { withoutIpfsCluster } from '../support/optional-programs.ts'
import { makeFiles, playCtl } from './ipfs-cluster-ctl-calls.ts'
import { packages, playClients } from './ipfs-cluster-ctl-clients.ts'
import { differences } from './ipfs-cluster-ctl-differences.ts'
import { playRequests } from './ipfs-cluster-ctl-requests.ts'

// Covers: proxy/rest, proxy/options, proxy/pinning, src/api

const skip = withoutIpfsCluster

test('clients of ipfs-cluster get the same answers', { skip, timeout: 900_000 }, async t => {
  await using machines = await Machines.open('crdt', [{}, { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ann:hunter2' }])
  const folder = await makeFiles(machines.folder)
  await using server = await serve(folder)
  const clients = await npmPackages(...packages)

  const play = async (start: () => Promise<RunningCluster>) => {
    await machines.startKubos()
    await using cluster = await start()
    return {
      requests: await playRequests(cluster),
      clients: 'path' in clients ? await playClients(cluster, clients.path) : new Map<string, readonly string[]>(),
      ctl: (await playCtl(cluster, { folder, site: server.url })).answers
    }
  }
  const go = await play(() => machines.startIpfsCluster())
  const here = await play(() => machines.startFlotilla())
  if (process.env.ANSWERS)
    await writeFile(
      process.env.ANSWERS,
      JSON.stringify([go, here], (_, value) => (value instanceof Map ? Object.fromEntries(value) : value), 2)
    )

  const same = (what: keyof typeof go, skip: string | false = false) =>
    t.test(what, { skip }, () => {
      const meant = differences.filter(({ of }) => of === what)
      const { unexplained, unused } = compare(go[what], here[what], meant)
      assert.equal(unexplained.join('\n'), '')
      assert.deepEqual(unused, [], 'these differences are none any more')
    })
  await same('ctl')
  await same('requests')
  await same('clients', 'missing' in clients && clients.missing)

  await t.test('every command was tried', () => {
    const words = (go.ctl.get('commands') ?? []).map(line => line.replace('ipfs-cluster-ctl ', ''))
    const commands = words.filter(line => !/^(exit code|help)/.test(line) && !words.some(other => other.startsWith(`${line} `)))
    assert.ok(commands.length > 12)
    const calls = [...go.ctl.keys()]
    assert.deepEqual(
      commands.filter(command => !calls.some(call => `${call} `.includes(`${command} `))),
      []
    )
  })
})

/** The files of a folder on a port of this machine. */
async function serve(folder: string): Promise<AsyncDisposable & { readonly url: string }> {
  const server = createServer((request, response) => {
    createReadStream(join(folder, request.url ?? '')).pipe(response)
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  return {
    url: `http://127.0.0.1:${port}`,
    [Symbol.asyncDispose]: () => new Promise(resolve => server.close(() => resolve()))
  }
}
