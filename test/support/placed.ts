import type { Cid } from '../../src/types.ts'
import type { KuboWorld } from './kubo-world.ts'
import { settled } from './settled.ts'
import { until } from './until.ts'

/**
 * Pins each CID on exactly these members, given in rising order, and waits until only their Kubos have it. One call of `pin` does not ensure
 * that: a member that stalls is passed over, or loses its new pins to others.
 */
export async function place(world: KuboWorld, wanted: ReadonlyMap<Cid, readonly number[]>): Promise<void> {
  const { client } = world.peer(0)
  const isPlaced = async ([cid, numbers]: readonly [Cid, readonly number[]]) => {
    const userAllocations = await Promise.all(numbers.map(number => world.idOf(number)))
    const pin = await client.allocation(cid).catch(() => undefined)
    if (userAllocations.every(id => pin?.allocations.includes(id))) return String(await world.holders(cid)) === String(numbers)
    await client.pin(cid, { replicationMin: numbers.length, replicationMax: numbers.length, userAllocations })
    return false
  }
  const arePlaced = async () => {
    await settled(world.daemons)
    return (await Promise.all([...wanted].map(isPlaced))).every(Boolean)
  }
  await until('the pins are on their members', arePlaced, 90_000)
}
