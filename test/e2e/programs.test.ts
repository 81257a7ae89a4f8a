/** The programs in `docs/client.md` do what the page says, against a real peer and a real Kubo. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { parseCid } from '../../src/text/codec.ts'
import { pythonWith } from '../support/client-programs.ts'
import { TestDaemon } from '../support/daemon.ts'
import { TestKubo } from '../support/kubo.ts'
import { until } from '../support/until.ts'

// Covers: docs/client.md, src/client

const root = resolve(import.meta.dirname, '../..')
const cid = parseCid('QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN')
const python = await pythonWith('requests', '2.32.5')

/** Programs of the page by heading and language. */
const programs = new Map(
  (await readFile(join(root, 'docs/client.md'), 'utf8'))
    .split(/^## /m)
    .map(section => [
      section.split('\n', 1)[0] ?? '',
      new Map([...section.matchAll(/```(\w+)\n([\s\S]*?)```/g)].map(([, language = '', text = '']) => [language, text]))
    ])
)

const languages = {
  ts: { file: 'program.ts', command: process.execPath },
  js: { file: 'program.mjs', command: process.execPath },
  python: { file: 'program.py', command: 'path' in python ? python.path : '' }
}
type Language = keyof typeof languages

suite('programs of the guide', () => {
  const owned = new AsyncDisposableStack()
  let daemon: TestDaemon
  let folder: string
  before(async () => {
    const kubo = owned.use(await TestKubo.start())
    daemon = owned.use(await TestDaemon.start(`/ip4/127.0.0.1/tcp/${kubo.rpc}`))
    // Inside of the project, where its packages are found.
    folder = await mkdtemp(join(root, 'test/e2e/programs-'))
    owned.defer(() => rm(folder, { recursive: true }))
    await writeFile(join(folder, 'hello.txt'), 'hello\n')
  })
  after(() => owned.disposeAsync())

  async function write(heading: string, language: Language): Promise<string> {
    const text = programs.get(heading)?.get(language) ?? assert.fail(`${heading} has no program in ${language}`)
    const url = urlOf(socketAddressOf(daemon.rest))
    const file = join(folder, languages[language].file)
    await writeFile(file, text.replace("'flotilla'", "'../../../src/index.ts'").replaceAll('http://127.0.0.1:9094', url))
    return file
  }
  async function run(heading: string, language: Language, variables = {}): Promise<string> {
    const options = { cwd: folder, env: { ...process.env, ...variables } }
    const { stdout } = await promisify(execFile)(languages[language].command, [await write(heading, language)], options)
    return stdout.trim()
  }

  test('with the client', async (t: TestContext) => {
    assert.equal(await run('Upload files, and deploy a site', 'ts'), cid)
    const following = spawn(process.execPath, [await write('Follow changes', 'ts')], { stdio: ['ignore', 'pipe', 'inherit'] })
    t.after(() => following.kill())
    let said = ''
    following.stdout.on('data', part => (said += part))
    await until('it follows', () => said.includes('read the list of pins now'))
    await using operator = daemon.client()
    await operator.unpin(cid)
    await until('it tells the change', () => said.includes(`unpinned ${cid}`))

    const token = (await operator.addToken('site', { prefix: 'site/' })).token.reveal()
    await using customer = new FlotillaClient({ address: daemon.rest, token })
    await customer.pin(cid, { name: 'greeting' })
    assert.equal(await run('Unpin, and undo it', 'ts', { FLOTILLA_TOKEN: token }), 'site/greeting restored present')
    await operator.unpin(cid, { owner: 'site' })
  })

  for (const language of ['js', 'python'] as const) {
    const skip = language === 'python' && 'missing' in python && python.missing
    test(`without the client, in ${language}`, { skip }, async () => {
      assert.equal(await run('Without the client', language), `${cid} greeting`)
      await using operator = daemon.client()
      assert.deepEqual(await Array.fromAsync(operator.allocations()), [])
    })
  }
})
