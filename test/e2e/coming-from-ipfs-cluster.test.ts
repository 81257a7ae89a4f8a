/** `flotilla migrate` on three machines with real ipfs-cluster peers, there and back, while an application pins and unpins. */

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { markerOf } from '../../cli/migrate/markers.ts'
import { Machines } from '../support/go-cluster.ts'
import { RandomApplication } from '../support/migration-application.ts'
import { Migrations } from '../support/migrations.ts'
import { withoutIpfsCluster } from '../support/optional-programs.ts'
import { blocksOf, type PageBlock, unprintedLines } from '../support/page-blocks.ts'
import { until } from '../support/until.ts'
import { content } from './ipfs-cluster-ctl-calls.ts'

// Covers: cli/migrate, cli/config, docs/coming-from-ipfs-cluster.md

const skip = withoutIpfsCluster

for (const consensus of ['crdt', 'raft'] as const) {
  test(`with ${consensus}, every acknowledged pin and unpin holds after the migration, and after the way back`, {
    skip,
    timeout: 600_000
  }, async t => {
    const login = { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'app:secret' }
    await using machines = await Machines.open(consensus, [{}, login])
    const [first, second, third] = machines.all
    assert.ok(first && second && third)
    await machines.startKubos()
    await using old = await machines.startIpfsCluster()
    await using migrations = new Migrations(machines.all)
    await using application = new RandomApplication(machines.all, 'app:secret')
    const configFile = join(first.home, '.ipfs-cluster/service.json')
    const configText = await readFile(configFile, 'utf8')

    const placed = await content(first, `placed with ${consensus}`)
    const holders = [second.id, third.id].sort()
    await application.call(first, 'POST', `/pins/${placed}?name=two&replication=2&user-allocations=${holders}`)
    await until('its holders have the pin', async () => (await second.kubo.call(`pin/ls?arg=${placed}`)).status === 200)
    const [check, there, back] = blocksOf('coming-from-ipfs-cluster.md')
    assert.ok(check && there && back)
    assert.deepEqual(unprintedLines(check, await migrations.succeed(optionsOf(check), [first])), [])
    assert.ok(!existsSync(join(first.home, '.flotilla')))
    application.start()
    await application.changes(15)
    const early = [first, second].map(machine => migrations.start(optionsOf(there), machine))
    for (const command of early) await command.says('Wait until this command runs on all machines')
    // ipfs-cluster goes on serving while a machine is missing.
    await application.changes(10)
    await migrations.succeeded([...early, migrations.start(optionsOf(there), third)])
    assert.ok(old.daemons.every(daemon => !daemon.isRunning))
    await application.changes(15)
    t.diagnostic(`longest refusal on the way there: ${await application.stopAndCompare([placed])} ms`)

    const { name, allocations } = JSON.parse(await (await application.call(third, 'GET', `/allocations/${placed}`)).text())
    assert.deepEqual([name, allocations], ['two', holders])
    assert.equal((await application.call(second, 'GET', '/id', 'app:wrong')).status, 401)
    for (const machine of machines.all)
      await until('each peer knows the names of all', async () => {
        const { peers } = JSON.parse(await (await application.call(machine, 'GET', '/health/overview')).text())
        return peers.length === 3 && peers.every(({ name }: { name: string }) => /^peer-\d$/.test(name))
      })
    const trash = await (await application.call(first, 'GET', '/trash')).text()
    assert.doesNotMatch(trash, new RegExp(markerOf().slice(0, 30)))
    assert.match(await migrations.succeed(optionsOf(there), [first]), /^flotilla has replaced ipfs-cluster/)
    await application.call(first, 'DELETE', `/pins/${placed}`)
    await until('Kubo drops what ipfs-cluster had pinned', async () => (await second.kubo.call(`pin/ls?arg=${placed}`)).status !== 200)

    application.start()
    await application.changes(10)
    await migrations.succeed(optionsOf(back), machines.all)
    await application.changes(15)
    t.diagnostic(`longest refusal on the way back: ${await application.stopAndCompare([])} ms`)
    assert.match(await (await application.call(first, 'GET', '/version')).text(), /"1\.1\.6/)
    assert.equal(await readFile(configFile, 'utf8'), configText)
  })
}

function optionsOf({ script }: PageBlock): readonly string[] {
  assert.match(script, /^flotilla migrate /)
  return script.split(' ').slice(2)
}
