/** The built-in IPFS node beside a real Kubo: the same calls, the same answers. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { kuboIsUp } from '../../cli/up/local-kubo.ts'
import { killOnExit } from '../support/kill-on-exit.ts'
import { TestKubo } from '../support/kubo.ts'
import { freePorts } from '../support/ports.ts'

// Covers: cli/up

const program = resolve(import.meta.dirname, '../../cli/up/built-in-node/main.ts')
const missing = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
type Files = Readonly<Record<string, Buffer | null>>

describe('the built-in node answers as Kubo does', () => {
  let kubo: TestKubo
  let folder = ''
  let node: ChildProcess
  let rpc = 0
  let gateway = 0

  before(async () => {
    kubo = await TestKubo.start()
    folder = await mkdtemp(join(tmpdir(), 'flotilla-node-'))
    ;[rpc, gateway] = await freePorts()
    node = killOnExit(spawn(process.execPath, [program, folder, String(rpc), String(gateway)], { stdio: 'inherit' }))
    await kuboIsUp(rpc, AbortSignal.timeout(20_000))
  })
  after(async () => {
    const ended = node && once(node, 'exit')
    node?.kill()
    await ended
    await kubo?.[Symbol.asyncDispose]()
    await rm(folder, { recursive: true, force: true })
  })

  test('the same files have the same CIDs', async () => {
    const many = Object.fromEntries(Array.from({ length: 200 }, (_, number) => [`many/file ${number}`, Buffer.from(`${number}`)]))
    const cases: readonly Files[] = [
      { empty: Buffer.alloc(0) },
      { small: Buffer.from('x') },
      { piece: Buffer.alloc(262_144, 'piece') },
      { 'two pieces': Buffer.alloc(262_145, 'piece') },
      { 'one file': Buffer.from('1'), another: Buffer.from('2') },
      {
        folder: null,
        'folder/empty': null,
        'folder/ä b+c%': Buffer.from('x'),
        'folder/inner/file': Buffer.from('y'),
        'folder/Z': Buffer.from('z')
      },
      many
    ]
    const threeLevels = { 'three levels': Buffer.alloc(175 * 262_144 + 1, 'level') }
    const [expected, actual] = await both('add?pin=false', threeLevels)
    assert.deepEqual(linesIn(actual), linesIn(expected))
    for (const files of cases) {
      for (const options of ['', 'cid-version=1', 'raw-leaves=true', 'wrap-with-directory=true']) {
        const [expected, actual] = await both(`add?pin=false&${options}`, files)
        assert.deepEqual(linesIn(actual), linesIn(expected), `${Object.keys(files)[0]} ${options}`)
      }
    }
  })

  test('pins, sizes and errors are the same', async () => {
    const [added] = await both('add?cid-version=1&pin-name=first', { f: null, 'f/a': Buffer.from('a'), 'f/b': Buffer.alloc(600_000, 'b') })
    const { Hash: root } = JSON.parse(added.text.trim().split('\n').at(-1) ?? '')
    const [hello] = await both('add?pin=false', { hello: Buffer.from('hello') })
    const { Hash: file } = JSON.parse(hello.text)
    const calls = [
      `pin/ls?arg=${root}&type=recursive&names=true`,
      `pin/ls?arg=${root}&type=direct`,
      `pin/ls?arg=/ipfs/${root}/a&type=indirect`,
      `pin/ls?arg=${file}`,
      `refs?arg=${root}&arg=${missing}&arg=IPFS:${root}/a/../b&recursive=true&unique=true&edges=true&offline=true`,
      `pin/add?arg=${file}&recursive=false&name=direct`,
      `pin/ls?arg=${file}&type=direct&names=true`,
      'pin/ls?type=direct&stream=true&names=true',
      `pin/add?arg=${root}&recursive=false`,
      `pin/add?arg=${file}&name=recursive+now&progress=true`,
      `pin/ls?arg=${file}&names=true`,
      `pin/add?arg=${file}&name=${'x'.repeat(256)}`,
      `pin/add?arg=${missing}&offline=true`,
      `pin/update?arg=${file}&arg=${file}`,
      `pin/update?arg=${missing}&arg=${file}`,
      'pin/update?arg=bafkqaaa&arg=bafkqaaa&fast-provide-root=false',
      `pin/rm?arg=${file}`,
      `pin/rm?arg=${file}`,
      `block/stat?arg=${file}`,
      `block/stat?arg=${missing}&offline=true`,
      `dag/stat?arg=${root}&progress=false&offline=true`,
      `dag/stat?arg=${missing}&progress=false&offline=true`,
      `dag/resolve?arg=/ipfs/${root}/a`,
      `dag/get?arg=${root}&offline=true`,
      'files/stat?arg=/&offline=true',
      `block/rm?arg=${root}`,
      `block/rm?arg=${missing}`,
      `block/rm?arg=${missing}&force=true`,
      `files/stat?arg=/ipfs/${root}`,
      `files/stat?arg=/ipfs/${root}/b`,
      `resolve?arg=/ipfs/${root}/a`,
      `cat?arg=/ipfs/${root}/a`,
      `cat?arg=${root}`,
      'pin/ls?stream-channels=gate'
    ]
    const differences: string[] = []
    for (const call of calls) {
      const [expected, actual] = (await both(call)).map(answer => JSON.stringify([answer.status, linesIn(answer).map(sorted)]))
      if (actual !== expected) differences.push(`${call}\n  Kubo: ${expected}\n  node: ${actual}`)
    }
    assert.equal(differences.join('\n'), '')
  })

  test('the blocks below a root are the same, in any order', async () => {
    const [added] = await both('add?cid-version=1', {
      'f/a.txt': Buffer.alloc(600_000, 1),
      'f/b.txt': Buffer.from('some')
    })
    const { Hash: root } = JSON.parse(added.text.trim().split('\n').at(-1) ?? '')
    const answers = await both(`refs?arg=${root}&recursive=true&unique=true&offline=true&cid-base=base32`)
    const [expected, actual] = answers.map(({ text }) => text.trim().split('\n').sort())
    assert.equal(expected?.length, 4)
    assert.deepEqual(actual, expected)
  })

  test('the gateway gives the same answers for the files of a site', async () => {
    const names = ['a.txt', 'index.html', 'in/index.html', 'a.mjs', 'a.css', 'a.wasm', 'a.svg', 'a.png']
    const [added] = await both('add?cid-version=1', Object.fromEntries(names.map(name => [`f/${name}`, Buffer.from(`text of ${name}`)])))
    const { Hash: root } = JSON.parse(added.text.trim().split('\n').at(-1) ?? '')
    const etag = (await fetch(`http://127.0.0.1:${kubo.gateway}/ipfs/${root}/a.txt`, { method: 'HEAD' })).headers.get('etag') ?? ''
    const ranges = ['2-5', '2-', '-3', '2-999', '999-'].map(range => ['/a.txt', { range: `bytes=${range}` }] as const)
    const paths = ['', '/', '/in', '/in/', '/missing', '/in/missing/below', '/a.txt?format=raw', ...names.map(name => `/${name}`)]
    for (const [path, headers] of [...paths.map(path => [path, {}] as const), ...ranges, ['/a.txt', { 'if-none-match': etag }] as const]) {
      const [expected, actual] = await Promise.all(
        [kubo.gateway, gateway].map(async port => {
          const answer = await fetch(`http://127.0.0.1:${port}/ipfs/${root}${path}`, { headers, redirect: 'manual' })
          const compared = answer.ok ? ['content-type', 'content-length', 'content-range', 'x-ipfs-roots'] : ['location']
          const text = await answer.text()
          return [answer.status, answer.ok && text, ...compared.map(name => answer.headers.get(name)?.split(';')[0])]
        })
      )
      assert.deepEqual(actual, expected, `${path} ${JSON.stringify(headers)}`)
    }
  })

  test('no website can call it', async () => {
    for (const headers of [{ Origin: 'https://example.org' }, { Referer: 'https://example.org/' }, { 'User-Agent': 'Mozilla/5.0' }]) {
      const answers = await Promise.all(
        [kubo.rpc, rpc].map(port => fetch(`http://127.0.0.1:${port}/api/v0/id`, { method: 'POST', headers }))
      )
      assert.deepEqual(
        answers.map(({ status }) => status),
        [403, 403]
      )
    }
  })

  interface Answer {
    readonly status: number
    readonly text: string
  }

  /** @returns the answer of Kubo and that of the node */
  async function both(path: string, files?: Files): Promise<[Answer, Answer]> {
    const ask = async (port: number) => {
      const form = new FormData()
      for (const [name, content] of Object.entries(files ?? {})) {
        const type = content === null ? 'application/x-directory' : 'application/octet-stream'
        form.append('file', new Blob([Uint8Array.from(content ?? [])], { type }), encodeURIComponent(name))
      }
      const answer = await fetch(`http://127.0.0.1:${port}/api/v0/${path}`, { method: 'POST', ...(files && { body: form }) })
      return { status: answer.status, text: await answer.text() }
    }
    return Promise.all([ask(kubo.rpc), ask(rpc)])
  }
})

/** Lines as values, without progress, which depends on the time. */
function linesIn({ text }: { readonly text: string }): readonly unknown[] {
  return text
    .trim()
    .split('\n')
    .map(line => {
      try {
        return JSON.parse(line)
      } catch {
        return line
      }
    })
    .filter(value => value?.Progress === undefined)
}

/** With keys in one order. */
function sorted(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(sorted)
  return Object.fromEntries(
    Object.entries(value)
      .sort(([one], [other]) => (one < other ? -1 : 1))
      .map(([key, inner]) => [key, sorted(inner)])
  )
}
