/** Opens the store of a folder. A folder with an older format is converted before anything else reads it. */
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'
import { type FolderIdentity, folderIdentityOf, formatVersion, identityWrite } from '../consensus/folder-identity.ts'
import { appliedBefore, markersBefore, withoutApplied } from '../consensus/log/upgrade.ts'
import { KeySpaces } from '../state/store/key-spaces.ts'
import { openStore, type StoreSettings } from '../state/store/open-store.ts'
import type { Store } from '../state/store/store.ts'
import { indexPins, moveState } from '../state/upgrade.ts'

/**
 * @param folder of the store; created if it is missing
 * @throws ClusterError `cannot_start` if the folder cannot be used, is in use, is damaged, belongs to another peer, or has a newer format
 */
export async function openFolder(
  folder: string,
  { self, log, ...settings }: StoreSettings & { readonly self: PeerId; readonly log?: Log | undefined }
): Promise<Store> {
  await using opened = new AsyncDisposableStack()
  const store = opened.use(await openStore(folder, { ...settings, log }))
  const identity = await folderIdentityOf(store, self)
  if (identity !== undefined && identity.format < formatVersion) {
    log?.info({ from: identity.format, to: formatVersion }, 'folder is brought up to the present format')
    await upgrade(store, identity)
  }
  opened.move()
  return store
}

/** Converts an older format. The new format number is written last, so an interrupted conversion starts again. */
async function upgrade(store: Store, identity: FolderIdentity): Promise<void> {
  if (identity.format < 2) {
    await indexPins(store, await appliedBefore(store))
    await store.write([identityWrite(identity, 2)], { sync: true })
  }
  const { current } = await KeySpaces.open(store)
  await moveState(store, current)
  const markers = current.writes(await markersBefore(store))
  await store.write([...markers, withoutApplied(), identityWrite(identity, formatVersion)], { sync: true })
}
