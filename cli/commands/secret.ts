/** `flotilla secret`: replaces the secret of the network while the cluster runs, and shows the progress. */

import { secretStatusJson } from '../../src/api/json/secret.ts'
import { counted } from '../../src/text/counted.ts'
import type { PeerSecret, SecretStatus } from '../../src/types.ts'
import { group } from '../command.ts'
import { noteLine, printJson, printLine, printLines, tableOf } from '../output.ts'
import { peerCommand } from '../peer-command.ts'

const labels: Readonly<Record<PeerSecret['knows'], string>> = {
  new: 'the new one',
  new_and_old: 'both, and uses the new one',
  old_and_new: 'both, and uses the old one',
  old: 'another one',
  none: 'none',
  unknown: 'not known'
}

const statusCommand = peerCommand({
  command: 'status',
  describe: 'Show which secrets each peer accepts',
  async handler(options, client) {
    const status = await client.secretStatus()
    if (options.json) printJson(secretStatusJson.write(status))
    else if (status.isReplacing) {
      printLines(
        tableOf(
          ['PEER', 'SECRET'],
          status.peers.map(({ id, name, knows }) => [name || id, labels[knows]])
        )
      )
      printLine('Two secrets are valid. "flotilla secret end-old" ends the old one; "flotilla secret replace" also makes a new one.')
    } else
      printLine(
        `one secret is valid: confirmed by ${status.peers.filter(({ knows }) => knows === 'new').length} of ${counted(status.peers.length, 'peer')}`
      )
    if (!options.json) printLines(blockersOf(status))
  }
})

const replaceCommand = peerCommand({
  command: 'replace',
  describe: 'Give all peers a new secret while they run',
  builder: parser =>
    parser
      .option('keep-old', {
        type: 'boolean',
        default: false,
        describe: 'Accept the old secret too, until "flotilla secret end-old"'
      })
      .epilogue(
        'All members must be running. Each writes the new secret to its service.json. If the command is interrupted, run it again: the old secret ' +
          'stays valid until all members have the new one. Invitations that were printed before become invalid.'
      ),
  async handler({ 'keep-old': keepOld, ...options }, client) {
    const status = await client.replaceSecret({ keepOld })
    if (options.json) return printJson(secretStatusJson.write(status))
    const where = `${counted(status.peers.length, 'peer')} ${status.peers.length === 1 ? 'has' : 'have'} a new secret, in cluster.secret of service.json`
    printLine(keepOld ? `${where}; the old one is valid until "flotilla secret end-old"` : where)
    noteLine('Check that you know each of them:')
    for (const { id, name } of status.peers) noteLine(`  ${id}  ${name}`)
  }
})

const endOldCommand = peerCommand({
  command: 'end-old',
  describe: 'Revoke the old secret after "secret replace --keep-old"',
  async handler(options, client) {
    const status = await client.endOldSecret()
    if (options.json) printJson(secretStatusJson.write(status))
    else printLine('the old secret is no longer valid')
  }
})

function blockersOf({ peers }: SecretStatus): readonly string[] {
  return peers.filter(({ hindrance }) => hindrance !== '').map(({ id, name, hindrance }) => `${name || id} ${hindrance}`)
}

export const secretCommand = group('secret', [statusCommand, replaceCommand, endOldCommand])
