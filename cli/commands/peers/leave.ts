/** `flotilla leave`: removes the answering peer from the cluster, like `peers rm`, and ends its process. */
import { command } from '../../command.ts'
import { connect } from '../../connection.ts'
import { printJson, printLine } from '../../output.ts'

export const leaveCommand = command({
  builder: parser =>
    parser
      .option('force', { type: 'boolean', default: false, describe: 'Leave even if the majority or the only copy of a pin is lost' })
      .epilogue(
        'Its pins move to others. The folder keeps its data. If the daemon is started there again, it answers 503 and changes no pins.'
      ),
  async handler({ host, json, force }) {
    await using client = connect({ host })
    const { id } = await client.id()
    await client.leave({ force })
    if (json) printJson({ left: id })
    else printLine(`peer ${id} has left the cluster and stops`)
  }
})
