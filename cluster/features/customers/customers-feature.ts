/** Builds authorization: tokens, their quotas, and the cluster as each caller sees it. */
import type { Access, ClusterApi } from '../../../src/api/cluster-api.ts'
import type { CopiesParts } from '../../parts/copies.ts'
import type { Core } from '../../parts/core.ts'
import type { HealthParts } from '../../parts/health.ts'
import type { PeersParts } from '../../parts/peers.ts'
import type { PinsParts } from '../../parts/pins.ts'
import type { Names } from '../names/names.ts'
import { Callers } from './callers.ts'
import { type CustomerRemovalParts, removeCustomer } from './customer-removal.ts'
import { OwnShortages } from './own-shortage.ts'
import { Tokens } from './tokens.ts'

export type TokensParts = ReturnType<typeof buildTokens>

export function buildTokens(
  { self, clock, network, pinset, agreed, tasks, emit }: Core,
  { capabilities, nowMs }: PeersParts,
  { quotas, owners, changes, names }: PinsParts & { readonly names: Names }
) {
  const { consensus, requireState } = agreed
  const tokens = new Tokens({ self, consensus, pinset, capabilities, quotas, rpc: network, clock, nowMs, requireState, emit })
  const pinsUnder = async (prefix: string) => (await quotas.use(prefix)).pins
  const removal: CustomerRemovalParts = {
    tokens,
    consensus,
    pinset,
    owners,
    changePins: (...call) => changes.change(...call),
    removeNames: (...call) => names.removeUnder(...call),
    nowMs,
    emit
  }
  return {
    tokens,
    removeCustomer: (...call: Parameters<ClusterApi['removeCustomer']>) => removeCustomer(removal, ...call),
    /** @param api the whole cluster */
    accessTo: (api: ClusterApi, { view }: CopiesParts, { holders }: HealthParts): Access =>
      new Callers({
        api,
        tokens: () => pinset.tokens,
        owners,
        pinsUnder,
        shortages: new OwnShortages({ ...holders, pinset, pinsUnder, view, tasks, clock }),
        nowMs,
        requireState,
        allowanceOf: token => tokens.allowanceOf(token),
        beginUpload: (...call) => quotas.beginUpload(...call),
        onUse: name => tokens.noteUse(name)
      }),
    /** Answers calls from other members. */
    start: () => tokens.start()
  }
}
