/**
 * The oldest release whose peers may run beside this version. The hello of a link does not name the release, so a member is judged by the
 * version in its first report, and a newcomer also before it gets a vote.
 */
import { type ClusterError, refused } from '../../src/errors.ts'
import { isAtLeast } from '../../src/kubo/versions.ts'
import type { PeerInfo } from '../../src/types.ts'

const oldestRelease = '0.8.0'

/** Why a peer is refused, with the way to upgrade. @returns `undefined` if its version is supported, or is not the number of a release */
export function refusalOfRelease({ name, version }: Pick<PeerInfo, 'name' | 'version'>): ClusterError | undefined {
  if (isAtLeast(version, oldestRelease) !== false) return undefined
  return refused(
    `${name} runs flotilla ${version}, which cannot work with this version: upgrade to ${oldestRelease} first, or stop all peers and then upgrade them together`
  )
}
