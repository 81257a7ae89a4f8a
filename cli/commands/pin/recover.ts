/** `flotilla pin recover` makes the peers check the blocks of pins and fetch missing ones; `pin cancel` makes them stop fetching. */

import { pinStatusToJson } from '../../../src/api/json/pins.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { peerUnreachable, refused } from '../../../src/errors.ts'
import { cidsInFile } from '../../../src/pin-files/pin-files.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { Cid, PinStatus } from '../../../src/types.ts'
import { command } from '../../command.ts'
import { type CommonOptions, connect } from '../../connection.ts'
import { forEachItem, inputItems } from '../../input-items.ts'
import { noteLine, Progress, printJson, printLine, printLines } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { namedCid } from '../../pin-names.ts'
import { describeStatus } from './status.ts'
import { withUnpinnedHint } from './unpinned-hints.ts'

/** A log has no progress line, and gets an ordinary line this often. */
const loggedProgressMs = 30_000
const shownMax = 100_000

export const pinRecoverCommand = command({
  command: 'recover [cids..]',
  describe: 'Read every block of pins on their holders, and repair what is damaged',
  builder: parser =>
    parser
      .positional('cids', {
        type: 'string',
        array: true,
        describe: 'Names or CIDs of the pins to check; without any, all pins; - reads a list from stdin'
      })
      .example('$0 pin recover bafybei…', 'prints the status when every holder has checked its copy')
      .example('$0 status --filter error --json | $0 pin recover -', 'checks all failed pins')
      .epilogue('The exit code is 0 only if every holder has read its copies, and they are intact or were repaired.'),
  handler: ({ cids = [], ...options }) => recoverPins(cids, options)
})

export async function recoverPins(args: readonly string[], options: CommonOptions): Promise<void> {
  await using client = connect(options)
  await using input = await inputItems(args, { parseArgument: text => namedCid(client, text), parseList: cidsInFile })
  using line = new Progress({ logMs: loggedProgressMs })
  const checks = new Checks(client, line)
  const show = statusPrinter(options)
  if (args.length > 0) {
    const call = async (cid: Cid): Promise<PinStatus> => {
      await withUnpinnedHint(client, checks.run(cid), input)
      return client.status(cid)
    }
    await forEachItem(input, { call, show, json: options.json })
  } else {
    // Each holder names a pin that fails.
    const shown = new Recent<Cid, true>(shownMax)
    let position = 0
    await checks.run(undefined, async cid => {
      if (shown.get(cid)) return
      shown.set(cid, true)
      show(await client.status(cid), position++)
    })
  }
  if (checks.hasFailed) throw refused('not every copy was read and found intact')
  if (args.length === 0 && !options.json) printLine(`All copies are intact: ${checks.progress}.`)
}

/** Runs checks, shows their common progress, and names each failure on stderr. */
class Checks {
  hasFailed = false
  readonly #client: FlotillaClient
  readonly #line: Progress
  readonly #totals = { copies: 0, bytes: 0 }

  constructor(client: FlotillaClient, line: Progress) {
    this.#client = client
    this.#line = line
  }

  get progress(): string {
    const { copies, bytes } = this.#totals
    return `${copies} ${copies === 1 ? 'copy' : 'copies'} checked, ${formatSize(bytes)} read`
  }

  async run(cid: Cid | undefined, onFailedPin?: (cid: Cid) => Promise<void>): Promise<void> {
    let last = { copies: 0, bytes: 0, done: false }
    for await (const next of this.#client.checkPins({ cid })) {
      this.#totals.copies += next.copies - last.copies
      this.#totals.bytes += next.bytes - last.bytes
      last = next
      for (const { cid, peer, peerName, error } of next.failures) {
        this.hasFailed = true
        noteLine(`${cid ?? 'the copies'} on ${peerName || peer}: ${error}`)
        if (cid !== null) await onFailedPin?.(cid)
      }
      this.#line.show(this.progress)
    }
    if (!last.done) throw peerUnreachable('the check has ended without a result: run it again')
  }
}

export const pinCancelCommand = peerCommand({
  command: 'cancel <cids..>',
  describe: 'Stop fetching pins, but keep them in the pinset; "pin rm" unpins them',
  builder: parser =>
    parser
      .positional('cids', {
        type: 'string',
        array: true,
        demandOption: true,
        describe: 'Names or CIDs of pins that are being fetched, are queued, or have failed; - reads a list from stdin'
      })
      .option('local', { type: 'boolean', describe: 'Only on the contacted peer' })
      .example('$0 pin cancel bafybei…', '"pin recover" or "pin add" with the same CID starts it again'),
  async handler({ cids, local, ...options }, client) {
    await using input = await inputItems(cids, { parseArgument: text => namedCid(client, text), parseList: cidsInFile })
    const call = (cid: Cid) => withUnpinnedHint(client, client.cancel(cid, { local }), input)
    await forEachItem(input, { call, show: statusPrinter(options), json: options.json })
  }
})

function statusPrinter({ json }: CommonOptions): (status: PinStatus, position: number) => void {
  return (status, position) =>
    json ? printJson(pinStatusToJson(status)) : printLines([...(position === 0 ? [] : ['']), ...describeStatus(status)])
}
