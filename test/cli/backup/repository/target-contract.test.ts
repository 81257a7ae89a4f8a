/** What every target promises, on a folder, SeaweedFS and MinIO. */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { openTarget, s3SettingsOf } from '../../../../cli/backup/repository/open-target.ts'
import { S3Target } from '../../../../cli/backup/repository/s3-target.ts'
import type { Target } from '../../../../cli/backup/repository/target.ts'
import { batches } from '../../../../src/runtime/batches.ts'
import { Content, Machine } from '../../../support/backup-world.ts'
import { Minio, withoutMinio } from '../../../support/minio.ts'
import { Seaweed, withoutSeaweed } from '../../../support/seaweed.ts'
import { smallDisk } from '../../../support/small-disk.ts'
import { until } from '../../../support/until.ts'

const keepLast = { policy: { last: 1 } }

describe('in a folder', () => {
  const folder = mkdtempDisposableSync(join(tmpdir(), 'flotilla-target-'))
  after(() => folder.remove())
  targetContract(path => openTarget(join(folder.path, path)))

  test('on a disk without a free byte, a prune frees space for the next backup', async context => {
    const disk = await smallDisk(context, { mebibytes: 1 })
    if (disk === undefined) return
    const setFull = () => assert.rejects(writeFile(join(disk, 'filler'), Buffer.alloc(1 << 20)), { code: 'ENOSPC' })
    const open = () => openTarget(join(disk, 'backup'))
    using machine = new Machine()
    const createNext = await fillUp(machine, open, { setFull })

    await machine.prune(open(), keepLast)

    await createNext()
  })
})

describe('on SeaweedFS', { skip: withoutSeaweed }, () => {
  let s3: Seaweed
  before(async () => (s3 = await Seaweed.start()))
  after(() => s3?.[Symbol.asyncDispose]())

  test('a key that can only read restores, and is told why it cannot back up', async () => {
    using machine = new Machine()
    const content = new Content()
    const open = (path: string, variables = s3.readerVariables) => openTarget(`s3://${s3.bucket}/${path}`, variables)
    await machine.create(open('read', s3.variables), content, [content.tree('a')])

    assert.deepEqual([await machine.states(open('read')), await machine.restore(open('read'))], [['complete'], []])
    await assert.rejects(
      machine.create(open('new'), content, []),
      /cannot write s3:\/\/backups\/new\/flotilla-backup.json: .* 403 AccessDenied/
    )
  })

  bucketContract(() => s3)
})

describe('on MinIO', { skip: withoutMinio }, () => {
  let s3: Minio
  before(async () => (s3 = await Minio.start()))
  after(() => s3?.[Symbol.asyncDispose]())

  test('a prune says that deleted files stay, only in a bucket that keeps them', async () => {
    await s3.addLockedBucket('locked')
    for (const bucket of [s3.bucket, 'locked']) {
      const notes: string[] = []
      using machine = new Machine({ onNote: note => notes.push(note) })
      const content = new Content()
      const open = () => openTarget(`s3://${bucket}/versions`, s3.variables)
      for (const name of ['a', 'b']) await machine.create(open(), content, [content.leaf(name)])

      await machine.prune(open(), keepLast)

      assert.equal(/keeps deleted files as old versions/.test(notes.join()), bucket === 'locked')
    }
  })

  bucketContract(() => s3)
})

