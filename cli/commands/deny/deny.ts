/** `flotilla deny ls|rm`, and the group of the commands that take content down. */

import { denyRuleJson, type ListedDenyRule, listedDenyRuleJson } from '../../../src/api/takedown.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { blockKey, resolveReported, rulesFor } from '../../../src/client/takedown-steps.ts'
import { refused } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { inParallel } from '../../../src/runtime/pool.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { Cid, IpfsPath } from '../../../src/types.ts'
import { group } from '../../command.ts'
import type { InputItems } from '../../input-items.ts'
import { formatUtc, noteLine, printJson, printLine, printLines, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { denyAddCommand, reportedTargets, targetsOption } from './add.ts'
import { RemovalReport } from './removal.ts'

/** Rows that are aligned together. */
const rowsMax = 1_000
/** CIDs in one message. */
const namedMax = 10

const listCommand = peerCommand({
  command: ['ls [targets..]', 'list [targets..]'],
  describe: 'List the deny rules, the newest first, and the peers that still have blocks',
  builder: parser =>
    parser
      .positional('targets', { ...targetsOption, describe: 'Only the rules for these CIDs or URLs; - reads a list from stdin' })
      .epilogue('With CIDs, the exit code is 0 only if each has a rule, and its blocks are removed from all peers: see "deny add".'),
  async handler({ targets = [], json }, client) {
    await using input = await reportedTargets(targets)
    if (targets.length === 0) {
      const { rules } = await print(client.denyRules(), { json })
      if (rules === 0 && !json) noteLine('There are no deny rules.')
      return
    }
    const { rules, requireAll } = await namedRules(client, input)
    const report = await print(rules, { json })
    requireAll()
    report.requireRemoved()
  }
})

const removeCommand = peerCommand({
  command: ['rm <targets..>', 'remove <targets..>'],
  describe: 'Remove deny rules, so that the content can be pinned and served again',
  builder: parser =>
    parser
      .positional('targets', { ...targetsOption, demandOption: true, describe: 'CIDs, in any version; - reads a list from stdin' })
      .epilogue('Pins that were taken down stay in the trash. Their blocks are removed, so they need another source.'),
  async handler({ targets, json }, client) {
    await using input = await reportedTargets(targets)
    const { rules, requireAll } = await namedRules(client, input)
    await inParallel(rules, async rule => {
      await client.removeDenyRule(rule.cid)
      if (json) printJson(denyRuleJson.write(rule))
      else printLine(`${rule.cid}  no longer denied`)
    })
    if (!json && rules.length > 0) {
      const sinceMs = rules.reduce((first, { createdAt }) => Math.min(first, createdAt), Number.POSITIVE_INFINITY)
      noteLine(`Pins that were taken down stay in the trash: flotilla trash ls --since ${formatTime(sinceMs)}`)
      noteLine('"flotilla trash restore CID" pins one again. Its blocks must then be uploaded, or come from another node.')
    }
    requireAll()
  }
})

export const denyCommand = group('deny', [denyAddCommand, listCommand, removeCommand])

/** @returns the rules for the addresses, and a check that throws ClusterError `refused` if one of them has none */
async function namedRules(
  client: FlotillaClient,
  { items }: InputItems<Cid | IpfsPath>
): Promise<{ readonly rules: readonly ListedDenyRule[]; readonly requireAll: () => void }> {
  const cids: Cid[] = []
  for await (const target of items) cids.push(...(await resolveReported(client, target)))
  const rules = await rulesFor(client, cids)
  const denied = new Set(rules.map(({ cid }) => blockKey(cid)))
  const others = cids.filter(cid => !denied.has(blockKey(cid)))
  const requireAll = () => {
    if (others.length === 0) return
    const more = others.length > namedMax ? ` and ${others.length - namedMax} more` : ''
    throw refused(`there is no deny rule for ${others.slice(0, namedMax).join(', ')}${more}: "flotilla deny ls" lists the rules`)
  }
  return { rules, requireAll }
}

async function print(
  rules: AsyncIterable<ListedDenyRule> | readonly ListedDenyRule[],
  { json }: { readonly json: boolean }
): Promise<RemovalReport> {
  const report = new RemovalReport()
  for await (const batch of batches(rules, rowsMax)) {
    const rows = batch.map(({ createdAt, createdBy, state, cid, reason }) => [formatUtc(createdAt), createdBy || '-', state, cid, reason])
    if (json) for (const rule of batch) printJson(listedDenyRuleJson.write(rule))
    else printLines(tableOf(['ADDED', 'BY', 'BLOCKS', 'CID', 'REASON'], rows).slice(report.rules === 0 ? 0 : 1))
    for (const rule of batch) report.add(rule)
  }
  if (!json && !report.isRemoved) for (const line of ['', ...report.lines()]) noteLine(line)
  return report
}
