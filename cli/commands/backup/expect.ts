/** `flotilla backup expect`: how long the cluster waits for a backup before it warns. */
import { command } from '../../command.ts'
import { connect } from '../../connection.ts'
import { parseDurationOption } from '../../option-values.ts'
import { printJson, printLine, roughly } from '../../output.ts'

export const expectCommand = command({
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
      .example('$0 backup expect never', 'after you have stopped making backups'),
  async handler({ within: { ms }, ...options }) {
    await using client = connect(options)
    await client.expectBackups(ms)
    if (options.json) return printJson({ within_ms: ms })
    printLine(ms === null ? 'No backups are expected.' : `The cluster warns if no backup ends for ${roughly(ms)}.`)
  }
})
