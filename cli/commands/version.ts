/** `flotilla version`: the version of the answering peer. `--version` prints that of the program itself. */

import { versionJson } from '../../src/api/json/peers.ts'
import { noteLine, printJson, printLine } from '../output.ts'
import { peerCommand } from '../peer-command.ts'
import { withoutKubo } from '../up/nodes/layout.ts'

export const versionCommand = peerCommand({
  async handler(options, client) {
    const version = await client.version()
    if (options.json) return printJson(versionJson.write(version))
    printLine(version)
    const { name } = await client.id()
    if (name.endsWith(withoutKubo))
      noteLine(
        'This peer has no Kubo: flotilla\'s built-in IPFS node stands in. Install Kubo and start "flotilla up" again to go on with it.'
      )
  }
})
