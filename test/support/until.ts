/** Waits for a condition, not for a fixed time. */
import { setTimeout as sleep } from 'node:timers/promises'

/**
 * @param timeoutMs only ends a test that hangs: it must be generous enough for a busy machine
 * @throws Error with `what` if the condition is not true by then
 */
export async function until<T>(what: string, condition: () => T | Promise<T>, timeoutMs = 30_000): Promise<NonNullable<T>> {
  const end = performance.now() + timeoutMs
  for (;;) {
    const began = performance.now()
    const value = await condition()
    if (value) return value as NonNullable<T>
    const now = performance.now()
    if (now > end) throw new Error(`${what}: did not happen within ${timeoutMs} ms`)
    // An expensive condition is polled less often, so that polling leaves the processor to what it waits for.
    await sleep(Math.min(Math.max(leastMs, 3 * (now - began)), mostMs))
  }
}

const leastMs = 5
const mostMs = 250
