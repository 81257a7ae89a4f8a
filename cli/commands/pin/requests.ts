/** `flotilla pin requests`: shows who wants a CID. */

import { requestJson } from '../../../src/api/json/requests.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { hasRequests, type Replication } from '../../../src/pin-requests.ts'
import { counted } from '../../../src/text/counted.ts'
import type { OwnedRequest, Pin } from '../../../src/types.ts'
import { formatUtc, printJson, printLines, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { namedCid } from '../../pin-names.ts'
import { withUnpinnedHint } from './unpinned-hints.ts'

export const pinRequestsCommand = peerCommand({
  command: 'requests <cid>',
  describe: 'List who wants a CID, under which name and with how many copies',
  builder: parser => parser.positional('cid', { type: 'string', demandOption: true, describe: 'Name or CID of the pin' }),
  async handler(options, client) {
    const cid = await namedCid(client, options.cid)
    const requests = await withUnpinnedHint(client, client.requests(cid))
    if (options.json) for (const request of requests) printJson(requestJson.write(request))
    else printLines(requestTable(requests))
  }
})

/** Lines for a person, if the metadata of a pin or a status contain requests. */
export async function describeRequests(client: FlotillaClient, pin: Pick<Pin, 'cid' | 'metadata'>): Promise<readonly string[]> {
  const requests = hasRequests(pin) ? await Array.fromAsync(client.requestsFor([pin.cid])) : []
  if (requests.length === 0) return []
  const table = requestTable(requests.slice(0, shownMax))
  const more = requests.length > shownMax ? [`and ${requests.length - shownMax} more: flotilla pin requests ${pin.cid}`] : []
  return ['', `${counted(requests.length, 'request')} of ${counted(ownerCount(requests), 'owner')}:`, ...table, ...more]
}

const shownMax = 10

export function ownerCount(requests: readonly OwnedRequest[]): number {
  return new Set(requests.map(({ owner }) => owner)).size
}

function requestTable(requests: readonly OwnedRequest[]): readonly string[] {
  const rows = requests.map(request => {
    const { id, owner, name, createdAt, expireAt } = request
    return [
      id,
      owner || '-',
      formatFactors(request),
      formatUtc(createdAt).slice(0, 10),
      expireAt === null ? 'never' : formatUtc(expireAt),
      name
    ]
  })
  return tableOf(['REQUEST', 'OWNER', 'COPIES', 'ADDED', 'EXPIRES', 'NAME'], rows)
}

export function formatFactors({ replicationMin: min, replicationMax: max }: Replication): string {
  if (min === -1) return 'everywhere'
  if (max === -1) return `everywhere, at least ${min}`
  if (max === 1) return '1 copy'
  return min === max ? `${min} copies` : `${min} to ${max} copies`
}
