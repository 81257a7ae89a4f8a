/** `flotilla peers plan`: which pins are about to move, and whether peers may be stopped. */

import { planJson } from '../../../src/api/json/placement.ts'
import { stopPlanJson } from '../../../src/api/stop-plan.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid } from '../../../src/errors.ts'
import { plannedCopiesOf } from '../../../src/status/capacity.ts'
import { joinNames } from '../../../src/status/format.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Cid, PlannedPeer, StopPlan } from '../../../src/types.ts'
import type { CommonOptions } from '../../connection.ts'
import { memberNamed, membersNamed } from '../../members.ts'
import { Failed, incompleteExitCode, printJson, printLines, sizeOrDash, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'

export const planCommand = peerCommand({
  command: 'plan',
  describe: 'Show how many pins and bytes are about to move to and from each peer, or whether peers may be stopped',
  builder: parser =>
    parser
      .option('drain', { type: 'string', describe: 'Show what draining this peer would do; id or name' })
      .option('stop', {
        type: 'string',
        array: true,
        describe: `Say whether these peers and their Kubos may be stopped now, and exit with ${incompleteExitCode} if not; ids or names`
      })
      .conflicts('drain', 'stop')
      .example('$0 peers plan --drain peer-b', 'which peers would get its pins, and whether they fit')
      .example('$0 peers plan --stop peer-b peer-c', 'whether both machines may reboot now'),
  async handler({ drain, stop, ...options }, client) {
    if (stop !== undefined) return await showStopPlan(client, stop, options)
    const drained = drain === undefined ? undefined : await memberNamed(client, drain)
    const peers = await client.plan({ drained })
    if (options.json) printJson(planJson.write(peers))
    else printLines([...tableOf(heads, peers.map(rowOf)), ...sizeLines(peers), ...peers.flatMap(stayingLines)])
  }
})

const heads = ['PEER', 'GETS', 'GIVES', 'INCOMING', 'ROOM']

function rowOf({ peer, peerName, gains, losses, bytes }: PlannedPeer): readonly (string | number)[] {
  return [peerName || peer, gains, losses, sizeOrDash(bytes?.gains ?? null), sizeOrDash(bytes?.room ?? null)]
}

function sizeLines(peers: readonly PlannedPeer[]): readonly string[] {
  const copies = plannedCopiesOf(peers)
  return copies ? ['', copies.text] : []
}

async function showStopPlan(client: FlotillaClient, given: readonly string[], { json }: CommonOptions): Promise<void> {
  const names = given.join().split(',')
  if (names.some(name => name.trim() === '')) throw invalid('--stop takes names or ids of peers: "flotilla peers ls" lists them')
  const plan = await client.planStop(await membersNamed(client, names.join()))
  if (json) printJson(stopPlanJson.write(plan))
  else printLines([`${joinNames(names)} ${plan.isSafe ? 'may' : 'should not'} be stopped now.`, readsLine(plan), changesLine(plan)])
  if (!plan.isSafe) throw new Failed('not safe', { exitCode: incompleteExitCode })
}

function readsLine({ unreadable, isCountExact, named }: StopPlan): string {
  if (unreadable === 0) return 'No pin would become unreadable.'
  return `${isCountExact ? '' : 'At least '}${counted(unreadable, 'pin')} would be unreadable: ${examplesOf(named, unreadable)}`
}

function changesLine({ takesChanges, voters, votersLeft }: StopPlan): string {
  const votes = voters === 0 ? '' : `, with ${votersLeft} of ${counted(voters, 'voter')}`
  if (takesChanges) return `Changes would go on${votes}.`
  if (votersLeft > voters / 2) return 'Pins cannot be changed even now: "flotilla health" says why.'
  return `Pins could not be changed${votes}.`
}

function examplesOf(named: readonly Cid[], total: number): string {
  return `${named.join(', ')}${total > named.length ? ', ...' : ''}`
}

function stayingLines({ peer, peerName, staying }: PlannedPeer): readonly string[] {
  if (staying === undefined) return []
  const { stuck, named, everywhere } = staying
  const name = peerName || peer
  const examples = examplesOf(named, stuck)
  const lines = [
    stuck > 0 &&
      `${counted(stuck, 'pin')} cannot move from ${name}, because no other peer can take ${stuck === 1 ? 'it' : 'them'} (${examples}): add a peer, free disk space, or ask for fewer copies.`,
    everywhere > 0 &&
      `${counted(everywhere, 'pin')} ${everywhere === 1 ? 'is' : 'are'} on every peer, and ${name} keeps ${everywhere === 1 ? 'it' : 'them'} while it is a member.`
  ].filter(line => line !== false)
  return lines.length === 0 ? [] : ['', ...lines]
}
