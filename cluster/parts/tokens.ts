/** Builds authorization: tokens, their quotas, and the cluster as each caller sees it. */
import type { Access, ClusterApi } from '../../src/api.ts'
import { Callers } from '../peers/callers.ts'
import { type CustomerRemovalParts, removeCustomer } from '../peers/customer-removal.ts'
import { Tokens } from '../peers/tokens.ts'
import { OwnShortages } from '../pins/own-shortage.ts'
import type { Names } from '../publishing/names/names.ts'
import type { CopiesParts } from './copies.ts'
import type { Core } from './core.ts'
import type { HealthParts } from './health.ts'
import type { PeersParts } from './peers.ts'
import type { PinsParts } from './pins.ts'

export type TokensParts = ReturnType<typeof buildTokens>

export function buildTokens(
  { self, clock, network, pinset, agreed, tasks, emit }: Core,
  { features, nowMs }: PeersParts,
  { quotas, owners, changes, names }: PinsParts & { readonly names: Names }
) {
  const { consensus, requireState } = agreed
  const tokens = new Tokens({ self, consensus, pinset, features, quotas, rpc: network, clock, nowMs, requireState, emit })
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
