/** `flotilla pin edit`: changes one request, or the number of copies of many pins. */

import type { SelectedPin } from '../../../src/api/replication.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid, refused } from '../../../src/errors.ts'
import { listedInFile } from '../../../src/pin-files/pin-files.ts'
import { areValidFactors, expectedFactors } from '../../../src/policy.ts'
import type { Cid } from '../../../src/types.ts'
import { inputItems } from '../../input-items.ts'
import { peerCommand } from '../../peer-command.ts'
import { namedCid } from '../../pin-names.ts'
import { allPins, editCopies } from './edit-copies.ts'
import { allocationsOf, pinOptionsOf, withPinOptions } from './options.ts'
import { withUnpinnedHint } from './unpinned-hints.ts'
import { printAgreed, warnIfNotAllocated } from './wait.ts'

export const pinEditCommand = peerCommand({
  command: 'edit [cid..]',
  describe: 'Change one request for a CID, or the number of copies of many pins',
  builder: parser =>
    withPinOptions(
      parser
        .positional('cid', { type: 'string', array: true, describe: 'Name or CID of the pin, or several; - reads a list from stdin' })
        .option('request', {
          type: 'string',
          nargs: 1,
          describe: 'Id of the request, from "pin requests"; needed unless yours is the only one'
        })
    )
      .option('permanent', { type: 'boolean', describe: 'Remove the expiry' })
      .conflicts('permanent', 'expire-in')
      .option('all', { type: 'boolean', describe: 'Change the number of copies of all pins' })
      .option('owner', { type: 'string', nargs: 1, describe: 'Change the copies of the requests under the prefix of this token only' })
      .option('customers', { type: 'boolean', describe: 'Also change the copies of the requests of all customers' })
      .conflicts('owner', 'customers')
      .example('$0 pin edit bafybei… --request 5f2c9e01b7a43d68 --rmin 3 --rmax 3', 'three copies for one owner')
      .example('$0 pin edit --all --rmin 2 --rmax 2', 'two copies of every pin; can be run again if it was interrupted')
      .example('$0 pin edit --rmin 2 --rmax 3 - < cids.txt', 'the pins in a list')
      .epilogue(
        'Omitted options keep their values. --meta replaces all metadata of the request. For many pins, give --rmin and --rmax only.'
      ),
  async handler({ cid: given = [], all, owner, customers, ...options }, client) {
    const [first, second] = given
    if ((first === undefined) === !all) throw invalid('give either CIDs, - for a list on stdin, or --all')
    const wanted = { ...pinOptionsOf(options), ...(options.permanent && { expireAt: null }) }
    if (first !== undefined && first !== '-' && second === undefined && owner === undefined && !customers) {
      const cid = await namedCid(client, first)
      if (Object.keys(wanted).length === 0 && options.allocations === undefined)
        throw invalid('there is nothing to change: give --name, --meta, --rmin, --rmax, --allocations, --expire-in or --permanent')
      const request = options.request ?? (await onlyRequest(client, cid))
      const asked = { ...wanted, ...(await allocationsOf(client, options)) }
      const pin = await client.pin(cid, { ...asked, request })
      warnIfNotAllocated(pin, asked)
      return printAgreed(pin, options)
    }
    const { replicationMin, replicationMax, ...others } = wanted
    if (Object.keys(others).length > 0 || (options.allocations ?? options.request) !== undefined)
      throw invalid('with several pins, --owner or --customers, only --rmin and --rmax can be given: change the rest for one CID at a time')
    if (replicationMin === undefined || replicationMax === undefined)
      throw invalid('to change the copies of many pins, give both --rmin and --rmax')
    if (!areValidFactors(replicationMin, replicationMax)) throw invalid(`--rmin and --rmax do not fit: expected ${expectedFactors}`)
    // An empty value mostly comes from an unset variable in a script.
    if (owner === '') throw invalid('--owner is empty: expected the name of a token with a prefix')
    await using input = all
      ? await allPins(client, owner)
      : await inputItems<SelectedPin>(given, {
          parseArgument: async text => ({ cid: await namedCid(client, text) }),
          parseList: listedInFile
        })
    await editCopies(client, input, { replicationMin, replicationMax, owner, withCustomers: customers, isAll: all, json: options.json })
  }
})

async function onlyRequest(client: FlotillaClient, cid: Cid): Promise<string> {
  const [first, ...others] = await withUnpinnedHint(client, client.requests(cid))
  // An edit can make a request expire, so that of a customer or of the pinning service has to be named.
  if (first?.id === 'base' && others.length === 0) return first.id
  throw refused(
    `the pin has ${others.length > 0 ? `${others.length + 1} requests` : 'no request of yours'}, so choose one by --request: "flotilla pin requests ${cid}" lists them`
  )
}
