/** Customers: tokens, their quotas, and the cluster as each caller may see it. */
import type { Access, ClusterApi } from '../../../src/api/cluster-api.ts'
import type { CustomersApi } from '../../../src/api/customers.ts'
import type { QuotaHook } from '../../pins/pin-hooks.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { ConfigFeature } from '../config/config-feature.ts'
import type { ExpiryFeature } from '../expiry/expiry-feature.ts'
import type { NamesFeature } from '../names/names-feature.ts'
import { Callers } from './callers.ts'
import { type CustomerRemovalParts, removeCustomer } from './customer-removal.ts'
import { KeptVersions, type KeptVersionsParts } from './kept-versions.ts'
import { OwnShortages } from './own-shortage.ts'
import { Quotas } from './quotas.ts'
import { Tokens } from './tokens.ts'
import { Usage } from './usage.ts'

export interface CustomersFeature extends Feature<CustomersApi> {
  readonly hook: QuotaHook
  /** Authorization for the servers. @param api the unrestricted calls of the whole peer */
  readonly accessTo: (api: ClusterApi) => Access
}

interface Needed {
  readonly config: ConfigFeature
  readonly names: NamesFeature
  readonly expiry: ExpiryFeature
}

export function buildCustomers(
  core: Core,
  { config: { policy, guard }, names: { names, problemsUnder }, expiry }: Needed
): CustomersFeature {
  const { self, clock, network, pinset, pins, changes, owners, ipfs, copies, health, tasks, emit } = core
  const { consensus, requireState } = core.agreed
  const { nowMs, time } = core.peers
  const usage = buildUsage(core)
  const keptVersions = buildKeptVersions(core)
  const quotas = new Quotas({ pinset, usage, keptVersions, sizes: ipfs.sizes, clock, expire: options => pins.expire(options) })
  const tokens = new Tokens({ self, consensus, pinset, quotas, rpc: network, clock, nowMs, time, requireState, emit })
  const pinsUnder = async (prefix: string) => (await usage.of(prefix)).pins
  const removal: CustomerRemovalParts = {
    ...core,
    tokens,
    changePins: (...call) => changes.change(...call),
    removeNames: (...call) => names.removeUnder(...call),
    // Its times select rows of the trash, which are stamped with this one.
    nowMs: time.latestMs
  }
  return {
    api: {
      addToken: (name, options) => tokens.add(name, options),
      tokens: options => tokens.list(options),
      token: (name, options) => tokens.get(name, options),
      async changeToken(name, options) {
        if (options.may !== undefined && options.may !== 'administer') await guard.checkRevocation(name, options)
        return tokens.change(name, options)
      },
      rotateToken: (name, options) => tokens.rotate(name, options),
      removeCustomer: (name, options) => removeCustomer(removal, name, options),
      async removeToken(name, options) {
        await guard.checkRevocation(name, options)
        return tokens.remove(name, options)
      }
    },
    hook: quotas,
    accessTo: api =>
      new Callers({
        api,
        policy,
        isTokenRequired: () => core.settings.isTokenRequired,
        tokens: () => pinset.tokens,
        owners,
        pinsUnder,
        isOldVersionOf: (...call) => keptVersions.isWaiting(...call),
        nameProblemsUnder: problemsUnder,
        isKuboUp: core.peers.roster.isKuboUp,
        shortages: new OwnShortages({ ...health.holders, pinset, pinsUnder, view: copies.view, tasks, clock }),
        nowMs,
        time,
        requireState,
        isCutOff: core.agreed.isCutOff,
        allowanceOf: token => tokens.allowanceOf(token),
        beginUpload: (...call) => quotas.beginUpload(...call),
        onUse: name => tokens.noteUse(name),
        onSecret: (...call) => expiry.tokenUses.note(...call)
      }),
    async start(subscriptions) {
      subscriptions.use(await usage.start())
      subscriptions.use(await keptVersions.start())
      tokens.start()
    },
    workers: [usage.worker, keptVersions.worker]
  }
}

function buildKeptVersions({ self, store, tasks, pinset, owners, copies, ipfs, peers: { roster } }: Core): KeptVersions {
  const members: KeptVersionsParts['members'] = () => roster.peers.map(({ id, isAlive }) => ({ id, isAlive: isAlive || id === self }))
  return new KeptVersions({ pinset, store, tasks, owners, members, links: ipfs.links, verifier: ipfs.verifier, measure: copies.measure })
}

function buildUsage({ clock, store, tasks, pinset, copies, peers: { roster } }: Core): Usage {
  const canMeasure = (): boolean => roster.ids.some(roster.isKuboUp)
  return new Usage({ pinset, store, clock, tasks, canMeasure, measure: copies.measure })
}
