/** The sentence about content that the Kubos keep for `flotilla.unpin_delay`, for the commands that show the state of the cluster. */

import { heldSize } from '../../../src/status/held.ts'
import { counted } from '../../../src/text/counted.ts'
import type { HeldSpace, PeerHealth } from '../../../src/types.ts'
import { sizeOrDash } from '../../output.ts'

export function describeHeld(held: HeldSpace, peers: readonly PeerHealth[]): string {
  const size = heldSize(held, peers, sizeOrDash) ?? 'size unknown'
  const commands = '"flotilla trash ls" lists them, "flotilla trash empty --all" releases it'
  return `The content of ${counted(held.pins, 'removed pin')} is held (${size}): ${commands}, except for blocks that it shares with pins.`
}
