/** `flotilla migrate` on real ipfs-cluster peers whose lists differ, and whose commands are killed. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import type { DaemonProcess } from '../support/daemon-process.ts'
import { type Machine, Machines, stopAll } from '../support/go-cluster.ts'
import { RandomApplication } from '../support/migration-application.ts'
import { Migrations } from '../support/migrations.ts'
import { ipfsClusterFolder, withoutIpfsCluster } from '../support/optional-programs.ts'

// Covers: cli/migrate

const skip = withoutIpfsCluster

for (const consensus of ['crdt', 'raft'] as const) {
  test(`with ${consensus}, lists that differ and commands that are killed lose no change`, { skip, timeout: 600_000 }, async () => {
    // With so short a log, a peer of Raft catches up from a snapshot.
    await using machines = await Machines.open(consensus, Array(3).fill({ CLUSTER_RAFT_TRAILINGLOGS: '1' }))
    // The machine with the smallest id coordinates, and here it has the oldest list.
    const [behind, second, third] = machines.all.toSorted((one, other) => (one.id < other.id ? -1 : 1))
    assert.ok(behind && second && third)
    await machines.startKubos()
    await using old = await machines.startIpfsCluster()
    await using migrations = new Migrations(machines.all)
    await using application = new RandomApplication(machines.all, 'app:secret')
    const daemonOf = (machine: Machine): DaemonProcess => old.daemons[machines.all.indexOf(machine)] ?? assert.fail()
    application.start()
    await application.changes(10)
    await daemonOf(behind).stop(60_000)
    await application.changes(15, [second, third])
    await stopAll(old.daemons)
    if (consensus === 'crdt') {
      await using _alone = machines.startAlone(behind)
      await application.changes(15, [behind])
    }

    const interrupted = migrations.start(['--yes'], second)
    const others = [migrations.start(['--yes'], third)]
    await interrupted.says(`Wait until this command runs`)
    const coordinator = migrations.start(['--yes'], behind)
    await interrupted.says('Wait until all machines have the same pins', 150_000)
    await interrupted.kill()
    others.push(migrations.start(['--yes'], second))
    await coordinator.says('import the pins', 150_000)
    await coordinator.kill()
    if (consensus === 'raft') assert.match(coordinator.output, /The list of this peer differs/)
    await assert.rejects(startOf(behind), /service\.json/)
    await migrations.succeeded([...others, migrations.start(['--yes'], behind)])
    await application.changes(5)
    await application.stopAndCompare([])
  })
}

function startOf({ home }: Machine): Promise<unknown> {
  return promisify(execFile)(join(ipfsClusterFolder, 'ipfs-cluster-service'), ['--config', join(home, '.ipfs-cluster'), 'daemon'])
}
