/** Where the shipped HAProxy file sends each call. The members are stand-ins that answer with their names. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { headBytesMax } from '../../proxy/kubo/http/rpc-server.ts'
import { DaemonProcess } from '../support/daemon-process.ts'
import { freePorts } from '../support/ports.ts'
import { until } from '../support/until.ts'

// Covers: docs/production

const skip = spawnSync('haproxy', ['-v']).status !== 0 && 'haproxy is not installed'

const ofOneKubo = [
  ...[
    'files/ls',
    'files/write?arg=/x',
    'files/stat?arg=/',
    'key/gen?arg=x',
    'key/list',
    'key/ls',
    'key/rm/x',
    'key/sign',
    'add?to-files=/x'
  ],
  ...['%66iles/ls', 'files%2Fls', 'files%2fls', '%6Bey/list', 'files/ls?x=%zz', 'add?%74o-files=/x', 'add?x=%zz&to%2Dfiles=/x'],
  ...[
    'files/stat?arg=/ipfs/x/../../y',
    'files/stat?arg=/ipfs/x/%2e%2e/%2e%2e',
    'files/stat?x=;arg=/ipfs/x&arg=/',
    'files/cp?arg=/ipfs/x&arg=/y'
  ],
  ...['files/stat?arg=/ipfs/x;&arg=/', 'files/stat?arg=/ipfs/', 'files/stat?arg=/x%26arg=/ipfs/x'],
  ...[
    'name/publish?arg=x',
    'name/publish?arg=x&key=self',
    'name/publish?k=%73elf',
    'name/publish?key=&arg=x',
    'name/publish/x',
    'name/resolve'
  ]
].map(call => `/api/v0/${call}`)
const otherSpellings = ['/%61pi/v0/files/ls', 'http://localhost/api/v0/files/ls']
const ofAnyMember = [
  ...['add?pin=true', 'cat?arg=/ipfs/x/files/a..b', 'id', 'pin/ls', 'files/stat?arg=/ipfs/x/y', 'files/stat?hash=true&arg=%2Fipfs%2Fx'],
  ...['name/publish?arg=x&key=site', 'name/resolve?arg=site']
].map(call => `/api/v0/${call}`)

async function openBalancer(opened: AsyncDisposableStack) {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-balancer-'))
  opened.defer(() => rm(folder, { recursive: true, force: true }))
  const unready = new Set<string>()
  let config = await readFile(join(import.meta.dirname, '../../docs/production/haproxy.cfg'), 'utf8')
  const members = ['a', 'b', 'c'].map(name =>
    createServer({ maxHeaderSize: headBytesMax }, ({ url, headers }, response) => {
      response.writeHead(url === '/health/ready' && unready.has(name) ? 503 : 200).end(`${name}${headers.authorization ?? ''}`)
    })
  )
  for (const [at, member] of members.entries()) {
    await once(member.listen(0, '127.0.0.1'), 'listening')
    opened.defer(() => void member.close())
    config = config.replace(new RegExp(`192\\.0\\.2\\.${at + 1}:\\d+`, 'g'), `127.0.0.1:${(member.address() as AddressInfo).port}`)
  }
  // A busy machine must not fail a probe or a connection.
  config = config.replace(/timeout (check|connect) .*/g, 'timeout $1 1m').replace(/^ *(user|group) .*/gm, '')
  const ports = new Map((await freePorts()).map((port, at) => [[9094, 9095, 9098][at], port]))
  config = config.replace(/(?<=^ *bind 127\.0\.0\.1:)\d+/gm, port => `${ports.get(Number(port))}`)
  await writeFile(join(folder, 'haproxy.cfg'), config.replace('# http-request set-header', 'http-request set-header'))
  const balancer = new DaemonProcess(['haproxy', '-db', '-f', join(folder, 'haproxy.cfg')], { env: process.env })
  opened.defer(() => balancer.kill())

  const answerTo = (path: string, { port = 9095, headers = { authorization: '' } as Record<string, string> } = {}) =>
    new Promise<string>((resolve, reject) => {
      request({ host: '127.0.0.1', port: ports.get(port), method: 'POST', path, headers: { host: 'localhost', ...headers } }, response =>
        text(response).then(body => resolve(response.statusCode === 200 ? body : `${response.statusCode}`), reject)
      )
        .on('error', reject)
        .end()
    })
  const setReady = async (name: string, isReady: boolean) => {
    const from = balancer.output.length
    unready[isReady ? 'delete' : 'add'](name)
    const lines = ['rest', 'proxy', 'gateway'].map(port => `${port}-ready/${name} is ${isReady ? 'UP' : 'DOWN'}`)
    await until(lines.join(), () => lines.every(line => balancer.output.includes(line, from)))
  }
  await until('the balancer listens', () => answerTo('/api/v0/id').catch(() => false))
  return { answerTo, setReady, members }
}

test('a client stays with its member at all ports, also when an earlier one is back', { skip }, async () => {
  await using opened = new AsyncDisposableStack()
  const { answerTo, setReady } = await openBalancer(opened)
  const everyPort = async () =>
    `${await answerTo('/api/v0/id')}${await answerTo('/id', { port: 9094 })}${await answerTo('/ipfs/x', { port: 9098 })}`
  assert.equal(await everyPort(), 'aaa')
  await setReady('a', false)
  assert.equal(await everyPort(), 'bbb')
  await setReady('a', true)
  assert.equal(await everyPort(), 'bbb')

  assert.equal(await answerTo('/api/v0/name/publish?arg=x&key=site'), 'a')
  assert.equal(await everyPort(), 'aaa')
})

test('calls for MFS and keys go only to the fixed member, in any spelling', { skip }, async () => {
  await using opened = new AsyncDisposableStack()
  const { answerTo, setReady, members } = await openBalancer(opened)
  await setReady('a', false)
  for (const path of [...ofOneKubo, ...otherSpellings]) assert.equal(await answerTo(path), 'a', path)
  for (const path of ofAnyMember) assert.equal(await answerTo(path), 'b', path)

  await new Promise(resolve => members[0]?.close(resolve))
  assert.equal(await answerTo('/api/v0/files/ls'), '503')
})

test('the longest call of xargs passes, and is routed like a short one', { skip }, async () => {
  await using opened = new AsyncDisposableStack()
  const { answerTo, setReady } = await openBalancer(opened)
  await setReady('a', false)
  // Each byte of its 128 KiB is percent-encoded.
  const query = `arg=${'%C3%BC'.repeat(64 << 10)}`
  assert.equal(await answerTo(`/api/v0/pin/add?${query}`), 'b')
  assert.equal(await answerTo(`/api/v0/add?${query}&to-files=/x`), 'a')
})

test('the balancer adds its token only to a call at the IPFS proxy that has none', { skip }, async () => {
  await using opened = new AsyncDisposableStack()
  const { answerTo } = await openBalancer(opened)
  assert.equal(await answerTo('/api/v0/id', { headers: {} }), 'aBearer TOKEN')
  assert.equal(await answerTo('/api/v0/id', { headers: { authorization: 'Bearer own' } }), 'aBearer own')
  assert.equal(await answerTo('/id', { port: 9094, headers: {} }), 'a')
})
