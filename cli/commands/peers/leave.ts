/** `flotilla leave`: removes the answering peer from the cluster, like `peers rm`, and ends its process. */
import { refused } from '../../../src/errors.ts'
import type { PeerId } from '../../../src/types.ts'
import { environment, textIn, type Variables } from '../../config/environment.ts'
import { folderVariable, peerFolder } from '../../config/file.ts'
import { identityOf } from '../../folder/peer-folder.ts'
import { printJson, printLine } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'

export const leaveCommand = peerCommand({
  builder: parser =>
    parser
      .option('force', { type: 'boolean', default: false, describe: 'Leave even if the majority or the only copy of a pin is lost' })
      .epilogue(
        'Its pins move to others. The folder keeps its data. If the daemon is started there again, it answers 503 and changes no pins.'
      ),
  async handler({ host, json, force }, client) {
    const { id } = await client.id()
    if (host === undefined) await refuseOtherPeer(id, environment())
    await client.leave({ force })
    if (json) printJson({ left: id })
    else printLine(`peer ${id} has left the cluster and stops`)
  }
})

/**
 * With several peers on one machine, FLOTILLA_PATH looks as if it chose one, but the call goes to the default port.
 * @throws ClusterError `refused` if the variables name no address, and the folder of another peer than `answering`
 */
export async function refuseOtherPeer(answering: PeerId, variables: Variables): Promise<void> {
  if (textIn(variables, 'FLOTILLA_HOST') !== undefined || folderVariable(variables) === undefined) return
  const folder = peerFolder(variables)
  // The folder may belong to another user.
  const meant = await identityOf(folder, variables).catch(() => undefined)
  if (meant === undefined || meant.id === answering) return
  throw refused(
    `the peer at port 9094 is ${answering}, not the one of ${folder}: give the REST address of the peer that is to leave with --host`
  )
}
