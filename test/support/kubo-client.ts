/** The product's client for Kubo, with the settings of tests. */
import { openGate } from '../../cluster/kubo/block-gate.ts'
import { Kubo, type KuboSettings } from '../../cluster/kubo/kubo.ts'

/** @param settings.timeoutMs the value of each time limit that is not given */
export function kuboClient(
  api: string,
  { timeoutMs, ...settings }: Partial<KuboSettings> & { readonly timeoutMs: number },
  gate = openGate
): Kubo {
  const limits = { requestTimeoutMs: timeoutMs, pinTimeoutMs: timeoutMs, unpinTimeoutMs: timeoutMs }
  return new Kubo({ api, authorization: null, checksDisk: true, ...limits, ...settings }, gate)
}
