/** `flotilla backup expect`: how long the cluster waits for a backup before it warns. */

import { backupTargetIdPattern } from '../../../src/api/backup.ts'
import { identifyTarget } from '../../backup/report.ts'
import { parseDurationOption } from '../../option-values.ts'
import { printJson, printLine, roughly } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'

export const expectCommand = peerCommand({
  command: 'expect <within>',
  describe: 'Set how long "flotilla health" waits for the next backup before it warns',
  builder: parser =>
    parser
      .positional('within', {
        type: 'string',
        demandOption: true,
        describe: 'A duration, such as 8d for weekly backups, or never. Until it is set: 2d, from the first backup on',
        coerce: (text: string) => ({ ms: text === 'never' ? null : parseDurationOption(text) })
      })
      .option('target', {
        type: 'string',
        nargs: 1,
        describe: 'Only for this target, or its id in "flotilla health"; with "never", the cluster forgets the target'
      })
      .example('$0 backup expect never --target /mnt/old', 'after you have retired one target')
      .example('$0 backup expect never', 'after you have stopped making backups'),
  async handler({ within: { ms }, target, ...options }, client) {
    const targetId = target === undefined || backupTargetIdPattern.test(target) ? target : identifyTarget(target).targetId
    await client.expectBackups(ms, { targetId })
    if (options.json) return printJson({ within_ms: ms })
    if (ms !== null) printLine(`The cluster warns if no backup ${targetId ? 'to this target ' : ''}ends for ${roughly(ms)}.`)
    else printLine(targetId ? 'The cluster has forgotten this target. Its files are unchanged.' : 'No backups are expected.')
  }
})
