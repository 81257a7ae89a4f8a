/** The folder of a stopped peer, locked while a command uses it. */
import { join } from 'node:path'
import { StoppedPeer, salvage } from '../../cluster/stopped-peer.ts'
import type { Pin } from '../../src/types.ts'
import { configFileOf, loadConfig } from '../config/file.ts'
import { writablePeerFolder } from './installed-folder.ts'
import { lockFolder } from './lock.ts'
import { identityOf } from './peer-folder.ts'

export interface StoppedFolder extends AsyncDisposable {
  readonly folder: string
  readonly peer: StoppedPeer
}

/** @throws ClusterError `cannot_start` if a daemon uses the folder, if it is not the folder of a peer, or if its data are damaged */
export async function openStopped(): Promise<StoppedFolder> {
  await using opened = new AsyncDisposableStack()
  const folder = writablePeerFolder()
  const { config } = await loadConfig(configFileOf(folder))
  const { id } = await identityOf(folder)
  const lock = opened.use(await lockFolder(folder))
  const { cluster, flotilla } = config
  const peer = opened.use(
    await StoppedPeer.open({
      self: { id, name: cluster.peername },
      dataFolder: join(folder, 'data'),
      store: { engine: flotilla.store },
      factors: { min: cluster.replicationFactorMin, max: cluster.replicationFactorMax }
    }).catch(async error => {
      await lock.giveBack()
      throw error
    })
  )
  return Object.assign(opened.move(), { folder, peer })
}

/** The pins that can still be read from a folder that {@link openStopped} refuses as damaged. */
export async function* salvageStopped(): AsyncIterable<Pin> {
  const folder = writablePeerFolder()
  const { config } = await loadConfig(configFileOf(folder))
  await using _lock = await lockFolder(folder)
  yield* salvage({ dataFolder: join(folder, 'data'), store: { engine: config.flotilla.store } })
}
