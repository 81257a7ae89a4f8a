/** Makes flotilla's configuration from that of ipfs-cluster. The text of the file is kept, and only single values change. */
import { existsSync } from 'node:fs'
import { copyFile } from 'node:fs/promises'
import { basename, isAbsolute, join, resolve } from 'node:path'
import { type PeerIdentity, writeIdentity } from '../../cluster/net/identity.ts'
import { cannotStart, reworded, tryParse } from '../../src/errors.ts'
import { syncFolder, writeAtomically } from '../../src/runtime/files.ts'
import { isLocalOnly } from '../../src/text/address.ts'
import { type Config, configKeys } from '../config/config.ts'
import { environment } from '../config/environment.ts'
import { at, configFileOf, readText, withValuesOfFiles } from '../config/file.ts'
import { withJsonValue } from '../config/json-edit.ts'
import { changesFromVariables, type ParsedConfig, parseConfig } from '../config/parse.ts'
import { identityFileOf } from '../folder/peer-folder.ts'
import { giveToOwner, type Service } from './services.ts'

export interface ConvertedConfig extends ParsedConfig {
  readonly text: string
  /** The only peers whose changes ipfs-cluster accepts; empty if it does not name them. */
  readonly trustedPeers: readonly string[]
  /** Certificates and keys with a path that is relative to ipfs-cluster's folder. */
  readonly files: readonly string[]
}

/**
 * The values of ipfs-cluster's variables, and the caller's `CLUSTER_FLOTILLA_*`, are written into the text. A file that the operator has
 * put into flotilla's folder takes the place of ipfs-cluster's.
 * @throws ClusterError `cannot_start`
 */
export async function convertedConfig(ipfsCluster: Service, folder: string): Promise<ConvertedConfig> {
  const own = configFileOf(folder)
  const file = existsSync(own) ? own : configOfIpfsCluster(ipfsCluster.folder)
  const { CLUSTER_CRDT_TRUSTEDPEERS: trustedText, ...ofDaemon } = ipfsCluster.variables
  const ofCaller = Object.entries(environment()).filter(([name]) => name.startsWith('CLUSTER_FLOTILLA_'))
  const changes = changesFromVariables(await withValuesOfFiles({ ...ofDaemon, ...Object.fromEntries(ofCaller) }))
  let text = await readText(file)
  const json: unknown = tryParse(() => JSON.parse(text))
  if (typeof json !== 'object' || json === null) throw cannotStart(`${file} is no JSON object`)
  const set = (path: string, value: unknown): void => void (text = withJsonValue(text, path.split('.'), value))

  for (const { names, row } of configKeys) {
    const value = at(changes, names)
    // A variable does not open a port whose section is missing.
    const isClosed = names[0] === 'api' && !at(json, row.path.split('.', 2))
    if (value !== undefined && !isClosed) set(row.path, row.kind.toJson(value))
  }
  // An unpin in ipfs-cluster always removes the pin from Kubo.
  if (at(JSON.parse(text), ['flotilla', 'take_over_pins']) === undefined) set('flotilla.take_over_pins', true)
  const trusted = trustedText?.split(',') ?? at(json, ['consensus', 'crdt', 'trusted_peers'])
  const isRestricted = Array.isArray(trusted) && !trusted.includes('*')
  if (isRestricted) set('flotilla.admission', 'invitation')
  if (trusted !== undefined) set('consensus.crdt.trusted_peers', ['*'])

  const files: string[] = []
  for (const { row } of configKeys.filter(({ row }) => /\.ssl_(cert|key)_file$/.test(row.path))) {
    const path = at(JSON.parse(text), row.path.split('.'))
    if (typeof path !== 'string' || path === '' || isAbsolute(path) || file === own) continue
    files.push(resolve(ipfsCluster.folder, path))
    set(row.path, basename(path))
  }
  try {
    return { ...parseConfig(text, { file, variables: {} }), text, trustedPeers: isRestricted ? trusted : [], files }
  } catch (error) {
    throw file === own ? error : reworded(error, message => `${message}. Make that change in a copy at ${own}`)
  }
}

/** The name under which ipfs-cluster's configuration is kept, so that it cannot start with an outdated list. */
export function retiredConfigOf(folder: string): string {
  return `${configFileOf(folder)}.migrated`
}

export function configOfIpfsCluster(folder: string): string {
  return existsSync(configFileOf(folder)) ? configFileOf(folder) : retiredConfigOf(folder)
}

/** flotilla would refuse the applications on other machines, which ipfs-cluster lets in. @throws ClusterError `cannot_start` */
export function requireLogins({ api: { restapi, pinsvcapi, ipfsproxy }, flotilla }: Config): void {
  const withoutLogin = [
    ...[restapi, pinsvcapi].flatMap(api => (api?.basicAuthCredentials === null ? api.httpListenMultiaddress : [])),
    ...(ipfsproxy?.listenMultiaddress ?? [])
  ].find(address => !isLocalOnly(address))
  if (withoutLogin === undefined || flotilla.trustedNetworks.length > 0 || flotilla.requireToken) return
  throw cannotStart(
    `other machines can use ${withoutLogin} without a login, which flotilla allows only from networks that you name: set CLUSTER_FLOTILLA_TRUSTEDNETWORKS to those of your applications, such as 10.0.0.0/8, or to loopback`
  )
}

export async function writeConverted(folder: string, { text, files }: ConvertedConfig, identity: PeerIdentity): Promise<void> {
  for (const file of files) await copyFile(file, join(folder, basename(file)))
  if (!existsSync(identityFileOf(folder))) await writeIdentity(identityFileOf(folder), identity)
  await writeAtomically(configFileOf(folder), text)
  for (const file of [identityFileOf(folder), configFileOf(folder), ...files]) await giveToOwner(join(folder, basename(file)))
  await syncFolder(folder)
}
