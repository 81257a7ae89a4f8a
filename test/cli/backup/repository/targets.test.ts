/** What only a folder promises, and how the target of S3 meets a server that fails. The rest is in target-contract.test.ts. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, mkdtempDisposableSync, readdirSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { openTarget, s3SettingsOf } from '../../../../cli/backup/repository/open-target.ts'
import { S3Target } from '../../../../cli/backup/repository/s3-target.ts'
import type { Target } from '../../../../cli/backup/repository/target.ts'
import { Content, Machine, MemoryTarget } from '../../../support/backup-world.ts'
import { certificates } from '../../../support/certificates.ts'

const scratch = () => mkdtempDisposableSync(join(tmpdir(), 'flotilla-target-'))

async function namesIn(target: Target, folder: string): Promise<string[]> {
  return (await Array.fromAsync(target.list(folder), ({ name, bytes }) => `${name} ${bytes}`)).sort()
}

test('in a folder only the owner can read, and the next create removes what a killed one has left', async () => {
  using folder = scratch()
  using machine = new Machine()
  const content = new Content()
  const path = join(folder.path, 'backup')
  mkdirSync(join(path, 'lost+found'), { recursive: true, mode: 0o700 })
  await machine.create(openTarget(path), content, [content.tree('a')])
  const files = readdirSync(path, { recursive: true, encoding: 'utf8' })
  writeFileSync(join(path, 'tmp/0123456789abcdef'), 'half a pack')
  utimesSync(join(path, 'tmp/0123456789abcdef'), 1, 1)

  await machine.create(openTarget(path), content, [])

  assert.deepEqual(
    files.filter(name => statSync(join(path, name)).mode & 0o077),
    []
  )
  assert.deepEqual(readdirSync(join(path, 'tmp')), [])
  await assert.rejects(machine.list(openTarget(join(path, 'flotilla-backup.json'))), /a part of the path is a file/)
})

const key = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'the-secret', AWS_SESSION_TOKEN: 'the-token' }

type Reply = (response: ServerResponse, request: IncomingMessage) => unknown

/** A server that gives these replies in turn, and the last one from then on. */
async function scripted(...replies: readonly Reply[]) {
  const requests: IncomingMessage[] = []
  const server = createServer(async (request, response) => {
    await buffer(request)
    replies[Math.min(requests.push(request), replies.length) - 1]?.(response, request)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const variables = { ...key, AWS_ENDPOINT_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
  const waits: number[] = []
  const open = (silenceMs = 60_000) =>
    new S3Target(s3SettingsOf('s3://bucket/path', variables), { silenceMs, sleep: async ms => waits.push(ms) })
  const close = async () => {
    server.closeAllConnections()
    await server[Symbol.asyncDispose]()
  }
  return { open, requests, waits, [Symbol.asyncDispose]: close }
}

/** Quotes the request, as AWS does. */
const error =
  (status: number, code: string, headers = {}): Reply =>
  (response, request) =>
    response.writeHead(status, headers).end(`<Error><Code>${code}</Code><Message>${JSON.stringify(request.headers)}</Message></Error>`)
const text =
  (body: string): Reply =>
  response =>
    response.end(body)
const garageQuota = '<Error><Code>AccessDenied</Code><Message>Forbidden: Bucket size quota is reached</Message></Error>'
const b2Cap = '<Error><Code>AccessDenied</Code><Message>Cannot upload files, storage cap exceeded.</Message></Error>'

function listing(keys: readonly string[], storageClass = 'STANDARD'): Reply {
  const rest = `<Size>1</Size><LastModified>2026-05-11T10:17:41Z</LastModified><StorageClass>${storageClass}</StorageClass>`
  const rows = keys.map(key => `<Contents><Key>${key}</Key>${rest}</Contents>`)
  return text(`<ListBucketResult><IsTruncated>false</IsTruncated>${rows.join('')}</ListBucketResult>`)
}

test('a request is repeated after an overload, a cut answer and silence, and carries its checksum and session token', async () => {
  const cut: Reply = response => response.writeHead(200, { 'content-length': 9 }).write('half', () => response.destroy())
  await using server = await scripted(error(503, 'SlowDown', { 'retry-after': 7 }), cut, () => {}, text(''))
  await using target = server.open(50)

  await target.put('file', Buffer.from('abc'))

  assert.deepEqual(server.waits.slice(0, 3), [7_000, 500, 1_000])
  const { url, headers } = server.requests.at(-1)!
  assert.deepEqual(
    [url, headers['content-md5'], headers['content-length'], headers['x-amz-security-token']],
    ['/bucket/path/file', 'kAFQmDzST7DWlj99KOF/cg==', '3', 'the-token']
  )
})

test('a write succeeds where conditions are not implemented, or if only its answer was lost, but not over other bytes', async () => {
  const exists = error(412, 'PreconditionFailed')
  await using server = await scripted(exists, text('abc'), exists, text('xyz'), error(501, 'NotImplemented'), text(''))
  await using target = server.open()

  await target.put('file', Buffer.from('abc'))
  await assert.rejects(target.put('file', Buffer.from('abc')), /412 PreconditionFailed/)
  await target.put('file', Buffer.from('abc'))

  assert.deepEqual(
    server.requests.slice(-2).map(({ headers }) => headers['if-none-match']),
    ['*', undefined]
  )
})

test('a condition that is refused for an absent key is dropped, but only if that helps', async () => {
  const absent = error(404, 'NoSuchKey')
  for (const refusal of [absent, error(412, 'PreconditionFailed'), error(400, 'InvalidRequest')]) {
    await using server = await scripted(refusal, absent, refusal, refusal, absent, text(''))
    await using target = server.open()

    await assert.rejects(target.put('file', Buffer.from('abc')), /cannot write/)
    for (const name of ['file', 'next']) await target.put(name, Buffer.from('abc'))

    const conditions = server.requests.flatMap(({ method, headers }) => (method === 'PUT' ? (headers['if-none-match'] ?? '-') : []))
    assert.equal(conditions.join(''), '*-*--')
  }
})

test('a file that may not be read is missing only if the listing lacks it', async () => {
  const denied = error(403, 'AccessDenied')
  await using server = await scripted(denied, listing(['path/file2']), denied, listing(['path/file']))
  await using target = server.open()

  assert.equal(await target.get('file'), undefined)
  await assert.rejects(target.get('file'), /cannot read .* Check the rights/)
})

test('packs in an archive class are mentioned by any command, and fail a plain check', async () => {
  const notes: string[] = []
  using machine = new Machine({ onNote: note => notes.push(note) })
  const [files, content] = [new MemoryTarget(), new Content()]
  await machine.create(files, content, [content.tree('a')])
  await using server = await scripted((response, request) => {
    const url = new URL(request.url ?? '', 'http://localhost')
    const [name, folder] = [url.pathname.slice('/bucket/path/'.length), url.searchParams.get('prefix')?.slice('path/'.length)]
    if (name.startsWith('packs/')) return error(403, 'InvalidObjectState')(response, request)
    if (folder === undefined) return response.end(files.files.get(name)?.bytes)
    const keys = files.names(folder).map(name => `path/${name}`)
    return listing(keys, folder === 'packs/' ? 'GLACIER' : 'STANDARD')(response, request)
  })

  await machine.list(server.open())

  assert.match(notes.join(), /Packs of s3:\/\/bucket\/path are in an archive class/)
  await assert.rejects(machine.check(server.open(), { reads: () => false }), /in an archive class: restore it/)
})

test('an untrusted certificate gets the variable that helps', async () => {
  await using server = createTlsServer(certificates.first)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  await using target = openTarget('s3://bucket', {
    ...key,
    AWS_ENDPOINT_URL: `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  })

  await assert.rejects(target.get('file'), /is not trusted: set NODE_EXTRA_CA_CERTS/)
})

test('each failure is one sentence without a secret, and none is taken for a missing file or an empty listing', async () => {
  for (const [reply, sentence] of [
    [error(403, 'RequestTimeTooSkewed'), /the clocks of this machine and of .* differ/],
    [error(403, 'AccessDenied', { date: 'Mon, 01 Jan 2001 00:00:00 GMT' }), /the clocks .* differ by \d+d/],
    [error(400, 'ExpiredToken'), /AWS_SESSION_TOKEN is invalid or has expired/],
    [error(301, 'PermanentRedirect', { 'x-amz-bucket-region': 'eu-west-1' }), /set AWS_REGION=eu-west-1/],
    [error(403, 'SignatureDoesNotMatch'), /check AWS_SECRET_ACCESS_KEY/],
    [error(507, 'XMinioStorageFull'), /It is full/],
    [response => response.writeHead(403).end(garageQuota), /It is full/],
    [response => response.writeHead(403).end(b2Cap), /It is full/],
    [error(403, 'AccessDenied'), /Check the rights/],
    [error(500, 'InternalError'), /answers 500 InternalError/],
    [response => response.writeHead(404).end('<html>not found</html>'), /answers 404. Check AWS_ENDPOINT_URL/],
    [response => response.destroy(), /no answer from http:\/\/127.0.0.1/]
  ] satisfies [Reply, RegExp][]) {
    await using server = await scripted(reply)
    await using target = server.open()
    for (const call of [() => target.get('file'), () => namesIn(target, '')])
      await assert.rejects(call, ({ message }: Error) => sentence.test(message) && !/the-secret|the-token|\n/.test(message))
  }
  for (const page of [
    '<html>console</html>',
    '<ListBucketResult><IsTruncated>false</IsTruncated>',
    '<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>path/a</Key></ListBucketResult>',
    '<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>'
  ]) {
    await using server = await scripted(text(page))
    await using target = server.open()
    await assert.rejects(namesIn(target, ''), /does not list s3:\/\/bucket\/path as S3 does/)
  }
})

test('names in a listing stay text, and their entities are decoded', async () => {
  await using server = await scripted(listing(['path/007', 'path/a&amp;b&#x20;&#39;c', 'path/<![CDATA[d<e]]>']))
  await using target = server.open()
  assert.deepEqual(await namesIn(target, ''), ['007 1', "a&b 'c 1", 'd<e 1'])
})

test('a listing that breaks off after status 200 is asked for again', async () => {
  const page = '<ListBucketResult><IsTruncated>false</IsTruncated>'
  await using server = await scripted(text(page), error(200, 'InternalError'), text(`${page}</ListBucketResult>`))
  await using target = server.open()
  assert.deepEqual([await namesIn(target, ''), server.requests.length], [[], 3])
})

test('the variables give the address of the bucket, and mistakes in them or in the target are refused without repeating them', () => {
  const urlOf = (variables: Record<string, string>, bucket = 'b') => s3SettingsOf(`s3://${bucket}`, { ...key, ...variables }).bucketUrl
  assert.equal(urlOf({ AWS_DEFAULT_REGION: '"eu-west-1"\n' }), 'https://b.s3.eu-west-1.amazonaws.com')
  assert.equal(urlOf({}, 'a.b'), 'https://s3.us-east-1.amazonaws.com/a.b')
  assert.equal(urlOf({ AWS_ENDPOINT_URL: 'https://a.example', AWS_ENDPOINT_URL_S3: 'http://s3.example:9000/' }), 'http://s3.example:9000/b')
  assert.equal(urlOf({ AWS_ENDPOINT_URL: 'https://s3.example', AWS_S3_FORCE_PATH_STYLE: 'false' }), 'https://b.s3.example')

  for (const [target, variables, sentence] of [
    ['s3://b', {}, /S3 needs AWS_ACCESS_KEY_ID/],
    ['s3://id:the-secret@b/path', key, /expected s3:\/\/bucket\/path/],
    ['https://id:the-secret@s3.example/b', key, /a folder or s3:/],
    ['s3:/b', key, /a folder or s3:/],
    ['', key, /a folder or s3:/],
    ['s3://b/../c', key, /cannot contain/],
    ['s3://b', { ...key, AWS_ENDPOINT_URL: 's3.example:9000' }, /AWS_ENDPOINT_URL is not/],
    ['s3://b', { ...key, AWS_SESSION_TOKEN: 'the-secret\nmore' }, /AWS_SESSION_TOKEN contains a line break/]
  ] as const)
    assert.throws(
      () => openTarget(target, variables),
      ({ message }: Error) => sentence.test(message) && !message.includes('the-secret')
    )
})

test('a range is cut out once, whether status 200 comes with that range or with the whole file', async () => {
  await using server = await scripted(
    response => response.writeHead(200, { 'content-range': 'bytes 2-4/10' }).end('234'),
    text('0123456789')
  )
  await using target = server.open()
  for (const answer of ['range', 'whole']) assert.equal(String(await target.get('file', { range: [2, 5] })), '234', answer)
})
