/** Builds what decides about callers: tokens, their limits, and the cluster as each caller sees it. */
import type { Access, ClusterApi, Signed } from '../../src/api.ts'
import type { Network } from '../net/network.ts'
import { Callers } from '../peers/callers.ts'
import { Tokens } from '../peers/tokens.ts'
import { Quotas } from '../pins/quotas.ts'
import type { Pinset } from '../state/pinset.ts'
import type { ConsensusParts } from './consensus.ts'
import type { PeersParts } from './peers.ts'
import type { Basis } from './settings.ts'
import type { IpfsParts } from './tracker.ts'

interface Given {
  readonly network: Network
  readonly pinset: Pinset
  readonly agreed: ConsensusParts
  readonly ipfs: IpfsParts
  readonly peers: PeersParts
  readonly tell: (topic: string, text: string, options: Pick<Signed, 'author'>) => void
}

export type TokensParts = ReturnType<typeof buildTokens>

export function buildTokens({ self, clock }: Basis, { network, pinset, agreed, ipfs, peers, tell }: Given) {
  const { consensus, requireState } = agreed
  const { kubo } = ipfs
  const nowMs = () => Math.round(peers.agreedTimeMs() ?? clock.wallMs())
  const quotas = new Quotas({ pinset, sizeOf: (cid, options) => kubo.sizeOf(cid, options) })
  const tokens = new Tokens({
    ...{ self, consensus, pinset, features: peers.features, quotas, rpc: network, clock, nowMs, requireState, tell }
  })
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
    /** Answers calls from other members, and follows the pinset until the result is disposed of. */
    start(): Disposable {
      tokens.start()
      return quotas.start()
    }
  }
}
