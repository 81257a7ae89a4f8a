/** The sentence about content that the Kubos keep for `flotilla.unpin_delay`, for the commands that show the state of the cluster. */

import { counted } from '../../../src/text/counted.ts'
import type { HeldSpace } from '../../../src/types.ts'
import { sizeOrDash } from '../../output.ts'

export function describeHeld({ pins, bytes, isComplete }: HeldSpace): string {
  const size = isComplete ? `${sizeOrDash(bytes)} in all Kubos` : bytes > 0 ? `at least ${sizeOrDash(bytes)} in all Kubos` : 'size unknown'
  return `The content of ${counted(pins, 'removed pin')} is held (${size}): "flotilla trash ls" lists them, "flotilla trash empty --all" releases it.`
}
