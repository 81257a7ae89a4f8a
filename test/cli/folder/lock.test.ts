import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { lockFolder, lockOwnerOf } from '../../../cli/folder/lock.ts'
import { initFolder } from '../../../cli/folder/peer-folder.ts'
import { openStore } from '../../../cluster/state/store/open-store.ts'
import { isFault } from '../../../src/errors.ts'
import { bin } from '../../support/command.ts'
import { sendSignal } from '../../support/send-signal.ts'
import { until } from '../../support/until.ts'

const lockModule = resolve(import.meta.dirname, '../../../cli/folder/lock.ts')

test('a folder has one holder, a second one is refused with its number, and disposal frees it', async () => {
  await using folder = await temporaryFolder()
  {
    await using _lock = await lockFolder(folder.path)
    assert.equal(await readFile(join(folder.path, 'pid'), 'utf8'), `${process.pid}\n`)
    assert.equal(await lockOwnerOf(folder.path), process.pid)
    await assert.rejects(
      lockFolder(folder.path),
      error =>
        isFault(error, 'cannot_start') &&
        error.message === `the folder ${folder.path} is in use by process ${process.pid}: stop that one first`
    )
  }
  assert.equal(await lockOwnerOf(folder.path), undefined)
  assert.deepEqual(await readdir(folder.path), [])
  await using _reload = await lockFolder(folder.path)
})

// Evidence for: RS10
test('the lock of a killed process is taken over', async () => {
  await using folder = await temporaryFolder()
  const { child } = await ownerIn(folder.path)
  assert.equal(await lockOwnerOf(folder.path), child.pid)
  child.kill('SIGKILL')
  await once(child, 'exit')
  assert.equal(await lockOwnerOf(folder.path), undefined)
  await using _lock = await lockFolder(folder.path)
  assert.equal(await lockOwnerOf(folder.path), process.pid)
})

test('a process that only has the number of the holder is not the holder', async () => {
  await using folder = await temporaryFolder()
  // This very process, but started at another time; and the same after the machine was started anew.
  for (const start of ['1 an-old-boot', '']) {
    await writeFile(join(folder.path, 'lock'), `${process.pid} ${start}\n`)
    const holder = await lockOwnerOf(folder.path)
    assert.equal(holder, start === '' ? process.pid : undefined, 'without a start, the number alone counts')
  }
  await writeFile(join(folder.path, 'lock'), `${process.pid} 1 an-old-boot\n`)
  await using _lock = await lockFolder(folder.path)
})

// Evidence for: RS10
test('a killed process whose parent never asks how it ended does not hold the folder', async () => {
  await using folder = await temporaryFolder()
  const { pid, parent } = await orphanHolderIn(folder.path)
  try {
    assert.equal(await lockOwnerOf(folder.path), pid)
    process.kill(pid, 'SIGKILL')
    await until('it is a zombie', async () => /^State:\s+Z/m.test(await readFile(`/proc/${pid}/status`, 'utf8')))
    await until('all of it has ended', async () => (await lockOwnerOf(folder.path)) === undefined)
    process.kill(pid, 0) // Its number is still taken.
    await using _lock = await lockFolder(folder.path)
    assert.equal(await lockOwnerOf(folder.path), process.pid)
  } finally {
    parent.kill('SIGKILL')
  }
})

test('a process that is stopped holds its folder', async () => {
  await using folder = await temporaryFolder()
  const { child } = await ownerIn(folder.path)
  try {
    sendSignal(child, 'SIGSTOP')
    await assert.rejects(lockFolder(folder.path), new RegExp(`in use by process ${child.pid}`))
  } finally {
    child.kill('SIGKILL')
  }
})

test('a lock that a crash has cut off holds nothing, wherever it ends', async () => {
  await using folder = await temporaryFolder()
  const file = join(folder.path, 'lock')
  const whole = await (async () => {
    await using _lock = await lockFolder(folder.path)
    return readFile(file, 'utf8')
  })()
  for (let length = 0; length < whole.length; length++) {
    await writeFile(file, whole.slice(0, length))
    await using _lock = await lockFolder(folder.path)
    assert.equal(await readFile(file, 'utf8'), whole)
  }
})

