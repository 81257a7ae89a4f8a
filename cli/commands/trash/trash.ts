/** `flotilla trash ls|restore|empty`: lists removed and expired requests, brings them back, and purges them. */

import { remainderKeys } from '../../../src/api/takedown.ts'
import { purgedJson, type TrashedRequest, trashedJson } from '../../../src/api/trash.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid, refused } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { counted } from '../../../src/text/counted.ts'
import { group } from '../../command.ts'
import { canAsk, confirm, yesOption } from '../../confirm.ts'
import { formatUtc, noteLine, Progress, printJson, printLine, printLines, roughly, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { nothingSelected, restore } from './restore.ts'
import { requireExplicit, type Selection, selectionOf, withExplicitFilters, withFilters } from './selection.ts'

const listCommand = peerCommand({
  command: ['ls [cids..]', 'list [cids..]'],
  describe: 'List removed and expired pin requests, the latest first',
  builder: parser =>
    withFilters(parser)
      .option('limit', { type: 'number', describe: 'Maximum number of requests to list' })
      .option('long', { type: 'boolean', default: false, describe: 'Also show the address of the caller, and the entry id' })
      .example('$0 trash ls --since 2h', 'what was removed in the last two hours, and by whom')
      .epilogue(
        'HELD is the time for which the Kubos still keep the content: see flotilla.unpin_delay. "denied": a deny rule has removed it.'
      ),
  async handler({ limit, ...options }, client) {
    if (limit !== undefined && !(Number.isInteger(limit) && limit >= 0)) throw invalid('--limit takes a number of requests')
    await using selection = await selectionOf(client, options, 'all')
    const { requests } = await print(selected(client, selection, limit), options)
    if (requests === 0 && limit !== 0 && !options.json) noteLine(selection.isAll ? 'The trash is empty.' : 'Nothing in the trash matches.')
  }
})

const restoreCommand = peerCommand({
  command: 'restore [cids..]',
  describe: 'Restore removed requests, and report those whose content is gone',
  builder: parser =>
    withExplicitFilters(parser)
      .option('expired', {
        type: 'boolean',
        default: false,
        describe: 'Also restore requests whose expiry has passed; they come back without one'
      })
      .example('$0 trash restore --by cleanup-job --since 1h', 'undoes what one token has removed')
      .example('$0 trash restore --owner alice --dry-run', 'shows what would come back for one customer')
      .epilogue('The exit code is 1 if nothing could be restored, and 3 if only a part was, or if content is gone.'),
  async handler(options, client) {
    await using selection = await selectionOf(client, options, 'latest')
    requireExplicit(selection, options)
    if (!options.dryRun) return await restore(client, selection, options)
    const { requests, expired } = await print(selected(client, selection), options)
    const leftOut = expired > 0 && !options.expired ? `; ${expired} expired, and would be restored only with --expired` : ''
    noteLine(`${counted(requests, 'request')} selected${leftOut}. Nothing was changed.`)
  }
})

const emptyCommand = peerCommand({
  command: 'empty [cids..]',
  describe: 'Purge requests permanently, and let the Kubos delete their content',
  builder: parser =>
    withExplicitFilters(parser)
      .option('yes', yesOption)
      .example('$0 trash empty --until 7d', 'purges what was removed more than a week ago'),
  async handler(options, client) {
    await using selection = await selectionOf(client, options, 'only')
    requireExplicit(selection, options)
    if (!options.yes && !options.dryRun && !canAsk(selection))
      throw invalid('this cannot be undone: add --yes to do it, or --dry-run to see what it selects')
    if (options.dryRun) return noteLine(`This would purge ${describeTotals(await print(selected(client, selection), options))}.`)
    const until = options.yes ? undefined : await confirmedUntil(client, selection)
    using progress = new Progress()
    let purged = 0
    for await (const filter of selection.filters) {
      const before = purged
      for await (const count of client.emptyTrash(
        selection.isAll && until === undefined ? { isAll: true } : { ...filter, until: until ?? filter.until }
      )) {
        purged = before + count
        progress.show(`${purged} purged`)
      }
    }
    if (options.json) printJson(purgedJson.write(purged))
    else printLine(`${counted(purged, 'request')} purged`)
  }
})

export const trashCommand = group('trash', [listCommand, restoreCommand, emptyCommand])

async function* selected(client: FlotillaClient, { filters }: Selection, limit?: number): AsyncIterable<TrashedRequest> {
  let left = limit
  for await (const filter of filters) {
    for await (const request of client.trash({ ...filter, limit: left })) {
      if (left !== undefined) left--
      yield request
    }
  }
}

/** @returns the time of the latest removal that the person has confirmed, so that later ones are not purged unseen */
async function confirmedUntil(client: FlotillaClient, selection: Selection): Promise<number> {
  const totals = new Totals()
  {
    using progress = new Progress()
    for await (const request of selected(client, selection))
      if (totals.add(request) % rowsMax === 0) progress.show(`${totals.requests} counted`)
  }
  if (totals.requests === 0) throw refused(nothingSelected(selection))
  await confirm(`Purge ${describeTotals(totals)}? This cannot be undone.`, selection)
  return totals.latestRemoval
}

class Totals {
  requests = 0
  held = 0
  expired = 0
  latestRemoval = 0

  /** @returns the number of requests so far */
  add({ heldUntil, expireAt, removedAt }: TrashedRequest): number {
    if (heldUntil !== null) this.held++
    if (expireAt !== null && expireAt <= Date.now()) this.expired++
    this.latestRemoval = Math.max(this.latestRemoval, removedAt)
    return ++this.requests
  }
}

function describeTotals({ requests, held }: Totals): string {
  return `${counted(requests, 'request')}${held > 0 ? `, and stop holding the content of ${held}` : ''}`
}

/** Rows that are aligned together. The trash may have millions. */
const rowsMax = 1_000

async function print(requests: AsyncIterable<TrashedRequest>, { json, long = false }: { json: boolean; long?: boolean }): Promise<Totals> {
  const totals = new Totals()
  const head = ['REMOVED', 'BY', 'PORT', 'HELD', 'OWNER', ...(long ? ['ADDRESS', 'ENTRY'] : []), 'CID', 'NAME']
  for await (const batch of batches(requests, rowsMax)) {
    if (json) for (const request of batch) printJson(trashedJson.write(request))
    else
      printLines(
        tableOf(
          head,
          batch.map(request => rowOf(request, { long }))
        ).slice(totals.requests === 0 ? 0 : 1)
      )
    for (const request of batch) totals.add(request)
  }
  return totals
}

function rowOf(
  { cid, name, owner, entry, removedAt, removedBy, reason, heldUntil, deniedCid, metadata }: TrashedRequest,
  { long }: { long: boolean }
): string[] {
  const remainder = remainderKeys.unreadable in metadata ? '(remainder of a damaged copy)' : '(remainder)'
  const takedown = deniedCid ? '(taken down)' : remainder
  return [
    formatUtc(removedAt),
    reason === 'removed' ? removedBy.name || '-' : reason === 'expired' ? '(expired)' : takedown,
    removedBy.port ?? '-',
    heldUntil === null ? (deniedCid ? 'denied' : '-') : roughly(Math.max(0, heldUntil - Date.now())),
    owner || '-',
    ...(long ? [removedBy.address || '-', entry] : []),
    cid,
    name
  ]
}
