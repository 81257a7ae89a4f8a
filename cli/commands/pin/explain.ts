/** `flotilla pin explain <cids..>`: why a pin is on its peers, and why not on the others. */

import { placementJson } from '../../../src/api/json/placement.ts'
import { cidsInFile } from '../../../src/pin-files/pin-files.ts'
import { typedCid } from '../../../src/text/typed-cid.ts'
import type { PinPlacement } from '../../../src/types.ts'
import { command } from '../../command.ts'
import { connect } from '../../connection.ts'
import { forEachItem, inputItems } from '../../input-items.ts'
import { printJson, printLines, sizeOf, tableOf } from '../../output.ts'
import { noteOtherVersion } from './other-version.ts'

export const pinExplainCommand = command({
  command: 'explain <cids..>',
  describe: 'Explain why each peer holds a pin or not; for an unpinned CID, which peers would hold it',
  builder: parser =>
    parser
      .positional('cids', {
        type: 'string',
        array: true,
        demandOption: true,
        describe: 'Pinned or unpinned CIDs; - reads a list from stdin'
      })
      .example('$0 pin explain bafybei…', 'each peer with the reason'),
  async handler({ cids, ...options }) {
    await using input = await inputItems(cids, { parseArgument: typedCid, parseList: cidsInFile })
    await using client = connect(options)
    await forEachItem(input, {
      async call(cid) {
        const placement = await client.explain(cid)
        if (!placement.isPinned) await noteOtherVersion(client, cid)
        return placement
      },
      show: (placement, position) =>
        options.json ? printJson(placementJson.write(placement)) : printLines([...(position === 0 ? [] : ['']), ...describe(placement)]),
      json: options.json
    })
  }
})

function describe({ cid, isPinned, replicationMin, replicationMax, problem, peers }: PinPlacement): readonly string[] {
  const range = replicationMin === replicationMax ? `${replicationMin}` : `${replicationMin} to ${replicationMax}`
  const everywhere = replicationMin > 0 ? `a copy on every peer, and at least ${replicationMin}` : 'a copy on every peer'
  const copies = replicationMax === -1 ? everywhere : `${range} ${replicationMax === 1 ? 'copy' : 'copies'}`
  const rows = [...peers]
    .sort((a, b) => Number(b.isChosen) - Number(a.isChosen))
    .map(({ peer, peerName, isChosen, reason, freeBytes, places }) => [
      isChosen ? 'yes' : 'no',
      peerName || peer,
      sizeOf(freeBytes),
      Object.entries(places)
        .map(([name, value]) => `${name}=${value}`)
        .join(' '),
      reason
    ])
  return [
    `${cid}  ${isPinned ? copies : `not pinned; it would get ${copies}`}`,
    ...(problem === '' ? [] : [problem]),
    ...tableOf(['HOLDER', 'PEER', 'FREE', 'TAGS', 'WHY'], rows)
  ]
}
