import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { pbkdf2 } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { listen } from '../../../proxy/http/server.ts'
import { isFault } from '../../../src/errors.ts'

test('the socket that a killed process has left behind is taken over, but no other file, and no socket in use', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-socket-'))
  const path = join(folder, 'rest.sock')
  const script = `require('net').createServer().listen(${JSON.stringify(path)}, () => process.kill(process.pid, 'SIGKILL'))`
  spawnSync(process.execPath, ['-e', script])
  assert.ok(existsSync(path), 'the killed process has left no socket')
  const server = createServer()
  await listen(server, `/unix${path}`, 'a.b')
  const isRefused = (error: unknown) => isFault(error, 'cannot_start') && /another program uses it.*a\.b/.test(String(error))
  await assert.rejects(listen(createServer(), `/unix${path}`, 'c.d'), {
    message: /this peer itself uses it, for a\.b; the setting is c\.d$/
  })
  await new Promise(resolve => server.close(resolve))
  const file = join(folder, 'file')
  await writeFile(file, 'mine')
  await assert.rejects(listen(createServer(), `/unix${file}`, 'a.b'), isRefused)
  assert.ok(existsSync(file))
  await rm(folder, { recursive: true })
})

test('a port clash between two of our servers names both settings, a clash with another program only one', async () => {
  const server = createServer()
  const address = await listen(server, '/ip4/127.0.0.1/tcp/0', 'a.b')
  await assert.rejects(listen(createServer(), address, 'c.d'), {
    message: `cannot listen on ${address}: this peer itself uses it, for a.b; the setting is c.d`
  })
  await new Promise(resolve => server.close(resolve))
  await new Promise<void>(resolve => server.listen({ host: '127.0.0.1', port: Number(address.split('/').at(-1)) }, resolve))
  await assert.rejects(listen(createServer(), address, 'c.d'), {
    message: `cannot listen on ${address}: another program uses it; the setting is c.d`
  })
  await new Promise(resolve => server.close(resolve))
})

test('a server that takes the socket of one that has just closed keeps it', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-socket-'))
  const path = join(folder, 'rest.sock')
  const [first, second] = [createServer(), createServer()]
  const address = `/unix${path}`
  try {
    await listen(first, address, 'a.b')
    await new Promise(done => first.close(done))
    const taken = listen(second, address, 'a.b')
    // What the first one may still have to do with files waits behind these.
    const others = Array.from({ length: 8 }, () => promisify(pbkdf2)('a', 'b', 100_000, 32, 'sha256'))
    await Promise.all([taken, ...others])
    for (let poll = 0; poll < 50; poll++) assert.ok((await stat(path)).isSocket())
  } finally {
    await new Promise(done => second.close(done))
    await rm(folder, { recursive: true })
  }
})
