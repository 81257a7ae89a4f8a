/** Asks the holders of pins for their measured sizes. One holder of a pin is asked at a time, so that only one Kubo reads its blocks. */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Pin } from '../../src/types.ts'
import type { Caller } from '../net/endpoint.ts'
import { holds } from '../placement/allocator.ts'
import { estimateCopies, measureCopies, statedSizes } from './endpoints.ts'
import type { KnownPeer } from './enough-copies.ts'

/** Content, and the peers that are asked for its size. */
export type HeldContent = Pick<Pin, 'cid' | 'mode' | 'type' | 'allocations'>

export interface HolderSizesParts {
  readonly rpc: Caller
  readonly members: () => readonly Pick<KnownPeer, 'id' | 'isAlive'>[]
}

export interface MeasureOptions extends Abortable {
  readonly onMeasuring?: () => void
  /** `false`: a large pin is not read, and counts with the size that it states. */
  readonly isExact?: boolean
  /** No pin is read if it states a size. */
  readonly isStated?: boolean
}

/** @param pins at most `findMax` @returns their bytes; `null` where no holder has measured them yet */
export async function sizesAtHolders(
  { rpc, members }: HolderSizesParts,
  pins: readonly HeldContent[],
  { signal, onMeasuring, isExact = true, isStated = false }: MeasureOptions = {}
): Promise<readonly (number | null)[]> {
  const peers = members()
    .flatMap(({ id, isAlive }) => (isAlive || id === rpc.self ? [id] : []))
    .sort()
  const sizes = pins.map((): number | null => null)
  let open = pins.map((pin, at) => {
    const holders = peers.filter(peer => holds(peer, pin))
    // Every peer asks in the same order, which differs from pin to pin.
    const first = pin.cid.charCodeAt(pin.cid.length - 2) % holders.length
    return { pin, at, holders: [...holders.slice(first), ...holders.slice(0, first)] }
  })
  while (open.length > 0) {
    const rounds = [...Map.groupBy(open, ({ holders }) => holders.shift())].map(async ([peer, asked]) => {
      if (peer === undefined) return []
      const request = asked.map(({ pin: { cid, mode } }) => ({ cid, mode }))
      const stated = isStated ? await statedSizes.callOr(rpc, peer, request, { signal, fallback: () => [] }) : undefined
      const estimates = isExact ? stated : await estimateCopies.callOr(rpc, peer, request, { signal, fallback: () => [] })
      // A holder that does not answer is treated like one without a copy.
      const answers = estimates ?? (await measureCopies.callOr(rpc, peer, request, { signal, fallback: () => [] }))
      return asked.filter(({ at }, number) => {
        const answer = answers[number] ?? null
        if (typeof answer === 'number') sizes[at] = answer
        if (answer === 'measuring') onMeasuring?.()
        return answer === null
      })
    })
    open = (await Promise.all(rounds)).flat()
  }
  return sizes
}
