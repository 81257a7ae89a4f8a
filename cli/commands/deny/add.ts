/** `flotilla deny add`: shows what contains the CIDs, asks, adds the rules, and reports whether the blocks are gone. */

import type { Json } from '../../../src/api/json/fields.ts'
import { containingPinJson, denyReasonMax, denyRulesMax, type ListedDenyRule, listedDenyRuleJson } from '../../../src/api/takedown.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { blockKey, type Finding, gapsOf, isComplete, type Rejected, TakedownSearch } from '../../../src/client/takedown-steps.ts'
import { ClusterError, invalid, refused, reworded, tryParse } from '../../../src/errors.ts'
import { targetsInFile } from '../../../src/pin-files/pin-files.ts'
import { inParallel } from '../../../src/runtime/pool.ts'
import { counted } from '../../../src/text/counted.ts'
import { reportedTarget } from '../../../src/text/typed-cid.ts'
import type { Cid, IpfsPath } from '../../../src/types.ts'
import { canAsk, confirm, yesOption } from '../../confirm.ts'
import { type InputItems, inputItems } from '../../input-items.ts'
import { parseDurationOption } from '../../option-values.ts'
import { formatUtc, incompleteExitCode, noteLine, Progress, printJson, printLine, printLines, roughly, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { isName, onlyTarget } from '../../pin-names.ts'
import { awaitRemoval, RemovalReport } from './removal.ts'

export const targetsOption = { type: 'string', array: true } as const

/** Pins that are named for each CID: before the question, and in a dry run or as JSON. */
const [shownPinsMax, listedPinsMax] = [10, 10_000]
const namedOwnersMax = 10
/** The other fields of a line are not ignored, because they may have another address, or say that this one must stay. */
const listAdvice = 'put each address on its own line, without a heading or a reason. "cut -d, -f1" takes the first column of a table'

export const denyAddCommand = peerCommand({
  command: 'add <targets..>',
  describe: 'Take CIDs down: stop serving them, remove all pins that contain them, and delete their blocks',
  builder: parser =>
    parser
      .positional('targets', {
        ...targetsOption,
        demandOption: true,
        describe: 'CIDs, paths or gateway URLs; a path means the CID to which it leads; - reads a list from stdin'
      })
      .option('reason', {
        type: 'string',
        nargs: 1,
        describe: 'Reason, such as a case number; only administrators see it [required, except with --dry-run]'
      })
      .option('dry-run', { type: 'boolean', default: false, describe: 'List the pins and their owners, and change nothing' })
      .option('yes', yesOption)
      .option('search-timeout', {
        type: 'string',
        nargs: 1,
        default: '1m',
        describe: 'How long the search waits for peers that are still indexing their blocks'
      })
      .option('wait-timeout', { type: 'string', nargs: 1, default: '1m', describe: 'How long to wait until the blocks are removed' })
      .example('$0 deny add --reason "phishing, case 1207" https://ipfs.io/ipfs/bafybei…/login.html', 'one file, and the pins with it')
      .example('$0 deny add --dry-run - < report.txt', 'whose pins a list of addresses would take down')
      .epilogue(
        `Exit codes: 0 the blocks are removed from all peers; ${incompleteExitCode} the rules are in force, but a Kubo has or may have the blocks; 1 a CID was not denied.`
      ),
  async handler({ reason = '', dryRun, yes, json, ...options }, client) {
    const searchMs = parseDurationOption(options.searchTimeout)
    const timeoutMs = parseDurationOption(options.waitTimeout)
    await using input = await reportedTargets(options.targets, client)
    if (input.count > denyRulesMax)
      throw invalid(
        `the list has ${input.count} addresses, and a cluster has at most ${denyRulesMax} deny rules: deny their folders instead`
      )
    if (!dryRun) requireReason(reason)
    if (!yes && !dryRun && !canAsk(input)) throw invalid('this deletes content: add --yes to do it, or --dry-run to see what it selects')
    const targets = await Array.fromAsync(input.items)
    const searched = await search(client, targets, { searchMs, pinsMax: dryRun || json ? listedPinsMax : shownPinsMax })
    const { findings } = searched
    const rejected = searched.rejected.map(withWildcardAdvice)
    if (targets.length === 1 && rejected[0]) throw rejected[0].error
    const isAsked = !yes && !dryRun
    printSearch({ findings, rejected }, { isAsked, dryRun, json })
    let report = new RemovalReport()
    if (dryRun) {
      if (json) for (const finding of findings) printJson(findingJson(finding, finding.rule))
      else noteLine('Nothing was changed.')
    } else if (findings.length > 0) {
      if (isAsked) await confirm(questionFor(findings), input)
      report = await takeDown(client, findings, { reason, timeoutMs, json })
    }
    if (rejected.length > 0) throw refused(`${rejected.length} of ${targets.length} addresses ${dryRun ? 'cannot be' : 'were not'} denied`)
    report.requireRemoved()
  }
})

/** @param client looks up the names of pins. Without it, a name is refused */
export function reportedTargets(args: readonly string[], client?: FlotillaClient): Promise<InputItems<Cid | IpfsPath>> {
  const parseArgument = async (text: string): Promise<Cid | IpfsPath> =>
    client && isName(text) && tryParse(() => reportedTarget(text)) === undefined ? onlyTarget(client, text) : reportedTarget(text)
  return inputItems(args, { parseArgument, parseList: bytes => targetsInFile(bytes, listedTarget, listAdvice) })
}

/** A line of a list, which may come from `deny ls --json`. */
function listedTarget(line: string): Cid | IpfsPath {
  return reportedTarget(/^\{"cid":"(\w+)","reason":/.exec(line)?.[1] ?? line)
}

/** The peer checks this too, but only after the search and the question. */
function requireReason(reason: string): void {
  if (reason.trim() === '') throw invalid('--reason is missing: say why, such as the number of the complaint')
  if (reason.length > denyReasonMax) throw invalid(`--reason has ${reason.length} characters: at most ${denyReasonMax} are allowed`)
}

async function search(
  client: FlotillaClient,
  targets: readonly (Cid | IpfsPath)[],
  { searchMs, pinsMax }: { readonly searchMs: number; readonly pinsMax: number }
): Promise<TakedownSearch> {
  using progress = new Progress()
  const search = new TakedownSearch()
  const endMs = performance.now() + searchMs
  const onProgress = () => {
    const { findings, progress: steps } = search
    if (findings.length === 0) return progress.show(`resolving: ${steps.resolved} of ${targets.length}`)
    const { found = 0, unindexed = 0 } = findings[Math.min(steps.searched, findings.length - 1)] ?? {}
    const which = findings.length > 1 ? ` (${steps.searched} of ${findings.length} CIDs done)` : ''
    progress.show(`searching${which}: ${counted(found, 'pin')} found${unindexed > 0 ? `, copies left to index: ${unindexed}` : ''}`)
  }
  onProgress()
  await search.run(client, targets, { pinsMax, waits: () => performance.now() < endMs, onProgress })
  return search
}

/** Kubo's denylists name a folder with all its files as `/ipfs/CID/*`. Here that is the path of a file. */
function withWildcardAdvice({ target, error }: Rejected): Rejected {
  if (!target.endsWith('/*')) return { target, error }
  const message = `${target} leads to no file, and "*" is not a wildcard: leave it out to deny the folder`
  return { target, error: new ClusterError(error.fault, message, { cause: error }) }
}

function printSearch(
  { findings, rejected }: Pick<TakedownSearch, 'findings' | 'rejected'>,
  { isAsked, dryRun, json }: { readonly isAsked: boolean; readonly dryRun: boolean; readonly json: boolean }
): void {
  // The question is on stderr, and so is what it refers to.
  if (isAsked || !json) for (const line of describeFindings(findings, { isListed: dryRun })) (isAsked ? noteLine : printLine)(line)
  for (const { target, error } of rejected) {
    const message = error.message.includes(target) ? error.message : `${target}: ${error.message}`
    if (json) printJson({ error: { code: error.code, message } })
    if (isAsked || !json) noteLine(`flotilla: ${message}`)
  }
}

function describeFindings(findings: readonly Finding[], { isListed }: { readonly isListed: boolean }): readonly string[] {
  const gaps = gapsOf(findings)
  const caveat = `More pins may be affected, because ${gaps.join(', and ')}. They are taken down too, when they are found.`
  return [
    ...findings.flatMap(finding => describeFinding(finding, isListed ? listedPinsMax : shownPinsMax)),
    ...(gaps.length > 0 ? [caveat] : []),
    ...describeRest(findings)
  ]
}

/** Says what becomes of the content that nobody has denied. */
function describeRest(findings: readonly Finding[]): readonly string[] {
  const hasRest = (finding: Finding) => !isComplete(finding) || finding.pins.some(({ cid }) => blockKey(cid) !== blockKey(finding.cid))
  if (!findings.some(hasRest)) return []
  const holdMs = findings[0]?.holdMs ?? 0
  if (holdMs === 0)
    return ['The OTHER FILES of these pins go with the next garbage collection. To keep them in the trash, set flotilla.unpin_delay first.']
  return [
    `The trash holds the other files of each pin under a new CID, until ${roughly(holdMs)} after the removal of the pin.`,
    '"flotilla trash ls" lists that CID as (remainder), and "flotilla trash restore CID" pins it for the same owners.'
  ]
}

function describeFinding(finding: Finding, pinsMax: number): readonly string[] {
  const { target, cid, rule, pins, found, owners } = finding
  const shown = pins.slice(0, pinsMax)
  const rows = shown.map(pin => [pin.cid, pin.isHeld ? '(in the trash)' : pin.owners.map(owner => owner || '-').join(', '), pin.name])
  const where =
    found > 0
      ? `is in ${isComplete(finding) ? '' : 'at least '}${counted(found, 'pin')}${describeOwners(owners)}:`
      : isComplete(finding)
        ? 'is in no pin of the cluster.'
        : 'is in no pin that was searched.'
  return [
    ...(target === cid ? [] : [`${target} leads to ${cid}`]),
    ...(rule === undefined ? [] : [`${cid} is denied since ${formatUtc(rule.createdAt)}: ${rule.reason}`]),
    `${cid} ${where}`,
    ...(rows.length > 0 ? tableOf(['PIN', 'OWNERS', 'NAME'], rows).map(line => `  ${line}`) : []),
    ...(found > shown.length ? [`  and ${found - shown.length} more${pinsMax < listedPinsMax ? ', which --dry-run lists' : ''}`] : [])
  ]
}

/** ` of alice (2), bob (1)`. Empty if no pin has an owner with a name. */
function describeOwners(owners: Finding['owners']): string {
  if (owners.keys().every(owner => owner === '')) return ''
  const sorted = [...owners].sort(([, one], [, other]) => other - one)
  const named = sorted.slice(0, namedOwnersMax).map(([owner, count]) => `${owner || 'callers without a login'} (${count})`)
  return ` of ${named.join(', ')}${sorted.length > namedOwnersMax ? ` and ${sorted.length - namedOwnersMax} more` : ''}`
}

function questionFor(findings: readonly Finding[]): string {
  const what = findings.length === 1 ? 'this CID' : `these ${findings.length} CIDs`
  const replaced = findings.some(({ rule }) => rule) ? ' An earlier reason is replaced.' : ''
  return `Deny ${what}? Whole pins are removed, for all their owners, and the denied blocks are deleted.${replaced}`
}

async function takeDown(
  client: FlotillaClient,
  findings: readonly Finding[],
  { reason, timeoutMs, json }: { readonly reason: string; readonly timeoutMs: number; readonly json: boolean }
): Promise<RemovalReport> {
  const cids = findings.map(({ cid }) => cid)
  await addRules(client, cids, reason)
  if (!json) printLine(`Denied ${cids.length === 1 ? cids[0] : `${cids.length} CIDs`}.`)
  const rules = await awaitRemoval(client, cids, { timeoutMs }).catch(error => {
    throw reworded(error, message => `the rules are in force, but their state could not be read (see "flotilla deny ls"): ${message}`)
  })
  if (rules.length < cids.length) throw refused('a rule was removed again meanwhile: see "flotilla deny ls"')
  const report = new RemovalReport()
  for (const rule of rules) report.add(rule)
  const byBlock = new Map(rules.map(rule => [blockKey(rule.cid), rule]))
  if (json) for (const finding of findings) printJson(findingJson(finding, byBlock.get(blockKey(finding.cid))))
  else printLines(report.lines())
  return report
}

async function addRules(client: FlotillaClient, cids: readonly Cid[], reason: string): Promise<void> {
  using progress = new Progress()
  let added = 0
  try {
    await inParallel(cids, async cid => {
      await client.deny(cid, { reason })
      progress.show(`denying: ${++added} of ${cids.length}`)
    })
  } catch (error) {
    throw added === 0 ? error : reworded(error, message => `${message} (after at least ${added} of ${cids.length} rules)`)
  }
}

function findingJson(finding: Finding, rule: ListedDenyRule | undefined): Json {
  const { target, cid, found, pins, owners, unindexed, unsearched } = finding
  return {
    target,
    cid,
    found,
    complete: isComplete(finding),
    unindexed,
    unsearched,
    owners: Object.fromEntries(owners),
    pins: pins.map(containingPinJson.write),
    rule: rule === undefined ? null : listedDenyRuleJson.write(rule)
  }
}
