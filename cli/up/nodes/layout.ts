/** The ports and folders of each peer that `flotilla up` runs, and whether they can be used. */
import { join, resolve } from 'node:path'
import { cannotStart } from '../../../src/errors.ts'
import { configFileOf, loadConfig } from '../../config/file.ts'
import { lockOwnerOf } from '../../folder/lock.ts'
import { exists } from '../../folder/peer-folder.ts'
import { isPortFree } from '../../probe.ts'

export interface PeerLayout {
  readonly name: string
  readonly folder: string
  readonly kuboFolder: string
  /** The folder of the built-in IPFS node, which takes the place of a missing Kubo. A folder never changes from one to the other. */
  readonly builtInFolder: string
  readonly rest: number
  readonly proxy: number
  readonly libp2p: number
  readonly gateway: number
  readonly pinning: number
  /** Also those of the built-in node. */
  readonly kubo: { readonly rpc: number; readonly gateway: number; readonly swarm: number }
}

/** Suffix for the names of peers that use the built-in node, so that `status` never suggests a Kubo. */
export const withoutKubo = '-without-kubo'

export interface LayoutOptions {
  readonly dir: string
  readonly 'base-port': number
  readonly peers: number
}

/** @throws ClusterError `cannot_start` if the folder was made with other options, or a port or folder is in use */
export async function checkedLayouts(shape: LayoutOptions): Promise<readonly PeerLayout[]> {
  const layouts = Array.from({ length: shape.peers }, (_, number) => layoutOf(resolve(shape.dir), shape['base-port'], number))
  await refuseOtherLayout(layouts, shape)
  for (const layout of layouts) await refuseTaken(layout)
  return layouts
}

function layoutOf(dir: string, base: number, number: number): PeerLayout {
  const port = base + 10 * number
  return {
    name: `peer-${number}`,
    folder: join(dir, `peer-${number}`),
    kuboFolder: join(dir, `kubo-${number}`),
    builtInFolder: join(dir, `built-in-node-${number}`),
    rest: port,
    proxy: port + 1,
    libp2p: port + 2,
    gateway: port + 4,
    pinning: port + 3,
    kubo: { rpc: port + 5, gateway: port + 6, swarm: port + 7 }
  }
}

/** Refuses other ports and fewer peers than the folder was made with, because the cluster would never become ready. */
async function refuseOtherLayout(layouts: readonly PeerLayout[], { dir, 'base-port': basePort, peers }: LayoutOptions): Promise<void> {
  if (await exists(configFileOf(join(resolve(dir), `peer-${peers}`)))) {
    throw cannotStart(`${dir} has more than ${peers} peers: start all of them with --peers, or choose another --dir`)
  }
  for (const { folder, rest, name } of layouts) {
    if (!(await exists(configFileOf(folder)))) continue
    const listens = (await loadConfig(configFileOf(folder), {})).config.api.restapi?.httpListenMultiaddress ?? []
    if (!listens.some(address => address.split('/')[4] === String(rest))) {
      throw cannotStart(
        `${dir} was made with another --base-port than ${basePort}: the REST API of ${name} is at ${listens.join(', ') || 'no address'}`
      )
    }
  }
}

/** Checks folders and ports before anything is started. */
async function refuseTaken(layout: PeerLayout): Promise<void> {
  for (const folder of [layout.folder, layout.kuboFolder, layout.builtInFolder]) {
    const owner = await lockOwnerOf(folder)
    if (owner !== undefined) {
      throw cannotStart(`process ${owner} still uses ${folder}: stop it first (kill ${owner}), or choose another --dir and --base-port`)
    }
  }
  const ports = {
    REST: layout.rest,
    'the IPFS proxy': layout.proxy,
    libp2p: layout.libp2p,
    'the gateway': layout.gateway,
    // Folders of earlier versions do not have this port.
    ...(!(await exists(configFileOf(layout.folder))) && { 'the pinning service': layout.pinning }),
    'Kubo RPC': layout.kubo.rpc,
    'the Kubo gateway': layout.kubo.gateway,
    'the Kubo swarm': layout.kubo.swarm
  }
  for (const [use, port] of Object.entries(ports)) {
    if (!(await isPortFree(port))) throw cannotStart(`port ${port} is in use (${use} of ${layout.name}): choose another --base-port`)
  }
}
