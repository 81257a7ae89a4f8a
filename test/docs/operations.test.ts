/**
 * Every command of the pages for operators, in their order, on machines that share nothing but the operator's working folder.
 * The machines have no systemd, so its commands are read as "Without systemd" in docs/by-hand.md says.
 */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseEnv } from 'node:util'
import { TestHost } from '../support/host.ts'
import { blocksOf, type PageBlock, unprintedLines } from '../support/page-blocks.ts'
import { freeBase } from '../support/ports.ts'
import { until } from '../support/until.ts'

// Covers: docs, cli/commands

/** A page goes on with the machines that the page before it has left. */
const pages = [
  'by-hand.md',
  'pinning.md',
  'operations.md',
  'members.md',
  'network.md',
  'failures.md',
  'disks.md',
  'stolen.md',
  'backup.md',
  'lost-majority.md',
  'places.md'
]
/** The machines are named `peer-0` and so on, in this order. */
const hostKeys = ['a', 'b', 'c', 'f', 'd', 'e', 'g']
const pinned = 'QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN'
const kill = 'kill -9 "$(cat ~/.flotilla/pid)"'
/** What has happened to the reader before a block, by the beginning of its commands. Each entry is used once, in this order. */
const setUps: readonly (readonly [page: string, block: string, steps: readonly (readonly [host: string, script: string])[]])[] = [
  // The later sections are written for three members.
  ['members.md', 'flotilla leave', [['g', 'flotilla leave']]],
  ['members.md', 'flotilla peers ls', [['c', kill]]],
  ['backup.md', 'sudo -u flotilla', [['f', kill]]],
  [
    'backup.md',
    'flotilla state import --file',
    [
      ['f', 'flotilla daemon'],
      ['e', `flotilla pin rm ${pinned}`]
    ]
  ],
  ['backup.md', 'flotilla init', [['e', `flotilla pin ls ${pinned}`]]],
  [
    'lost-majority.md',
    'systemctl stop',
    [
      ['e', kill],
      ['f', kill]
    ]
  ],
  // Without a Kubo no member can take another copy, so the pin gets a maximum that can be lowered.
  ['places.md', 'echo CLUSTER_TAGS', [['a', 'flotilla pin edit --all --rmin -1 --rmax -1']]]
]

test('on the pages that span several machines, each block says where it runs', () => {
  const blocks = [...pages, 'coming-from-ipfs-cluster.md', 'production.md', 'etcd.md'].flatMap(blocksOf)
  assert.deepEqual(
    blocks.filter(({ machine }) => machine === undefined).map(({ location }) => location),
    []
  )
})

/** Blocks that need real Kubos are left out. `outputs.test.ts` and test/e2e/backup.test.ts run most of them. */
function blocksWithSetUps(): readonly PageBlock[] {
  const left = [...setUps]
  const blocks = pages.flatMap(page =>
    blocksOf(page).flatMap(block => {
      if (block.needs !== undefined) return []
      const steps = left[0]?.[0] === page && block.script.startsWith(left[0][1]) ? (left.shift()?.[2] ?? []) : []
      const before = steps.map(([host, script]) => ({
        ...block,
        hosts: [host],
        script,
        until: undefined,
        state: undefined,
        isDaemon: script === 'flotilla daemon'
      }))
      return [...before, block]
    })
  )
  assert.deepEqual(left, [])
  return blocks
}

// Evidence for: RS11
test('the pages for operators work as they stand', { timeout: 400_000 }, async () => {
  const blocks = blocksWithSetUps()
  assert.ok(blocks.length > 40)
  const workFolder = await mkdtemp(join(tmpdir(), 'flotilla-operations-'))
  const port = await freeBase(hostKeys.length)
  const hosts = new Map<string, TestHost>()
  try {
    for (const [at, key] of hostKeys.entries()) hosts.set(key, await TestHost.open(`peer-${at}`, { workFolder, port: port + 10 * at }))
    let said = ''
    for (const block of blocks) said = (await follow(block, hosts, said)) ?? said
  } finally {
    for (const host of hosts.values()) await host[Symbol.asyncDispose]()
    await rm(workFolder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }
})

/** @param said by the commands before: it has the values that the reader has to fill in */
async function follow(block: PageBlock, hosts: ReadonlyMap<string, TestHost>, said: string): Promise<string | undefined> {
  const host = hosts.get(block.hosts[0] ?? '')
  assert.ok(host)
  const [, position = 'TERM/INDEX'] = /--accept-data-loss (\d+\/\d+)/.exec(said) ?? []
  const script = block.script
    .replace('TERM/INDEX', position)
    // These machines have no Kubo, so no copy is known, and the reader has to use the option that the page names.
    .replace(/^flotilla peers rm /m, 'flotilla peers rm --force ')
    .replace('sudo -u flotilla FLOTILLA_PATH=/var/lib/flotilla ', '')
    .replaceAll('/var/lib/flotilla', '~/.flotilla')
    .replace('-C /var/lib flotilla', '-C ~ .flotilla')
    .replace('-C /var/lib', '-C ~')
    .replaceAll('/etc/flotilla.env', '~/flotilla.env')
  const at = `${block.location}, on ${host.name}`
  if (block.isDaemon) {
    assert.equal(script, 'flotilla daemon', at)
    await host.start()
    return undefined
  }
  const run = async () => {
    let printed = ''
    for (const part of script.split(/^((?:systemctl|flotilla install).*)$/m).filter(part => part.trim() !== '')) {
      if (/^(systemctl|flotilla install)/.test(part)) await controlService(host, part, said)
      else {
        const { code, out, err } = await host.run(part)
        if (block.until === undefined) assert.equal(code, 0, `${at}: ${out}${err}`)
        printed += out + err
      }
    }
    return printed
  }
  let text = await run()
  if (block.until !== undefined) {
    await until(`${at} says "${block.until}"`, async () => (text.includes(block.until ?? '') ? true : void (text = await run())), 40_000)
  }
  if (block.state === 'any') assert.deepEqual(unprintedLines(block, text), [], `${at}: ${text}`)
  // What a signal was sent to ends in its own time.
  if (script === kill || script === 'flotilla leave') await host.ended()
  return text
}

/** Does what a call of `systemctl` or `flotilla install` does to the peer. @param said has the invitation that the reader pastes */
async function controlService(host: TestHost, command: string, said: string): Promise<void> {
  if (/^systemctl (stop|restart|disable --now) flotilla$/.test(command)) {
    await host.stop()
    if (!command.includes('restart')) return
  } else if (command !== 'systemctl start flotilla') {
    const init = command === 'flotilla install' ? '[ -e ~/.flotilla ] || flotilla init' : command.replace('install', 'init')
    const { code, err } = await host.run(init, { stdin: /^flotilla-invitation.*/m.exec(said)?.[0] ?? '' })
    assert.equal(code, 0, `${command}: ${err}`)
  }
  const { out } = await host.run('cat ~/flotilla.env')
  await host.start(parseEnv(out) as Record<string, string>)
}
