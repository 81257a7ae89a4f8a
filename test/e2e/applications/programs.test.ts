/** Real programs, unchanged, run by "Connect an application" while the member that each uses loses its network without a reset. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { after, before, beforeEach, describe, test } from 'node:test'
import { npmPackages, type Program, pythonWith } from '../../support/client-programs.ts'
import { isLongRun } from '../../support/long-run.ts'
import { whyNoMachines } from '../../support/machines.ts'
import { until } from '../../support/until.ts'
import { ApplicationWorld, blockWith, secret } from './world.ts'

// Covers: docs/production

function whySkipped(): string | undefined {
  if (!isLongRun) return 'it waits for minutes, so only "npm run test:long" runs it'
  const missing = ['haproxy', 'nft', 'curl'].find(program => spawnSync(program, ['-v']).error)
  return whyNoMachines() ?? (missing && `${missing} is not installed`)
}

describe('an application whose member is lost', { skip: whySkipped() }, () => {
  let world: ApplicationWorld
  before(async () => {
    world = await ApplicationWorld.open()
  })
  beforeEach(() => world.reconnect())
  after(() => world?.[Symbol.asyncDispose]())
  const run = (script: string) => world.on('application', script)
  const cat = (path: string) => run(`curl -sSf -m 60 -X POST '127.0.0.1:9095/api/v0/cat?arg=${path}'`)
  const write = (file: string, content: string) => writeFile(join(world.folder, file), content)
  const python = async (path: string, source: string) => {
    await write('program.py', source)
    return run(`'${path}' program.py`)
  }

  /** A program that cannot be installed is listed as skipped. */
  function testOf(title: string, install: () => Promise<Program>, body: (path: string) => Promise<void>): void {
    test(title, { timeout: 600_000 }, async t => {
      const program = await install()
      if ('missing' in program) t.skip(program.missing)
      else await body(program.path)
    })
  }

  testOf(
    'graph-cli fails in the call that was under way, and uploads a whole subgraph when it is run again',
    () => npmPackages('@graphprotocol/graph-cli@0.98.1', '@graphprotocol/graph-ts@0.38.1'),
    async modules => {
      await symlink(modules, join(world.folder, 'node_modules'))
      const schema = `type Item @entity(immutable: true) { id: ID! }\n# ${randomText(400_000)}\n`
      await write('schema.graphql', schema)
      await write('abi.json', '[]')
      await write('package.json', '{}')
      await write(
        'mapping.ts',
        "import { ethereum } from '@graphprotocol/graph-ts'\nexport function onBlock(block: ethereum.Block): void {}\n"
      )
      await write('subgraph.yaml', JSON.stringify(subgraph))
      const build = () => run(`PATH='${modules}/.bin':$PATH; ${blockWith('graph build')} 2>&1`)
      await world.balance({ login: world.token })

      await world.losingMember(100_000, () => assert.rejects(build(), ({ stdout }: { stdout: string }) => /Failed to upload/.test(stdout)))
      const [, root] = /Build completed: (\w+)/.exec(await build()) ?? assert.fail('no manifest')

      const links = (await cat(`${root}`)).match(/\/ipfs\/\w+/g) ?? []
      assert.equal(links.length, 3)
      assert.ok((await Promise.all(links.map(cat))).includes(schema))
    }
  )

  testOf(
    'ipwb indexes every record, and all can be read',
    () => pythonWith('ipwb', '0.2024.10.24.1853'),
    async path => {
      const pages = Array.from({ length: 10 }, () => randomText(200_000))
      await write('crawl.warc', pages.map(warcRecord).join(''))
      await world.balance({ login: world.token })

      const { result } = await world.losingMember(700_000, () => run(`PATH='${dirname(path)}':$PATH; ${blockWith('ipwb --daemon')}`))

      const records = [...result.matchAll(/urn:ipfs\/(\w+)\/(\w+).*example\.org\/(\d+)/g)]
      assert.equal(records.length, pages.length)
      for (const [, head = '', payload = '', number] of records) {
        assert.match(await cat(head), /200 OK/)
        assert.ok((await cat(payload)) === pages[Number(number)], `page ${number}`)
      }
    }
  )

  testOf(
    'py-hamt writes an array, pins its root, and reads it back from the gateway',
    () => pythonWith('py-hamt', '3.6.0', 'python3.12'),
    async path => {
      await world.balance({ login: world.token })
      const source = await readFile(join(import.meta.dirname, 'hamt_array.py'), 'utf8')

      const { result } = await world.losingMember(1_300_000, () => python(path, source.replace('# SETTINGS', blockWith('KuboCAS('))))

      assert.equal(result.trim(), 'equal')
    }
  )

  testOf(
    'OpenDAL gets errors instead of another MFS, and the files of the last pin are restored on another member',
    () => pythonWith('opendal', '0.47.12'),
    async path => {
      const opendal = (lines: string) => python(path, `import opendal\n${blockWith('opendal.Operator')}\n${lines}`)
      const content = 'lambda n: b"%d," % n * 100_000'
      const settings = { login: secret, enabled: [blockWith('use_backend proxy-fixed')] }
      await world.balance(settings)
      await opendal(`for n in range(10): files.write(f"first {n}/file", (${content})(n))`)
      await world.on('a', blockWith('Policies.MFS'))
      const root = (await world.on('a', 'ipfs files stat --hash /')).trim()
      const status = () => world.on('b', blockWith('trash ls'))
      await until(
        'the files are pinned',
        async () => (await world.on('b', `flotilla status ${root} || true`)).match(/ pinned/g)?.length === 3,
        120_000
      )

      const writeOn = `for n in range(10): files.write(f"later {n}", (${content})(n))`
      await world.losingMember(500_000, () => assert.rejects(opendal(writeOn), /opendal\.exceptions/))
      await assert.rejects(opendal('files.write("after", b"x")'), /503/)

      assert.match(await status(), new RegExp(root))
      await world.on('b', blockWith('/restoring').replaceAll('CID', root))
      await world.balance({ ...settings, first: 'b' })
      const equal = await opendal(`print(sum(bytes(files.read(f"first {n}/file")) == (${content})(n) for n in range(10)))`)
      assert.equal(equal.trim(), '10')
      assert.equal((await world.on('b', 'ipfs files stat --hash /')).trim(), root)
    }
  )
})

function randomText(length: number): string {
  return randomBytes(length / 2).toString('hex')
}

function warcRecord(page: string, number: number): string {
  const response = `HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n\r\n${page}`
  const fields = [
    'WARC/1.0',
    'WARC-Type: response',
    `WARC-Record-ID: <urn:record:${number}>`,
    'WARC-Date: 2026-01-01T00:00:00Z',
    `WARC-Target-URI: http://example.org/${number}`,
    'Content-Type: application/http; msgtype=response',
    `Content-Length: ${response.length}`
  ]
  return `${fields.join('\r\n')}\r\n\r\n${response}\r\n\r\n`
}

const subgraph = {
  specVersion: '1.0.0',
  schema: { file: './schema.graphql' },
  dataSources: [
    {
      kind: 'ethereum',
      name: 'Items',
      network: 'mainnet',
      source: { address: `0x${'1'.repeat(40)}`, abi: 'Items' },
      mapping: {
        kind: 'ethereum/events',
        apiVersion: '0.0.7',
        language: 'wasm/assemblyscript',
        entities: ['Item'],
        abis: [{ name: 'Items', file: './abi.json' }],
        blockHandlers: [{ handler: 'onBlock' }],
        file: './mapping.ts'
      }
    }
  ]
}
