/** `flotilla events`: the latest decisions and observations of the peers, with their reasons. */

import { eventJson } from '../../../src/api/json/monitoring.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { ClusterEvent } from '../../../src/types.ts'
import { parsePastTime, pastTimeFormats } from '../../option-values.ts'
import { formatUtc, printJson, printLine } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'

export const eventsCommand = peerCommand({
  builder: parser =>
    parser
      .option('follow', { type: 'boolean', default: false, describe: 'Print new events as they come, until Ctrl-C' })
      .option('limit', { type: 'number', describe: 'Maximum number of events to list, the newest ones' })
      .option('since', { type: 'string', alias: 'after', describe: `Only events at this time or later: ${pastTimeFormats}` })
      .option('before', {
        type: 'string',
        describe: 'Only events before this time, or before the event with this id'
      })
      .example('$0 events --follow', 'moving pins, and problems as they begin and end'),
  async handler(options, client) {
    const before = options.before === undefined ? undefined : cursorOf(options.before)
    const since = options.since === undefined ? 0 : parsePastTime('--since', options.since, 'start')
    for await (const event of client.events({ follow: options.follow, limit: options.limit, before })) {
      if (event.timestamp < since) continue
      if (options.json) printJson(eventJson.write(event))
      else printLine(describe(event))
    }
  }
})

/** An event id (`<number>-<peer id>`) unchanged, or a time in the format of the API. */
function cursorOf(text: string): string {
  return /^\d+-\w{20,}$/.test(text.trim()) ? text.trim() : formatTime(parsePastTime('--before', text, 'start'))
}

const prefixes = { decision: '', alert_begins: 'ALERT ', alert_ends: 'over: ' } as const

function describe({ timestamp, peer, peerName, kind, text, author }: ClusterEvent): string {
  const by = author?.name ? ` (by ${author.name})` : ''
  return `${formatUtc(timestamp)}  ${peerName || peer}  ${prefixes[kind]}${text}${by}`
}
