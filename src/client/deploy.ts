/**
 * The steps of a deploy, which the command, the dashboard and programs share: check, upload, wait for the copies, switch. The upload is kept
 * by a temporary request, which the peer removes, or which expires if the client dies.
 */
import type { ClusterApi } from '../api/cluster-api.ts'
import type { CallerRights } from '../api/customers.ts'
import type { AddedFile, AddOptions } from '../api/json/add.ts'
import { currentVersion, type Name, type NameSettings, newStagingId, type SetNameOptions, stagingKey } from '../api/names.ts'
import { ClusterError, invalid, isFault, refused } from '../errors.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import { formatSize } from '../text/size.ts'
import type { Cid, IpfsPath, PinProgress } from '../types.ts'

export type DeployProgress =
  | { readonly step: 'upload'; readonly sentBytes: number; readonly totalBytes: number }
  | { readonly step: 'copies'; readonly copies: PinProgress }

export interface DeployOptions extends NameSettings, Abortable {
  readonly message?: string | undefined
  readonly onProgress?: ((progress: DeployProgress) => void) | undefined
}

export interface Deployed {
  readonly name: Name
  /** `null` if the deploy has created the name. */
  readonly before: Name | null
  /** `false` if the content was the current version already. */
  readonly isNewVersion: boolean
}

export interface DeploySource {
  /** Of all files. */
  readonly bytes: number
  /** Sends the files with these options. @returns the last item of the upload, which is its root */
  upload(options: AddOptions & Abortable, before: Name | null): Promise<AddedFile | undefined>
}

export interface DeployClient extends Pick<ClusterApi, 'checkName' | 'setName' | 'name' | 'unpin'> {
  caller(options: Abortable): Promise<CallerRights>
}

/** For each call that cleans up or looks for the outcome, also after the caller's abort. */
const afterFailureMs = 10_000

/** @throws ClusterError as `ClusterApi.setName` and an upload. The name is then unchanged, unless the code is `outcome_unknown` */
export async function deploy(client: DeployClient, label: string, source: DeploySource, options: DeployOptions = {}): Promise<Deployed> {
  const { signal } = options
  const before = await checkDeploy(client, label, source, options)
  const { keep = before?.keep, replicationMin = before?.replicationMin, replicationMax = before?.replicationMax } = options
  const staging = { label: before?.label ?? label, id: newStagingId(), keep }
  const copies = { ...(replicationMin && { replicationMin }), ...(replicationMax && { replicationMax }) }
  // Version 1, because it fits into a host name.
  const root = await source.upload({ ...copies, cidVersion: 1, staging, signal }, before).catch(error => {
    // Whatever became of the upload, the name is unchanged.
    if (!isFault(error, 'outcome_unknown')) throw error
    throw new ClusterError({ code: 'peer_unreachable', peer: null }, error.message, { cause: error })
  })
  if (!root?.cid) throw invalid('the upload has no files')
  try {
    return await switchName(client, { label, before }, root.cid, { ...options, staging: staging.id })
  } catch (error) {
    // The peer does this too, if the call has reached it. If neither succeeds, the request expires.
    await client.unpin(root.cid, { request: stagingKey(staging.id), signal: AbortSignal.timeout(afterFailureMs) }).catch(() => {})
    throw error
  }
}

/** Refuses what can be refused before an upload. @returns the name as it is; `null` if it would be created */
export async function checkDeploy(
  client: DeployClient,
  label: string,
  source: DeploySource,
  { onProgress: _, ...call }: DeployOptions
): Promise<Name | null> {
  const [before, caller] = await Promise.all([client.checkName(label, call), client.caller({ signal: call.signal })])
  requireQuota(caller, source)
  return before
}

/**
 * `ClusterApi.setName` with a callback. If the answer is lost, or the caller aborts, it looks whether the name was switched all the same.
 * @param name.before as `ClusterApi.checkName` has returned it
 */
export async function switchName(
  client: DeployClient,
  { label, before }: { readonly label: string; readonly before: Name | null },
  target: Cid | IpfsPath,
  { onProgress, ...options }: DeployOptions & SetNameOptions
): Promise<Deployed> {
  try {
    for await (const { copies, name, isNewVersion } of client.setName(label, target, options)) {
      if (name !== null) return { name, before, isNewVersion }
      if (copies !== null) onProgress?.({ step: 'copies', copies })
    }
    throw new ClusterError({ code: 'outcome_unknown' }, 'the peer has ended its answer early')
  } catch (error) {
    const isAborted = options.signal?.aborted === true
    if (!isAborted && !isFault(error, 'outcome_unknown') && !isFault(error, 'timeout') && !isFault(error, 'peer_unreachable')) throw error
    const signal = AbortSignal.timeout(afterFailureMs)
    const name = await client.name(label, { consistency: 'linearizable', signal }).catch(() => undefined)
    const version = name ? currentVersion(name) : undefined
    const isNew = version !== undefined && version.number > (before?.versions[0]?.number ?? 0)
    if (name && isNew && [version.cid, `/ipfs/${version.cid}${version.path}`].includes(target)) return { name, before, isNewVersion: true }
    if (isAborted && name !== undefined) throw error
    const message = `it is not known whether the name was switched: "flotilla name history ${label}" shows it, and a second try is safe`
    throw new ClusterError({ code: 'outcome_unknown' }, message, { cause: error })
  }
}

/** Only what is certain: content that the owner has already needs no more space. */
function requireQuota({ name, bytesMax }: CallerRights, { bytes }: DeploySource): void {
  if (bytesMax != null && bytes > bytesMax)
    throw refused(
      `the token ${name} allows ${formatSize(bytesMax)}, and this site has ${formatSize(bytes - bytesMax)} more: send less, or ask for a higher limit`
    )
}
