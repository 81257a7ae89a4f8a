/**
 * The one place that decides whether this peer's Kubo may take given content. It knows the deny rules, private swarms, and the free space.
 *
 * The client of Kubo asks it inside each call that stores blocks (`kubo/block-gate.ts`), so a new way of moving them only names its purpose,
 * and cannot forget a rule. Uploads reach Kubo as forms and not as blocks, so they get a permit before they begin.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import type { Admitted, BlockGate, GateOptions, OfferedBlock, Purpose } from '../kubo/block-gate.ts'
import type { FreeSpace, Share } from '../space/free-space.ts'
import type { Leases } from '../space/leases.ts'
import type { SwarmGuard } from './swarm-guard.ts'

export interface AdmissionParts {
  readonly isDenied: (cid: Cid) => boolean
  readonly swarm: Pick<SwarmGuard, 'requireInside' | 'requireProvenInside'>
  readonly space: Pick<FreeSpace, 'reserve'>
  readonly leases: Pick<Leases, 'begin'>
}

interface Rule {
  /**
   * `inside`: Kubo must not lack the key that a member's has. `proven`: nor a key that a member's may have, because nobody knows where the
   * content is from. `source`: only the check at each read from a member applies (`SwarmGuard.requireSource`), so that a Kubo without
   * the key can still complete and repair its public copies.
   */
  readonly swarm: 'inside' | 'proven' | 'source'
  readonly space: Share
}

export const rules: Readonly<Record<Purpose | 'upload', Rule>> = {
  upload: { swarm: 'inside', space: 'unpromised' },
  restore: { swarm: 'proven', space: 'unpromised' },
  pipeline: { swarm: 'inside', space: 'half' },
  stream: { swarm: 'inside', space: 'promised' },
  fetch: { swarm: 'source', space: 'promised' },
  repair: { swarm: 'source', space: 'reserve' }
}

/** Kubo stores each block as a file, which takes whole pages. */
const pageBytes = 4_096

export class Admission implements BlockGate {
  readonly #parts: AdmissionParts

  constructor(parts: AdmissionParts) {
    this.#parts = parts
  }

  /** For those that plan a transfer, so that they neither ask for a block in vain, nor walk below it. */
  readonly isDenied = (cid: Cid): boolean => this.#parts.isDenied(cid)

  async admit<Offered extends OfferedBlock>(offered: readonly Offered[], { purpose, signal }: GateOptions): Promise<Admitted<Offered>> {
    await this.requireSwarm(purpose, { signal })
    const pages = offered.reduce((sum, { bytes }) => sum + Math.ceil((bytes?.length ?? 0) / pageBytes), 0)
    // A restore brings more blocks than can be listed, so it pauses automatic collections.
    using _lease = purpose === 'restore' ? await this.#parts.leases.begin('unpinned', { signal }) : undefined
    const reservation = await this.#parts.space.reserve(pages * pageBytes, rules[purpose].space, { signal })
    // This comes last, because a rule may have been added while Kubo was asked.
    return { ...reservation, blocks: offered.filter(({ cid }) => !this.isDenied(cid)) }
  }

  /** @throws ClusterError `refused`, or the fault of a Kubo that cannot be asked */
  async requireSwarm(purpose: keyof typeof rules, options: Abortable): Promise<void> {
    const { swarm } = this.#parts
    if (rules[purpose].swarm === 'inside') await swarm.requireInside(options)
    if (rules[purpose].swarm === 'proven') await swarm.requireProvenInside(options)
  }
}
