/** `flotilla init`: makes `service.json` and `identity.json`, in the format of ipfs-cluster, before the first start of a peer. */

import { randomBytes } from 'node:crypto'
import type { Invitation } from '../../src/api/json/invitation-line.ts'
import { cannotStart, invalid } from '../../src/errors.ts'
import { Secret } from '../../src/secret.ts'
import type { Multiaddr } from '../../src/types.ts'
import { command } from '../command.ts'
import { environment, textIn, withoutQuotes } from '../config/environment.ts'
import { configFileOf, loadConfig, peerFolder, withValuesOfFiles } from '../config/file.ts'
import { withIpv6IfNeeded } from '../config/ipv6.ts'
import { peerAddresses } from '../config/kinds.ts'
import { changesFromVariables, parseConfig, unusedVariables } from '../config/parse.ts'
import { profiles } from '../config/profiles.ts'
import { readInvitation, saveJoinTarget } from '../folder/invitation-file.ts'
import { exists, identityFileOf, identityOf, initFolder } from '../folder/peer-folder.ts'
import { printJson, printLine } from '../output.ts'

export const initCommand = command({
  builder: parser =>
    parser
      .option('peers', {
        type: 'string',
        array: true,
        default: [],
        describe: 'Addresses of other peers, such as /ip4/10.0.0.1/tcp/9096/p2p/12D3Koo…, separated by commas or spaces'
      })
      .option('join', {
        type: 'string',
        path: 'file',
        nargs: 1,
        describe: 'File with an invitation, or - for stdin: the peer joins that cluster at its first start [default: $FLOTILLA_INVITATION]'
      })
      .option('profile', {
        choices: ['lan', 'wan'] as const,
        default: 'lan' as const,
        describe: 'Timeouts for peers in one network (lan), or with round trips of up to 300 ms (wan); the same on every peer'
      })
      .option('consensus', { type: 'string', describe: 'Accepted for scripts of ipfs-cluster; the only value is raft' })
      .option('force', {
        alias: 'f',
        type: 'boolean',
        default: false,
        describe: 'Overwrite an existing service.json; an existing identity is kept'
      })
      .hide('host')
      .epilogue(
        'The folder is $FLOTILLA_PATH, else $IPFS_CLUSTER_PATH, else ~/.flotilla. The values of CLUSTER_* variables are written to the file. ' +
          'All peers of a cluster have the same secret. The first init generates it. The others get it with an invitation, which ' +
          '"flotilla peers add" prints, or in the variable CLUSTER_SECRET.'
      ),
  async handler({ json, force, peers, join, profile, consensus: wanted = 'raft' }) {
    if (wanted !== 'raft') throw invalid(`the only consensus here is raft, not ${wanted}: leave out --consensus`)
    const given = await withValuesOfFiles(environment())
    const invitation = await readInvitation(join, given)
    // An empty secret, as in the compose file of ipfs-cluster, means an open network. Random secrets would keep such peers apart.
    const isOpen = given.CLUSTER_SECRET !== undefined && textIn(given, 'CLUSTER_SECRET') === undefined && invitation === undefined
    // Only whitespace suggests a secret that a script has lost, and not a request for an open network.
    if (isOpen && !/^(""|'')?$/.test(given.CLUSTER_SECRET ?? ''))
      throw cannotStart('the variable CLUSTER_SECRET has only blanks: set 64 hexadecimal digits, or "" for a cluster that anybody can join')
    const variables = isOpen ? { ...given, CLUSTER_SECRET: 'null' } : given
    const folder = peerFolder(variables)
    const fromVariables = changesFromVariables(variables)
    const addresses = addressesOf(peers)
    const hasSecret = textIn(variables, 'CLUSTER_SECRET') !== undefined
    if (invitation !== undefined && hasSecret) {
      throw invalid('the invitation contains the secret: leave CLUSTER_SECRET unset')
    }
    const { consensus, flotilla } = profiles[profile]
    const changes = {
      ...fromVariables,
      consensus: { raft: { ...consensus?.raft, ...fromVariables.consensus?.raft } },
      flotilla: { ...flotilla, ...fromVariables.flotilla },
      cluster: {
        secret: invitation === undefined ? new Secret<Uint8Array>(randomBytes(32)) : invitation.secret,
        ...(addresses.length > 0 && { peerAddresses: addresses }),
        ...fromVariables.cluster
      }
    }
    // Checks the variables, so that the error names the variable and comes now, not at the first start.
    const { doubts } = parseConfig('{}', { file: configFileOf(folder), variables })
    const isMember = !force && invitation !== undefined && (await hasSecretOf(invitation, folder))
    const { identity, isNewIdentity, isNewConfig } = isMember
      ? { identity: await identityOf(folder, variables), isNewIdentity: false, isNewConfig: false }
      : await initFolder(folder, withIpv6IfNeeded(changes), { force, variables, mayKeep: invitation === undefined })
    if (invitation !== undefined) await saveJoinTarget(folder, invitation)
    const written = { folder, id: identity.id, config: configFileOf(folder), identity: identityFileOf(folder), new_identity: isNewIdentity }
    if (json) return printJson(written)
    printLine(
      `configuration ${isNewConfig ? 'written to' : 'kept in'} ${written.config}${isNewConfig || isMember ? '' : '; --force overwrites it'}`
    )
    printLine(`${isNewIdentity ? 'new identity written to' : 'identity kept in'} ${written.identity}`)
    printLine(`peer id ${identity.id}`)
    const unused = unusedVariables(variables)
    if (unused.length > 0) printLine(`variables without effect: ${unused.join(', ')}`)
    for (const doubt of doubts) printLine(doubt)
    if (changes.cluster.secret === null)
      printLine(
        'CLUSTER_SECRET is empty, so anybody who reaches this peer can join the cluster: unset it and run "flotilla init --force" to get a secret'
      )
    if (invitation !== undefined) {
      printLine('an invitation has no settings: copy the replication factors and logins of the other peers into this configuration')
      return printLine(`"flotilla daemon" joins cluster ${invitation.clusterId}`)
    }
    if (!hasSecret) {
      printLine('')
      printLine('The other peers of this cluster need the same secret. Start this peer, run "flotilla peers add" here, and pass the')
      printLine('invitation that it prints to "flotilla init --join" on the other machine.')
    }
  }
})

/** A former member that is invited again keeps its configuration. */
async function hasSecretOf({ secret }: Invitation, folder: string): Promise<boolean> {
  const file = configFileOf(folder)
  if (!(await exists(file))) return false
  const { config } = await loadConfig(file)
  const [own, invited] = [config.cluster.secret, secret].map(one => Buffer.from(one?.reveal() ?? []).toString('hex'))
  return own === invited
}

/** @throws ClusterError `invalid` */
function addressesOf(words: readonly string[]): readonly Multiaddr[] {
  const addresses = peerAddresses.fromText(words.map(withoutQuotes).join(','))
  if (addresses !== undefined) return addresses
  throw invalid('--peers takes addresses such as /ip4/10.0.0.1/tcp/9096/p2p/12D3Koo…, separated by commas or spaces')
}
