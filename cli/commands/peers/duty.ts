/** `flotilla peers cordon|drain|maintenance|uncordon <peer>`: sets the duty of a member. */

import { planJson } from '../../../src/api/json/placement.ts'
import { formatDuration } from '../../../src/text/codec.ts'
import { counted } from '../../../src/text/counted.ts'
import type { MachineDuty, PlannedPeer } from '../../../src/types.ts'
import { type Command, command } from '../../command.ts'
import { type CommonOptions, connect } from '../../connection.ts'
import { memberNamed } from '../../members.ts'
import { parseValidity } from '../../option-values.ts'
import { printJson, printLine, printLines, tableOf } from '../../output.ts'

interface DutyOptions extends CommonOptions {
  readonly peer: string
  readonly for?: string | undefined
}

const duties: readonly { readonly name: string; readonly duty: MachineDuty; readonly describe: string; readonly confirmation: string }[] = [
  {
    name: 'cordon',
    duty: 'cordoned',
    describe: 'Assign no new pins to a peer; it keeps those that it has',
    confirmation: 'gets no new pins until "flotilla peers uncordon"'
  },
  {
    name: 'drain',
    duty: 'drained',
    describe: 'Move all pins of a peer to others; each copy stays until the new ones are complete',
    confirmation:
      'is being drained: "flotilla status" shows "draining" while it has pins. Held content of removed pins stays, and so do pins that no other peer can take: "flotilla peers plan" counts those'
  },
  {
    name: 'maintenance',
    duty: 'maintenance',
    describe: 'Put a peer into maintenance: its pins are not copied to others',
    confirmation: 'is in maintenance: its pins are not copied to others, and it gets no new ones'
  },
  {
    name: 'uncordon',
    duty: 'full',
    describe: 'Return a peer to service after a cordon, drain or maintenance',
    confirmation: 'gets new pins again'
  }
]

export const dutyCommands: readonly Command[] = duties.map(({ name, duty, describe, confirmation }) =>
  command<DutyOptions>({
    command: `${name} <peer>`,
    describe,
    builder: parser => {
      const named = parser.positional('peer', { type: 'string', demandOption: true, describe: 'Id or name of the peer' })
      if (duty !== 'maintenance') return named
      return named
        .option('for', { type: 'string', demandOption: true, describe: 'Duration, such as 30m, 2h or 1d, or the time at which it ends' })
        .example('$0 peers maintenance --for 2h peer-b', 'before its machine is restarted')
    },
    async handler({ peer, for: time, ...options }) {
      const forMs = time === undefined ? undefined : parseValidity('--for', time)
      await using client = connect(options)
      const id = await memberNamed(client, peer)
      await client.setDuty(id, duty, { forMs })
      if (options.json) printJson({ peer: id, duty })
      else printLine(`${peer} ${confirmation}${forMs === undefined ? '' : `, for ${formatDuration(Math.ceil(forMs / 1_000) * 1_000)}`}`)
    }
  })
)

export const planCommand = command({
  command: 'plan',
  describe: 'Show how many pins are about to move to and from each peer',
  builder: parser =>
    parser
      .option('drain', { type: 'string', describe: 'Show what draining this peer would do; id or name' })
      .example('$0 peers plan --drain peer-b', 'which peers would get its pins'),
  async handler({ drain, ...options }) {
    await using client = connect(options)
    const drained = drain === undefined ? undefined : await memberNamed(client, drain)
    const peers = await client.plan({ drained })
    if (options.json) printJson(planJson.write(peers))
    else {
      const rows = peers.map(({ peer, peerName, gains, losses }) => [peerName || peer, gains, losses])
      printLines([...tableOf(['PEER', 'GETS', 'GIVES'], rows), ...peers.flatMap(stayingLines)])
    }
  }
})

function stayingLines({ peer, peerName, staying }: PlannedPeer): readonly string[] {
  if (staying === undefined) return []
  const { stuck, named, everywhere } = staying
  const name = peerName || peer
  const examples = `${named.join(', ')}${stuck > named.length ? ', ...' : ''}`
  const lines = [
    stuck > 0 &&
      `${counted(stuck, 'pin')} cannot move from ${name}, because no other peer can take ${stuck === 1 ? 'it' : 'them'} (${examples}): add a peer, free disk space, or ask for fewer copies.`,
    everywhere > 0 &&
      `${counted(everywhere, 'pin')} ${everywhere === 1 ? 'is' : 'are'} on every peer, and ${name} keeps ${everywhere === 1 ? 'it' : 'them'} while it is a member.`
  ].filter(line => line !== false)
  return lines.length === 0 ? [] : ['', ...lines]
}
