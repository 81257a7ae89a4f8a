/** Every command of the pages for operators, in their order, on machines that share nothing but the operator's working folder. */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { TestHost } from '../support/host.ts'
import { freeBase } from '../support/ports.ts'
import { until } from '../support/until.ts'

const folder = resolve(import.meta.dirname, '../../docs')
/** A page goes on with the machines that the page before it has left. */
const pages = ['operations.md', 'failures.md', 'backup.md']

interface Block {
  /** Page and line. */
  readonly location: string
  readonly host: string
  readonly script: string
  /** The text that shows that it is done: the commands are repeated until they say it. */
  readonly until: string | undefined
  readonly isDaemon: boolean
}

async function blocksOf(page: string): Promise<readonly Block[]> {
  const text = await readFile(join(folder, page), 'utf8')
  // Blocks with `with=` need real Kubos, and test/e2e/backup.test.ts runs them.
  return [...text.matchAll(/^```sh(?! with=)(.*)\n([\s\S]*?)^```$/gm)].map(({ 1: words = '', 2: script = '', index }) => ({
    location: `docs/${page}, line ${text.slice(0, index).split('\n').length}`,
    host: /host=(\w+)/.exec(words)?.[1] ?? 'a',
    script: script.trim(),
    until: /until="([^"]+)"/.exec(words)?.[1],
    isDaemon: /\bdaemon\b/.test(words)
  }))
}

// Evidence for: RS11
test('the pages for operators work as they stand', { timeout: 400_000 }, async () => {
  const blocks = (await Promise.all(pages.map(blocksOf))).flat()
  assert.ok(blocks.length > 40)
  const workFolder = await mkdtemp(join(tmpdir(), 'flotilla-operations-'))
  const names = [...new Set(blocks.map(({ host }) => host))]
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
async function follow(block: Block, hosts: ReadonlyMap<string, TestHost>, said: string): Promise<string | undefined> {
  const host = hosts.get(block.host)
  assert.ok(host)
  const [, position = 'TERM/INDEX'] = /--accept-data-loss (\d+\/\d+)/.exec(said) ?? []
  const script = block.script
    .replace('TERM/INDEX', position)
    .replace('ADDRESS', hosts.get('a')?.address ?? '')
    .replace('PEER', /^c {2}(\S+)/m.exec(said)?.[1] ?? 'PEER')
  const at = `${block.location}, on ${block.host}`
  if (block.isDaemon) {
    const [, words = ''] = /^flotilla daemon(.*)$/.exec(script) ?? []
    await host.start(...words.split(' ').filter(word => word !== ''))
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
