/** Every command of the pages for operators, in their order, on machines that share nothing but the operator's working folder. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { TestHost } from '../support/host.ts'
import { blocksOf, type PageBlock } from '../support/page-blocks.ts'
import { freeBase } from '../support/ports.ts'
import { until } from '../support/until.ts'

/** A page goes on with the machines that the page before it has left. */
const pages = ['operations.md', 'failures.md', 'backup.md', 'places.md']
const pinned = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
const kill = 'kill -9 "$(cat ~/.flotilla/pid)"'
/** What has happened to the reader before a block, by the beginning of its commands. Each entry is used once, in this order. */
const setUps: readonly (readonly [page: string, block: string, steps: readonly (readonly [host: string, script: string])[]])[] = [
  ['failures.md', 'flotilla peers ls', [['c', kill]]],
  ['backup.md', 'flotilla state export --offline', [['f', kill]]],
  [
    'backup.md',
    'flotilla state import --file',
    [
      ['f', 'flotilla daemon'],
      ['b', `flotilla pin rm ${pinned}`]
    ]
  ],
  ['backup.md', 'flotilla init', [['b', `flotilla pin ls ${pinned}`]]],
  ['backup.md', 'kill', []],
  [
    'backup.md',
    'kill',
    [
      ['e', kill],
      ['f', kill]
    ]
  ],
  // Without a Kubo no member can take another copy, so the pin gets a maximum that can be lowered.
  ['places.md', 'flotilla peers ls', [['a', 'flotilla pin edit --all --rmin -1 --rmax -1']]]
]

test('on the pages that span several machines, each block says where it runs', () => {
  const blocks = [...pages, 'coming-from-ipfs-cluster.md', 'production.md', 'etcd.md'].flatMap(blocksOf)
  assert.deepEqual(
    blocks.filter(({ machine }) => machine === undefined).map(({ location }) => location),
    []
  )
})

/** Blocks that need real Kubos are left to test/e2e/backup.test.ts. */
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
  const names = [...new Set(blocks.flatMap(({ hosts }) => hosts))]
  const port = await freeBase(names.length)
  const hosts = new Map<string, TestHost>()
  try {
    for (const [at, name] of names.entries()) hosts.set(name, await TestHost.open(name, { workFolder, port: port + 10 * at }))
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
    // These machines have no Kubo, which is a problem.
    .replace(/^flotilla health$/m, 'flotilla health || [ $? = 1 ]')
    // For the same reason no copy is known, so the reader has to use the option that the page names.
    .replace(/^flotilla peers rm PEER$/m, 'flotilla peers rm --force PEER')
    .replace('ADDRESS', hosts.get('a')?.address ?? '')
    .replace('PEER', /^c {2}(\S+)/m.exec(said)?.[1] ?? 'PEER')
  const at = `${block.location}, on ${host.name}`
  if (block.isDaemon) {
    const [, name, value = '', words = ''] = /^(?:(\w+)=(\S+) )?flotilla daemon(.*)$/.exec(script) ?? assert.fail(at)
    await host.start(...words.split(' ').filter(word => word !== ''), name ? { [name]: value } : {})
    return undefined
  }
  const run = async () => {
    const outcome = await host.run(script)
    if (block.until === undefined) assert.equal(outcome.code, 0, `${at}: ${outcome.out}${outcome.err}`)
    return outcome.out + outcome.err
  }
  let text = await run()
  if (block.until !== undefined) {
    await until(`${at} says "${block.until}"`, async () => (text.includes(block.until ?? '') ? true : void (text = await run())), 40_000)
  }
  // What a signal was sent to ends in its own time.
  if (/^(kill (-9 )?"|flotilla leave)/.test(script)) await host.ended()
  return text
}
