/** `flotilla id`: describes the answering peer. */

import { peerInfoJson } from '../../../src/api/json/peers.ts'
import { counted } from '../../../src/text/counted.ts'
import type { PeerInfo } from '../../../src/types.ts'
import { printJson, printLines } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'

export const idCommand = peerCommand({
  async handler(options, client) {
    const info = await client.id()
    if (options.json) printJson(peerInfoJson.write(info))
    else printLines(describePeer(info))
  }
})

/** A few lines about one peer. */
export function describePeer(info: PeerInfo): readonly string[] {
  if (info.error !== '') return [`${info.name || 'a peer'}  ${info.id}`, `  not reached: ${info.error}`]
  const others = info.clusterPeers.filter(peer => peer !== info.id).length
  const { ipfs } = info
  return [
    `${info.name}  ${info.id}`,
    `  version ${info.version}, a cluster with ${counted(others, 'other peer')}`,
    ...info.addresses.map(address => `  ${address}`),
    ipfs.error === '' ? `  Kubo ${ipfs.id ?? ''}` : `  Kubo does not answer: ${ipfs.error}`,
    ...ipfs.addresses.map(address => `    ${address}`)
  ]
}
