/** `backup ls`, `diff` and `get`, with no cluster. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { lstatSync, mkdirSync, mkdtempDisposableSync, readdirSync, readFileSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { CarReader } from '@ipld/car'
import { decode } from '@ipld/dag-pb'
import { UnixFS, type UnixFSOptions } from 'ipfs-unixfs'
import { importer } from 'ipfs-unixfs-importer'
import { backupSource } from '../../../cli/backup/files/backup-source.ts'
import { openTarget } from '../../../cli/backup/repository/open-target.ts'
import type { Target } from '../../../cli/backup/repository/target.ts'
import { Extraction } from '../../../cli/extraction.ts'
import { formatUtc } from '../../../cli/output.ts'
import { pinFromJson } from '../../../src/api/json/pins.ts'
import { FileTree, resolveEntry } from '../../../src/files/file-tree.ts'
import { exportLine } from '../../../src/pin-files/lines.ts'
import { encodeFields } from '../../../src/runtime/protobuf.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { Content, Machine, MemoryTarget, refusing } from '../../support/backup-world.ts'
import { inline } from '../../support/cids.ts'
import { start } from '../../support/command.ts'
import { smallDisk } from '../../support/small-disk.ts'

type Named = readonly [name: string | Buffer, cid: Cid]

class World implements Disposable {
  readonly scratch = mkdtempDisposableSync(join(tmpdir(), 'flotilla-reading-'))
  readonly output = join(this.scratch.path, 'output')
  readonly backup = join(this.scratch.path, 'backup')
  readonly machine = new Machine({ packBytes: 16 << 20 })
  readonly content = new Content()
  readonly target = new MemoryTarget()

  /** The encoder of dag-pb would refuse or alter hostile links. */
  node(options: UnixFSOptions, links: readonly Named[] = []): Cid {
    const linkOf = ([name, cid]: Named) =>
      encodeFields([
        [1, cidBytes(cid)],
        [2, Buffer.from(name)]
      ])
    return this.content.add(0x70, encodeFields([...links.map(link => [2, linkOf(link)] as const), [1, new UnixFS(options).marshal()]]))
  }

  readonly text = (text: string) => this.content.add(0x55, Buffer.from(text))
  readonly folder = (...links: Named[]) => this.node({ type: 'directory' }, links)
  readonly symlink = (to: string) => this.node({ type: 'symlink', data: Buffer.from(to) })
  readonly file = (partBytes: number, ...parts: Cid[]) =>
    this.node(
      { type: 'file', blockSizes: parts.map(() => BigInt(partBytes)) },
      parts.map(cid => ['', cid])
    )

  /** A HAMT of several levels, in which each file has its name as content. */
  async sharded(names: readonly string[]): Promise<Cid> {
    const files = names.map(path => ({ path, content: Buffer.from(path) }))
    const storage: Parameters<typeof importer>[1] = {
      put: (cid, bytes) => {
        this.content.add(cid.code, bytes as Uint8Array)
        return cid
      }
    }
    const added = await Array.fromAsync(
      importer(files, storage, { wrapWithDirectory: true, shardSplitThresholdBytes: 1, shardFanoutBits: 4 })
    )
    return cidFromBytes(added.at(-1)!.cid.bytes)
  }

  async save(root: Cid, target: Target = this.target): Promise<Cid> {
    await this.machine.create(target, this.content, [root])
    return root
  }

  placeOf(cid: Cid): [pack: string, at: number] {
    const pack = this.target.names('packs/')[0]!
    return [pack, this.target.bytesOf(pack).indexOf(this.content.blocks.get(cid)!)]
  }

  async get(cid: Cid, { target = this.target, output = this.output } = {}) {
    await using repository = await this.machine.open(target, 'restore')
    await using blocks = await repository.openBlocks()
    const tree = new FileTree(backupSource(blocks), { ahead: 'content' })
    const failures: string[] = []
    const extraction = new Extraction(tree, { onProgress() {}, onFailed: ({ path }) => failures.push(path.slice(output.length + 1)) })
    return { ...(await extraction.run(await tree.open(await resolveEntry(backupSource(blocks), cid, [], {})), output)), failures }
  }

  run(command: string, ...words: string[]) {
    return start(['backup', command, this.backup, ...words], { HOME: this.scratch.path })
  }

  [Symbol.dispose](): void {
    this.machine[Symbol.dispose]()
    this.scratch.remove()
  }
}

