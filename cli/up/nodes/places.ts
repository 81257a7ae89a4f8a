/** The ports and folders of each peer that `flotilla up` runs, and whether they can be used. */
import { createServer } from 'node:net'
import { join, resolve } from 'node:path'
import { cannotStart } from '../../../src/errors.ts'
import { configFileOf, loadConfig } from '../../config/file.ts'
import { holderOf } from '../../folder/lock.ts'
import { exists } from '../../folder/peer-folder.ts'

export interface Place {
  readonly name: string
  readonly folder: string
  readonly kuboFolder: string
  /** The folder of the built-in IPFS node, which takes the place of a missing Kubo. A folder never changes from one to the other. */
  readonly builtInFolder: string
  readonly rest: number
  readonly door: number
  readonly libp2p: number
  readonly gateway: number
  readonly pinning: number
  /** Also those of the built-in node. */
  readonly kubo: { readonly rpc: number; readonly gateway: number; readonly swarm: number }
}

/** Suffix for the names of peers that use the built-in node, so that `status` never suggests a Kubo. */
export const withoutKubo = '-without-kubo'

export interface Shape {
  readonly dir: string
  readonly 'base-port': number
  readonly peers: number
}

/** @throws ClusterError `cannot_start` if the folder was made with other options, or a port or folder is in use */
export async function freePlaces(shape: Shape): Promise<readonly Place[]> {
  const places = Array.from({ length: shape.peers }, (_, number) => placeOf(resolve(shape.dir), shape['base-port'], number))
  await refuseOtherShape(places, shape)
  for (const place of places) await refuseTaken(place)
  return places
}

function placeOf(dir: string, base: number, number: number): Place {
  const port = base + 10 * number
  return {
    name: `peer-${number}`,
    folder: join(dir, `peer-${number}`),
    kuboFolder: join(dir, `kubo-${number}`),
    builtInFolder: join(dir, `built-in-node-${number}`),
    rest: port,
    door: port + 1,
    libp2p: port + 2,
    gateway: port + 4,
    pinning: port + 3,
    kubo: { rpc: port + 5, gateway: port + 6, swarm: port + 7 }
  }
}

/** Refuses other ports and fewer peers than the folder was made with, because the cluster would never become ready. */
async function refuseOtherShape(places: readonly Place[], { dir, 'base-port': basePort, peers }: Shape): Promise<void> {
  if (await exists(configFileOf(join(resolve(dir), `peer-${peers}`)))) {
    throw cannotStart(`${dir} has more than ${peers} peers: start all of them with --peers, or choose another --dir`)
  }
  for (const { folder, rest, name } of places) {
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
async function refuseTaken(place: Place): Promise<void> {
  for (const folder of [place.folder, place.kuboFolder, place.builtInFolder]) {
    const holder = await holderOf(folder)
    if (holder !== undefined) {
      throw cannotStart(`process ${holder} still uses ${folder}: stop it first (kill ${holder}), or choose another --dir and --base-port`)
    }
  }
  const ports = {
    REST: place.rest,
    'the IPFS proxy': place.door,
    libp2p: place.libp2p,
    'the gateway': place.gateway,
    // Folders of earlier versions do not have this port.
    ...(!(await exists(configFileOf(place.folder))) && { 'the pinning service': place.pinning }),
    'Kubo RPC': place.kubo.rpc,
    'the Kubo gateway': place.kubo.gateway,
    'the Kubo swarm': place.kubo.swarm
  }
  for (const [use, port] of Object.entries(ports)) {
    if (!(await isFree(port))) throw cannotStart(`port ${port} is in use (${use} of ${place.name}): choose another --base-port`)
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}
