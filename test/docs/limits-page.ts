/** The figures of `docs/reference/limits.md`, generated from the code. */
import assert from 'node:assert/strict'
import { awaitedMax } from '../../cli/commands/pin/pin.ts'
import { configKeys } from '../../cli/config/config.ts'
import { windowMax } from '../../cluster/consensus/proposals/proposals.ts'
import { leakMs, unpinnedQuotasMax } from '../../cluster/features/customers/upload-limits.ts'
import { heldRowsMax } from '../../cluster/features/trash/removals.ts'
import { trashKeepMs, trashRowsMax } from '../../cluster/features/trash/trash.ts'
import { listLimits } from '../../cluster/pins/list-limits.ts'
import { ownerBytesMax, pinBytesMax } from '../../cluster/pins/request-edits.ts'
import { sizeMs } from '../../cluster/space/repositories.ts'
import { operationBytesMax } from '../../cluster/state/state-machine.ts'
import { limits as gatewayLimits } from '../../proxy/gateway/server.ts'
import { idleTimeoutMs } from '../../proxy/gateway/silence.ts'
import { requestsMax, stallMs, waitMs } from '../../proxy/gateway/slots.ts'
import { bodyMaxBytes, graceBytes } from '../../proxy/http/api-server.ts'
import { bodyBytesMax as argumentsBytesMax } from '../../proxy/kubo/commands/arguments.ts'
import { nameBytesMax } from '../../proxy/kubo/commands/context.ts'
import { headBytesMax } from '../../proxy/kubo/http/rpc-server.ts'
import { listLimits as pageLimits } from '../../proxy/pinning/listing.ts'
import { defaultStallTimeoutMs } from '../../proxy/rest/feed-response.ts'
import { readAheadLimits } from '../../proxy/rest/read-ahead.ts'
import { trashFilterBytesMax } from '../../proxy/rest/routes/trash.ts'
import { domainsMax, keepMax, labelMax, namesMax, ownerNamesMax, versionTextMax } from '../../src/api/names.ts'
import { denyReasonMax, denyRulesMax } from '../../src/api/takedown.ts'
import { lineBytesMax } from '../../src/pin-files/lines.ts'

function defaultOf(key: string): number {
  return Number(configKeys.find(({ row }) => row.path === key)?.row.default)
}

const kib = (bytes: number) => `${bytes / 1_024} KiB`
const mib = (bytes: number) => `${Math.floor(bytes / 2 ** 20)} MiB`
const seconds = (ms: number) => `${ms / 1_000} s`

const rows: readonly (readonly [beginning: string, value: string])[] = [
  ['head of a REST request', kib(defaultOf('api.restapi.max_header_bytes') + graceBytes)],
  ['pin that a client of the pinning service', kib(bodyMaxBytes)],
  ['requests of one owner for one CID', `${kib(ownerBytesMax)}, or a few hundred`],
  ['requests of all owners for one CID', `${pinBytesMax >> 20} MiB; a thousand owners always fit`],
  [
    'removals in the trash',
    `${trashKeepMs / 86_400_000} days and ${trashRowsMax.toLocaleString('en')} entries, or ten times as many from the last day`
  ],
  ['deny rules', `${denyRulesMax.toLocaleString('en')}, each with a reason of ${denyReasonMax} characters`],
  [
    '[names]',
    `${namesMax.toLocaleString('en')}, and ${ownerNamesMax.toLocaleString('en')} of one customer; each with ${keepMax} versions and ${domainsMax} domains`
  ],
  ['label of a name', `${labelMax} characters; ${versionTextMax} bytes for the message and for the path of a version`],
  ['removals whose content is held', heldRowsMax.toLocaleString('en')],
  ['results of the pinning service', `${pageLimits.countedMax}, or ${pageLimits.beyondMax} beyond the page`],
  ['filter in the body', `${mib(trashFilterBytesMax)}, or about 200,000 CIDs or entries`],
  ['recent uploads', `${unpinnedQuotasMax} times its quota; that refills by one quota in ${leakMs / 60_000} minutes`],
  ['line of an import', mib(lineBytesMax)],
  ['body of `POST /pins/changes`', `${mib(readAheadLimits.bytesMax)}, or about 900,000 unpins`],
  ['pin, with its name', mib(operationBytesMax)],
  ['head of a request to the IPFS proxy', mib(headBytesMax)],
  ['name of a pin through', `${nameBytesMax} bytes`],
  ['head of a request to the gateway', kib(gatewayLimits.maxHeaderBytes + graceBytes)],
  ['requests through the gateway', `${requestsMax}`],
  [
    'requests of one client of the gateway',
    `${defaultOf('api.gateway.client_requests_max')} at a time, ${defaultOf('api.gateway.client_requests_per_second')} a second`
  ],
  ['how long a request waits at the gateway', seconds(waitMs)],
  ['how long a reader of the gateway', seconds(stallMs)],
  ['connections to the gateway', `${gatewayLimits.connectionsMax}`],
  ['silence of Kubo', seconds(idleTimeoutMs)],
  ['arguments in the body', mib(argumentsBytesMax)],
  ['pins that one `pin add --wait`', `${awaitedMax}`],
  ['lists at a time', `${listLimits.activeMax}`],
  ['how long a list waits', seconds(listLimits.waitMs)],
  ['how long a client may stall', seconds(listLimits.stallTimeoutMs)],
  ['how long a reader of `GET', seconds(defaultStallTimeoutMs)],
  ['changes that wait', `${windowMax}`],
  ['how long an upload waits', seconds(defaultOf('ipfs_connector.ipfshttp.pin_timeout'))],
  ['until the size of a repository', seconds(sizeMs)]
]

/** Fills in the column of values. */
export function limitsPage(present: string): string {
  const lines = present.split('\n')
  for (const [beginning, value] of rows) {
    const at = lines.findIndex(line => line.startsWith(`| ${beginning}`))
    const line = lines[at] ?? assert.fail(`no row of the limits begins with "${beginning}"`)
    lines[at] = line.split('|').with(2, ` ${value} `).join('|')
  }
  return lines.join('\n')
}
