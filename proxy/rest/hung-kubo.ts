/** Detects a Kubo that hangs during an upload. Its connection stays open then, and the upload would wait forever. */

import { setTimeout as sleep } from 'node:timers/promises'
import { ClusterError } from '../../src/errors.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import type { Upstream } from '../kubo/http/upstream.ts'

/**
 * @param options.timeoutMs after this time without a response Kubo counts as hung
 * @returns the error for the client. Never resolves while Kubo responds
 * @throws the reason of `signal`
 */
export async function detectHungKubo(
  kubo: Pick<Upstream, 'post'>,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal }
): Promise<ClusterError> {
  const halfMs = timeoutMs / 2
  for (;;) {
    await sleep(halfMs, undefined, { signal })
    try {
      // Any answer will do, also a refusal.
      await kubo.post('version', { signal: deadline(halfMs, signal) })
    } catch {
      signal.throwIfAborted()
      const message = 'the Kubo of this peer has stopped answering during the upload: nothing was pinned'
      return new ClusterError({ code: 'kubo_unreachable' }, message)
    }
  }
}
