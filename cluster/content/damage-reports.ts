/**
 * Tells a member that a backup or a transfer has met a bad block in its Kubo. A report is only a suspicion: the member reads the block
 * itself, and then has its tracker check the copy. A report that is lost leaves the damage to the scrub.
 */
import { z } from 'zod'
import type { WantedBlock } from '../../src/blocks/types.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable, Tasks } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { binaryCid, endpoint, tuple } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { CheckQueue } from '../tracker/scrub/check-queue.ts'

export interface DamageReportsParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  /** Whether this peer has a copy of the pin, and takes it for whole. */
  readonly seemsWhole: (root: Cid) => Promise<boolean>
  readonly isIntact: (block: Cid, options: Abortable) => Promise<boolean>
  /** Reads all blocks of a copy, and begins its repair if it is damaged. @returns whether it was */
  readonly check: (root: Cid) => Promise<boolean>
  readonly checks: Pick<CheckQueue, 'add'>
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** Pins in one report. */
const pinsMax = 1_000
/** The sender may only guess the pin of a block. A copy that was suspected in vain is not read again for that block within this time. */
const quietMs = 3_600_000

const reportDamage = endpoint('content/damage', {
  request: z.array(tuple({ cid: binaryCid, root: binaryCid })).max(pinsMax),
  response: z.null(),
  timeoutMs: 5_000
})

export class DamageReports {
  readonly #parts: DamageReportsParts
  readonly #quietUntilMs = new Recent<string, number>(2 * pinsMax)

  constructor(parts: DamageReportsParts) {
    this.#parts = parts
  }

  start(): void {
    const { rpc, seemsWhole, checks } = this.#parts
    reportDamage.serve(rpc, async blocks => {
      for (const block of blocks) {
        if (!(await seemsWhole(block.root))) continue
        checks.add({ cause: 'reported damage', key: block.root, run: ({ signal }) => this.#check(block, signal) })
      }
      return null
    })
  }

  /** Returns at once. `peer` may be this peer. */
  send(peer: PeerId, blocks: readonly WantedBlock[]): void {
    const { rpc, tasks } = this.#parts
    const onePerPin = [...new Map(blocks.map(block => [block.root, block])).values().take(pinsMax)]
    if (onePerPin.length === 0) return
    tasks.run('damage report', async signal => void (await reportDamage.callOr(rpc, peer, onePerPin, { signal, fallback: () => null })))
  }

  async #check({ cid, root }: WantedBlock, signal: AbortSignal): Promise<void> {
    const { isIntact, check, clock } = this.#parts
    const id = `${root} ${cid}`
    if (clock.monotonicMs() < (this.#quietUntilMs.get(id) ?? Number.NEGATIVE_INFINITY)) return
    try {
      if (await isIntact(cid, { signal })) return
      if (!(await check(root))) this.#quietUntilMs.set(id, clock.monotonicMs() + quietMs)
    } catch (error) {
      // A Kubo that fails as a whole is reported by its failure detector.
      if (signal.aborted || !(error instanceof ClusterError)) throw error
    }
  }
}
