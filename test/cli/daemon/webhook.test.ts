/** Messages about problems at receivers as people have them, and at some that mean no good. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { Webhook } from '../../../cli/daemon/webhook.ts'
import { type Notice, type NoticedProblem, NoticeRefusedError } from '../../../src/api/notice.ts'
import { Secret } from '../../../src/secret.ts'
import type { PeerId } from '../../../src/types.ts'

interface Received {
  readonly url: string | undefined
  readonly headers: IncomingHttpHeaders
  // biome-ignore lint/suspicious/noExplicitAny: whatever a program reads from the message
  readonly body: any
}

class Receiver implements AsyncDisposable {
  readonly received: Received[] = []
  readonly #server = createServer(async (request, reply) => {
    this.received.push({ url: request.url, headers: request.headers, body: JSON.parse(await text(request)) })
    this.#answer(reply)
  })
  readonly #answer: (reply: ServerResponse) => void

  private constructor(answer: (reply: ServerResponse) => void) {
    this.#answer = answer
  }

  static async open(answer: (reply: ServerResponse) => void = reply => reply.end('ok')): Promise<Receiver> {
    const receiver = new Receiver(answer)
    receiver.#server.listen(0, '127.0.0.1')
    await once(receiver.#server, 'listening')
    return receiver
  }

  get host(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections()
    this.#server.close()
    await once(this.#server, 'close')
  }
}

const full: NoticedProblem = {
  id: 'kubo-full-0123456789',
  status: 'begins',
  code: 'kubo-full',
  urgency: 'act',
  since: Date.parse('2027-01-02T03:04:05Z'),
  peers: ['peer-1'],
  text: 'peer-1: its Kubo is full.',
  help: [{ text: 'Add a peer, or remove pins.' }]
}
const noticeOf = (...problems: readonly NoticedProblem[]): Notice => ({
  clusterId: 'c1',
  peer: '12D3' as PeerId,
  peerName: 'peer-0',
  problems
})
const at = (url: string) => new Webhook(new Secret(url))

test('a message has a text for people, and the same as data for programs', async () => {
  await using receiver = await Receiver.open()
  const ended = { ...full, status: 'ends', until: full.since + 720_000, help: [] } as const
  await at(`http://ann:s%3Acret@${receiver.host}/hooks/abc?tpl=1&m={{.text}}`).send(noticeOf(full, ended), {})
  const [{ url, headers, body } = assert.fail()] = receiver.received
  assert.equal(url, '/hooks/abc?tpl=1&m={{.text}}')
  assert.equal(headers.authorization, `Basic ${Buffer.from('ann:s:cret').toString('base64')}`)
  assert.equal(headers['content-type'], 'application/json')
  assert.equal(body.text, 'Please act: peer-1: its Kubo is full. Add a peer, or remove pins.\nOver after 12m: peer-1: its Kubo is full.')
  assert.deepEqual([body.cluster, body.peer], ['c1', 'peer-0'])
  assert.deepEqual(
    body.problems.map(({ status, since, until }: Record<string, string>) => [status, since, until]),
    [
      ['begins', '2027-01-02T03:04:05Z', undefined],
      ['ends', '2027-01-02T03:04:05Z', '2027-01-02T03:16:05Z']
    ]
  )
})

test('names from others call nobody in a chat, and are whole in the data', async () => {
  await using receiver = await Receiver.open()
  const name = `<!channel> @all \u202e\n${'x'.repeat(10_000)}`
  await at(`http://${receiver.host}`).send(noticeOf({ ...full, text: name }), {})
  const [{ body } = assert.fail()] = receiver.received
  assert.doesNotMatch(body.text, /<!|@all|\u202e|\n/)
  assert.ok(body.text.length < 400)
  assert.equal(body.problems[0].text, name)
})

test('the text of a large outage fits Discord in characters and ntfy in bytes, and has a line for each problem', async () => {
  await using receiver = await Receiver.open()
  for (const character of ['x', '語', '😀', '@', '\u202e']) {
    const problems = Array.from({ length: 10 }, (_, number) => ({ ...full, text: `peer-${number} ${character.repeat(500)}` }))
    await at(`http://${receiver.host}`).send({ ...noticeOf(...problems), undeliveredSince: 1 }, {})
    const text: string = receiver.received.at(-1)?.body.text
    assert.ok(text.length <= 2_000 && Buffer.byteLength(text) <= 4_096 && text.isWellFormed(), character)
    assert.deepEqual(
      text.match(/^Please act: peer-\d/gm),
      problems.map((_, number) => `Please act: peer-${number}`)
    )
  }
})

test('pins that fail are not said to be repaired, because their content may be nowhere', async () => {
  await using receiver = await Receiver.open()
  await at(`http://${receiver.host}`).send(
    noticeOf({ ...full, code: 'pins-failed', urgency: 'mending', text: '2 pins failed.', help: [] }),
    {}
  )
  assert.equal(receiver.received[0]?.body.text, 'Please check: 2 pins failed.')
})

test('a message that is refused is distinguished from a receiver that is busy or away', async () => {
  for (const [status, isRefused] of Object.entries({ 400: true, 413: true, 429: false, 503: false })) {
    await using receiver = await Receiver.open(reply => reply.writeHead(Number(status)).end())
    await assert.rejects(at(`http://${receiver.host}`).send(noticeOf(full), {}), error => error instanceof NoticeRefusedError === isRefused)
  }
})

test('an Alertmanager gets alerts, and the labels of the end are those of the beginning', async () => {
  await using receiver = await Receiver.open()
  const webhook = at(`http://${receiver.host}/api/v2/alerts`)
  await webhook.send(noticeOf(full), {})
  await webhook.send(noticeOf({ ...full, status: 'ends', until: full.since + 1_000, text: 'A Kubo is full.', peers: [] }), {})
  const [begins, ends] = receiver.received.map(({ body }) => body[0])
  assert.equal(begins.labels.alertname, 'FlotillaKuboFull')
  assert.equal(begins.labels.severity, 'critical')
  assert.deepEqual([webhook.needsRepeats, at(`http://${receiver.host}/hook`).needsRepeats], [true, false])
  assert.deepEqual(begins.labels, ends.labels)
  assert.ok(Date.parse(begins.endsAt) > Date.now())
  assert.equal(ends.endsAt, '2027-01-02T03:04:06.000Z')
})

test('a redirect is not followed', async () => {
  await using other = await Receiver.open()
  await using receiver = await Receiver.open(reply => reply.writeHead(307, { Location: `http://${other.host}/` }).end())
  await assert.rejects(at(`http://${receiver.host}/`).send(noticeOf(full), {}), {
    message: 'answers with status 307, which sends to another address: that is not followed'
  })
  assert.equal(other.received.length, 0)
})

test('a receiver whose answer never ends holds nobody up', async () => {
  await using receiver = await Receiver.open(reply => void reply.writeHead(200).write('ok'))
  await at(`http://${receiver.host}/`).send(noticeOf(full), {})
})

test('one that does not answer is given up when the peer stops', async () => {
  await using receiver = await Receiver.open(() => stop.abort(new Error('stopped')))
  const stop = new AbortController()
  await assert.rejects(at(`http://${receiver.host}/`).send(noticeOf(full), { signal: stop.signal }), { message: 'stopped' })
})

test('no error has any part of the address', async () => {
  await using refusing = await Receiver.open(reply => reply.writeHead(403).end('secret-path is unknown'))
  const closed = await Receiver.open()
  const { host } = closed
  await closed[Symbol.asyncDispose]()
  for (const url of [`http://secret-user:secret-password@${refusing.host}/secret-path?secret-query=1`, `http://${host}/secret-path`]) {
    const error = await at(url)
      .send(noticeOf(full), {})
      .catch((error: unknown) => error)
    assert.ok(error instanceof Error)
    assert.match(error.message, /^(answers with status 403|cannot be reached \(ECONNREFUSED\))$/)
    assert.doesNotMatch(`${error.stack}${JSON.stringify(error)}${String(error.cause)}`, /secret-|127\.0/)
  }
})
