/** `flotilla peers`: lists members, makes invitations, and removes members. */

import { formatInvitation, reachable } from '../../../src/api/json/invitation-line.ts'
import { invitationJson } from '../../../src/api/json/invitations.ts'
import { peerInfoJson } from '../../../src/api/json/peers.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError, invalid } from '../../../src/errors.ts'
import { isLoopback } from '../../../src/text/address.ts'
import { parsePeerId } from '../../../src/text/codec.ts'
import type { ListedInvitation, PeerId } from '../../../src/types.ts'
import { group } from '../../command.ts'
import { hasOnlyIpv6 } from '../../config/ipv6.ts'
import { byName, memberNamed } from '../../members.ts'
import { parseValidity } from '../../option-values.ts'
import { deliver, formatUtc, noteLine, printJson, printLine, printLines, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { transferText } from '../health/transfers.ts'
import { balanceCommand } from './balance.ts'
import { dutyCommands } from './duty.ts'
import { describePeer } from './id.ts'
import { planCommand } from './plan.ts'

const listCommand = peerCommand({
  command: ['ls', 'list'],
  describe: 'List the members by name, with their addresses and tags',
  async handler(options, client) {
    if (options.json) {
      for await (const info of client.peers()) printJson(peerInfoJson.write(info))
      return
    }
    // The list does not depend on these figures.
    const overview = await client.overview().catch(() => undefined)
    for (const info of (await Array.fromAsync(client.peers())).sort(byName)) {
      const { fetching, tags = {} } = overview?.peers.find(({ id }) => id === info.id) ?? {}
      const pairs = Object.entries(tags).map(([name, value]) => `${name}=${value}`)
      printLines(describePeer(info))
      if (pairs.length > 0) printLine(`  tags: ${pairs.sort().join(', ')}`)
      if (fetching) printLine(`  fetching: ${transferText(fetching)}`)
    }
  }
})

const removeCommand = peerCommand({
  command: ['rm <peer>', 'remove <peer>'],
  describe: 'Remove a peer from the cluster, running or not; its pins move to others',
  builder: parser =>
    parser
      .positional('peer', { type: 'string', demandOption: true, describe: 'Id or name of the peer' })
      .option('force', { type: 'boolean', default: false, describe: 'Remove it even if the majority or the only copy of a pin is lost' })
      .epilogue(
        'The removed peer keeps its data, and answers 503. It cannot rejoin with the secret alone: "peers add --peer" prints an invitation for it. ' +
          'In a cluster that requires no invitations, only "flotilla secret replace" keeps its machine from joining under a new identity. ' +
          '--force reports the pins that are lost, but not content that only the trash holds.'
      ),
  async handler({ peer, force }, client) {
    const id = await memberNamed(client, peer)
    await client.removePeer(id, { force })
    if (force) await noteGivenUp(client, id)
  }
})

/** The removal answers without a body, as in ipfs-cluster, so the pins that it has given up are read from its event. */
async function noteGivenUp(client: FlotillaClient, peer: PeerId): Promise<void> {
  const listing = '"flotilla status --filter unreachable" lists'
  try {
    const events = await Array.fromAsync(client.events({ limit: 200 }))
    const event = events.findLast(({ text }) => text.startsWith(`without ${peer}, `))
    if (event === undefined) return
    noteLine(`Given up: ${event.text}`)
    noteLine(`${listing} them, and "flotilla backup restore TARGET --lost" brings them back.`)
  } catch (error) {
    if (!(error instanceof ClusterError)) throw error
    noteLine(`The peer is removed. ${listing} the pins that were lost with it, if any.`)
  }
}

const addCommand = peerCommand({
  command: 'add',
  describe: 'Print an invitation for one new peer; run it on the machine of a member',
  builder: parser =>
    parser
      .option('for', {
        type: 'string',
        describe: 'Validity of the invitation, such as 2h or 3d, or its last day (2027-05-11) [default: 1d]'
      })
      .option('peer', { type: 'string', describe: 'Id of the only peer that can use it; needed for a peer that was removed' })
      .example('$0 peers add | ssh new-host sudo flotilla install --join -', 'make that machine a member')
      .epilogue(
        'Treat the invitation as a password. From the first one on, every new peer needs one, unless you run "flotilla config set admission=secret". ' +
          'It contains the secret of the cluster, which is read from the folder of the member ' +
          '($FLOTILLA_PATH, else $IPFS_CLUSTER_PATH, else that of the service or ~/.flotilla).'
      ),
  async handler({ for: time, peer, ...options }, client) {
    const asked = {
      ...(time !== undefined && { forMs: parseValidity('--for', time) }),
      ...(peer !== undefined && { peer: parsePeerId(peer) })
    }
    const { configFileOf, loadConfig } = await import('../../config/file.ts')
    const { localPeer } = await import('../../folder/installed-folder.ts')
    const { folder, variables } = await localPeer()
    const file = configFileOf(folder)
    const { config } = await loadConfig(file, variables).catch((error: { readonly cause?: NodeJS.ErrnoException }) => {
      // The advice of `loadConfig` is "flotilla init", which would found another cluster.
      if (error.cause?.code !== 'ENOENT' || error.cause.path !== file) throw error
      throw invalid(
        `${file} does not exist: run this on a member of the cluster, with its folder in FLOTILLA_PATH, or with sudo if it is a service`
      )
    })
    const made = await client.invite(asked)
    const [info, { clusterId }] = [await client.id(), await client.overview()]
    const { secret } = config.cluster
    const addresses = reachable(info)
    // A peer that listens only on loopback is meant for one machine.
    if (addresses.every(isLoopback) && !config.cluster.listenMultiaddress.every(isLoopback) && hasOnlyIpv6())
      noteLine('No other machine can use this invitation: add /ip6/::/tcp/9096 to cluster.listen_multiaddress, and restart the peer.')
    const invitation = formatInvitation({ clusterId, secret, addresses, token: made.token })
    const line = options.json ? JSON.stringify({ invitation, ...invitationJson.write(made) }) : invitation
    await deliver(`${line}\n`, 'the invitation is lost: make another')
  }
})

const invitationsCommand = peerCommand({
  command: 'invitations',
  describe: 'List invitations, the newest last',
  async handler(options, client) {
    const invitations = await client.invitations()
    if (options.json) for (const invitation of invitations) printJson(invitationJson.write(invitation))
    else if (invitations.length === 0) noteLine('There are no invitations: "flotilla peers add" creates one.')
    else printLines(tableOf(['ID', 'STATE', 'EXPIRES', 'FOR', 'USED BY'], invitations.map(rowOf)))
  }
})

function rowOf({ id, state, expireAt, peer, usedBy }: ListedInvitation): readonly string[] {
  return [id, state, formatUtc(expireAt), peer ?? 'any peer', usedBy ?? '-']
}

const revokeCommand = peerCommand({
  command: 'revoke <id>',
  describe: 'Revoke an unused invitation',
  builder: parser =>
    parser.positional('id', { type: 'string', demandOption: true, describe: 'Id of the invitation, from "peers invitations"' }),
  async handler({ id }, client) {
    await client.revokeInvitation(id)
  }
})

export const peersCommand = group('peers', [
  listCommand,
  addCommand,
  invitationsCommand,
  revokeCommand,
  removeCommand,
  planCommand,
  balanceCommand,
  ...dutyCommands
])
