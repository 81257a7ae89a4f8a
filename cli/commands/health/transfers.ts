/** Says how far the peers are with fetching pins, and the leader with moving them. */

import { counted } from '../../../src/text/counted.ts'
import type { BalanceStatus, Overview, PeerHealth, Transfer } from '../../../src/types.ts'
import { estimateTexts, sizeOrDash } from '../../output.ts'

/** A line for a balance, one for the moves, and one for each peer that has been fetching for a while. */
export function describeTransfers({ balance, moves, peers }: Pick<Overview, 'balance' | 'moves' | 'peers'>): readonly string[] {
  return [
    ...(balance ? [describeBalance(balance)] : []),
    ...(moves ? [`Pins move to new holders: ${transferText(moves)}`] : []),
    ...peers.flatMap(describeFetching)
  ]
}

function describeFetching({ name, fetching, isRefilling }: PeerHealth): readonly string[] {
  if (isRefilling) return [`${name} is not ready until it has its copies back${fetching ? `: ${transferText(fetching)}` : '.'}`]
  return fetching ? [`${name} is fetching: ${transferText(fetching)}`] : []
}

export function describeBalance({ text }: Pick<BalanceStatus, 'text'>): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`
}

/** `120 of 500 pins, 1.2 GiB, 48.0 MiB/s, about 3m left` */
export function transferText(transfer: Transfer): string {
  const { pins, pinsLeft, bytes } = transfer
  const count = pinsLeft === undefined ? `${counted(pins, 'pin')} so far` : `${pins} of ${counted(pins + pinsLeft, 'pin')}`
  return [count, ...(bytes > 0 ? [sizeOrDash(bytes)] : []), ...estimateTexts(transfer)].join(', ')
}
