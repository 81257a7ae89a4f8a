/** `health` and `status` for a token with a prefix, from which the peer hides the cluster's problems and figures. */
import type { FlotillaClient } from '../../../src/client.ts'
import { isFault } from '../../../src/errors.ts'
import { type Overview, pageLimitMax } from '../../../src/types.ts'

export const restrictedNote =
  'Whether the cluster is healthy is not known: a token with a prefix does not see its problems. "flotilla status --filter error" lists your pins with errors.'

/** The problems that such a token can see for itself. @returns `undefined` if the client sees all problems */
export async function restrictedProblems(client: FlotillaClient, overview: Overview): Promise<readonly string[] | undefined> {
  // A peer that reports problems hides none. Further calls are avoided, since it may be in trouble.
  if (overview.problems.length > 0 || !(await hasPrefix(client))) return undefined
  const { pins: failed } = await client.findPins({ status: ['pin_error'], limit: pageLimitMax })
  const down = overview.peers.filter(({ role, kuboError }) => role === 'unreachable' || kuboError !== '')
  return [
    ...(overview.leader === null ? ['No peer leads, so pins cannot be changed.'] : []),
    ...down.map(({ id, name }) => `${name || id} is out of service, so some of your pins may have fewer copies, or none.`),
    ...(failed.length > 0 ? ['A copy of at least one of your pins has failed.'] : [])
  ]
}

async function hasPrefix(client: FlotillaClient): Promise<boolean> {
  try {
    return (await client.caller()).prefix !== ''
  } catch (error) {
    // Versions without this route have no tokens.
    if (isFault(error, 'older_peers')) return false
    throw error
  }
}
