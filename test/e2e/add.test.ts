/** `POST /add` with real Kubos: the same content as `ipfs add` makes, safe from garbage collections, and gone where the pin is refused. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { UploadForm } from '../../cli/commands/add/upload-form.ts'
import { runner } from '../support/command.ts'
import { CommandHost } from '../support/command-host.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { until } from '../support/until.ts'

// Covers: cli/commands/add, proxy/rest, cluster/admission

let cluster: LocalCluster
const content = randomBytes(1_000_000)
before(async () => {
  cluster = await LocalCluster.start({ peers: 2 })
  await mkdir(join(cluster.dir, 'folder', 'sub'), { recursive: true })
  await writeFile(join(cluster.dir, 'folder', 'a b.txt'), 'a')
  await writeFile(join(cluster.dir, 'folder', 'sub', 'big'), content)
})
after(async () => {
  await cluster[Symbol.asyncDispose]()
})

interface Line {
  readonly name: string
  readonly cid: string
}

async function add(query: string, files: Readonly<Record<string, string | Buffer<ArrayBuffer>>>) {
  const form = new FormData()
  for (const [name, bytes] of Object.entries(files)) form.append('file', new Blob([bytes]), encodeURIComponent(name))
  const answer = await fetch(`${cluster.peer(0).rest}/add?stream-channels=false&${query}`, { method: 'POST', body: form })
  return { status: answer.status, answer: (await answer.json()) as readonly Line[] & { message?: string } }
}

const kubo = (command: string) => fetch(`${cluster.peer(0).kubo}/api/v0/${command}`, { method: 'POST' })

test('flotilla add makes of a folder what ipfs add makes, and waits for its copies', async () => {
  const folder = join(cluster.dir, 'folder')
  await symlink('sub/big', join(folder, 'link'))
  try {
    const { code, out, err } = await runner(cluster.peer(0).rest)('add', '-r', '-Q', '--wait=all', folder)
    assert.deepEqual([code, err], [0, ''])
    assert.equal(out, await cluster.ipfs(0, 'add', '-n', '-r', '-Q', folder))
    assert.ok(await cluster.hasPin(1, out.trim()))
  } finally {
    await rm(join(folder, 'link'))
  }
})

test('files and folders have the CIDs of ipfs add with the same options', async () => {
  const options: readonly (readonly [string, readonly string[]])[] = [
    ['', []],
    ['cid-version=1', ['--cid-version=1']],
    ['raw-leaves=true&chunker=size-100000&layout=trickle', ['--raw-leaves', '--chunker=size-100000', '--trickle']],
    ['hash=blake2b-256', ['--hash=blake2b-256']],
    ['wrap-with-directory=true', ['-w']]
  ]
  for (const [query, words] of options) {
    const { answer } = await add(query, { 'folder/a b.txt': 'a', 'folder/sub/big': content })
    const expected = (await cluster.ipfs(0, 'add', '-n', '-r', '--progress=false', ...words, join(cluster.dir, 'folder')))
      .replace(/\n$/, '')
      .split('\n')
    assert.deepEqual(answer.map(({ cid, name }) => `added ${cid} ${name}`).sort(), expected.sort(), query)
  }
})

test('a garbage collection right behind the answer leaves the content, also while another peer is to fetch it', async () => {
  const [first, second] = cluster.peers.map(({ id }) => id)
  for (const holder of [first, second]) {
    const bytes = randomBytes(300_000)
    const { answer } = await add(`replication-min=1&replication-max=1&user-allocations=${holder}`, { x: bytes })
    const cid = answer[0]?.cid ?? ''
    await (await kubo('repo/gc?quiet=true')).text()
    await until('a copy', () => cluster.hasPin(holder === first ? 0 : 1, cid))
    const got = await fetch(`${cluster.peer(holder === first ? 0 : 1).kubo}/api/v0/cat?arg=${cid}&offline=true`, { method: 'POST' })
    assert.deepEqual(Buffer.from(await got.arrayBuffer()), bytes)
  }
})

test('content whose pin is refused does not stay pinned in Kubo', async () => {
  const bytes = randomBytes(100)
  const { status, answer } = await add('replication-min=5&replication-max=5', { x: bytes })
  assert.equal(status, 409)
  assert.match(answer.message ?? '', /^not enough peers to allocate CID/)
  const { answer: stored } = await add('no-pin=true', { x: bytes })
  await until('the pin to be gone', async () => !(await cluster.hasPin(0, stored[0]?.cid ?? '')))
})

test('an upload that breaks off at a changed file or an empty pipe leaves no pin, also of the paths before it', async () => {
  const [whole, changing] = [join(cluster.dir, 'whole'), join(cluster.dir, 'changing')]
  for (const path of [whole, changing]) await writeFile(path, randomBytes(2_000_000))
  await using client = cluster.client(0)
  const first = (await cluster.ipfs(0, 'add', '-n', '-Q', whole)).trim()
  const form = await UploadForm.of([whole, changing], { recursive: false, hidden: false })
  const bytes = async function* () {
    for await (const chunk of form.bytes()) {
      yield chunk
      if (form.sentBytes < 3_000_000) continue
      await until('Kubo has stored the first path', async () =>
        (await (await kubo(`block/stat?arg=${first}&offline=true`)).text()).includes('"Size"')
      )
      await writeFile(changing, 'new')
    }
  }
  await assert.rejects(Array.fromAsync(client.add(bytes(), { type: form.type })), /changing" has changed during the upload/)
  await using host = new CommandHost({ FLOTILLA_HOST: cluster.peer(0).rest })
  assert.partialDeepStrictEqual(await host.run(['add', whole, '-'], ''), { code: 1 })
  assert.deepEqual([(await cluster.agreed(0)).has(first), await cluster.hasPin(0, first)], [false, false])
})
