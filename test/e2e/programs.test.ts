/** The programs in `docs/programs.md` do what the page says, against a real peer and a real Kubo. */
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

// Covers: docs/programs.md, src/client

const root = resolve(import.meta.dirname, '../..')
const cid = parseCid('QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN')
const python = await pythonWith('requests', '2.32.5')

/** Programs of the page by heading and language. */
const programs = new Map(
  (await readFile(join(root, 'docs/programs.md'), 'utf8'))
    .split(/^## /m)
    .map(section => [
      section.split('\n', 1)[0] ?? '',
      new Map([...section.matchAll(/```(\w+)\n([\s\S]*?)```/g)].map(([, language = '', text = '']) => [language, text]))
    ])
)

const languages = [
  { name: 'TypeScript', fence: 'ts', file: 'program.ts', command: process.execPath },
  { name: 'JavaScript', fence: 'js', file: 'program.mjs', command: process.execPath },
  { name: 'Python', fence: 'python', file: 'program.py', command: 'path' in python ? python.path : '' }
]

suite('programs of the guide', () => {
  const owned = new AsyncDisposableStack()
  let daemon: TestDaemon
  before(async () => {
    const kubo = owned.use(await TestKubo.start())
    daemon = owned.use(await TestDaemon.start(`/ip4/127.0.0.1/tcp/${kubo.rpc}`))
  })
  after(() => owned.disposeAsync())

  for (const { name, fence, file, command } of languages) {
    const skip = command === '' && 'missing' in python ? python.missing : false
    test(`in ${name}`, { skip }, async (t: TestContext) => {
      // Inside of the project, where its packages are found.
      const folder = await mkdtemp(join(root, 'test/e2e/programs-'))
      t.after(() => rm(folder, { recursive: true }))
      await writeFile(join(folder, 'hello.txt'), 'hello\n')
      const write = async (heading: string) => {
        const text = programs.get(heading)?.get(fence) ?? assert.fail(`${heading} has no program in ${name}`)
        const url = urlOf(socketAddressOf(daemon.rest))
        await writeFile(join(folder, file), text.replace("'flotilla'", "'../../../src/index.ts'").replaceAll('http://127.0.0.1:9094', url))
      }
      const run = async (heading: string, variables = {}) => {
        await write(heading)
        const { stdout } = await promisify(execFile)(command, [file], { cwd: folder, env: { ...process.env, ...variables } })
        return stdout.trim()
      }
      assert.equal(await run('Upload a file and wait for its copies'), cid)
      assert.equal(await run('Pin a CID'), 'greeting ann')
      assert.equal(await run('Find and list pins'), `${cid} greeting`)
      await write('Follow changes')
      const following = spawn(command, [file], { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] })
      t.after(() => following.kill())
      let said = ''
      following.stdout.on('data', part => (said += part))
      await until('it follows', () => said.includes('read the list of pins now'))
      assert.equal(await run('Unpin'), 'removed greeting')
      await until('it tells the change', () => said.includes(`unpinned ${cid}`))
      assert.equal(await run('Unpin'), 'was not pinned')

      await using operator = daemon.client()
      const token = (await operator.addToken('site', { prefix: 'site/' })).token.reveal()
      await using customer = new FlotillaClient({ address: daemon.rest, token })
      await customer.pin(cid, { name: 'greeting' })
      await customer.unpin(cid)
      assert.equal(await run('Undo an unpin, with a token', { FLOTILLA_TOKEN: token }), 'site/greeting restored present')
      await operator.unpin(cid, { owner: 'site' })
      await operator.removeToken('site')
    })
  }
})
