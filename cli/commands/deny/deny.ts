/** `flotilla deny ls|rm`, and the group of the commands that take content down. */
import type { FlotillaClient } from '../../../src/client.ts'
import type { ListedDenyRule } from '../../../src/content/deny.ts'
import { blockKey, rulesFor } from '../../../src/content/takedown.ts'
import { refused } from '../../../src/errors.ts'
import { denyRuleJson, listedDenyRuleJson } from '../../../src/json/deny.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { isPath } from '../../../src/text/codec.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { Cid, IpfsPath } from '../../../src/types.ts'
import { command, group } from '../../command.ts'
import { connect } from '../../connection.ts'
import { forEachItem } from '../../input-items.ts'
import { Failed, momentOf, noteLine, printJson, printLine, printLines, tableOf } from '../../output.ts'
import { denyAddCommand, reportedTargets, targetsOption } from './add.ts'
import { RemovalReport } from './removal.ts'

/** Rows that are aligned together. */
const rowsMax = 1_000

const listCommand = command({
  command: ['ls [targets..]', 'list [targets..]'],
  describe: 'List the deny rules, the newest first, and where blocks are still left',
  builder: parser =>
    parser
      .positional('targets', { ...targetsOption, describe: 'Only the rules for these CIDs or addresses; - reads a list from stdin' })
      .epilogue('With CIDs, the exit code is 0 only if each has a rule, and its blocks are removed from all peers: see "deny add".'),
  async handler({ targets = [], json, ...options }) {
    await using input = await reportedTargets(targets)
    await using client = connect(options)
    if (targets.length === 0) {
      const { rules } = await print(client.denyRules(), { json })
      if (rules === 0 && !json) noteLine('There are no deny rules.')
      return
    }
    const cids: Cid[] = []
    for await (const target of input.items) cids.push(await cidOf(client, target))
    const rules = await rulesFor(client, cids)
    const report = await print(rules, { json })
    const denied = new Set(rules.map(({ cid }) => blockKey(cid)))
    const others = cids.filter(cid => !denied.has(blockKey(cid)))
    for (const cid of others) noteLine(`${cid} has no deny rule.`)
    if (others.length > 0) throw new Failed('not denied')
    report.requireRemoved()
  }
})

const removeCommand = command({
  command: ['rm <targets..>', 'remove <targets..>'],
  describe: 'Remove deny rules, so that the content can be pinned and served again',
  builder: parser =>
    parser
      .positional('targets', { ...targetsOption, demandOption: true, describe: 'CIDs, in any version; - reads a list from stdin' })
      .epilogue('Pins that were taken down stay in the trash. Their blocks are removed, so they need another source.'),
  async handler({ targets, json, ...options }) {
    await using input = await reportedTargets(targets)
    await using client = connect(options)
    let sinceMs = Number.POSITIVE_INFINITY
    await forEachItem(input, {
      async call(target) {
        const cid = await cidOf(client, target)
        const [rule] = await rulesFor(client, [cid])
        if (rule === undefined) throw refused(`there is no deny rule for ${cid}: "flotilla deny ls" lists them`)
        await client.removeDenyRule(cid)
        sinceMs = Math.min(sinceMs, rule.createdAt)
        return rule
      },
      show: rule => (json ? printJson(denyRuleJson.write(rule)) : printLine(`${rule.cid}  no longer denied`)),
      json
    })
    if (json) return
    noteLine(`Pins that were taken down stay in the trash: flotilla trash ls --since ${formatTime(sinceMs)}`)
    noteLine('"flotilla trash restore CID" pins one again. Its blocks must then be uploaded, or come from another node.')
  }
})

export const denyCommand = group('deny', [denyAddCommand, listCommand, removeCommand])

async function cidOf(client: FlotillaClient, target: Cid | IpfsPath): Promise<Cid> {
  return isPath(target) ? client.resolve(target) : target
}

async function print(
  rules: AsyncIterable<ListedDenyRule> | readonly ListedDenyRule[],
  { json }: { readonly json: boolean }
): Promise<RemovalReport> {
  const report = new RemovalReport()
  for await (const batch of batches(rules, rowsMax)) {
    const rows = batch.map(({ createdAt, createdBy, state, cid, reason }) => [momentOf(createdAt), createdBy || '-', state, cid, reason])
    if (json) for (const rule of batch) printJson(listedDenyRuleJson.write(rule))
    else printLines(tableOf(['ADDED', 'BY', 'BLOCKS', 'CID', 'REASON'], rows).slice(report.rules === 0 ? 0 : 1))
    for (const rule of batch) report.add(rule)
  }
  if (!json && !report.isRemoved) for (const line of ['', ...report.lines()]) noteLine(line)
  return report
}
