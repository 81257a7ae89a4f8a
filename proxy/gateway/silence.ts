/** Tells a gateway that is frozen from one that is only slow, because it waits for a block. */
import type { KuboGateway } from './kubo-gateways.ts'

export interface SilenceWatch {
  /** Whether another gateway could take over. If not, this one gets the whole idle timeout. */
  hasFallback(): boolean
  /** Called at each interval: whether bytes have arrived since the last call, or nobody waits for any. */
  isActive?(): boolean
  /** Called after the first interval of each silence. Kubo waits like this for a block that it cannot read. */
  onStall(): void
  onSilent(error: Error): void
}

/** While a gateway sends nothing, it gets a health check at this interval. */
const intervalMs = 3_000
/** Longer than Kubo's own timeout, which gives up after 30 s without a block. */
export const idleTimeoutMs = 120_000

export function watchSilence(
  gateway: Pick<KuboGateway, 'checkHealth'>,
  { hasFallback, isActive, onStall, onSilent }: SilenceWatch
): Disposable {
  let silentMs = 0
  let isOver = false
  const check = async () => {
    silentMs = isActive?.() ? 0 : silentMs + intervalMs
    if (silentMs === intervalMs) onStall()
    if (silentMs >= idleTimeoutMs) return onSilent(new Error(`it sent nothing for ${idleTimeoutMs / 1_000} s`))
    if (silentMs === 0 || !hasFallback() || (await gateway.checkHealth()) || isOver) return
    if (isActive?.()) silentMs = 0
    else if (silentMs > 0) onSilent(new Error('it does not respond'))
  }
  const timer = setInterval(() => void check(), intervalMs)
  return {
    [Symbol.dispose]() {
      isOver = true
      clearInterval(timer)
    }
  }
}
