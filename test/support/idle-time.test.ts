/** These tests need the virtual time that the runner starts. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { scrypt } from 'node:crypto'
import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setImmediate as nextTask, setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { followRealTime, holdTime } from './idle-time.ts'

const stall = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

test('neither a stall nor work in the thread pool fires a timeout', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-idle-time-'))
  const file = join(folder.path, 'file')
  const jobs = {
    writeFile: () => writeFile(file, Buffer.alloc(16 << 20)),
    readFile: () => readFile(file),
    scrypt: () => promisify(scrypt)('password', 'salt', 64)
  }
  for (const [name, job] of Object.entries(jobs)) {
    const timeout = AbortSignal.timeout(20)
    stall(100)
    await job()
    assert.equal(timeout.aborted, false, name)
    await sleep(20)
    assert.equal(timeout.reason.name, 'TimeoutError')
  }
})

test('timers fire exactly when they are due', async () => {
  const beganMs = performance.now()
  const fired: string[] = []
  const note = (name: string) => fired.push(`${name} ${performance.now() - beganMs}`)
  using _interval = setInterval(note, 20, 'interval')
  const [refreshed, cleared] = [setTimeout(note, 25, 'refreshed'), setTimeout(note, 10, 'cleared')]
  clearTimeout(cleared)
  await sleep(5)
  for (const timer of [refreshed, cleared]) timer.refresh()
  await sleep(45)
  assert.deepEqual(fired, ['interval 20', 'refreshed 30', 'interval 40'])
})

test('the wall clock tells two steps of a test apart, but does not count a stall', async () => {
  const began = new Date()
  stall(100)
  await nextTask()
  const passedMs = Date.now() - began.getTime()
  assert.ok(passedMs > 0 && passedMs < 100, `${passedMs} ms`)
})

test('a timer also fires in a process that is never idle', async () => {
  const timeout = AbortSignal.timeout(10)
  for (let turns = 0; turns < 1_000_000 && !timeout.aborted; turns++) await nextTask()
  assert.ok(timeout.aborted)
})

test('no timeout fires while time is held for another program', async () => {
  const timeout = AbortSignal.timeout(20)
  {
    using _held = holdTime()
    await promisify(execFile)(process.execPath, ['--eval', 'setTimeout(() => {}, 100)'])
    assert.equal(timeout.aborted, false)
  }
  await sleep(20)
  assert.equal(timeout.aborted, true)
})

test('a stall counts while a test needs real time', async () => {
  using _realTime = followRealTime()
  const beganMs = performance.now()
  stall(100)
  await sleep(1)
  assert.ok(performance.now() - beganMs >= 100)
})