function treeAt(path: string): unknown {
  if (lstatSync(path).isSymbolicLink()) return `-> ${readlinkSync(path)}`
  if (lstatSync(path).isFile()) return readFileSync(path, 'utf8')
  return Object.fromEntries(readdirSync(path).map(name => [name, treeAt(join(path, name))]))
}

test('files, folders and symlinks come back with their modes and times, but without setuid', async () => {
  using w = new World()
  const deep = w.file(4, w.file(2, w.text('ab'), w.text('cd')), w.file(2, w.text('ab'), inline('ef')))
  const script = w.node({ type: 'file', data: Buffer.from('#!'), mode: 0o4700, mtime: { secs: 1_000n } })
  const bin = w.node({ type: 'directory', mtime: { secs: 2_000n } }, [['run', script]])

  await w.get(await w.save(w.folder(['deep', deep], ['bin', bin], ['empty', w.text('')], ['none', w.folder()], ['to', w.symlink('bin')])))

  assert.deepEqual(treeAt(w.output), { deep: 'abcdabef', bin: { run: '#!' }, empty: '', none: {}, to: '-> bin' })
  const { mode, mtimeMs } = lstatSync(join(w.output, 'bin/run'))
  assert.deepEqual([mode & 0o7777, mtimeMs, lstatSync(join(w.output, 'bin')).mtimeMs], [0o700, 1_000_000, 2_000_000])
})

test('names that are not UTF-8 keep their bytes', { skip: process.platform !== 'linux' && 'other systems refuse such names' }, async () => {
  using w = new World()
  const names = ['caf\xe8', 'caf\xe9']
  await w.get(await w.save(w.folder(...names.map((name): Named => [Buffer.from(name, 'latin1'), w.text(name)]))))
  assert.deepEqual(readdirSync(w.output, 'latin1').sort(), names)
})

test('no name, duplicate or symlink writes outside the folder, and each fails alone', async () => {
  using w = new World()
  const outside = join(w.scratch.path, 'outside')
  for (const folder of [outside, w.output]) mkdirSync(folder)
  symlinkSync(outside, join(w.output, 'old'))
  const file = w.text('x')
  const folder = w.folder(['x', file])
  const names = ['..', '.', '', '../y', 'up/y', join(outside, 'y'), 'a\0', ': no space left on device'.repeat(20), 'up', 'old']
  const hostile: Named[] = [...names.map((name): Named => [name, folder]), ['dangling', file], ['nul', w.symlink('\0')]]

  const { failures } = await w.get(
    await w.save(w.folder(['up', w.symlink('..')], ['dangling', w.symlink('../z')], ...hostile, ['ok', file]))
  )

  assert.deepEqual(treeAt(w.scratch.path), { outside: {}, output: { old: `-> ${outside}`, up: '-> ..', dangling: '-> ../z', ok: 'x' } })
  assert.deepEqual(
    failures,
    hostile.map(([name]) => name)
  )
})

test('a second run compares what is there, adds the rest, and overwrites nothing', async () => {
  using w = new World()
  const first: Named[] = [
    ['same', w.text('1')],
    ['edited', w.text('2')],
    ['to', w.symlink('same')]
  ]
  await w.get(await w.save(w.folder(['d', w.folder(...first)])))
  writeFileSync(join(w.output, 'd/edited'), 'X')

  const { written, unchanged, failures } = await w.get(await w.save(w.folder(['d', w.folder(...first, ['new', w.text('3')])])))

  assert.deepEqual([written, unchanged, failures], [1, 2, ['d/edited']])
  assert.deepEqual(treeAt(w.output), { d: { same: '1', edited: 'X', to: '-> same', new: '3' } })
})

