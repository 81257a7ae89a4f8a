/**
 * A follower: a volunteer that holds a share of the pins that clusters publish, in its own Kubo and without any rights in those clusters. It
 * uses the same store and tracker as a peer, so the user's manual pins are safe.
 */

import { join } from 'node:path'
import { ClusterError } from '../../../../src/errors.ts'
import { logFailures, Tasks } from '../../../../src/runtime/lifetime.ts'
import { openGate } from '../../../kubo/block-gate.ts'
import { Kubo, type KuboSettings } from '../../../kubo/kubo.ts'
import { Informer } from '../../../reports/informer.ts'
import { damageOf } from '../../../state/store/damage.ts'
import { openStore } from '../../../state/store/open-store.ts'
import type { Store } from '../../../state/store/store.ts'
import { KuboTracker, type TrackerParts } from '../../../tracker/tracker.ts'
import { ListPinner } from '../format/list-pinner.ts'
import { ChosenPins } from './chosen-pins.ts'
import type { FollowStatus } from './follow.ts'
import { KuboCheck } from './kubo-check.ts'
import { type FollowerInputs, ListScheduler } from './list-scheduler.ts'
import { PublisherCalls } from './publisher-call.ts'
import { Sources } from './sources.ts'

export { exceptedTarget } from './exceptions.ts'
export type { ExceptionStatus, FollowStatus, NotHeldReason } from './follow.ts'
export type { WantedFollow } from './list-scheduler.ts'

export interface FollowerParts extends FollowerInputs {
  /** Called if the store has failed: the owner has to dispose of the follower. */
  readonly onFatal: (error: unknown) => void
}

export interface FollowerSettings {
  readonly folder: string
  readonly kubo: Pick<KuboSettings, 'api' | 'authorization'>
}

export interface Follower extends AsyncDisposable {
  readonly status: readonly FollowStatus[]
  /** Why Kubo does not answer. Empty if it does. */
  readonly kuboError: string
  /** What the version of Kubo lacks. Empty if nothing. */
  readonly kuboWarning: string
  /** Bytes that Kubo may store in all (`Datastore.StorageMax`). `null` while it is unknown. */
  readonly kuboMaxBytes: number | null
  /** Polls all lists now. Call it after the settings have changed. */
  hurry(): void
}

const kuboLimits = { requestTimeoutMs: 60_000, pinTimeoutMs: 120_000, unpinTimeoutMs: 600_000, checksDisk: true }
const scrubIntervalMs = 86_400_000
const trackerSettings = {
  concurrentPins: 10,
  recoverIntervalMs: 3_600_000,
  priorityMaxAgeMs: 86_400_000,
  priorityMaxRetries: 5,
  takesOver: false,
  areAllNamed: true,
  needsProgress: true
}
/** A follower has no trash that holds copies, no members that could take a pin, and no events or reports. */
const withoutCluster: Pick<TrackerParts, 'holds' | 'sizeOf' | 'onNoSpace' | 'graceMsMax' | 'emit' | 'onIdle' | 'onKuboChange'> = {
  holds: { async *held() {}, isHeld: async () => false },
  sizeOf: async () => null,
  onNoSpace: async () => false,
  graceMsMax: () => 600_000,
  emit() {},
  onIdle() {},
  onKuboChange() {}
}

/** @throws ClusterError `cannot_start` */
export async function startFollower(parts: FollowerParts, settings: FollowerSettings): Promise<Follower> {
  const { clock, log } = parts
  await using opened = new AsyncDisposableStack()
  const store = opened.use(await openOwnStore(join(settings.folder, 'data'), parts))
  const chosen = await ChosenPins.open(store)
  const kubo = opened.use(new Kubo({ ...kuboLimits, ...settings.kubo }, openGate))
  const tracker: KuboTracker = opened.use(
    new KuboTracker(
      {
        ...withoutCluster,
        kubo,
        store,
        clock,
        log,
        wanted: options => chosen.wanted(options),
        wantedPin: async cid => chosen.desired(cid),
        isSpare: async cid => chosen.desired(cid) === undefined,
        scrubIntervalMs: () => scrubIntervalMs,
        space: () => informer.watchSpace(),
        supplierSources: { bitswap: kubo.bitswap, batches: kubo.batches, localBlocks: kubo.localBlocks, isDenied: () => false },
        prefetchSources: {
          kubo: kubo.batches,
          localBlocks: kubo.localBlocks,
          isDenied: () => false,
          pinTimeoutMs: kuboLimits.pinTimeoutMs,
          bytesMax: cid => chosen.sizeOf(cid)
        }
      },
      trackerSettings
    )
  )
  const informer: Informer = new Informer({ kubo, reservedBytes: () => tracker.missingBytes, clock, log }, { intervalMs: 30_000 })
  const calls = opened.use(new PublisherCalls())
  const sources = opened.use(new Sources(kubo))
  const tasks = opened.use(new Tasks(logFailures(log)))
  const pinner: ListPinner = new ListPinner({ store, kubo, clock, log, lists: () => lists.roots(), unread: () => lists.unreadRoots() })
  const lists = new ListScheduler({ ...parts, chosen, kubo, tracker, informer, calls, sources, pinner, tasks })
  const check = new KuboCheck({ kubo, log }, { hasLogin: Boolean(settings.kubo.authorization) })
  tasks.spawn(clock, informer.worker)
  await lists.begin()
  opened.use(tracker.onEveryChange(cid => lists.onProgress(cid)))
  tracker.start()
  tasks.spawn(clock, lists.worker, pinner.worker, check.worker)
  const owned = opened.move()
  return {
    get status() {
      return lists.status
    },
    get kuboError() {
      return check.refusal || tracker.kuboError || informer.identity.error
    },
    get kuboWarning() {
      return check.warning
    },
    get kuboMaxBytes() {
      return informer.maxBytes
    },
    hurry: () => lists.pollNow(),
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

/** The advice for a damaged store is meant for members of a cluster, so it is replaced. */
function openOwnStore(folder: string, { log, onFatal }: FollowerParts): Promise<Store> {
  const withOwnAdvice = (error: unknown): unknown => {
    const damage = damageOf(error)
    if (damage === undefined) return error
    const advice = 'check the disk, move that folder aside, and start again. Kubo keeps the earlier pins as manual ones'
    return new ClusterError(damage.fault, `the store in ${folder} is damaged (${damage.reason}): ${advice}`)
  }
  const onFailure = (error: unknown): void => onFatal(withOwnAdvice(error))
  return openStore(folder, { engine: 'auto', log, onFailure }).catch(error => Promise.reject(withOwnAdvice(error)))
}
