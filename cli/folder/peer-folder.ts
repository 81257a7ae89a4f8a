/** The folder of a peer, with its configuration and identity. */
import { access } from 'node:fs/promises'
import { join } from 'node:path'
import { createIdentity, loadIdentity, type PeerIdentity, parseIdentity, writeIdentity } from '../../cluster/net/identity.ts'
import { cannotStart, messageOf, tryParse } from '../../src/errors.ts'
import type { ConfigChanges } from '../config/config.ts'
import { environment, textIn, type Variables } from '../config/environment.ts'
import { configFileOf, readText, withValuesOfFiles, writeConfig } from '../config/file.ts'
import { codeOf, makePrivateFolder } from '../files.ts'

export function identityFileOf(folder: string): string {
  return join(folder, 'identity.json')
}

/**
 * Reads `identity.json`. CLUSTER_ID and CLUSTER_PRIVATEKEY override it, as in ipfs-cluster, but only together.
 * @throws ClusterError `cannot_start`
 */
export async function identityOf(folder: string, variables: Variables = environment()): Promise<PeerIdentity> {
  return fromVariables(await withValuesOfFiles(variables)) ?? storedIdentity(folder)
}

interface NewFolder {
  readonly identity: PeerIdentity
  readonly isNewIdentity: boolean
  /** `false` if an existing configuration was kept. */
  readonly isNewConfig: boolean
}

/**
 * Writes `service.json`, and `identity.json` if there is none. An identity is never replaced, because a peer with another key is another
 * peer.
 * @param options.force overwrites an existing `service.json`; without it, an existing file is an error and nothing changes
 * @param options.mayKeep keeps an existing `service.json` without an identity, and adds the identity
 * @throws ClusterError `cannot_start`
 */
export async function initFolder(
  folder: string,
  changes: ConfigChanges,
  { force, variables = environment(), mayKeep = false }: { force: boolean; variables?: Variables; mayKeep?: boolean }
): Promise<NewFolder> {
  const configFile = configFileOf(folder)
  const identityFile = identityFileOf(folder)
  const isNewConfig = force || !(await exists(configFile))
  const hasIdentity = (await exists(identityFile)) || (!isNewConfig && (await formerIdentity(folder)) !== undefined)
  if (!isNewConfig && (hasIdentity || !mayKeep)) throw cannotStart(`${configFile} exists already; --force overwrites it`)
  try {
    await makePrivateFolder(folder)
  } catch (error) {
    throw cannotStart(`the folder ${folder} cannot be made: ${messageOf(error)}`, error)
  }
  const isNewIdentity = !(await exists(identityFile))
  const identity = isNewIdentity ? (fromVariables(variables) ?? (await createIdentity())) : await storedIdentity(folder)
  // The identity first, so that a folder with a configuration is complete.
  if (isNewIdentity) await writeIdentity(identityFile, identity)
  if (isNewConfig) await writeConfig(configFile, changes, { replace: force })
  return { identity, isNewIdentity, isNewConfig }
}

export async function exists(file: string): Promise<boolean> {
  try {
    await access(file)
    return true
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return false
    throw cannotStart(`${file} cannot be looked at: ${messageOf(error)}`, error)
  }
}

async function storedIdentity(folder: string): Promise<PeerIdentity> {
  const file = identityFileOf(folder)
  const text = await readText(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === undefined) throw cannotStart(`the identity in ${file} cannot be read: ${error.message}`, error)
    return undefined
  })
  if (text !== undefined) return parseIdentity(text, file)
  const former = (await exists(file)) ? undefined : await formerIdentity(folder)
  // Throws the error for the missing or invalid file.
  if (former === undefined) return loadIdentity(file)
  await writeIdentity(file, former)
  return former
}

/**
 * Reads the identity in `service.json`, where ipfs-cluster had it before version 0.11.
 * @throws ClusterError `cannot_start` if it is invalid
 */
async function formerIdentity(folder: string): Promise<PeerIdentity | undefined> {
  const file = configFileOf(folder)
  // Errors in the file are reported when it is loaded.
  const text = await readText(file).catch(() => '')
  const { id, private_key }: { readonly id?: unknown; readonly private_key?: unknown } = tryParse(() => JSON.parse(text).cluster) ?? {}
  return id && private_key
    ? parseIdentity(JSON.stringify({ id, private_key }), `cluster.id with cluster.private_key in ${file}`)
    : undefined
}

function fromVariables(variables: Variables): PeerIdentity | undefined {
  const [id, key] = [textIn(variables, 'CLUSTER_ID')?.trim(), textIn(variables, 'CLUSTER_PRIVATEKEY')?.trim()]
  if (id === undefined && key === undefined) return undefined
  if (id === undefined || key === undefined) throw cannotStart('CLUSTER_ID and CLUSTER_PRIVATEKEY are one identity: set both or none')
  return parseIdentity(JSON.stringify({ id, private_key: key }), 'the identity of CLUSTER_ID and CLUSTER_PRIVATEKEY')
}
