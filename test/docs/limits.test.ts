/** The page of limits has the figures of the code. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { configKeys } from '../../cli/config/config.ts'
import { blocksPerSecondMax } from '../../cluster/features/block-index/indexer.ts'
import { indexWaitMs, lookupsMax } from '../../cluster/features/block-index/locator.ts'
import { missesPerSecondMax } from '../../cluster/features/block-index/lookup-queues.ts'
import { leakMs, unpinnedQuotasMax } from '../../cluster/features/customers/upload-limits.ts'
import { heldRowsMax } from '../../cluster/features/trash/removals.ts'
import { trashKeepMs, trashRowsMax } from '../../cluster/features/trash/trash.ts'
import { carrierStreamsMax } from '../../cluster/net/carrier.ts'
import { listLimits } from '../../cluster/pins/list-limits.ts'
import { ownerBytesMax, pinBytesMax } from '../../cluster/pins/request-edits.ts'
import { listLimits as pageLimits } from '../../proxy/pinning/listing.ts'
import { readAheadLimits } from '../../proxy/rest/read-ahead.ts'
import { domainsMax, keepMax, labelMax, namesMax, ownerNamesMax, versionTextMax } from '../../src/api/names.ts'
import { denyReasonMax, denyRulesMax } from '../../src/api/takedown.ts'

const root = resolve(import.meta.dirname, '../..')
const page = readFileSync(join(root, 'docs/reference/limits.md'), 'utf8')

/** A number that a file names and keeps to itself: `16 << 20`, `64 * 1024`, `4_096`. */
function constantOf(file: string, name: string): number {
  const text = readFileSync(join(root, file), 'utf8')
  const [, written = ''] = new RegExp(`\\b${name}(?: =|:) ([\\d_ <+*()]+)`).exec(text) ?? []
  const number = written.replaceAll('_', '').replace(/[()]/g, '')
  const sum = number.split('+').map(part => {
    const [first = Number.NaN, second = 1] = part.split(/<<|\*/).map(Number)
    return part.includes('<<') ? first * 2 ** second : first * second
  })
  const value = sum.reduce((total, part) => total + part, 0)
  assert.ok(value > 0, `${name} is not found in ${file}`)
  return value
}

function defaultOf(key: string): number {
  return Number(configKeys.find(({ row }) => row.path === key)?.row.default)
}

const kib = (bytes: number) => `${bytes / 1_024} KiB`
const mib = (bytes: number) => `${Math.floor(bytes / 2 ** 20)} MiB`
const seconds = (ms: number) => `${ms / 1_000} s`

