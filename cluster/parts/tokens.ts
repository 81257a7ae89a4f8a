/** Builds authorization: tokens, their quotas, and the cluster as each caller sees it. */
import type { Access, ClusterApi } from '../../src/api.ts'
import { Callers } from '../peers/callers.ts'
import { Tokens } from '../peers/tokens.ts'
import { Quotas } from '../pins/quotas.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'

export type TokensParts = ReturnType<typeof buildTokens>

export function buildTokens({ self, clock, network, pinset, agreed, ipfs, emit }: Core, { features, nowMs }: PeersParts) {
  const { consensus, requireState } = agreed
  const { kubo } = ipfs
  const quotas = new Quotas({ pinset, sizeOf: (cid, options) => kubo.sizeOf(cid, options) })
  const tokens = new Tokens({ self, consensus, pinset, features, quotas, rpc: network, clock, nowMs, requireState, emit })
  return {
    tokens,
    /** @param api the whole cluster */
    accessTo: (api: ClusterApi): Access =>
      new Callers({
        api,
        tokens: () => pinset.tokens,
        under: prefix => pinset.under(prefix),
        resolve: (path, options) => kubo.resolve(path, options),
        quotas,
        nowMs,
        requireState,
        onUse: name => tokens.noteUse(name)
      }),
    /** Answers calls from other members, and subscribes to the pinset until the result is disposed of. */
    start(): Disposable {
      tokens.start()
      return quotas.start()
    }
  }
}