test('a lock that seemed to be left over is there again if its successor gives it back', async () => {
  await using folder = await temporaryFolder()
  // As of a process in another container: nobody has its number here.
  const elsewhere = `${2 ** 22 + 1} 5 ${(await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim()}\n`
  await writeFile(join(folder.path, 'lock'), elsewhere)
  {
    await using lock = await lockFolder(folder.path)
    assert.equal(await lockOwnerOf(folder.path), process.pid)
    await lock.giveBack()
  }
  assert.equal(await readFile(join(folder.path, 'lock'), 'utf8'), elsewhere)
  assert.equal(await readFile(join(folder.path, 'pid'), 'utf8'), `${2 ** 22 + 1}\n`)
  assert.deepEqual(await readdir(folder.path), ['lock', 'pid'])
  {
    await using _lock = await lockFolder(folder.path)
  }
  assert.deepEqual(await readdir(folder.path), [])
})

test('a daemon in another container keeps the folder, and its lock, by having the store open', async () => {
  await using folder = await temporaryFolder()
  await initFolder(folder.path, {}, { force: false, variables: {} })
  await using _store = await openStore(join(folder.path, 'data'), { engine: 'leveldb' })
  const elsewhere = `${2 ** 22 + 1} 5 ${(await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim()}\n`
  await writeFile(join(folder.path, 'lock'), elsewhere)
  for (const words of [['daemon'], ['state', 'info']]) {
    const env = { PATH: process.env.PATH ?? '', FLOTILLA_PATH: folder.path }
    const { status, stderr } = spawnSync(process.execPath, [bin, ...words], { env, encoding: 'utf8', timeout: 60_000 })
    assert.equal(status, 1)
    assert.match(stderr, /^flotilla: the store in .* cannot be opened: another process uses it\n$/)
    assert.equal(await readFile(join(folder.path, 'lock'), 'utf8'), elsewhere)
  }
})

test('of many that find a stale lock at once, one gets the folder', async () => {
  await using folder = await temporaryFolder()
  for (let round = 0; round < 100; round++) {
    await writeFile(join(folder.path, 'lock'), 'gone\n')
    const outcomes = await Promise.allSettled(Array.from({ length: 8 }, () => lockFolder(folder.path)))
    const locks = outcomes.filter(outcome => outcome.status === 'fulfilled').map(({ value }) => value)
    assert.equal(locks.length, 1)
    await locks[0]?.[Symbol.asyncDispose]()
    assert.deepEqual(await readdir(folder.path), [])
  }
})

test('a folder can be held for a child, and outlives the parent', async () => {
  await using folder = await temporaryFolder()
  const child = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1e9)'], { stdio: 'ignore' })
  try {
    await lockFolder(folder.path, { pid: child.pid ?? 0 })
    assert.equal(await lockOwnerOf(folder.path), child.pid)
  } finally {
    child.kill('SIGKILL')
    await once(child, 'exit')
  }
  assert.equal(await lockOwnerOf(folder.path), undefined)
})

test('a folder that does not exist is named, with a way out', async () => {
  await using folder = await temporaryFolder()
  const missing = join(folder.path, 'missing')
  await assert.rejects(
    lockFolder(missing),
    error => isFault(error, 'cannot_start') && /does not exist, "flotilla init" creates it/.test(error.message)
  )
})

const holding = (folder: string) =>
  `const { lockFolder } = await import(${JSON.stringify(lockModule)}); await lockFolder(${JSON.stringify(folder)}); console.log('locked'); setInterval(() => {}, 1e9)`

async function ownerIn(folder: string) {
  const child = spawn(process.execPath, ['--input-type=module', '-e', holding(folder)], { stdio: ['ignore', 'pipe', 'inherit'] })
  await once(child.stdout, 'data')
  return { child }
}

/** The shell that starts the holder becomes a program that never asks for its children, as the first process of many a container. */
async function orphanHolderIn(folder: string) {
  const parent = spawn('sh', ['-c', '"$0" --input-type=module -e "$1" & exec sleep 600', process.execPath, holding(folder)], {
    stdio: ['ignore', 'pipe', 'inherit']
  })
  await once(parent.stdout, 'data')
  return { parent, pid: Number(await readFile(join(folder, 'pid'), 'utf8')) }
}

async function temporaryFolder() {
  const path = await mkdtemp(join(tmpdir(), 'flotilla-lock-'))
  return { path, [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true }) }
}
