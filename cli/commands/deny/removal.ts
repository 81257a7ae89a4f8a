/** Waits until the peers have removed denied blocks, and says for each peer how far it is. */

import type { DenyState, Keeper, ListedDenyRule } from '../../../src/api/takedown.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { rulesFor } from '../../../src/client/takedown-steps.ts'
import { counted } from '../../../src/text/counted.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import { Failed, incompleteExitCode, Progress, shellWord, tableOf } from '../../output.ts'

/** Polls after which a peer that does not answer is no longer waited for. */
const unknownPollsMax = 3
/** Commands that one peer is advised to run. */
const commandsMax = 20

/** @returns the rules when no peer is at work any more, or as they are after `timeoutMs` */
export async function awaitRemoval(
  client: FlotillaClient,
  cids: readonly Cid[],
  { timeoutMs }: { readonly timeoutMs: number }
): Promise<readonly ListedDenyRule[]> {
  using progress = new Progress()
  const endMs = performance.now() + timeoutMs
  for (let polls = 1; ; polls++) {
    const rules = await rulesFor(client, cids)
    const isOpen = (state: DenyState) => state === 'pending' || (state === 'unknown' && polls < unknownPollsMax)
    const open = new Set(rules.flatMap(({ peers }) => peers.filter(({ state }) => isOpen(state)).map(({ peerName }) => peerName)))
    const leftMs = endMs - performance.now()
    if (open.size === 0 || leftMs <= 0) return rules
    progress.show(`removing the blocks; Ctrl-C only stops waiting for ${[...open].join(', ')}`)
    await new Promise(resolve => setTimeout(resolve, Math.min(leftMs, 2_000, 250 * polls)))
  }
}

interface PeerTally {
  readonly name: string
  /** Rules by their state and its detail. */
  readonly states: Map<string, number>
  readonly commands: Set<string>
}

/** The state of many rules, summed up for each peer. */
export class RemovalReport {
  rules = 0
  readonly #peers = new Map<PeerId, PeerTally>()
  readonly #states = new Set<DenyState>()

  get isRemoved(): boolean {
    return this.#states.values().every(state => state === 'removed')
  }

  add(rule: ListedDenyRule): void {
    this.rules++
    this.#states.add(rule.state)
    for (const { peer, peerName, state, detail, keptBy } of rule.peers) {
      const tally = this.#peers.getOrInsert(peer, { name: peerName, states: new Map(), commands: new Set() })
      this.#states.add(state)
      const keepers = [...new Set(keptBy.map(({ kind }) => (kind === 'mfs' ? 'MFS' : 'a manual pin')))]
      const text = `${state}${keepers.length > 0 ? ` by ${keepers.join(' and ')}` : ''}${detail && `: ${detail}`}`
      tally.states.set(text, (tally.states.get(text) ?? 0) + 1)
      for (const keeper of keptBy) if (tally.commands.size < commandsMax) tally.commands.add(commandAgainst(keeper))
    }
  }

  lines(): readonly string[] {
    const peers = [...this.#peers.values()].sort((one, other) => one.name.localeCompare(other.name))
    const rows = peers.flatMap(({ name, states }) =>
      [...states].map(([text, count]) => [name, this.rules === 1 ? text : `${counted(count, 'CID')} ${text}`])
    )
    const advice = peers.flatMap(({ name, commands }) =>
      commands.size === 0
        ? []
        : [
            `The cluster never removes what was put into a Kubo by hand. At the Kubo of ${name}, run:`,
            ...commands.values().map(line => `  ${line}`)
          ]
    )
    const isOpen = this.#states.has('pending') || this.#states.has('unknown')
    const outlook = isOpen
      ? ['The peers continue in the background, including any that is down now. "flotilla deny ls" shows the progress.']
      : []
    return [...tableOf(['PEER', 'BLOCKS'], rows), ...advice, ...outlook]
  }

  /** @throws Failed unless every peer has confirmed the removal */
  requireRemoved(): void {
    if (!this.isRemoved) throw new Failed('blocks are left', { exitCode: incompleteExitCode })
  }
}

function commandAgainst({ kind, name }: Keeper): string {
  // Most of that folder may be innocent.
  if (kind === 'mfs' && name.endsWith('/')) return `ipfs files ls -l ${shellWord(name)}`
  return kind === 'mfs' ? `ipfs files rm -r ${shellWord(name)}` : `ipfs pin rm ${shellWord(name)}`
}
