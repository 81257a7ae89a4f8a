/** `flotilla pin cancel <cids..>`: the peers stop fetching, and the pins stay agreed. */
import type { CommandModule } from 'yargs'
import { pinStatusToJson } from '../../../src/json/pins.ts'
import { cidsInFile } from '../../../src/pin-files/pin-files.ts'
import { typedCid } from '../../../src/text/typed-cid.ts'
import { type CommonOptions, connect } from '../../connection.ts'
import { forEachGiven, givenItems } from '../../given.ts'
import { printJson, printLines } from '../../output.ts'
import { namingOtherVersion } from './other-version.ts'
import { describeStatus } from './status.ts'

interface PinCancelOptions extends CommonOptions {
  readonly cids: readonly string[]
  readonly local?: boolean | undefined
}

export const pinCancelCommand: CommandModule<CommonOptions, PinCancelOptions> = {
  command: 'cancel <cids..>',
  describe: 'Stop fetching pins, but keep them in the pinset; "pin rm" unpins them',
  builder: parser =>
    parser
      .positional('cids', {
        type: 'string',
        array: true,
        demandOption: true,
        describe: 'Pins that are being fetched, are queued, or have failed; - reads a list from stdin'
      })
      .option('local', { type: 'boolean', describe: 'Only on the contacted peer' })
      .example('$0 pin cancel bafybei…', '"pin recover" or "pin add" with the same CID starts it again'),
  async handler({ cids, local, ...options }) {
    await using given = await givenItems(cids, { typed: typedCid, listed: cidsInFile })
    await using client = connect(options)
    await forEachGiven(given, {
      call: cid => namingOtherVersion(client, client.cancel(cid, { local })),
      show: (status, position) =>
        options.json ? printJson(pinStatusToJson(status)) : printLines([...(position === 0 ? [] : ['']), ...describeStatus(status)]),
      json: options.json
    })
  }
}
