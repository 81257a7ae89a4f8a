/** `flotilla pin update FROM TO`: replaces a pin by a new version of its content. Kubo fetches only the blocks that differ. */

import { peerCommand } from '../../peer-command.ts'
import { namedCid, namedTarget } from '../../pin-names.ts'
import { pinOptionsOf, withExpiry } from './options.ts'
import { withUnpinnedHint } from './unpinned-hints.ts'
import { printAgreed, waitAndPrint, waitOption } from './wait.ts'

export const pinUpdateCommand = peerCommand({
  command: 'update <from> <to>',
  describe: 'Pin a new version of the content with the options of the old one; the old pin stays',
  builder: parser =>
    withExpiry(
      parser
        .positional('from', { type: 'string', demandOption: true, describe: 'Name or CID of the old version' })
        .positional('to', { type: 'string', demandOption: true, describe: 'CID or path of the new version' })
        .option('name', { type: 'string', describe: 'Name of the new pin [default: the old name]' })
    )
      .option('wait', waitOption)
      .example('$0 pin update --wait bafyold… bafynew…', 'then "pin rm bafyold…" unpins the old version'),
  async handler({ from, to, name, expireIn, wait, ...options }, client) {
    const pinUpdate = await namedCid(client, from)
    const target = await namedTarget(client, to)
    const asked = pinOptionsOf({ name, expireIn })
    const pin = await withUnpinnedHint(client, client.pin(target, { ...asked, pinUpdate }))
    if (wait) await waitAndPrint(client, pin, { waitFor: wait, json: options.json })
    else printAgreed(pin, options)
  }
})
