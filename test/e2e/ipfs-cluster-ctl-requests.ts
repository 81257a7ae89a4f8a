/** Requests to the REST API as clients of ipfs-cluster send them, with what its programs never ask for: played to any cluster, it gives the answers. */
import { type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { linesOf, normaliser } from '../support/answers.ts'
import type { Machine, RunningCluster } from '../support/go-cluster.ts'
import { until } from '../support/until.ts'
import { content, lost, pinned } from './ipfs-cluster-ctl-calls.ts'

/** Headers that clients look at. */
const relevantHeaders = /^(content-type|location|allow|vary|trailer|www-authenticate|access-control-.*|x-(?!flotilla|request-id).*)$/

interface Special {
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Buffer
  /** The number of the peer that is asked. */
  readonly machine?: number
}

export async function playRequests(cluster: RunningCluster): Promise<ReadonlyMap<string, readonly string[]>> {
  const answers = new Map<string, readonly string[]>()
  const normalise = normaliser(cluster)
  const { machines } = cluster
  const [first, second] = machines
  if (first === undefined || second === undefined) throw new Error('there are three machines')

  const ask = async (line: string, { headers = {}, body, machine = 0 }: Special = {}) => {
    const [method, path] = line.split(' ')
    const port = /\d+$/.exec(machines[machine]?.rest ?? '')?.[0]
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ host: '127.0.0.1', port, method, path, headers, agent: false }, resolve).on('error', reject).end(body)
    })
    const received = await text(answer)
    const shown = Object.entries(answer.headersDistinct)
      // An answer without a body has no trailer that could be announced.
      .filter(([name]) => relevantHeaders.test(name) && !(name === 'trailer' && answer.statusCode === 204))
      .flatMap(([name, values = []]) => values.map(value => `${name}: ${value}`))
    const trailers = Object.entries(answer.trailers)
      .filter(([name]) => !name.startsWith('x-flotilla'))
      .map(([name, value]) => `trailer ${name}: ${value}`)
    const call = [
      normalise(line),
      ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
      ...(machine === 0 ? [] : [`(peer-${machine})`])
    ]
    answers.set(call.join(' '), [`${answer.statusCode}`, ...[...shown, ...trailers, ...documents(received)].map(normalise)])
  }

  const [a = '', b = '', c = ''] = await Promise.all(['request a', 'request b', 'request c'].map(text => content(first, text)))

  await ask('GET /id')
  await ask('GET /version')
  await ask('GET /health')
  await ask('GET /peers')
  await ask('GET /pins')
  await ask('GET /allocations')
  await ask('POST /pins/recover')

  await ask(`POST /pins/${a}?replication-min=0&replication-max=0&name=&mode=recursive&shard-size=0&user-allocations=`)
  await ask(`POST /pins/ipfs/${b}?name=b&meta-x=y&expire-in=1h30m&replication=-1`)
  await ask(`POST /pins/${c}?mode=direct`)
  await pinned(first, [a, b, c])
  await ask(`GET /allocations/${c}`)
  await ask(`GET /pins/${lost}`)
  await ask(`GET /pins/${lost}?local=true`)
  await ask(`GET /allocations/${lost}`)
  await ask(`DELETE /pins/${lost}`)
  await ask(`POST /pins/${lost}/recover`)
  await ask(`POST /pins/${lost}/recover?local=true`)
  for (const option of [
    'replication-min=x',
    'replication=2.5',
    'shard-size=x',
    'mode=other',
    'expire-at=tomorrow',
    'expire-at=2001-01-01T00:00:00Z',
    'expire-in=1',
    'expire-in=1ms',
    'pin-update=x',
    `pin-update=${lost}`,
    'origins=x',
    'origins=/ip4/1.2.3.4/tcp/4001',
    'replication-min=3&replication-max=2',
    'replication-min=-2&replication-max=-2',
    'replication=9',
    'user-allocations=x'
  ]) {
    await ask(`POST /pins/${a}?${option}`)
  }
  // The other peers of ipfs-cluster apply a change later, and until then the pin looks pinned there. Several of the calls above leave
  // equal pins, so only a last change that differs from all of them shows that a peer has caught up.
  await ask(`POST /pins/${a}?name=last`)
  await until('all peers have the same pin', async () => new Set(await Promise.all(machines.map(machine => pinAt(machine, a)))).size === 1)
  await pinned(first, [a, b])
  await ask(`GET /pins?cids=${a},${b}`)
  await ask('GET /pins?cids=x')
  await ask('GET /pins?filter=x')
  await ask('GET /pins?filter=x,pinned&cids=')
  await ask('GET /allocations?filter=x')
  await ask('GET /allocations?filter=x,pin')
  await ask('GET /pins/x')
  await ask('GET /pins/recover')
  await ask('POST /pins/ipfs/x')
  await ask(`GET /pins/ipfs/${a}`)
  await ask(`DELETE /pins/ipfs/${b}`)
  await ask(`DELETE /pins/${c}`)

  await ask('POST /peers')
  await ask('POST /peers', { headers: { 'content-type': 'application/json' }, body: '{"peer_id":"x"}' })
  await ask('DELETE /peers/x')
  await ask('GET /monitor/metrics/nothing')
  await ask('GET /monitor/metrics')
  await ask('GET /health/alerts')
  await ask('POST /token')

  await ask('GET /nothing')
  await ask('GET /pins/')
  await ask(`GET /pins/?cids=${a}`)
  await ask('GET //pins')
  await ask('PUT /pins')
  await ask('POST /health')
  await ask('GET /id', { headers: { 'x-long': 'x'.repeat(10_000) } })
  await ask('POST /add')
  await ask('POST /add?format=x', { ...form('one', 'one') })

  const page = { origin: 'https://ui.example' }
  await ask('GET /id', { headers: page })
  await ask(`DELETE /pins/${a}`, { headers: page })
  await ask('OPTIONS /pins', { headers: { ...page, 'access-control-request-method': 'GET' } })
  await ask('OPTIONS /pins', { headers: { ...page, 'access-control-request-method': 'POST' } })
  await ask('OPTIONS /pins', {
    headers: { ...page, 'access-control-request-method': 'GET', 'access-control-request-headers': 'authorization' }
  })

  // The second peer has users.
  const withPassword = (words: string) => ({ headers: { authorization: `Basic ${Buffer.from(words).toString('base64')}` }, machine: 1 })
  await ask('GET /id', { machine: 1 })
  await ask('GET /health', { machine: 1 })
  await ask('GET /nothing', { machine: 1 })
  await ask('GET /version', withPassword('ann:hunter2'))
  await ask('GET /version', withPassword('ann:wrong'))
  await ask('GET /version', withPassword('ann:'))
  await ask('GET /version', { machine: 1, headers: { authorization: 'Bearer x.y.z' } })
  await ask('GET /version', { machine: 1, headers: { authorization: 'Other x' } })
  await ask('GET /id', { machine: 1, headers: page })
  await fetch(`${urlOf(socketAddressOf(first.rest))}/pins/${a}`, { method: 'DELETE' })
  return answers
}

function form(name: string, body: string): Special {
  const part = `--b\r\nContent-Disposition: form-data; name="file"; filename="${name}"\r\nContent-Type: application/octet-stream\r\n\r\n${body}\r\n--b--\r\n`
  return { headers: { 'content-type': 'multipart/form-data; boundary=b' }, body: part }
}

/** One document, or one a line. */
function documents(body: string): readonly string[] {
  const lines = body.split('\n').filter(line => line !== '')
  try {
    const all = lines.map(line => linesOf(JSON.parse(line)).join('\n'))
    return all.toSorted().flatMap(text => text.split('\n'))
  } catch {
    return lines
  }
}

/** The JSON of a pin as one peer has it. Peers without a password ignore the login. */
async function pinAt({ rest }: Machine, cid: string): Promise<string> {
  const headers = { authorization: `Basic ${btoa('ann:hunter2')}` }
  return (await fetch(`${urlOf(socketAddressOf(rest))}/allocations/${cid}`, { headers })).text()
}
