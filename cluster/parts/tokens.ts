/** Builds authorization: tokens, their quotas, and the cluster as each caller sees it. */
import type { Access, ClusterApi } from '../../src/api.ts'
import { Callers } from '../peers/callers.ts'
import { type CustomerRemovalParts, removeCustomer } from '../peers/customer-removal.ts'
import { Tokens } from '../peers/tokens.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'
import type { PinsParts } from './pins.ts'

export type TokensParts = ReturnType<typeof buildTokens>

export function buildTokens(
  { self, clock, network, pinset, agreed, emit }: Core,
  { features, nowMs }: PeersParts,
  { quotas, owners, changes }: PinsParts
) {
  const { consensus, requireState } = agreed
  const tokens = new Tokens({ self, consensus, pinset, features, quotas, rpc: network, clock, nowMs, requireState, emit })
  const removal: CustomerRemovalParts = { tokens, consensus, pinset, owners, changePins: (...call) => changes.change(...call), nowMs, emit }
  return {
    tokens,
    removeCustomer: (...call: Parameters<ClusterApi['removeCustomer']>) => removeCustomer(removal, ...call),
    /** @param api the whole cluster */
    accessTo: (api: ClusterApi): Access =>
      new Callers({
        api,
        tokens: () => pinset.tokens,
        under: prefix => pinset.under(prefix),
        owners,
        nowMs,
        requireState,
        allowanceOf: token => tokens.allowanceOf(token),
        onUse: name => tokens.noteUse(name)
      }),
    /** Answers calls from other members, and subscribes to the pinset until the result is disposed of. */
    start(): Disposable {
      tokens.start()
      return quotas.start()
    }
  }
}
