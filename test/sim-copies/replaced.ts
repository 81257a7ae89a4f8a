/** What a simulated peer imports in place of the modules for its store, its network and Raft (`load.ts`). All its other modules are real. */
import type { Dispatcher } from 'undici'
import type { ClusterMember } from '../../cluster/consensus/consensus.ts'
import type { RaftConsensusParts } from '../../cluster/consensus/raft-consensus.ts'
import type { Rpc } from '../../cluster/net/rpc.ts'
import type { Store } from '../../cluster/state/store/store.ts'
import type { Basis } from '../../cluster/wiring/settings.ts'
import type { Multiaddr } from '../../src/types.ts'
import type { ModelCarrier } from './carrier.ts'
import { type LogAccess, ModelConsensus } from './consensus.ts'

/** The surroundings of one process. */
export interface Host {
  /** The name of its data folder, and the host name of its Kubo. */
  readonly name: string
  readonly addresses?: readonly Multiaddr[]
  readonly store: Store
  readonly access: LogAccess
  readonly openRpc: () => Rpc
  readonly carrier: ModelCarrier
  /** Sends an HTTP request to its Kubo. */
  readonly dispatch: (path: string, handler: Dispatcher.DispatchHandler, form: unknown) => void
}

/** The hosts of the running simulation, by name. */
export const hosts = new Map<string, Host>()
const accessByRpc = new WeakMap<object, LogAccess>()

export function hostOf(name: string): Host {
  const host = hosts.get(name)
  if (host === undefined) throw new Error(`the simulation has no host ${name}`)
  return host
}

/** For `cluster/wiring/open-folder.ts`. */
export async function openFolder(folder: string): Promise<Store> {
  return hostOf(folder).store
}

/** For `cluster/wiring/network.ts`. The members are known from the start, so nobody is looked for. */
export async function openNetwork({ settings }: Basis) {
  const { openRpc, access, carrier, addresses = [] } = hostOf(settings.dataFolder)
  const network = Object.assign(openRpc(), {
    addresses,
    relayed: [],
    foreignPeers: [],
    refusalOf: () => undefined,
    carrier,
    serveSockets: async () => new DisposableStack()
  })
  accessByRpc.set(network, access)
  return {
    network,
    nearby: { start() {} },
    discovery: { worker: { name: 'discovery', intervalMs: 3_600_000, work() {} } },
    enter: ({ consensus }: { readonly consensus: ModelConsensus }, me: ClusterMember) => consensus.start(me)
  }
}

/** For `cluster/consensus/raft-consensus.ts`. */
export class RaftConsensus extends ModelConsensus {
  constructor(parts: RaftConsensusParts) {
    super(parts, accessByRpc.get(parts.rpc) as LogAccess) // `openNetwork` has made it
  }
}
