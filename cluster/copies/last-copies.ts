/**
 * Finds the pins that need one peer: its Kubo has them, and too few other holders have found them in their own Kubos. Asks the Kubos, because the
 * records of the members can be out of date. A pin that no Kubo has cannot be lost.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { namedMax } from '../health/names.ts'
import type { Pinset } from '../state/pinset.ts'
import { holds } from './copies.ts'
import type { Inventory } from './inventory.ts'
import { foundMax } from './messages.ts'

export interface LastCopiesParts {
  readonly pinset: Pick<Pinset, 'list'>
  readonly inventory: Pick<Inventory, 'of'>
  /** The members that stay. */
  readonly others: () => readonly PeerId[]
  /** Whether `peer`, which does not answer, had no copy of the pin when it last reported. */
  readonly wasWithout: (peer: PeerId, cid: Cid) => boolean
}

export interface LastCopies {
  readonly count: number
  /** The first few of them. */
  readonly named: readonly Cid[]
  /** Whether the peer has answered. If not, it may have these pins. */
  readonly isKnown: boolean
}

export interface LastCopiesOptions extends Abortable {
  /** Copies that others must have: one, so that nothing is lost, or the minimum of the pin. Fewer if there are fewer others. Default: one. */
  readonly copies?: 'one' | 'minimum'
  /** While this is true, the other Kubos read their copies before they count. After that, the daily check of their blocks has to do. */
  readonly isReading?: (() => boolean) | undefined
}

export async function lastCopiesOf(peer: PeerId, parts: LastCopiesParts, options: LastCopiesOptions): Promise<LastCopies> {
  const named: Cid[] = []
  let count = 0
  let isKnown = true
  const look = async (pins: readonly Pin[]) => {
    const left = await withoutOthers(pins, parts, options)
    if (left.length === 0) return
    const answers = await parts.inventory.of(peer, left, { signal: options.signal })
    isKnown &&= answers !== undefined
    // The peer may also have copies of pins that other holders have not fetched yet.
    const only = left.filter((pin, at) => (answers ? answers[at] !== 'no' : holds(peer, pin) && !parts.wasWithout(peer, pin.cid)))
    count += only.length
    named.push(...only.slice(0, namedMax - named.length).map(({ cid }) => cid))
  }
  let page: Pin[] = []
  for await (const pin of parts.pinset.list()) {
    options.signal?.throwIfAborted()
    // A meta-pin only refers to other pins and has no content.
    if (pin.type === 'meta-pin') continue
    page.push(pin)
    if (page.length < foundMax) continue
    await look(page)
    page = []
  }
  await look(page)
  return { count, named, isKnown }
}

/**
 * Removes the pins of which other peers have enough copies. Each pin is looked up on one holder after the other, until there are enough. In
 * each turn every Kubo gets a different part of the pins, so all of them work in parallel.
 */
async function withoutOthers(
  pins: readonly Pin[],
  { inventory, others }: LastCopiesParts,
  { copies = 'one', isReading, signal }: LastCopiesOptions
): Promise<readonly Pin[]> {
  const found = new Map<Pin, number>()
  const peers = others()
  const isEnough = (pin: Pin) => {
    const least = copies === 'one' ? 1 : Math.min(peers.length, Math.max(1, pin.replicationMin))
    return (found.get(pin) ?? 0) >= least
  }
  for (let turn = 0; turn < peers.length && !pins.every(isEnough); turn++) {
    await Promise.all(
      peers.map(async (peer, place) => {
        const asked = pins.filter((pin, at) => (at + turn) % peers.length === place && !isEnough(pin) && holds(peer, pin))
        const answers = asked.length === 0 ? [] : await inventory.of(peer, asked, { isReading: isReading?.(), signal })
        for (const [at, pin] of asked.entries()) if (answers?.[at] === 'yes') found.set(pin, (found.get(pin) ?? 0) + 1)
      })
    )
  }
  return pins.filter(pin => !isEnough(pin))
}
