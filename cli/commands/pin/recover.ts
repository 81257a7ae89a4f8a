/** `flotilla pin recover [cids..]`: the peers check the blocks now, and fetch missing ones. */
import type { CommandModule } from 'yargs'
import { pinStatusToJson } from '../../../src/json/pins.ts'
import { cidsInFile } from '../../../src/pin-files/pin-files.ts'
import { typedCid } from '../../../src/text/typed-cid.ts'
import type { PinStatus } from '../../../src/types.ts'
import { type CommonOptions, connect } from '../../connection.ts'
import { forEachGiven, givenItems } from '../../given.ts'
import { printJson, printLine, printLines } from '../../output.ts'
import { namingOtherVersion } from './other-version.ts'
import { describeStatus } from './status.ts'

interface PinRecoverOptions extends CommonOptions {
  readonly cids?: readonly string[] | undefined
}

export const pinRecoverCommand: CommandModule<CommonOptions, PinRecoverOptions> = {
  command: 'recover [cids..]',
  describe: 'Check the blocks of pins now, and fetch missing ones',
  builder: parser =>
    parser
      .positional('cids', {
        type: 'string',
        array: true,
        describe: 'Pins to check; without any, all pins are checked in the background; - reads a list from stdin'
      })
      .example('$0 pin recover bafybei…', 'prints the status when every holder has checked its copy')
      .example('$0 status --filter error --json | $0 pin recover -', 'checks all failed pins'),
  handler: ({ cids = [], ...options }) => recoverPins(cids, options)
}

export async function recoverPins(words: readonly string[], options: CommonOptions): Promise<void> {
  await using given = await givenItems(words, { typed: typedCid, listed: cidsInFile })
  await using client = connect(options)
  const show = (status: PinStatus, position: number) =>
    options.json ? printJson(pinStatusToJson(status)) : printLines([...(position === 0 ? [] : ['']), ...describeStatus(status)])
  if (given.count > 0)
    return await forEachGiven(given, { call: cid => namingOtherVersion(client, client.recover(cid)), show, json: options.json })
  let count = 0
  for await (const status of client.recoverAll()) show(status, count++)
  if (options.json) return
  if (count > 0) printLine()
  printLine('Every peer now checks all of its pins. "flotilla status" shows when they were last checked, and how many failed.')
}
