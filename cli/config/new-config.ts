/** The configuration of a new peer, for `init` and `install`. */
import { randomBytes } from 'node:crypto'
import type { Invitation } from '../../src/api/json/invitation-line.ts'
import { invalid } from '../../src/errors.ts'
import { Secret } from '../../src/secret.ts'
import type { Multiaddr } from '../../src/types.ts'
import type { Config, ConfigChanges } from './config.ts'
import { textIn, type Variables } from './environment.ts'
import { withIpv6IfNeeded } from './ipv6.ts'
import { changesFromVariables, parseConfig } from './parse.ts'
import { profiles } from './profiles.ts'

export const joinOption = {
  type: 'string',
  path: 'file',
  nargs: 1,
  describe: 'File with an invitation, or - for stdin: the peer joins that cluster at its first start [default: $FLOTILLA_INVITATION]'
} as const

export const profileOption = {
  choices: ['lan', 'wan'],
  describe: 'Timeouts for peers in one network (lan), or with round trips of up to 300 ms (wan); the same on every peer'
} as const

interface NewPeer {
  readonly variables: Variables
  readonly invitation: Invitation | undefined
  readonly profile: keyof typeof profiles
  /** Those of other peers. */
  readonly addresses: readonly Multiaddr[]
  /** Leaves the values of variables out, except the secret: a peer that lost it could not reach its cluster again. */
  readonly withoutVariables?: boolean
}

/** @throws ClusterError `invalid`, `cannot_start` */
export function newConfig(
  file: string,
  { variables, invitation, profile, addresses, withoutVariables = false }: NewPeer
): { changes: ConfigChanges; doubts: readonly string[] } {
  const fromVariables = changesFromVariables(withoutVariables ? { CLUSTER_SECRET: variables.CLUSTER_SECRET } : variables)
  if (invitation !== undefined && textIn(variables, 'CLUSTER_SECRET') !== undefined)
    throw invalid('the invitation contains the secret: leave CLUSTER_SECRET unset')
  const { consensus, flotilla } = profiles[profile]
  const changes = withIpv6IfNeeded({
    ...fromVariables,
    consensus: { raft: { ...consensus?.raft, ...fromVariables.consensus?.raft } },
    flotilla: { ...flotilla, ...fromVariables.flotilla },
    cluster: {
      secret: invitation === undefined ? new Secret<Uint8Array>(randomBytes(32)) : invitation.secret,
      ...(addresses.length > 0 && { peerAddresses: addresses }),
      ...fromVariables.cluster
    }
  })
  // Checks the variables, so that the error names the variable and comes now, not at the first start.
  return { changes, doubts: parseConfig('{}', { file, variables }).doubts }
}

export function hasSecretOf({ secret }: Invitation, { cluster }: Config): boolean {
  const [own, invited] = [cluster.secret, secret].map(one => Buffer.from(one?.reveal() ?? []).toString('hex'))
  return own === invited
}
