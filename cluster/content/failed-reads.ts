/**
 * Looks for a bad block after a client's read has failed or stalled. Kubo does not name the block, so the member whose Kubo was read hashes
 * what is below the path. Anyone can make a read fail, so each check is bounded, and all its work is charged to the budget of checks.
 */
import { z } from 'zod'
import type { WantedBlock } from '../../src/blocks/types.ts'
import { ClusterError, isFault } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { versionsOf } from '../../src/text/codec.ts'
import { tryPath } from '../../src/text/ipfs-path.ts'
import type { Cid, IpfsPath, PeerId } from '../../src/types.ts'
import type { CopyChecker } from '../kubo/copy-checker.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { endpoint } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { CheckContext, CheckQueue } from '../tracker/scrub/check-queue.ts'
import type { DamageReportsParts } from './damage-reports.ts'

export interface FailedReadsParts extends Pick<DamageReportsParts, 'seemsWhole' | 'isIntact'> {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly kubo: Pick<Kubo, 'resolve'> & { readonly checker: Pick<CopyChecker, 'badBlocks'> }
  /** Has this peer check and repair its copy of `root`. */
  readonly reportDamage: (block: WantedBlock) => void
  /** Tries to overwrite one bad block with that of another member. */
  readonly replace: (block: Cid, options: { readonly signal: AbortSignal }) => Promise<void>
  readonly checks: Pick<CheckQueue, 'add' | 'count'>
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Clock
}

/** How far a path leads. Unless `isResolved`, `cid` is the folder that lacks the next name, or cannot be read. */
interface Target {
  readonly cid: Cid
  readonly isResolved: boolean
}

interface Throttle {
  /** Rests for the work since the last rest. */
  readonly endRound: () => Promise<void>
  readonly signal: AbortSignal
}

const cause = 'failed reads'
const pathLengthMax = 2_048
/** Reports that this peer sends at a time. Others are dropped, as in a full queue: the next read reports them again. */
const sendingMax = 16
/** Rounds of 256 blocks in one check: for the shards of a folder, while other paths wait, and otherwise. The rest is left to the scrub. */
const roundsMax = { folder: 4, contended: 16, alone: 512 } as const
/** A target is not read again within this time after its check. */
const quietMs = 60_000
/** Kubo searches the network for a missing shard of a folder, even with `offline`. */
const resolveMs = 2_000
const budgetSpent = new Error('the check has read enough')

const reportFailedRead = endpoint('content/failed-read', { request: z.string().max(pathLengthMax), response: z.null(), timeoutMs: 5_000 })

export class FailedReads {
  readonly #parts: FailedReadsParts
  readonly #sending = new Set<string>()
  readonly #quietUntilMs = new Recent<string, number>(2_000)

  constructor(parts: FailedReadsParts) {
    this.#parts = parts
  }

  start(): void {
    const { rpc, checks } = this.#parts
    reportFailedRead.serve(rpc, async path => {
      checks.add({ cause, key: path, run: context => this.#run(path, context) })
      return null
    })
  }

  /**
   * Returns at once. `peer` may be this peer.
   * @param path decoded. It is ignored unless its root is a CID
   */
  report(peer: PeerId, path: string): void {
    const { rpc, tasks } = this.#parts
    const id = `${peer} ${path}`
    if (path.length > pathLengthMax || this.#sending.size >= sendingMax || this.#sending.has(id)) return
    this.#sending.add(id)
    tasks.run('report of a failed read', async signal => {
      await reportFailedRead
        .callOr(rpc, peer, path.toWellFormed(), { signal, fallback: () => null })
        .finally(() => this.#sending.delete(id))
    })
  }

  async #run(path: string, { rest, signal }: CheckContext): Promise<void> {
    const { clock } = this.#parts
    let roundStartMs = clock.monotonicMs()
    const endRound = async (): Promise<void> => {
      await rest(clock.monotonicMs() - roundStartMs, signal)
      roundStartMs = clock.monotonicMs()
    }
    await this.#check(path, { endRound, signal })
    await endRound()
  }

  async #check(path: string, throttle: Throttle): Promise<void> {
    const { clock } = this.#parts
    const { signal } = throttle
    const parsed = tryPath(path)
    if (parsed === undefined || parsed.namespace === 'ipns') return
    const { root, segments } = parsed
    try {
      const target = await this.#resolve(root, segments, signal)
      const id = `${target.cid} ${target.isResolved}`
      if (clock.monotonicMs() < (this.#quietUntilMs.get(id) ?? Number.NEGATIVE_INFINITY)) return
      await this.#repairBelow(root, target, throttle).finally(() => this.#quietUntilMs.set(id, clock.monotonicMs() + quietMs))
    } catch (error) {
      // A Kubo that fails as a whole is reported by its failure detector.
      if (error !== budgetSpent && (signal.aborted || !(error instanceof ClusterError))) throw error
    }
  }

  /** Goes name by name, because Kubo's error for a whole path does not say where it has failed. */
  async #resolve(root: Cid, names: readonly string[], signal: AbortSignal): Promise<Target> {
    const { kubo, isIntact } = this.#parts
    let cid = root
    for (const name of names) {
      // Kubo would fetch a folder that it lacks.
      if (!(await isIntact(cid, { signal }))) return { cid, isResolved: false }
      using limit = new AbortScope([signal], { ms: resolveMs })
      try {
        cid = await kubo.resolve(`/ipfs/${cid}/${name}` as IpfsPath, limit) // it begins with a CID
      } catch (error) {
        if (isFault(error, 'kubo_error') || isFault(error, 'timeout')) return { cid, isResolved: false }
        throw error
      }
    }
    return { cid, isResolved: true }
  }

  async #repairBelow(root: Cid, target: Target, { endRound, signal }: Throttle): Promise<void> {
    const { kubo, reportDamage, replace, isIntact } = this.#parts
    const pin = await this.#pinOf(root)
    let rounds = 0
    const onProgress = async (): Promise<void> => {
      await endRound()
      if (++rounds >= this.#roundsFor(target)) throw budgetSpent
    }
    for await (const { cid, fault } of kubo.checker.badBlocks({ cid: target.cid, mode: 'recursive' }, { onProgress, signal })) {
      if (pin !== undefined) return reportDamage({ cid, root: pin })
      // The root may be inside a pin, or in none. So a missing block is no sign of damage, but one that is stored wrongly is.
      if (fault === 'absent') return
      await replace(cid, { signal })
      if (!(await isIntact(cid, { signal }))) return
    }
  }

  #roundsFor({ isResolved }: Target): number {
    if (!isResolved) return roundsMax.folder
    return this.#parts.checks.count(cause) > 1 ? roundsMax.contended : roundsMax.alone
  }

  async #pinOf(root: Cid): Promise<Cid | undefined> {
    for (const cid of versionsOf(root)) if (await this.#parts.seemsWhole(cid)) return cid
    return undefined
  }
}
