/**
 * Calls to Kubo that read or fetch all blocks of a pin. They may take hours, so they have no time limit while they make progress. Those that
 * make none are repeated, as `patience.ts` decides.
 */
import { z } from 'zod'
import { ClusterError, isFault } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, FetchProgress, PinMode } from '../../src/types.ts'
import { unreadablePrefix } from './damage.ts'
import { type KuboPin, type NamedPin, nameInKubo } from './kubo-pin.ts'
import { brokenOff, hasCommandFailed, hasStalled, type KuboRpc } from './kubo-rpc.ts'
import { StallTimeout } from './stall-timeout.ts'

export interface Fetching extends Abortable {
  readonly onProgress?: ((progress: FetchProgress) => void) | undefined
}

export interface LongCallsParts {
  readonly rpc: KuboRpc
  readonly hasPin: (pin: KuboPin, options: Abortable) => Promise<boolean>
  readonly isHoldingPins: () => Promise<boolean>
}

/** One attempt to fetch blocks. It ends after `idleMs` without progress. */
type Attempt = (options: { onMove: (progress: FetchProgress) => void; idleMs: number }) => Promise<unknown>

const added = z.object({ Pins: z.array(z.string()).nullish(), Progress: z.number().nullish(), Bytes: z.number().nullish() })
/** Kubo leaves out what is 0. */
const walks = z.object({
  /** Only in the last line. */
  UniqueBlocks: z.number().nullish(),
  /** Only before Kubo 0.21, where the last line looks like the others. */
  NumBlocks: z.number().nullish(),
  DagStats: z.array(z.object({ Size: z.number().default(0), NumBlocks: z.number().default(0) })).nullish()
})

/** The answer after all blocks were read: of `dag/stat`, of the same before Kubo 0.21, or of `block/stat`. */
const summary = z.union([z.object({ UniqueBlocks: z.number() }), z.object({ NumBlocks: z.number() }), z.object({ Key: z.string() })])

export class LongCalls {
  readonly #parts: LongCallsParts
  readonly #timeoutMs: number

  /** @param settings.pinTimeoutMs a fetch fails after this time without a new block */
  constructor(parts: LongCallsParts, { pinTimeoutMs }: { readonly pinTimeoutMs: number }) {
    this.#parts = parts
    this.#timeoutMs = pinTimeoutMs
  }

  /** See `Kubo.pin`. */
  async pin(pin: NamedPin, { signal, onProgress }: Fetching): Promise<void> {
    const isDone = () => this.#parts.hasPin(pin, { signal })
    await this.#fetch(options => this.#pinOnce(pin, { signal, ...options }), { onProgress, isDone })
  }

  /** See `Kubo.missing`. */
  async missing({ cid, mode }: KuboPin, { signal }: Abortable): Promise<string | null> {
    const { rpc } = this.#parts
    try {
      const path = `${walkOf(mode)}?arg=${cid}&progress=false&offline=true`
      rpc.parse(await rpc.call({ path, signal }, { mayTakeLong: true }), summary)
      return null
    } catch (error) {
      if (!isFault(error, 'kubo_error')) throw error
      const [, block] = /could not find (\w+)$/.exec(error.message) ?? []
      if (block !== undefined) return `block ${block} is missing`
      if (isWithoutBytes(error)) return null
      // Whatever the reason is called: Kubo has tried to read the blocks, and could not.
      if (hasCommandFailed(error) && !/context canceled$/.test(error.message)) return `${unreadablePrefix}${error.message}`
      throw error
    }
  }