test('a flipped, absent, unreadable or malformed block fails only its files, and leaves no part of them', async () => {
  using w = new World()
  const [good, flipped, absent, sector] = [w.text('good....'), w.text('flipped.'), w.text('absent..'), w.text('sector..')]
  const around = (cid: Cid) => w.file(16, w.file(8, good, cid), w.file(8, good, good))
  const bad = {
    a: around(flipped),
    b: around(absent),
    c: around(sector),
    d: flipped,
    e: w.file(9, good),
    f: w.file(7, good),
    g: w.content.node([])
  }
  w.content.blocks.delete(absent)
  const root = await w.save(w.folder(...Object.entries(bad), ['ok', around(good)]))
  w.target.flip(...w.placeOf(flipped))
  const [, at] = w.placeOf(sector)
  const target = w.target.through(refusing('unreadable', ({ range }) => range !== undefined && range[0] <= at && at < range[1]))

  assert.deepEqual((await w.get(root, { target })).failures, Object.keys(bad))
  assert.deepEqual(treeAt(w.output), { ok: 'good....'.repeat(4) })
  await assert.rejects(w.get(root, { target: w.target.through(refusing('failed', ({ range }) => range !== undefined)) }), /get packs/)
})

test('each name of a sharded folder is found, and a bad shard costs only its own entries', async () => {
  using w = new World()
  const names = Array.from({ length: 300 }, (_, at) => at.toString(16).toUpperCase())
  const root = await w.save(await w.sharded(names))
  await using repository = await w.machine.open(w.target, 'list')
  await using blocks = await repository.openBlocks()
  for (const name of names) assert.equal((await resolveEntry(backupSource(blocks), root, [name], {})).cid, w.text(name))
  const shard = cidFromBytes(decode(w.content.blocks.get(root)!).Links[0]!.Hash.bytes)
  const inShard = await w.get(shard, { output: join(w.scratch.path, 'shard') })

  w.target.flip(...w.placeOf(shard))
  const { written, failed } = await w.get(root)
  assert.deepEqual([written, failed], [names.length - inShard.written, 1])
})

test('a tree that is larger than the cache is read about once, in few requests', async () => {
  using w = new World()
  const file = (name: number) => w.file(100_000, ...Array.from({ length: 50 }, (_, at) => w.content.leaf(`${name} ${at}`, 100_000)))
  const root = await w.save(w.folder(...Array.from({ length: 10 }, (_, at): Named => [`${at}`, file(at)])))

  const { bytes, written } = await w.get(root)

  const sizes = w.target.calls.flatMap(({ range }) => (range ? range[1] - range[0] : []))
  assert.deepEqual([bytes, written], [50_000_000, 10])
  assert.ok(sizes.length < 50 && sizes.reduce((sum, size) => sum + size) < 1.05 * bytes, String(sizes))
})

test('a full disk ends the command, and leaves no partial file', async context => {
  const output = await smallDisk(context, { mebibytes: 1 })
  if (output === undefined) return
  using w = new World()
  await assert.rejects(
    w.get(await w.save(w.folder(['big', w.file(1 << 20, w.content.leaf('x', 1 << 20), w.content.leaf('y', 1 << 20))])), { output }),
    /big: the disk is full/
  )
  assert.deepEqual(treeAt(output), {})
})

