/**
 * `flotilla recover`: continues with one peer after the majority was lost for good. With CIDs it is `pin recover`, as in ipfs-cluster; the
 * help does not show this.
 */

import { invalid, refused } from '../../src/errors.ts'
import { command } from '../command.ts'
import { contentsToJson, describeContents } from '../folder/folder-contents.ts'
import { openStopped } from '../folder/stopped-folder.ts'
import { printJson, printLine, printLines } from '../output.ts'
import { recoverPins } from './pin/recover.ts'

export const recoverCommand = command({
  builder: parser =>
    parser
      .option('accept-data-loss', {
        type: 'string',
        describe: 'Confirm the recovery. The value is TERM/INDEX of the last log entry, which the command prints without this option'
      })
      // The CIDs are not declared as positionals, so yargs must not reject them as unknown commands.
      .strictCommands(false)
      .hide('host')
      .example('$0 recover', 'shows what the folder contains, and the next step; changes nothing')
      .example('$0 recover --accept-data-loss 7/1234', 'on the surviving peer with the highest term, and among those the highest index')
      .epilogue('It works in the folder of a stopped peer: $FLOTILLA_PATH, else $IPFS_CLUSTER_PATH, else ~/.flotilla.'),
  async handler({ _: [, ...cids], acceptDataLoss, ...common }) {
    if (cids.length > 0) {
      if (acceptDataLoss !== undefined) throw invalid('--accept-data-loss is for a whole folder: leave out the CIDs')
      return recoverPins(cids.map(String), common)
    }
    const { json } = common
    await using stopped = await openStopped()
    const contents = await stopped.peer.contents()
    const { lastTerm, lastIndex } = contents.log
    const position = `${lastTerm}/${lastIndex}`
    if (acceptDataLoss === undefined) {
      if (json) return printJson(contentsToJson(contents))
      printLines(describeContents(contents))
      printLine()
      printLines(warning.trim().split('\n'))
      printLine()
      printLine(`  flotilla recover --accept-data-loss ${position}`)
      return
    }
    if (acceptDataLoss !== position)
      throw refused(`the last entry of this folder is ${position}, not ${acceptDataLoss}: check that this is the folder you mean`)
    await stopped.peer.recover()
    const after = await stopped.peer.contents()
    if (json) return printJson(contentsToJson(after))
    printLine(
      `this peer is the only member of the new cluster ${after.clusterId}, with ${after.pins} pins: start its service, or "flotilla daemon".`
    )
    printLines(rejoining.split('\n'))
  }
})

const rejoining = `The other survivors must join it. On each:
- Move the data folder aside.
- Set CLUSTER_FLOTILLA_TAKEOVERPINS=true, for a service in /etc/flotilla.env. Otherwise its Kubo keeps its present pins after an unpin.
  Leave this out if another program needs its own pins of the same CIDs in that Kubo.
- Run "flotilla daemon --bootstrap" with the address of this peer, or for a service "sudo flotilla install --join -" with an invitation.`

const warning = `
This would make this peer the only member of a new cluster. Do it only if a majority of the voters is lost for good, and none of them will
be started again with its old data:
- Changes that the other peers made without this one are lost. Run this command in the folder of every surviving peer, and continue with the
  one that has the highest term, and among those the highest index.
- The voters above are those of the last entry. Silent members lose their votes, so as few as two old members may have gone on since then.
  Make sure that the members that you cannot reach are down, and not only cut off.
- The new cluster refuses peers with their old data. Two such peers may continue as the old cluster, beside the new one.
- Make a copy of the folder first.
Nothing has been changed yet. To continue, run this as the same user, and with the same FLOTILLA_PATH:
`