  /** See `Kubo.complete`. */
  async complete({ cid, mode }: KuboPin, { signal, onProgress }: Fetching): Promise<void> {
    await this.#fetch(
      async ({ onMove, idleMs }) => {
        // A proxy in front of Kubo may drop the trailer with an error, so the last line has to be there.
        let isWhole = mode === 'direct'
        let hasNoSummary = false
        const onLine = (line: unknown) => {
          const { UniqueBlocks, NumBlocks, DagStats } = walks.parse(line)
          hasNoSummary ||= Boolean(NumBlocks)
          const [walked] = DagStats ?? []
          if (walked) onMove({ nodes: walked.NumBlocks, bytes: walked.Size })
          // An empty block has no links.
          isWhole ||= Boolean(UniqueBlocks) || walked?.Size === 0
          return true
        }
        try {
          await this.#parts.rpc.call({ path: `${walkOf(mode)}?arg=${cid}`, onLine, idleMs, signal })
        } catch (error) {
          if (isWithoutBytes(error)) return
          throw error
        }
        if (hasNoSummary) isWhole = (await this.missing({ cid, mode }, { signal })) === null
        if (!isWhole) throw brokenOff('Kubo stopped reading the blocks of the pin, and did not say why')
      },
      { onProgress }
    )
  }

  /** See `Kubo.links`. */
  async links(cid: Cid, { signal }: Abortable): Promise<readonly Cid[] | null> {
    let text = ''
    try {
      await this.#fetch(async ({ idleMs }) => {
        text = await this.#parts.rpc.call({ path: `dag/get?arg=${cid}`, idleMs, signal })
      }, {})
      return linksIn(JSON.parse(text))
    } catch (error) {
      if (isFault(error, 'kubo_error')) return null
      throw error
    }
  }

  /** @param options.isDone asked before each repetition @throws ClusterError `timeout` if no block arrives */
  async #fetch(
    attempt: Attempt,
    { onProgress, isDone }: Pick<Fetching, 'onProgress'> & { isDone?: () => Promise<boolean> }
  ): Promise<void> {
    const patience = new StallTimeout(this.#timeoutMs)
    let most = 0
    let movedMs = performance.now()
    const onMove = (progress: FetchProgress) => {
      const nowMs = performance.now()
      // A repeated call first counts the blocks that are already there. Only more than before is progress.
      if (progress.nodes > most) {
        most = progress.nodes
        patience.moved(nowMs - movedMs)
        onProgress?.(progress)
      }
      movedMs = nowMs
    }
    for (;;) {
      const idleMs = patience.nextMs
      movedMs = performance.now()
      try {
        await attempt({ onMove, idleMs })
        return
      } catch (error) {
        if (!hasStalled(error)) throw error
        if (!patience.stoodStill(idleMs)) break
      }
      if (await isDone?.()) return
    }
    throw new ClusterError(
      { code: 'timeout' },
      `no block arrived for ${Math.round(this.#timeoutMs / 1_000)} s: no reachable node seems to have the content`
    )
  }

  async #pinOnce(
    { cid, mode, name, isQuiet = false }: NamedPin,
    { signal, onMove, idleMs }: Abortable & Parameters<Attempt>[0]
  ): Promise<void> {
    const label = name === '' ? '' : `&name=${encodeURIComponent(nameInKubo(name))}`
    const path = `pin/add?arg=${cid}&recursive=${mode === 'recursive'}&progress=true${label}${isQuiet ? '&fast-provide-root=false' : ''}`
    let isPinned = false
    let nodes = 0
    let bytes: number | null = null
    const onLine = (line: unknown) => {
      const { Pins, Progress, Bytes } = added.parse(line)
      if (Pins) {
        isPinned = true
        return true
      }
      // Kubo sends its progress twice a second, even if nothing has changed.
      if ((Progress ?? 0) === nodes && (Bytes ?? null) === bytes) return false
      nodes = Progress ?? 0
      bytes = Bytes ?? null
      onMove({ nodes, bytes })
      return true
    }
    // A pin that has read a node has the lock already. A collection may wait for this very pin, which must end then.
    const isExcused = async () => nodes === 0 && (await this.#parts.isHoldingPins())
    await this.#parts.rpc.call({ path, onLine, idleMs, signal, isExcused })
    if (!isPinned) throw brokenOff('Kubo ended the pin without saying that it is pinned')
  }
}

/** The command that reads every block that a pin keeps. */
function walkOf(mode: PinMode): string {
  return mode === 'direct' ? 'block/stat' : 'dag/stat'
}

/** The links in a node that is encoded as DAG-JSON. */
function linksIn(node: unknown): readonly Cid[] {
  if (typeof node !== 'object' || node === null) return []
  const { '/': link } = node as { readonly '/'?: unknown }
  return typeof link === 'string' ? [parseCid(link)] : Object.values(node).flatMap(linksIn)
}

/** `dag/stat` fails at its end if all blocks are empty, because it divides by their size. */
function isWithoutBytes(error: unknown): boolean {
  return isFault(error, 'kubo_error') && /unsupported value: NaN$/.test(error.message)
}
