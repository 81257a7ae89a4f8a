/** What the owner of a peer passes to it, and what its parts are built from. */

import type { NoticeReceiver } from '../../src/api/notice.ts'
import type { PolicySettings } from '../../src/policy.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'
import type { EtcdSettings } from '../consensus/etcd/settings.ts'
import type { DriverSettings } from '../consensus/settings.ts'
import type { KuboSettings } from '../kubo/kubo.ts'
import type { NetworkSettings, PeerNetwork } from '../net/network.ts'
import type { JoiningSettings } from '../peers/joining.ts'
import type { RosterSettings } from '../peers/roster.ts'
import type { SecretKeeper } from '../peers/secret-rotation.ts'
import type { PinsSettings } from '../pins/pins.ts'
import type { RepairLoopSettings } from '../repair/repair-loop.ts'
import type { StoreSettings } from '../state/store/open-store.ts'
import type { TrackerSettings } from '../tracker/tracker.ts'
import type { openFolder } from './open-folder.ts'

/** How a peer opens its store and its network. */
export interface PeerIo {
  readonly openStore: typeof openFolder
  readonly createNetwork: (parts: { readonly clock: Clock; readonly log: Log }, settings: NetworkSettings) => PeerNetwork
}

export interface PeerParts {
  readonly io: PeerIo
  readonly clock: Clock
  readonly log: Log
  /** Called if the peer cannot go on. The owner must dispose it and end the process. */
  readonly onFatal: (error: unknown) => void
  /**
   * Called once the peer has left the cluster. The owner must dispose it and end the process, but the call that asked for it still needs
   * its answer first.
   */
  readonly onLeft: () => void
  /** Called once a peer that was removed is a member again. The owner must dispose it, and start it anew. */
  readonly onRejoined: () => void
  /** The last uncaught error, for `health`. `null` if there was none recently. */
  readonly strayError: () => string | null
  /** Where notifications of problems go. Without it, other members may send them. */
  readonly notify: NoticeReceiver | undefined
  /** Called with the reason, in one sentence, while this peer waits for a cluster to join. */
  readonly onWait: (reason: string) => void
}

export interface PeerSettings {
  readonly name: string
  readonly version: string
  /** Folder of the store; created if it is missing. */
  readonly dataFolder: string
  readonly store: StoreSettings
  readonly network: Omit<NetworkSettings, 'name' | 'bootstrap' | 'secret' | 'otherSecrets'>
  readonly secrets: SecretKeeper
  readonly joining: Omit<JoiningSettings, 'self'>
  /** Time between two mDNS announcements. 0 turns off both announcing and discovery. */
  readonly mdnsIntervalMs: number
  readonly raft: DriverSettings
  /** Consensus through etcd. `null`: the built-in Raft. */
  readonly etcd: EtcdSettings | null
  readonly kubo: KuboSettings
  /** Address of the Kubo behind the IPFS proxy. `null` if it is the one that this peer pins in. */
  readonly proxyKubo: KuboSettings['api'] | null
  /** Multiaddress of the Kubo gateway that this peer proxies. `null` if there is none. */
  readonly gateway: string | null
  /** Whether the gateway of this peer serves only pinned content. */
  readonly isPinnedOnly: boolean
  readonly exposure: Exposure
  readonly isTokenRequired: boolean
  readonly tracker: TrackerSettings
  readonly policy: PolicySettings
  readonly pins: PinsSettings
  /** A hint how to add pins, which `health` shows while there are none. */
  readonly wayToPins: string | null
  /** New members need an invitation in addition to the secret. */
  readonly invitesOnly: boolean
  readonly demotesSilentVoters: boolean
  readonly placement: Pick<RosterSettings, 'tags' | 'spreadOver'>
  readonly restoring: RepairLoopSettings
  /** Whether this peer takes part in pipelines (`cluster/pipeline`). */
  readonly hasPipelines: boolean
  /** Whether holders answer reads at the IPFS proxy also while this member has room. */
  readonly readsFromHolders: boolean
  /** Replaces intervals of published lists and IPNS records, whose defaults are minutes or hours. */
  readonly publishing?: Partial<Record<'renewMs' | 'roundMs' | 'sampleMs' | 'putMs', number>> | undefined
  readonly informerIntervalMs: number
  readonly reportIntervalMs: number
  /** Time between two checks for expired pins. */
  readonly expiryIntervalMs: number
  /** How long the Kubos keep the content of removed pins. */
  readonly unpinDelayMs: number
  /** Time between the starts of two scrubs. */
  readonly scrubIntervalMs: number
  /** `flotilla.mass_removal_threshold`. */
  readonly massRemovalThreshold: number
  /** `flotilla.auto_gc`. */
  readonly autoGc: boolean | 'marked'
}

/** What each build function needs. */
export interface Basis {
  readonly self: PeerId
  readonly clock: Clock
  readonly log: Log
  readonly settings: PeerSettings
  /** Disposes in reverse order, so add a part after all parts that it uses while closing. */
  readonly opened: AsyncDisposableStack
}

/** What the HTTP ports of a peer allow to strangers. */
export interface Exposure {
  /** The widest reach of a port that changes pins and has no passwords. */
  readonly withoutPassword: 'none' | 'local' | 'network'
  /** Other machines can use the gateway without a password, also for content that is not pinned. */
  readonly isGatewayUnrestricted: boolean
}