test('one small file comes from a read-only bucket with an empty home, and only its blocks are downloaded', async () => {
  using w = new World()
  const others = Array.from({ length: 20 }, (_, at): Named => [`${at}`, w.content.leaf(`${at}`, 100_000)])
  const root = await w.save(w.folder(['sub', w.folder(['a b.txt', w.text('wanted')], ...others)], ...others))
  let packBytes = 0
  await using server = createServer(async ({ method, url, headers }, response) => {
    const { pathname, searchParams } = new URL(url!, 'http://127.0.0.1')
    if (method !== 'GET') return response.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>')
    if (searchParams.has('list-type')) {
      const fieldsOf = (name: string) =>
        `<Key>${name}</Key><Size>${w.target.bytesOf(name).length}</Size><LastModified>2026-01-01</LastModified>`
      const listed = w.target.names(searchParams.get('prefix')!).map(name => `<Contents>${fieldsOf(name)}</Contents>`)
      return response.end(`<ListBucketResult><IsTruncated>false</IsTruncated>${listed.join('')}</ListBucketResult>`)
    }
    const [from = 0, last = Number.POSITIVE_INFINITY] = headers.range?.match(/\d+/g)?.map(Number) ?? []
    const bytes = (await w.target.get(pathname.slice('/bucket/'.length)))?.subarray(from, last + 1)
    if (bytes === undefined) return response.writeHead(404).end('<Error><Code>NoSuchKey</Code></Error>')
    if (pathname.endsWith('.car')) packBytes += bytes.length
    return response.writeHead(headers.range ? 206 : 200).end(bytes)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const variables = { HOME: w.scratch.path, AWS_ENDPOINT_URL: endpoint, AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'key' }

  const { code, err } = await start(['backup', 'get', 's3://bucket', `ipfs://${root}/sub/a%20b.txt`, '-o', w.output], variables)

  assert.equal(code, 0, err)
  assert.deepEqual(treeAt(w.output), { 'a b.txt': 'wanted' })
  assert.ok(packBytes < 3_000, `${packBytes} bytes of a pack of 2 MB`)
})

test('ls and get name an absent file and exit with 3, and a CAR is written whole or not at all', async () => {
  using w = new World()
  const [file, absent] = [w.node({ type: 'file', data: Buffer.from('abc') }), w.text('absent')]
  const sub = w.folder(['a\n', file], ['b', file])
  w.content.blocks.delete(absent)
  const root = await w.save(w.folder(['gone', absent], ['sub', sub]), openTarget(w.backup))

  const [list, files] = [await w.run('ls', root, '-r'), await w.run('get', root, '-o', w.output)]
  const [whole, broken, belowFile] = [
    await w.run('get', `${root}/sub`, '--car', join(w.output, 'sub.car')),
    await w.run('get', root, '--car', join(w.output, 'root.car')),
    await w.run('ls', `${root}/sub/b/c`)
  ]

  assert.deepEqual([list.code, files.code, whole.code, broken.code, belowFile.code], [3, 3, 0, 1, 1])
  const lacking = `the backup does not have the block ${absent}`
  assert.equal(
    list.out.replace(/ +/g, ' '),
    `${absent} - gone UNREADABLE: ${lacking}\n${sub} - sub/\n${file} 3 B sub/a\\n\n${file} 3 B sub/b\n`
  )
  assert.equal(files.err, `not written: ${w.output}/gone (${absent}): ${lacking}\n`)
  assert.match(belowFile.err, /sub\/b has no entry "c"/)
  assert.deepEqual(readdirSync(w.output).sort(), ['sub', 'sub.car'])
  const car = await CarReader.fromBytes(readFileSync(join(w.output, 'sub.car')))
  assert.deepEqual([(await car.getRoots()).map(String), await Array.fromAsync(car.cids(), cid => String(cid))], [[sub], [sub, file]])
})

test('ls lists the pins of a snapshot by its printed time, and diff compares within one series', async () => {
  using w = new World()
  const [a, b, c, d] = ['a', 'b', 'c', 'd'].map(text => inline(text))
  const snapshot = async (prefix: string, ...pins: object[]) => {
    await w.machine.clock.advance(1_500)
    await using repository = await w.machine.open(openTarget(w.backup), 'create')
    await using blocks = await repository.openBlocks()
    const draft = await repository.begin(blocks, { cluster: 'c', prefix })
    for (const pin of pins.map(json => pinFromJson(json))) {
      await draft.write('pins', exportLine(pin))
      await draft.addRoot({ cid: pin.cid, name: pin.name, isDirect: false, missing: pin.cid === d ? 'no copy' : undefined })
    }
    return await draft.commit({ isComplete: true, waived: 'state' })
  }
  const first = await snapshot('', { cid: a, name: 'ann/a' }, { cid: b, name: 'b' }, { cid: c, name: 'c' })
  const narrow = await snapshot('ann/', { cid: a, name: 'ann/a' })
  await snapshot('', { cid: b, name: 'b', timestamp: '2026-01-01T00:00:00Z' }, { cid: c, name: 'new' }, { cid: d, name: 'd' })

  const [list, latest, named] = [
    await w.run('ls', formatUtc(first.time), '--prefix', 'ann/'),
    await w.run('diff'),
    await w.run('diff', narrow.id, first.id, '--prefix', 'b', '--json')
  ]

  assert.equal(list.out, `${a}  "ann/a"\n`)
  assert.equal(latest.out, `- ${a}  "ann/a"\nM ${c}  "new"  changed: names (were "c")\n+ ${d}  "d"  NOT saved whole: no copy\n`)
  assert.deepEqual(JSON.parse(named.out), { change: 'added', cid: b, names: ['b'], mode: 'recursive', missing: null })
})
