/** `flotilla pin explain <cids..>`: why a pin is on its peers, and why not on the others. */

import { placementJson } from '../../../src/api/json/placement.ts'
import { cidsInFile } from '../../../src/pin-files/pin-files.ts'
import type { PinPlacement } from '../../../src/types.ts'
import { forEachItem, inputItems } from '../../input-items.ts'
import { Progress, printJson, printLines, sizeOrDash, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { namedCid } from '../../pin-names.ts'
import { noteUnpinnedHint } from './unpinned-hints.ts'

export const pinExplainCommand = peerCommand({
  command: 'explain <cids..>',
  describe: 'Explain why each peer holds a pin or not; for an unpinned CID, which peers would hold it',
  builder: parser =>
    parser
      .positional('cids', {
        type: 'string',
        array: true,
        demandOption: true,
        describe: 'Names of pins, or pinned or unpinned CIDs; - reads a list from stdin'
      })
      .option('network', { type: 'boolean', describe: 'Check whether other nodes can fetch it; the default for one CID without --json' })
      .example('$0 pin explain bafybei…', 'each peer with the reason'),
  async handler({ cids, ...options }, client) {
    await using input = await inputItems(cids, { parseArgument: text => namedCid(client, text), parseList: cidsInFile })
    const network = options.network ?? (cids.length === 1 && cids[0] !== '-' && !options.json)
    await forEachItem(input, {
      async call(cid) {
        using line = new Progress()
        if (network) line.show('the members look it up in the IPFS network')
        const placement = await client.explain(cid, network ? { network } : {})
        if (!placement.isPinned) await noteUnpinnedHint(client, cid, input)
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
      sizeOrDash(freeBytes),
      Object.entries(places)
        .map(([name, value]) => `${name}=${value}`)
        .join(' '),
      reason
    ])
  return [
    `${cid}  ${isPinned ? copies : `not pinned; it would get ${copies}`}`,
    ...(problem === '' ? [] : [problem]),
    ...tableOf(['HOLDER', 'PEER', 'FREE', 'TAGS', 'WHY'], rows),
    ...describeReach(peers)
  ]
}

function describeReach(peers: PinPlacement['peers']): readonly string[] {
  const holders = peers.flatMap(({ peer, peerName, reach }) => (reach ? { name: peerName || peer, ...reach } : []))
  if (holders.length === 0) return []
  const answer = (value: boolean | null) => (value === null ? 'unknown' : value ? 'yes' : 'no')
  const rows = holders.map(({ name, isAnnounced, isDialable }) => [name, answer(isAnnounced), answer(isDialable)])
  const byAdvice = Map.groupBy(holders, ({ advice }) => advice)
  const advice = [...byAdvice].flatMap(([text, some]) => (text ? `${some.map(({ name }) => name).join(', ')}: ${text}` : []))
  return ['', 'Can others fetch this?', ...tableOf(['PEER', 'ANNOUNCED', 'DIALABLE'], rows), ...advice]
}
