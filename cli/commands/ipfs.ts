/** `flotilla ipfs gc`: runs garbage collection in the Kubos. */

import { collectedJson } from '../../src/api/json/repositories.ts'
import { refused } from '../../src/errors.ts'
import type { PeerId, Problem } from '../../src/types.ts'
import { command, group } from '../command.ts'
import { connect } from '../connection.ts'
import { counted, Failed, ProgressLine, printJson, printLine } from '../output.ts'

const collectCommand = command({
  command: 'gc',
  describe: 'Run garbage collection in the Kubos of all peers: it removes blocks that are not pinned',
  builder: parser =>
    parser
      .option('local', { type: 'boolean', default: false, describe: 'Only in the Kubo of the contacted peer' })
      .option('force', { type: 'boolean', default: false, describe: 'Collect even if that deletes the content of a recent mass removal' })
      .epilogue('With --json it prints a line for each removed block. If a peer fails, the others continue, and the exit code is 1.'),
  async handler({ local, force, ...options }) {
    await using client = connect(options)
    const { peers, answeredBy, problemDetails = [] } = await client.overview()
    if (!force) requireNoMassRemoval(problemDetails)
    const names = new Map(peers.map(({ id, name }) => [id, name]))
    const asked = peers.filter(({ id }) => !local || id === answeredBy)
    const removed = new Map<PeerId, number>(asked.map(({ id }) => [id, 0]))
    const errors: (readonly [PeerId, string])[] = []
    let total = 0
    {
      using line = new ProgressLine()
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

/** A nightly collection would make a mistaken removal permanent before anyone has read the alert. Held content is safe from it. */
function requireNoMassRemoval(problems: readonly Problem[]): void {
  const removals = problems.filter(({ code }) => code === 'mass-removal')
  const unheld = removals.reduce((sum, { figures: { requests = 0, held = 0 } }) => sum + requests - held, 0)
  if (unheld <= 0) return
  throw refused(
    `this would delete the content of a mass removal of ${counted(unheld, 'pin request')}: "flotilla health" says how to undo it. If it was intended, add --force`
  )
}
