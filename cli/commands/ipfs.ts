/** `flotilla ipfs gc`: runs garbage collection in the Kubos, and pauses or resumes the automatic one. */

import { collectedJson } from '../../src/api/json/repositories.ts'
import { formatDuration } from '../../src/text/codec.ts'
import { counted } from '../../src/text/counted.ts'
import type { PeerId, Problem } from '../../src/types.ts'
import { group } from '../command.ts'
import { canAsk, confirm } from '../confirm.ts'
import { parseValidity } from '../option-values.ts'
import { Failed, noteLine, Progress, printJson, printLine, printLines } from '../output.ts'
import { peerCommand } from '../peer-command.ts'
import { describeGcPauses } from './health/gc-pauses.ts'

const pauseCommand = peerCommand({
  command: 'pause',
  describe: 'Pause the automatic garbage collections of all peers',
  builder: parser =>
    parser
      .option('for', { type: 'string', describe: 'Length of the pause, such as 2h or 3d [default: until it is lifted]' })
      .option('reason', { type: 'string', describe: 'Text that "flotilla status --long" shows' })
      .epilogue('It stops neither "flotilla ipfs gc", nor a Kubo that runs with --enable-gc.'),
  async handler({ for: time, reason, ...options }, client) {
    const forMs = time === undefined ? undefined : parseValidity('--for', time)
    await client.pauseAutoGc({ forMs, reason })
    const end = forMs === undefined ? 'until you run "flotilla ipfs gc resume"' : `for ${formatDuration(Math.ceil(forMs / 1_000) * 1_000)}`
    if (options.json) printJson({ paused: true })
    else printLine(`Automatic garbage collections are paused ${end}.`)
  }
})

const resumeCommand = peerCommand({
  command: 'resume',
  describe: 'Lift the pause that "flotilla ipfs gc pause" has set',
  builder: parser =>
    parser
      .option('all', { type: 'boolean', default: false, describe: 'Also lift the pauses that the cluster has begun by itself' })
      .epilogue('Those pauses protect blocks without a pin, such as the uploads of the last hour. "flotilla status --long" lists them.'),
  async handler({ all, ...options }, client) {
    const { gcPauses: before = [] } = await client.overview()
    await client.resumeAutoGc(all ? { all } : {})
    const overview = await client.overview()
    const { gcPauses: left = [] } = overview
    if (options.json) return printJson({ paused: left.length > 0 })
    if (before.length + left.length === 0) printLine('Automatic garbage collections were not paused.')
    for (const { reason } of before)
      if (!left.some(pause => pause.reason === reason)) printLine(`Lifted the pause that began because ${reason}.`)
    printLines(describeGcPauses(overview))
    if (left.length > 0 && !all) printLine('To give up the blocks that this protects, run "flotilla ipfs gc resume --all".')
  }
})

const collectCommand = peerCommand({
  command: 'gc',
  describe: 'Delete unpinned blocks from the Kubos of all peers',
  builder: parser =>
    parser
      .option('local', { type: 'boolean', default: false, global: false, describe: 'Only in the Kubo of the contacted peer' })
      .option('yes', {
        type: 'boolean',
        alias: 'y',
        default: false,
        global: false,
        describe: 'Do not ask before deleting the content of a mass removal, or what may be left of pins without a copy'
      })
      .command(pauseCommand)
      .command(resumeCommand)
      .epilogue('With --json it prints a line for each removed block. If a peer fails, the others continue, and the exit code is 1.'),
  async handler({ local, yes, ...options }, client) {
    const overview = await client.overview()
    const { peers, answeredBy, problemDetails = [] } = overview
    describeGcPauses(overview).forEach(noteLine)
    const warnings = [...massRemovalWarnings(problemDetails), ...lostPinWarnings(problemDetails)]
    warnings.forEach(noteLine)
    // A script goes on, because it may have made the removal.
    if (warnings.length > 0 && !yes && process.stdout.isTTY && canAsk()) await confirm('Collect garbage?')
    const names = new Map(peers.map(({ id, name }) => [id, name]))
    const asked = peers.filter(({ id }) => !local || id === answeredBy)
    const removed = new Map<PeerId, number>(asked.map(({ id }) => [id, 0]))
    const errors: (readonly [PeerId, string])[] = []
    let total = 0
    {
      using line = new Progress()
      if (!options.json) line.show('the Kubos look for blocks that are not pinned')
      for await (const collected of client.collectGarbage({ which: local ? 'local' : 'all' })) {
        const { peer, cid, error } = collected
        if (options.json) printJson(collectedJson.write(collected))
        if (error !== '') errors.push([peer, error])
        if (cid === null) continue
        removed.set(peer, (removed.get(peer) ?? 0) + 1)
        total++
        // Not for every block, because there may be millions.
        if (!options.json && total % 1_000 === 0) line.show(`${counted(total, 'block')} removed`)
      }
    }
    if (!options.json) {
      const failed = new Set(errors.map(([peer]) => peer))
      for (const [peer, count] of removed) {
        if (count > 0 || !failed.has(peer)) printLine(`${names.get(peer) || peer}  ${counted(count, 'block')} removed`)
      }
      for (const [peer, error] of errors) printLine(`${names.get(peer) || peer}  failed: ${error}`)
    }
    if (errors.length > 0) throw new Failed('garbage collection has failed on a peer')
  }
})

export const ipfsCommand = group('ipfs', [collectCommand])

/** A collection makes a mistaken removal permanent, unless its content is held. */
function massRemovalWarnings(problems: readonly Problem[]): readonly string[] {
  const removals = problems.filter(({ code }) => code === 'mass-removal')
  const unheld = removals.reduce((sum, { figures: { requests = 0, held = 0 } }) => sum + requests - held, 0)
  if (unheld <= 0) return []
  return [`This deletes the content of a mass removal of ${counted(unheld, 'pin request')}, which "flotilla health" describes.`]
}

/** These problems advise against a collection, while that of a full Kubo, which an outage often brings too, advises one. */
function lostPinWarnings(problems: readonly Problem[]): readonly string[] {
  if (!problems.some(({ code }) => code === 'pins-lost-everywhere' || code === 'holders-unreachable')) return []
  return ['Some pins have no copy that can be read, and this may delete their last blocks: see "flotilla health".']
}
