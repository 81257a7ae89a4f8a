/** Members with sizes in GB, for the estimates of capacity. */
import type { Candidate } from '../../cluster/placement/allocator.ts'
import type { PeerId } from '../../src/types.ts'

export const gb = 1e9

export function memberId(number: number): PeerId {
  return `peer-${number}` as PeerId
}

/** It has no reserve, so it is full at `totalGb`, and moves stop at 95 % of that. */
export function sizedMember(
  number: number,
  totalGb: number,
  { usedGb = 0, ...rest }: { usedGb?: number } & Partial<Candidate> = {}
): Candidate {
  return {
    id: memberId(number),
    isAlive: true,
    totalBytes: totalGb * gb,
    usedBytes: usedGb * gb,
    freeBytes: (totalGb - usedGb) * gb,
    ...rest
  }
}
