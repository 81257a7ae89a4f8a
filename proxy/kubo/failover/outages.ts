/**
 * Tells the proxy when its Kubo is down. The peer's failure detector gives the suspicion, and a call of the proxy confirms it: that detector
 * also fires for one broken connection, or if Kubo refuses only the peer's secret, and then clients must still reach Kubo.
 */
import type { FailoverApi } from '../../../src/api/proxy-failover.ts'
import { isFromReverseProxy } from '../../../src/kubo/reverse-proxy.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import type { KuboState, Upstream } from '../http/upstream.ts'

interface OutageParts {
  readonly cluster: Pick<FailoverApi, 'isKuboSuspected' | 'checkKubo' | 'isDiskHung'>
  readonly upstream: Pick<Upstream, 'post' | 'state' | 'setState'>
  /** Whether a call is under way. A frozen Kubo must then be noticed sooner than by an idle peer. */
  readonly isBusy: () => boolean
  readonly onBack: () => void
}

const intervalMs = 500
/** A running Kubo answers `version` at once. */
const answerMs = 1_000
/** The call stays open for longer, so that a frozen Kubo is used again as soon as it answers. */
const probeMs = 10_000

/** Keeps the state of `upstream` current. */
export function outageWorker(parts: OutageParts): Worker {
  return { name: 'watch for outages of kubo', intervalMs, isDelayed: true, work: signal => checkForOutage(parts, signal) }
}

async function checkForOutage({ cluster, upstream, isBusy, onBack }: OutageParts, signal: AbortSignal): Promise<void> {
  if (isBusy()) cluster.checkKubo()
  if (upstream.state === 'up' && !cluster.isKuboSuspected()) return
  // A Kubo whose disk hangs would answer the probe.
  const state = cluster.isDiskHung() ? 'unresponsive' : await probe(upstream, signal)
  const isBack = state === 'up' && upstream.state !== 'up'
  upstream.setState(state)
  if (isBack) onBack()
}

async function probe(upstream: OutageParts['upstream'], signal: AbortSignal): Promise<KuboState> {
  using limit = new AbortScope([signal], { ms: probeMs })
  using promptly = new AbortScope([], { ms: answerMs })
  promptly.signal.addEventListener('abort', () => upstream.setState('unresponsive'))
  try {
    const { status } = await upstream.post('version', { isProbe: true, signal: limit.signal })
    return isFromReverseProxy(status) ? 'unresponsive' : 'up'
  } catch {
    signal.throwIfAborted()
    return promptly.signal.aborted ? 'unresponsive' : 'stopped'
  }
}
