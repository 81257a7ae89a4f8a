/**
 * Tells the proxy when its Kubo is down. The peer's failure detector gives the suspicion, and a call of the proxy confirms it: that detector
 * also fires for one broken connection, or if Kubo refuses only the peer's secret, and then clients must still reach Kubo.
 */
import type { FailoverApi } from '../../../src/api/proxy-failover.ts'
import { isFromReverseProxy } from '../../../src/kubo/reverse-proxy.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { Limit } from '../../../src/runtime/lifetime.ts'
import type { KuboState, Upstream } from '../http/upstream.ts'

interface OutageParts {
  readonly cluster: Pick<FailoverApi, 'isKuboSuspected' | 'checkKubo'>
  readonly upstream: Pick<Upstream, 'post' | 'state' | 'setState'>
  readonly clock: Pick<Clock, 'sleep'>
  /** Whether a call is under way. A frozen Kubo must then be noticed sooner than by an idle peer. */
  readonly isBusy: () => boolean
  readonly onBack: () => void
}

const intervalMs = 500
/** A running Kubo answers `version` at once. */
const answerMs = 1_000
/** The call stays open for longer, so that a frozen Kubo is used again as soon as it answers. */
const probeMs = 10_000

/** Keeps the state of `upstream` current, until `signal` aborts. */
export async function watchOutages({ cluster, upstream, clock, isBusy, onBack }: OutageParts, signal: AbortSignal): Promise<never> {
  for (;;) {
    await clock.sleep(intervalMs, { signal })
    if (isBusy()) cluster.checkKubo()
    if (upstream.state === 'up' && !cluster.isKuboSuspected()) continue
    const state = await probe(upstream, signal)
    const isBack = state === 'up' && upstream.state !== 'up'
    upstream.setState(state)
    if (isBack) onBack()
  }
}

async function probe(upstream: OutageParts['upstream'], signal: AbortSignal): Promise<KuboState> {
  using limit = new Limit([signal], { ms: probeMs })
  using promptly = new Limit([], { ms: answerMs })
  promptly.signal.addEventListener('abort', () => upstream.setState('unresponsive'))
  try {
    const { status } = await upstream.post('version', { isProbe: true, signal: limit.signal })
    return isFromReverseProxy(status) ? 'unresponsive' : 'up'
  } catch {
    signal.throwIfAborted()
    return promptly.signal.aborted ? 'unresponsive' : 'stopped'
  }
}
