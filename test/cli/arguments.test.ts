/** `-` and `--` mean here what they mean on every other command line, for every command that there is. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import yargs from 'yargs'
import { commandLine } from '../../cli/main.ts'
import { testCid } from '../support/cids.ts'
import { CommandHost } from '../support/command-host.ts'
import { examplePin } from '../support/pins.ts'
import { openTestServer } from '../support/rest.ts'
import { startCluster, type TestCluster } from '../support/test-cluster.ts'

const [a, b] = [testCid(1), testCid(2)]

/** These commands would start processes, or do something else each time, so they get an option that prevents it. */
const refused: Readonly<Record<string, readonly string[]>> = {
  up: ['--peers', '0'],
  daemon: ['--bootstrap', 'nope', '--no-json'],
  // What it publishes could be ended once only.
  publish: ['--address', '@'],
  // Each token is another one.
  'token add': ['--for', 'soon'],
  // It would make a folder, and another snapshot each time.
  'backup create': ['--limit-rate', 'fast'],
  // It would write into the current folder, and find its file there the next time.
  get: ['--output-dir=-']
}

/** What yargs knows of a command. */
interface Known {
  readonly original: string
  readonly builder: unknown
  readonly demanded: readonly unknown[]
}

/** All commands without commands of their own, with the number of arguments that they need. */
async function commandsOf(parser: object, path: readonly string[] = []): Promise<{ path: readonly string[]; needed: number }[]> {
  const { getInternalMethods } = parser as {
    getInternalMethods(): { getCommandInstance(): { getCommandHandlers(): Record<string, Known> } }
  }
  const known = Object.entries(getInternalMethods.call(parser).getCommandInstance().getCommandHandlers())
  const inner = await Promise.all(
    known.map(async ([name, { builder, demanded }]) => {
      const own = [...path, name]
      const built = typeof builder === 'function' ? await builder(yargs([])) : yargs([])
      const below = await commandsOf(built, own)
      return [{ path: own, needed: demanded.length }, ...below]
    })
  )
  return inner.flat()
}

const commands = await commandsOf(commandLine([], ''))

suite('every command', () => {
  let cluster: TestCluster
  let host: CommandHost
  let folder: string
  let server: Awaited<ReturnType<typeof openTestServer>>
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'flotilla-arguments-'))
    // The clock stands still, because outputs with times are compared.
    cluster = await startCluster({ wallMs: () => examplePin.timestamp })
    server = await openTestServer(cluster)
    host = new CommandHost({ FLOTILLA_HOST: server.url, FLOTILLA_PATH: join(folder, 'none') })
  })
  after(async () => {
    await host[Symbol.asyncDispose]()
    await server[Symbol.asyncDispose]()
    await cluster[Symbol.asyncDispose]()
    await rm(folder, { recursive: true })
  })
  const run = async (words: readonly string[], stdin?: string) => {
    const pins = await cluster.pinset()
    for (const cid of [a, b]) if (!pins.has(cid)) await cluster.pin(cid)
    await cluster.settled()
    return host.run(words, stdin)
  }

  test('all of them are found', () => {
    const names = commands.map(({ path }) => path.join(' '))
    for (const name of ['add', 'pin add', 'peers drain', 'state import', 'secret end-old', 'health graph'])
      assert.ok(names.includes(name), name)
  })

  for (const { path: name, needed } of commands) {
    const path = [...name, ...(refused[name.join(' ')] ?? [])]
    const before = Array.from({ length: needed - 1 }, () => a)
    test(`flotilla ${path.join(' ')} -`, async () => {
      const { code, err, out, isRead } = await run([...path, ...before, '-'], `${a}\n${b}\n`)
      const hasBoth = name.join(' ') === 'state import' ? out.startsWith('2 pins:') : out.includes(a) && out.includes(b)
      if (code === 0) assert.ok(isRead && hasBoth, `the list is not read: ${out}${err}`)
      else assert.match(err, /^flotilla: [^\n]{5,}\n$/)
      const empty = await run([...path, ...before, '-'], '')
      assert.notEqual(empty.code, 0, 'an empty list is no order to take everything')
    })
    test(`flotilla ${path.join(' ')} --`, async () => {
      const plain = await run([...path, ...before, b])
      assert.deepEqual(await run([...path, ...before, '--', b]), plain)
      assert.deepEqual(await run([...path, '--', ...before, b]), plain)
      const { code, err } = await run([...path, ...before, '--', '--help'])
      assert.notEqual(code, 0)
      // `backup get` takes it for the name of a pin, and asks for its output before it looks the name up.
      const expected = name.join(' ') === 'backup get' ? /^flotilla: give either -o/ : /^flotilla: .*--help/
      assert.match(err, expected, 'what stands behind it is no option')
    })
  }
})

test('--wait without a value waits, and leaves the next word alone', async () => {
  const waitOf = (...words: string[]) =>
    commandLine(words, '')
      // Stops before the command runs.
      .middleware(({ wait }) => Promise.reject({ wait }))
      .parseAsync()
      .catch(({ wait }) => wait)
  assert.equal(await waitOf('peers', 'balance', '--wait'), true)
  assert.equal(await waitOf('pin', 'add', '--wait', a), 'default')
  assert.equal(await waitOf('pin', 'add', '--wait=all', a), 'all')
})
