/** The steps of docs/coming-from-ipfs-cluster.md, as they stand, on three machines with pins in ipfs-cluster: there and back. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdir, writeFile } from 'node:fs/promises'
import { delimiter, join, resolve } from 'node:path'
import { test } from 'node:test'
import { DaemonProcess } from '../support/daemon-process.ts'
import { type Machine, Machines, type RunningCluster, stopAll } from '../support/go-cluster.ts'
import { isLongRun } from '../support/long-run.ts'
import { ipfsClusterFolder, withoutIpfsCluster } from '../support/optional-programs.ts'
import { blocksOf } from '../support/page-blocks.ts'
import { until } from '../support/until.ts'
import { content, pinned } from './ipfs-cluster-ctl-calls.ts'

// Covers: cli/config, cli/state, cli/folder, docs/coming-from-ipfs-cluster.md

const root = resolve(import.meta.dirname, '../..')
const skip = withoutIpfsCluster

/** What a shell on that machine finds: the programs, each talking to the peer that runs there. */
async function shellOf({ home, rest }: Machine): Promise<Readonly<Record<string, string>>> {
  const programs = {
    flotilla: `exec "${process.execPath}" "${join(root, 'cli/bin.js')}" "$@"`,
    'ipfs-cluster-ctl': `exec "${join(ipfsClusterFolder, 'ipfs-cluster-ctl')}" --host ${rest} "$@"`,
    'ipfs-cluster-service': `exec "${join(ipfsClusterFolder, 'ipfs-cluster-service')}" --config "${home}/.ipfs-cluster" "$@"`
  }
  await mkdir(join(home, 'bin'))
  for (const [name, line] of Object.entries(programs)) await writeFile(join(home, 'bin', name), `#!/bin/sh\n${line}\n`, { mode: 0o755 })
  return { HOME: home, PATH: [join(home, 'bin'), process.env.PATH].join(delimiter), FLOTILLA_HOST: rest }
}

// The steps are the same for both. In the gate, `ipfs-cluster-ctl` and `ipfs-cluster-service` take over the files and the pins of CRDT.
for (const consensus of isLongRun ? (['crdt', 'raft'] as const) : (['raft'] as const)) {
  test(`a cluster of ipfs-cluster with ${consensus} becomes one of flotilla, and again one of ipfs-cluster`, {
    skip,
    timeout: 600_000
  }, async () => {
    await using machines = await Machines.open(consensus)
    const [first, second, third] = machines.all
    assert.ok(first && second && third)
    await machines.startKubos()
    const byName = new Map(['a', 'b', 'c'].map((name, at) => [name, machines.all[at] ?? first]))
    const shells = new Map<Machine, Readonly<Record<string, string>>>()
    for (const machine of machines.all) shells.set(machine, await shellOf(machine))
    const run = (machine: Machine, script: string) =>
      new Promise<string>((done, fail) => {
        execFile(
          'bash',
          ['--norc', '-euc', script],
          { cwd: machines.folder, env: shells.get(machine), timeout: 60_000 },
          (error, out, err) => {
            if (error === null) done(out + err)
            else fail(new Error(`${script}: ${out}${err}`))
          }
        )
      })

    const cids = await Promise.all(Array.from({ length: 6 }, (_, at) => content(first, `content ${at} of ${consensus}`)))
    const [everywhere = '', twice = '', old = '', added = ''] = cids
    let go: RunningCluster | undefined = await machines.startIpfsCluster()
    const daemons: DaemonProcess[] = []
    try {
      await run(first, `ipfs-cluster-ctl pin add --no-status --name site --metadata owner=ann ${everywhere}`)
      await run(first, `ipfs-cluster-ctl pin add --no-status --name two --replication 2 --allocations ${second.id},${third.id} ${twice}`)
      await run(first, `ipfs-cluster-ctl pin add --no-status --name old ${old}`)
      await pinned(first, [everywhere, twice, old])

      let isBack = false
      for (const { location: at, hosts, script, until: sign, isDaemon } of blocksOf('coming-from-ipfs-cluster.md')) {
        const named = hosts.map(name => byName.get(name) ?? first)
        if (script.startsWith('systemctl disable')) {
          await go?.[Symbol.asyncDispose]()
          go = undefined
          continue
        }
        if (script.startsWith('systemctl enable')) {
          go = await machines.startIpfsCluster()
          isBack = true
          continue
        }
        if (script.startsWith('flotilla state export')) {
          assert.match(await run(third, 'flotilla config ls'), /^cluster\.disable_repinning +false +default$/m)
          // Changes made between the migration and its reversal.
          const listed = await run(second, 'ipfs-cluster-ctl pin ls')
          for (const [cid, name] of [
            [everywhere, 'site'],
            [twice, 'two'],
            [old, 'old']
          ])
            assert.match(listed, new RegExp(`^${cid} \\| ${name} \\|`, 'm'))
          await pinned(second, [everywhere, twice, old])
          await run(second, `ipfs-cluster-ctl pin rm --no-status ${old}`)
          await run(second, `ipfs-cluster-ctl pin add --no-status --name new ${added}`)
          await pinned(second, [added])
          await until('the Kubos let go of what ipfs-cluster had pinned', async () => {
            const kept = await Promise.all(machines.all.map(({ kubo }) => kubo.call(`pin/ls?type=recursive&arg=${old}`)))
            return kept.every(({ status }) => status !== 200)
          })
        }
        for (const machine of named) {
          const filled = script.replace('ADDRESS', first.listen)
          if (isDaemon) {
            const daemon = new DaemonProcess(['bash', '--norc', '-euc', `exec env ${filled}`], {
              cwd: machines.folder,
              env: shells.get(machine) ?? {}
            })
            daemons.push(daemon)
            await daemon.logs('ready')
          } else if (sign !== undefined) {
            await until(`${at} says "${sign}"`, async () => (await run(machine, filled)).includes(sign), 40_000)
          } else {
            // As the page says. In ipfs-cluster 1.1.6, `state export` and `state import` close the store without stopping their background work.
            const hasEnded = () =>
              run(machine, filled).then(
                () => true,
                error => (/panic: pebble: closed/.test(error.message) ? false : assert.fail(`${at}: ${error.message}`))
              )
            for (let runs = 1; !(await hasEnded()); runs++) assert.ok(runs < 8, `${at}: ipfs-cluster panics each time`)
          }
        }
        if (script.startsWith('kill')) await Promise.all(daemons.map(daemon => daemon.ended()))
      }
      assert.ok(isBack)
      for (const machine of machines.all) {
        const listed = await until(`${machine.name} has the pins again`, async () => {
          const text = await run(machine, 'ipfs-cluster-ctl pin ls')
          return text.trimEnd().split('\n').length === 3 ? text : ''
        })
        for (const cid of [everywhere, twice, added]) assert.match(listed, new RegExp(`^${cid} `, 'm'))
      }
      await pinned(first, [everywhere, twice, added])
    } finally {
      await go?.[Symbol.asyncDispose]()
      await stopAll(daemons)
    }
  })
}
