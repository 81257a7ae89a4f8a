/** An upload is one whole version of what the user pointed at, or fails and names it: files that change, pipes, and web addresses. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { UploadForm } from '../../../../cli/commands/add/upload-form.ts'
import { readSite } from '../../../../cli/commands/names/site-folder.ts'
import { FlotillaClient } from '../../../../src/client/node-client.ts'
import { inputCount, seededRandom } from '../../../support/long-run.ts'

// Real time: the times of files are compared with the clock.

const sizes: Readonly<Record<string, number>> = { a: 10, b: 900_000, 'sub/c': 0, 'sub/d': 600_000, z: 200_000 }

const changes: Readonly<Record<string, (path: string, size: number) => void>> = {
  rewritten: (path, size) => fs.writeFileSync(path, Buffer.alloc(size, 'N'), { flag: 'r+' }),
  'rewritten, with its time put back'(path, size) {
    fs.writeFileSync(path, Buffer.alloc(size, 'N'), { flag: 'r+' })
    fs.utimesSync(path, 1_000, 1_000)
  },
  grown: path => fs.appendFileSync(path, 'N'),
  shrunk: (path, size) => fs.truncateSync(path, size >> 1),
  replaced(path, size) {
    fs.writeFileSync(`${path}.new`, Buffer.alloc(size, 'N'))
    fs.renameSync(`${path}.new`, path)
  },
  removed: path => fs.rmSync(path),
  renamed: path => fs.renameSync(path, `${path}2`),
  'joined by another': path => fs.writeFileSync(`${path}2`, 'N')
}

const forms: Readonly<Record<string, (folder: string) => Promise<UploadForm>>> = {
  add: folder => UploadForm.of([folder], { recursive: true, hidden: false }),
  deploy: async folder => UploadForm.ofFiles((await readSite(folder, { hidden: false, followLinks: false })).files)
}

function site(): fs.DisposableTempDir {
  const folder = fs.mkdtempDisposableSync(join(tmpdir(), 'flotilla-changing-'))
  fs.mkdirSync(join(folder.path, 'sub'))
  for (const [name, size] of Object.entries(sizes)) {
    fs.writeFileSync(join(folder.path, name), Buffer.alloc(size, 'o'))
    fs.utimesSync(join(folder.path, name), 1_000, 1_000)
  }
  return folder
}

/** The files of a form by their names. @param onChunk called before each chunk is read */
async function sent(form: UploadForm, onChunk = (_position: number): void => {}): Promise<Record<string, Buffer>> {
  const chunks: Uint8Array[] = []
  onChunk(0)
  for await (const chunk of form.bytes()) onChunk(chunks.push(chunk))
  const parts = await new Response(Buffer.concat(chunks), { headers: { 'content-type': form.type } }).formData()
  const files = parts.getAll('file').filter(part => typeof part !== 'string' && part.type !== 'application/x-directory') as File[]
  const nameOf = ({ name }: File): string => decodeURIComponent(name).replace(/^flotilla-changing-\w+\//, '')
  return Object.fromEntries(await Promise.all(files.map(async file => [nameOf(file), Buffer.from(await file.bytes())])))
}

test('whatever happens to a folder during its upload, the files are those of its start, or the change is named', async () => {
  const random = seededRandom()
  const pick = <T>(all: readonly T[]): T => all[Math.floor(random() * all.length)] ?? assert.fail()
  const original = Object.entries(sizes).map(([name, size]) => `${name} ${size} true`)
  const outcomes = new Set<string>()
  for (let round = 0; round < inputCount({ gate: 3, long: 30 }); round++)
    for (const [command, formOf] of Object.entries(forms))
      for (const [kind, change] of Object.entries(changes)) {
        using folder = site()
        const [[name, size], moment] = [pick(Object.entries(sizes)), Math.floor(random() * 7)]
        const path = join(fs.realpathSync(folder.path), name)
        const what = `${command}: ${name} is ${kind} before chunk ${moment}`
        const form = await formOf(fs.realpathSync(folder.path))
        const files = await sent(form, position => position === moment && change(path, size)).catch((error: Error) => error)
        outcomes.add(files instanceof Error ? 'named' : 'whole')
        if (files instanceof Error)
          assert.ok(
            [path, `${path}2`, dirname(path)].some(one => files.message.startsWith(`"${one}" `)),
            `${what}: ${files.message}`
          )
        else
          assert.deepEqual(
            Object.entries(files).map(([name, bytes]) => `${name} ${bytes.length} ${!bytes.includes('N')}`),
            original,
            what
          )
      }
  assert.equal(outcomes.size, 2)
})

test('a deploy fails if its build still adds files, and no upload fails for a hidden file', async () => {
  for (const [command, formOf] of Object.entries(forms)) {
    using folder = site()
    const write = (name: string) => (position: number) => position === 1 && fs.writeFileSync(join(folder.path, name), '')
    assert.equal(Object.keys(await sent(await formOf(folder.path), write('sub/.swap'))).length, 5, command)
    if (command === 'deploy') await assert.rejects(sent(await formOf(folder.path), write('0.html')), /0\.html" has changed/)
  }
})

test('the client names a file that has changed since it was opened', async () => {
  using folder = site()
  await using peer = createHttpServer(request => request.resume()).listen(0, '127.0.0.1')
  await once(peer, 'listening')
  await using client = new FlotillaClient({ address: `http://127.0.0.1:${(peer.address() as AddressInfo).port}` })
  const path = join(folder.path, 'b')
  const files = [{ path: 'dir/b', content: await fs.openAsBlob(path) }]
  await assert.rejects(client.upload(files, { onProgress: () => fs.appendFileSync(path, 'N') }), /"dir\/b" has changed during the upload/)
})

test('a web address gives the bytes that its server sends, if they are all there', async () => {
  const archive = gzipSync('archive')
  const answers: Readonly<Record<string, string | Buffer>> = {
    '/a.tar.gz': Buffer.concat([Buffer.from(`200 OK\r\nContent-Encoding: gzip\r\nContent-Length: ${archive.length}\r\n\r\n`), archive]),
    '/moved': '302 Found\r\nLocation: a.tar.gz\r\nContent-Length: 4\r\n\r\ngone',
    '/empty': '200 OK\r\nContent-Length: 0\r\n\r\n',
    '/short': '200 OK\r\nContent-Length: 9\r\n\r\nhalf',
    '/short-closed': '200 OK\r\nConnection: close\r\nContent-Length: 9\r\n\r\nhalf',
    '/chunks': '200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n',
    '/chunks-closed': '200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n',
    '/silent': '200 OK\r\nConnection: close\r\n\r\n',
    '/part': '206 Partial Content\r\nContent-Length: 4\r\n\r\nhalf',
    '/later': '202 Accepted\r\nContent-Length: 4\r\n\r\nwait',
    '/broken': '500 Oops\r\nContent-Length: 4\r\n\r\noops',
    '/circle': '301 Moved\r\nLocation: /circle\r\nConnection: close\r\nContent-Length: 0\r\n\r\n',
    '/local': '302 Found\r\nLocation: file:///a\r\nContent-Length: 0\r\n\r\n'
  }
  await using server = createServer(socket => {
    socket.on('error', () => {})
    socket.on('data', request => {
      const path = `${request}`.split(' ')[1] ?? ''
      socket.write(Buffer.concat([Buffer.from('HTTP/1.1 '), Buffer.from(answers[path] ?? '')]))
      if (path !== '/moved') socket.end()
    })
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const whole: Readonly<Record<string, Buffer>> = { '/a.tar.gz': archive, '/moved': archive, '/empty': Buffer.alloc(0) }
  for (const path of Object.keys(answers)) {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`
    const files = sent(await UploadForm.of([url], { recursive: false, hidden: false }))
    if (whole[path]) assert.deepEqual(await files, { [path.slice(1)]: whole[path] })
    else await assert.rejects(files, (error: Error) => error.message.startsWith(`"${url}" cannot be read: `), path)
  }
})
