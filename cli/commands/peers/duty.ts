/** `flotilla peers cordon|drain|maintenance|uncordon <peer>`: sets the duty of a member. */

import { formatDuration } from '../../../src/text/codec.ts'
import type { MachineDuty } from '../../../src/types.ts'
import type { Command } from '../../command.ts'
import type { CommonOptions } from '../../connection.ts'
import { memberNamed } from '../../members.ts'
import { parseValidity } from '../../option-values.ts'
import { printJson, printLine } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'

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
  peerCommand<DutyOptions>({
    command: `${name} <peer>`,
    describe,
    builder: parser => {
      const named = parser.positional('peer', { type: 'string', demandOption: true, describe: 'Id or name of the peer' })
      if (duty !== 'maintenance') return named
      return named
        .option('for', { type: 'string', demandOption: true, describe: 'Duration, such as 30m, 2h or 1d, or the time at which it ends' })
        .example('$0 peers maintenance --for 2h peer-b', 'before its machine is restarted')
    },
    async handler({ peer, for: time, ...options }, client) {
      const forMs = time === undefined ? undefined : parseValidity('--for', time)
      const id = await memberNamed(client, peer)
      await client.setDuty(id, duty, { forMs })
      if (options.json) printJson({ peer: id, duty })
      else printLine(`${peer} ${confirmation}${forMs === undefined ? '' : `, for ${formatDuration(Math.ceil(forMs / 1_000) * 1_000)}`}`)
    }
  })
)
