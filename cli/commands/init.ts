/** `flotilla init`: makes `service.json` and `identity.json`, in the format of ipfs-cluster, before the first start of a peer. */

import type { Invitation } from '../../src/api/json/invitation-line.ts'
import { cannotStart, invalid } from '../../src/errors.ts'
import type { Multiaddr } from '../../src/types.ts'
import { command } from '../command.ts'
import { environment, isInContainer, textIn, withoutQuotes } from '../config/environment.ts'
import { configFileOf, loadConfig, withValuesOfFiles } from '../config/file.ts'
import { peerAddresses } from '../config/kinds.ts'
import { hasSecretOf, joinOption, newConfig, profileOption } from '../config/new-config.ts'
import { unusedVariables } from '../config/parse.ts'
import { markFreeOfCopies } from '../folder/copied-variables.ts'
import { writablePeerFolder } from '../folder/installed-folder.ts'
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
      .option('join', joinOption)
      .option('profile', { ...profileOption, default: 'lan' as const })
      .option('consensus', { type: 'string', describe: 'Accepted for scripts of ipfs-cluster; the only value is raft' })
      .option('force', {
        alias: 'f',
        type: 'boolean',
        default: false,
        describe: 'Overwrite an existing service.json; an existing identity is kept'
      })
      .option('without-variables', {
        type: 'boolean',
        default: false,
        describe: 'Write no variable but CLUSTER_SECRET to service.json, so that the others apply only while they are set'
      })
      .hide('host')
      .epilogue(
        'The folder is $FLOTILLA_PATH, else $IPFS_CLUSTER_PATH, else ~/.flotilla. The values of CLUSTER_* variables are written to the file. ' +
          'All peers of a cluster have the same secret. The first init generates it. The others get it with an invitation, which ' +
          '"flotilla peers add" prints, or in the variable CLUSTER_SECRET.'
      ),
  async handler({ json, force, peers, join, profile, withoutVariables, consensus: wanted = 'raft' }) {
    if (wanted !== 'raft') throw invalid(`the only consensus here is raft, not ${wanted}: leave out --consensus`)
    const variables = await withValuesOfFiles(environment())
    const invitation = await readInvitation(join, variables)
    const folder = writablePeerFolder()
    // Compose and shells make an unset variable an empty one. An open network would give the private keys to anybody, and random secrets would
    // keep the peers apart.
    const isEmpty = variables.CLUSTER_SECRET !== undefined && textIn(variables, 'CLUSTER_SECRET') === undefined
    if (isEmpty && invitation === undefined && (force || !(await exists(configFileOf(folder)))))
      throw cannotStart(
        'the variable CLUSTER_SECRET is empty: set it to the output of "openssl rand -hex 32", the same for all peers, or to null for a cluster that anybody can join'
      )
    const hasSecret = textIn(variables, 'CLUSTER_SECRET') !== undefined
    const addresses = addressesOf(peers)
    const { changes, doubts } = newConfig(configFileOf(folder), { variables, invitation, profile, addresses, withoutVariables })
    const isMember = !force && invitation !== undefined && (await isFormerMember(invitation, folder))
    const { identity, isNewIdentity, isNewConfig } = isMember
      ? { identity: await identityOf(folder, variables), isNewIdentity: false, isNewConfig: false }
      : await initFolder(folder, changes, { force, variables, mayKeep: invitation === undefined })
    if (isInContainer(variables) && (isNewConfig || isNewIdentity)) await markFreeOfCopies(folder)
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
    if (changes.cluster?.secret === null)
      printLine(
        'CLUSTER_SECRET is null, so anybody who reaches this peer can join the cluster: unset it and run "flotilla init --force" to get a secret'
      )
    if (invitation !== undefined) {
      printLine(
        'this peer inherits what "flotilla config" has set: copy passwords, and what else you have changed in service.json, yourself'
      )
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
async function isFormerMember(invitation: Invitation, folder: string): Promise<boolean> {
  const file = configFileOf(folder)
  return (await exists(file)) && hasSecretOf(invitation, (await loadConfig(file)).config)
}

/** @throws ClusterError `invalid` */
function addressesOf(words: readonly string[]): readonly Multiaddr[] {
  const addresses = peerAddresses.fromText(words.map(withoutQuotes).join(','))
  if (addresses !== undefined) return addresses
  throw invalid('--peers takes addresses such as /ip4/10.0.0.1/tcp/9096/p2p/12D3Koo…, separated by commas or spaces')
}