function targetContract(openAt: (path: string) => Target): void {
  test('files are kept, also below a path with signs that a URL or XML escapes', async () => {
    await using target = openAt("a b+c&d%41/é'(x)/")
    assert.deepEqual([await target.get('a/none'), await namesIn(target, '')], [undefined, []])
    for (const name of ['a/b/c', 'a/b/c', 'a/d', 'ab']) await target.put(name, Buffer.from('0123456789'))
    await target.put('a/empty', new Uint8Array())

    assert.deepEqual(await namesIn(target, 'a/'), ['b/c 10', 'd 10', 'empty 0'])
    const ranges = [undefined, [2, 5], [8, 20], [10, 20]] as const
    const read = await Promise.all(ranges.map(range => target.get('a/b/c', range && { range })))
    assert.deepEqual(read.map(String), ['0123456789', '234', '89', ''])
    for (const name of ['a/b/c', 'a/b/c', 'a/empty']) await target.delete(name)
    assert.deepEqual(await namesIn(target, ''), ['a/d 10', 'ab 10'])
  })

  test('a listing has more than one page', async () => {
    await using target = openAt('many')
    const names = Array.from({ length: 1_010 }, (_, at) => `packs/${at}`)
    for await (const some of batches(names, 20)) await Promise.all(some.map(name => target.put(name, new Uint8Array())))

    assert.deepEqual(await namesIn(target, ''), names.map(name => `${name} 0`).sort())
  })

  test('a backup is made, damaged, repaired, pruned and restored', async () => {
    using machine = new Machine()
    const content = new Content()
    const open = () => openAt('cycle')
    const [a, b] = [content.tree('a'), content.tree('b')]
    await machine.create(open(), content, [a, b])
    await using target = open()
    const pack = `packs/${(await Array.fromAsync(target.list('packs/')))[0]?.name}`
    const bytes = (await target.get(pack))!.fill(0, 70, 71)
    await target.delete(pack)
    await target.put(pack, bytes)

    await machine.check(open())
    assert.deepEqual(await machine.states(open()), ['damaged'])
    await machine.create(open(), content, [b])
    assert.deepEqual(await machine.states(open()), ['complete', 'complete'])
    await machine.prune(open(), { policy: { last: 1 } })
    assert.deepEqual(await machine.states(open()), ['complete'])
    assert.deepEqual(await machine.restore(open()), [])
  })
}

function bucketContract(server: () => Seaweed | Minio): void {
  targetContract(path => openTarget(`s3://${server().bucket}/${path}`, server().variables))

  test('a wrong key, secret or bucket each get their sentence', async () => {
    using machine = new Machine()
    const create = (changes: Record<string, string>, bucket: string = server().bucket) =>
      machine.create(openTarget(`s3://${bucket}/wrong`, { ...server().variables, ...changes }), new Content(), [])

    await assert.rejects(create({ AWS_ACCESS_KEY_ID: 'other' }), /does not know the key in AWS_ACCESS_KEY_ID/)
    await assert.rejects(create({ AWS_SECRET_ACCESS_KEY: 'other' }), /refuses the signature: check AWS_SECRET_ACCESS_KEY$/)
    await assert.rejects(create({}, 'mistyped'), /there is no bucket "mistyped"/)
  })

  test('in a full bucket a prune changes nothing, and it works once the quota is raised', async () => {
    const open = () => new S3Target(s3SettingsOf(`s3://${server().bucket}/full`, server().variables), { sleep: async () => {} })
    using machine = new Machine()
    const createNext = await fillUp(machine, open, server())
    await using target = open()
    const files = await namesIn(target, '')

    await assert.rejects(machine.prune(open(), keepLast), /(is|may be) full/)

    assert.deepEqual(await namesIn(target, ''), files)
    await server().setFull(false)
    await until('the bucket takes files', () => takesFiles(target))
    await machine.prune(open(), keepLast)
    await createNext()
  })
}

/**
 * Makes two snapshots, fills the target, and checks that a backup fails and a restore works.
 * @returns a step for after the prune, which makes that backup and checks it
 */
async function fillUp(machine: Machine, open: () => Target, storage: Pick<Minio, 'setFull'>): Promise<() => Promise<void>> {
  const content = new Content()
  const create = (name: string, leaves: number) => machine.create(open(), content, [content.tree(name, leaves)])
  const assertTwoWhole = async () =>
    assert.deepEqual([await machine.states(open()), await machine.restore(open())], [['complete', 'complete'], []])
  await create('old', 20)
  await create('kept', 2)
  await storage.setFull(true)
  await using target = open()
  await until('the target is full', async () => !(await takesFiles(target)))
  await assert.rejects(create('next', 2), /(is|may be) full/)
  await assertTwoWhole()
  return async () => {
    await create('next', 2)
    await assertTwoWhole()
  }
}

async function takesFiles(target: Target): Promise<boolean> {
  const isWritten = await target.put('probe', Buffer.from('probe')).then(
    () => true,
    () => false
  )
  if (isWritten) await target.delete('probe')
  return isWritten
}

async function namesIn(target: Target, folder: string): Promise<string[]> {
  return (await Array.fromAsync(target.list(folder), ({ name, bytes }) => `${name} ${bytes}`)).sort()
}
