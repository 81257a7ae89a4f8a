/** The cluster and the peer that a folder belongs to, and the engine that has written it. A folder is never read by another engine. */
import { z } from 'zod'
import { type ClusterError, cannotStart, messageOf } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import { damageAdvice } from '../state/store/damage.ts'
import { key } from '../state/store/keys.ts'
import { seal, unseal } from '../state/store/seal.ts'
import type { Store, WriteOp } from '../state/store/store.ts'

/** Written once. */
export interface Identity {
  readonly clusterId: string
  readonly nodeId: PeerId
}

export type EngineName = 'raft' | 'etcd'

/** The identity of a folder, with the format in which it was found. */
export interface FolderIdentity extends Identity {
  readonly format: number
  readonly engine: EngineName
}

/** Format of all rows of a folder. A newer one is refused. An older one is upgraded before anything else reads it (`cluster/wiring/open-folder.ts`). */
export const formatVersion = 3
/** Formats of etcd mirrors count from here, so that versions which know only Raft refuse such a folder instead of seeing it as empty. */
const mirrorFormat = 1_001
const identityKey = key('m/id')
const shape = z.object({ format: z.number(), clusterId: z.string(), nodeId: z.string() })

/** `undefined` for an empty folder. @throws ClusterError `cannot_start` */
export async function folderIdentity(store: Pick<Store, 'get'>): Promise<FolderIdentity | undefined> {
  const value = await store.get(identityKey)
  if (value === undefined) return undefined
  const { format, clusterId, nodeId } = parseIdentity(value)
  const engine = format > 1_000 ? 'etcd' : 'raft'
  if (format < 1 || format > (engine === 'etcd' ? mirrorFormat : formatVersion)) {
    const advice = 'start it with the version that wrote it'
    throw cannotStart(`the data folder has format ${format}, this version of flotilla knows format ${formatVersion}: ${advice}`)
  }
  return { clusterId, nodeId: nodeId as PeerId, format, engine }
}

/** As {@link folderIdentity}, but refuses the folder of another peer. @throws ClusterError `cannot_start` */
export async function folderIdentityOf(store: Pick<Store, 'get'>, self: PeerId): Promise<FolderIdentity | undefined> {
  const identity = await folderIdentity(store)
  if (identity === undefined || identity.nodeId === self) return identity
  throw cannotStart(
    `the data folder belongs to peer ${identity.nodeId}, but identity.json says ${self}: a peer and its data go together; restore the identity, or start with an empty data folder and join as a new peer`
  )
}

/** The id of the cluster that a folder belongs to; `undefined` if it is empty. @throws ClusterError `cannot_start`, also if `engine` has not written it */
export async function clusterIdOf(store: Pick<Store, 'get'>, self: PeerId, engine: EngineName): Promise<string | undefined> {
  const identity = await folderIdentityOf(store, self)
  if (identity === undefined || identity.engine === engine) return identity?.clusterId
  throw cannotStart(
    engine === 'raft'
      ? 'the data folder is a copy of a cluster in etcd, but consensus.etcd.endpoints is empty: set it, or start with an empty data folder'
      : 'consensus.etcd.endpoints is set, but the data folder belongs to a cluster without etcd: remove that setting, or export the pins, start with an empty data folder, and import them ("flotilla state")'
  )
}

/** The row with the format and the identity of a folder. */
export function identityWrite({ clusterId, nodeId }: Identity, format: number): WriteOp {
  return { type: 'put', key: identityKey, value: seal({ format, clusterId, nodeId }) }
}

/** As {@link identityWrite}, for a mirror of etcd. */
export function mirrorIdentityWrite(identity: Identity): WriteOp {
  return identityWrite(identity, mirrorFormat)
}

function parseIdentity(value: Uint8Array): z.infer<typeof shape> {
  try {
    return shape.parse(unseal(value))
  } catch (error) {
    throw damagedFolder(error)
  }
}

/** The error for a damaged row, with advice for the operator. */
export function damagedFolder(error: unknown): ClusterError {
  return cannotStart(`the log in the data folder is damaged (${messageOf(error)}). ${damageAdvice}`, error)
}
