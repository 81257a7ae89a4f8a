import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { connect } from 'node:net'
import { test } from 'node:test'
import { CommandAnswer, goJson, sendFailure, sendText } from '../../../../proxy/kubo/commands/command-answer.ts'
import { ResponseWriter } from '../../../../proxy/kubo/http/response-writer.ts'
import { ClusterError } from '../../../../src/errors.ts'

/** A response on a real connection, and what its client has got when it ends. */
async function replyTo(act: (response: ResponseWriter) => Promise<void> | void, { isHttp10 = false, mustClose = false } = {}) {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as { port: number }).port, '127.0.0.1')
  client.write(`POST / HTTP/1.${isHttp10 ? 0 : 1}\r\nHost: a\r\n\r\n`)
  const [, response] = (await once(server, 'request')) as [unknown, ServerResponse]
  let got = ''
  let isReset = false
  client.on('data', chunk => (got += chunk.toString('latin1')))
  client.on('error', () => (isReset = true))
  // Otherwise the server must close the connection by itself.
  if (!isHttp10 && !mustClose) response.once('finish', () => client.end())
  await act(new ResponseWriter(response, { mustClose: () => mustClose }))
  if (!client.closed) await once(client, 'close').catch(() => {})
  server.close()
  return { got: got.replace(/Date: [^\r]*\r\n/, ''), isReset }
}

test('a whole answer: headers by name, then the length, and the connection goes on', async () => {
  const { got } = await replyTo(response =>
    response.send(
      200,
      [
        ['Vary', 'Origin'],
        ['A', 'b']
      ],
      'xy'
    )
  )
  assert.equal(got, 'HTTP/1.1 200 OK\r\nA: b\r\nVary: Origin\r\nContent-Length: 2\r\n\r\nxy')
})

test('bit by bit: chunks, and trailers whose text is UTF-8 without line breaks', async () => {
  const { got } = await replyTo(response => {
    response.begin(200, [['Trailer', 'X']])
    response.write('é')
    response.write('')
    response.end([['X', 'y']])
  })
  assert.equal(got, 'HTTP/1.1 200 OK\r\nTrailer: X\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nÃ©\r\n0\r\nX: y\r\n\r\n')
})

test('an HTTP/1.0 client gets neither chunks nor trailers, and the end of the connection', async () => {
  const act = (response: ResponseWriter) => {
    response.begin(200, [['Trailer', 'X']])
    response.write('x')
    response.end()
  }
  const { got } = await replyTo(act, { isHttp10: true })
  assert.equal(got, 'HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nx')
})

test('behind a body that nobody read nothing can follow', async () => {
  const { got } = await replyTo(response => response.send(400, [], ''), { mustClose: true })
  assert.equal(got, 'HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n')
})

test('a broken answer never looks finished', async () => {
  const begun = await replyTo(response => {
    response.begin(200, [])
    response.write('x')
    response.abort()
  })
  assert.ok(begun.got.endsWith('\r\n1\r\nx\r\nx\r\n'), 'with a broken chunk in place of the last one')
  const old = await replyTo(
    async response => {
      response.begin(200, [])
      response.abort()
    },
    { isHttp10: true }
  )
  assert.ok(old.isReset)
})

const settings = { format: 'json', isStream: true, headers: [['Server', 'kubo/1']] } as const

test('an error before the first value is a status, and behind it a trailer', async () => {
  const early = await replyTo(response =>
    new CommandAnswer(response, settings).fail(new ClusterError({ code: 'kubo_unreachable' }, 'gone'))
  )
  assert.match(
    early.got,
    /^HTTP\/1\.1 502 Bad Gateway\r\nContent-Type: application\/json\r\nServer: kubo\/1\r\nTrailer: X-Stream-Error\r\n/
  )
  assert.match(early.got, /\r\n\r\n[0-9a-f]+\r\n\{"Message":"gone","Code":0,"Type":"error"\}\n\r\n0\r\n\r\n$/)
  const late = await replyTo(async response => {
    const answer = new CommandAnswer(response, settings)
    await answer.write(goJson({ a: 1 }))
    answer.fail(new Error('line\nbreak é'))
  })
  assert.match(late.got, /X-Chunked-Output: 1\r\n[\s\S]*\r\n\{"a":1\}\n\r\n0\r\nX-Stream-Error: line break Ã©\r\n\r\n$/)
})

test('an HTTP/1.0 client that cannot read a trailer gets what there is, and is cut off then', async () => {
  const act = async (response: ResponseWriter) => {
    const answer = new CommandAnswer(response, settings)
    await answer.write(goJson({ a: 1 }))
    answer.fail(new Error('late'))
  }
  const { got, isReset } = await replyTo(act, { isHttp10: true })
  assert.match(got, /\r\n\r\n\{"a":1\}\n$/)
  assert.ok(isReset)
})

test('values of one tick leave as one chunk', async () => {
  const { got } = await replyTo(async response => {
    const answer = new CommandAnswer(response, { ...settings, format: 'text' })
    for (const line of ['a', 'b', 'c']) await answer.write(line)
    answer.end()
  })
  assert.match(got, /\r\n\r\n3\r\nabc\r\n0\r\n\r\n$/)
})

test('JSON is written as Go writes it', () => {
  assert.equal(goJson({ a: '<&>\u2028', b: undefined }), '{"a":"\\u003c\\u0026\\u003e\\u2028"}\n')
})

test('refusals and failures of the proxy have the shapes of Kubo', async () => {
  const text = await replyTo(response => sendText(response, 403, 'no\n', [['Vary', 'Origin']]))
  assert.match(
    text.got,
    /^HTTP\/1\.1 403 Forbidden\r\nContent-Type: text\/plain; charset=utf-8\r\nVary: Origin\r\nX-Content-Type-Options: nosniff\r\n/
  )
  const failure = await replyTo(response => sendFailure(response, new ClusterError({ code: 'not_ready' }, 'joining')))
  assert.match(
    failure.got,
    /^HTTP\/1\.1 503 .*\r\nContent-Type: application\/json\r\n[\s\S]*\{"Message":"joining","Code":0,"Type":"error"\}\n$/
  )
})