const rows: readonly (readonly [beginning: string, value: string])[] = [
  ['head of a REST request', kib(defaultOf('api.restapi.max_header_bytes') + constantOf('proxy/http/api-server.ts', 'graceBytes'))],
  ['body of a REST request', kib(constantOf('proxy/http/api-server.ts', 'bodyMaxBytes'))],
  ['pin that a client of the pinning service', kib(constantOf('proxy/http/api-server.ts', 'bodyMaxBytes'))],
  ['requests of one owner for one CID', `${kib(ownerBytesMax)}, or a few hundred`],
  [
    'requests of all owners for one CID',
    `${pinBytesMax >> 20} MiB. Above half of that, an owner gets 512 bytes, so a thousand owners always fit`
  ],
  [
    'removals in the trash',
    `${trashKeepMs / 86_400_000} days, and ${trashRowsMax.toLocaleString('en')}; those whose content is held stay longer, and do not count`
  ],
  ['connections on which other members', `${carrierStreamsMax.perPeer} of one member, ${carrierStreamsMax.total} together`],
  ['deny rules', `${denyRulesMax.toLocaleString('en')}, each with a reason of ${denyReasonMax} characters`],
  [
    '[names]',
    `${namesMax.toLocaleString('en')}, and ${ownerNamesMax.toLocaleString('en')} of one customer; each with ${keepMax} versions and ${domainsMax} domains`
  ],
  ['label of a name', `${labelMax} characters; ${versionTextMax} bytes for the message and for the path of a version`],
  ['removals whose content is held', heldRowsMax.toLocaleString('en')],
  ['results of the pinning service', `${pageLimits.countedMax}, or ${pageLimits.beyondMax} beyond the page`],
  ['results beyond', `${pageLimits.tiedMax}`],
  ['requests that the pinning service looks at', `${pageLimits.scannedMax}`],
  ['filter in the body', `${mib(constantOf('proxy/rest/routes/trash.ts', 'trashFilterBytesMax'))}, or about 200,000 CIDs or entries`],
  ['its recent uploads', `${unpinnedQuotasMax} quotas, of which one is forgotten in ${seconds(leakMs)}`],
  [
    'pins of customers',
    `${(constantOf('cluster/features/customers/usage.ts', 'idle') * 1_000) / constantOf('cluster/features/customers/usage.ts', 'roundMs')} a second`
  ],
  ['line of an import', mib(constantOf('src/pin-files/lines.ts', 'lineBytesMax'))],
  [
    'body of `POST /pins/changes`',
    `${mib(readAheadLimits.bytesMax)}, which is about 900,000 unpins; ${mib(readAheadLimits.totalBytesMax)} of all calls`
  ],
  ['pin, with its name', mib(constantOf('cluster/state/state-machine.ts', 'operationBytesMax'))],
  ['head of a request to the IPFS proxy', mib(constantOf('proxy/kubo/http/head.ts', 'headBytesMax'))],
  ['name of a pin through', `${constantOf('proxy/kubo/commands/context.ts', 'nameBytesMax')} bytes`],
  [
    'head of a request to the gateway',
    kib(constantOf('proxy/gateway/server.ts', 'maxHeaderBytes') + constantOf('proxy/http/api-server.ts', 'graceBytes'))
  ],
  ['connections between other members', `${constantOf('cluster/net/relay.ts', 'circuitsMax')}`],
  ['connections between Kubos', `${constantOf('cluster/kubo/swarm-tunnels.ts', 'socketsMax')}`],
  ['requests through the gateway', `${constantOf('proxy/gateway/slots.ts', 'requestsMax')}`],
  [
    'requests of one client of the gateway',
    `${defaultOf('api.gateway.client_requests_max')} at a time, ${defaultOf('api.gateway.client_requests_per_second')} a second`
  ],
  ['how long a request waits at the gateway', seconds(constantOf('proxy/gateway/slots.ts', 'waitMs'))],
  [
    'requests that wait at the gateway',
    `${constantOf('proxy/gateway/slots.ts', 'clientWaitingMax')} of one client, ${constantOf('proxy/gateway/slots.ts', 'waitingMax')} together`
  ],
  ['how long a reader of the gateway', seconds(constantOf('proxy/gateway/slots.ts', 'stallMs'))],
  ['connections to the gateway', `${constantOf('proxy/gateway/server.ts', 'connectionsMax')}`],
  ['lookups of blocks', `${lookupsMax}`],
  ['blocks that one gateway', `${missesPerSecondMax} a second`],
  ['blocks that a peer adds', `${blocksPerSecondMax} a second`],
  ['how long a lookup waits', seconds(indexWaitMs)],
  ['silence of Kubo', seconds(constantOf('proxy/gateway/silence.ts', 'idleTimeoutMs'))],
  ['how long the gateway waits for a version', seconds(constantOf('proxy/gateway/versions.ts', 'catchUpMs'))],
  ['arguments in the body', mib(constantOf('proxy/kubo/commands/arguments.ts', 'bodyBytesMax'))],
  ['pins that one `pin add --wait`', `${constantOf('cli/commands/pin/pin.ts', 'awaitedMax')}`],
  ['lists at a time', `${listLimits.activeMax}`],
  ['how long a list waits', seconds(listLimits.waitMs)],
  ['lists that wait', `${listLimits.waitingMax}`],
  ['how long a client may stall', seconds(listLimits.stallTimeoutMs)],
  ['how long a reader of `GET', seconds(constantOf('proxy/rest/feed-response.ts', 'defaultStallTimeoutMs'))],
  ['largest list that skips the queue', `${constantOf('cluster/pins/list-limits.ts', 'smallListMax')}`],
  ['changes that wait', `${constantOf('cluster/consensus/proposals/proposals.ts', 'windowMax')}`],
  ['garbage collections', `${constantOf('cluster/repositories/gc-sessions.ts', 'sessionsMax')}`],
  ['refusals of wrong passwords', `${constantOf('proxy/http/refused-secrets.ts', 'waitingMax')}`],
  [
    'requests by HTTP over libp2p',
    `${constantOf('cluster/net/network.ts', 'perConnection')} of one connection, ${constantOf('cluster/net/network.ts', 'total')} together`
  ],
  ['until the head of a REST request', seconds(defaultOf('api.restapi.read_header_timeout'))],
  ['a REST connection', seconds(defaultOf('api.restapi.idle_timeout'))],
  ['how long an upload waits', seconds(defaultOf('ipfs_connector.ipfshttp.pin_timeout'))],
  ['until the size of a repository', seconds(constantOf('cluster/repositories/repositories.ts', 'sizeMs'))]
]

for (const [beginning, value] of rows) {
  test(`${beginning}: ${value}`, () => {
    const line = page.split('\n').find(line => line.startsWith(`| ${beginning}`))
    assert.equal(line?.split('|')[2]?.trim(), value)
  })
}

test('a connection that ends lingers as long as the page says', () => {
  const ms = constantOf('proxy/http/closing.ts', 'lingerMs')
  const bytes = constantOf('proxy/http/closing.ts', 'lingerBytesMax')
  assert.ok(page.replaceAll('\n', ' ').includes(`for ${seconds(ms)}, in which up to ${mib(bytes)} more`))
})
