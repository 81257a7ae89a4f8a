/** `flotilla pin recover` makes the peers check the blocks of pins and fetch missing ones; `pin cancel` makes them stop fetching. */

import { pinStatusToJson } from '../../../src/api/json/pins.ts'
import { cidsInFile } from '../../../src/pin-files/pin-files.ts'
import { typedCid } from '../../../src/text/typed-cid.ts'
import type { Cid, PinStatus } from '../../../src/types.ts'
import { command } from '../../command.ts'
import { type CommonOptions, connect } from '../../connection.ts'
import { forEachItem, inputItems } from '../../input-items.ts'
import { printJson, printLine, printLines } from '../../output.ts'
import { describeStatus } from './status.ts'
import { withUnpinnedHint } from './unpinned-hints.ts'

export const pinRecoverCommand = command({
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
})

export async function recoverPins(args: readonly string[], options: CommonOptions): Promise<void> {
  await using input = await inputItems(args, { parseArgument: typedCid, parseList: cidsInFile })
  await using client = connect(options)
  const show = statusPrinter(options)
  if (input.count > 0)
    return await forEachItem(input, { call: cid => withUnpinnedHint(client, client.recover(cid), input), show, json: options.json })
  let count = 0
  for await (const status of client.recoverAll({ scrub: 'full' })) show(status, count++)
  if (options.json) return
  if (count > 0) printLine()
  printLine('Every peer now checks all of its pins. "flotilla status" shows when they were last checked, and how many failed.')
}

export const pinCancelCommand = command({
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
    await using input = await inputItems(cids, { parseArgument: typedCid, parseList: cidsInFile })
    await using client = connect(options)
    const call = (cid: Cid) => withUnpinnedHint(client, client.cancel(cid, { local }), input)
    await forEachItem(input, { call, show: statusPrinter(options), json: options.json })
  }
})

function statusPrinter({ json }: CommonOptions): (status: PinStatus, position: number) => void {
  return (status, position) =>
    json ? printJson(pinStatusToJson(status)) : printLines([...(position === 0 ? [] : ['']), ...describeStatus(status)])
}
