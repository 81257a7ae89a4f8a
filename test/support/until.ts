/** Waits for a condition, not for a fixed time. */
import { setTimeout as sleep } from 'node:timers/promises'

/**
 * @param timeoutMs only ends a test that hangs: it must be generous enough for a busy machine
 * @throws Error with `what` if the condition is not true by then
 */
export async function until<T>(what: string, condition: () => T | Promise<T>, timeoutMs = 30_000): Promise<NonNullable<T>> {
  const firstMs = performance.now()
  const end = firstMs + timeoutMs
  for (;;) {
    const began = performance.now()
    const value = await condition()
    if (value) return value as NonNullable<T>
    const now = performance.now()
    if (now > end) throw new Error(`${what}: did not happen within ${timeoutMs} ms`)
    // An expensive condition is polled less often, so that polling leaves the processor to what it waits for. So is one that takes long to
    // become true.
    await sleep(Math.min(Math.max(leastMs, 5 * (now - began), (now - firstMs) / 10), mostMs))
  }
}

const leastMs = 5
const mostMs = 250
