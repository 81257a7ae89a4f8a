/**
 * Quotas of pins and bytes for tokens. They count the pins that have a request under the prefix of the token, regardless of its author;
 * `usage.ts` has the counts. On this peer, calls under one prefix are serialized. Between peers the log decides, see `state/tables/tokens.ts`.
 */

import type { TokenScope } from '../../../src/api/call-options.ts'
import type { UploadLimit } from '../../../src/api/cluster-api.ts'
import { type ClusterError, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../../src/runtime/lifetime.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { Cid } from '../../../src/types.ts'
import type { Sizes } from '../../copies/sizes.ts'
import { type Addition, hasQuota, type Permit, type QuotaHook } from '../../pins/pin-hooks.ts'
import type { Pinset } from '../../state/pinset.ts'
import { lastPinOf } from '../../state/tables/tokens.ts'
import { UploadLimits } from './upload-limits.ts'
import type { Usage, Use } from './usage.ts'

export interface QuotasParts {
  readonly pinset: Pick<Pinset, 'tokens'>
  readonly usage: Pick<Usage, 'of' | 'bytesOf' | 'measure'>
  readonly sizes: Pick<Sizes, 'estimate'>
  /** Removes expired requests under a prefix. @returns how many */
  readonly expire: (options: Abortable & { readonly prefix: string }) => Promise<number>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

type Counts = Pick<Use, 'pins' | 'bytes'>

/** Pins of unknown size that one call asks their holders about, and the timeout for that. */
const measureMax = 20
const measureMs = 1_000

const unlimited: Permit = { quota: undefined, refusals: [], [Symbol.dispose]: () => {} }

export class Quotas implements QuotaHook {
  readonly #parts: QuotasParts
  readonly #locks = new Mutexes<string>()
  readonly #uploads: UploadLimits

  constructor(parts: QuotasParts) {
    this.#parts = parts
    this.#uploads = new UploadLimits(parts)
  }

  /** The pins under `prefix`, their bytes, and how many of them have no size yet and are missing from `bytes`. */
  async use(prefix: string): Promise<Pick<Use, 'pins' | 'bytes' | 'unsized'>> {
    const { pins, bytes, unsized } = await this.#parts.usage.of(prefix)
    return { pins, bytes, unsized }
  }

  /** The estimate that a new request of this token is stored with. Without a limit of bytes, Kubo is not asked. */
  async sizeOf({ bytesMax, prefix }: TokenScope, ...[pin, options]: Parameters<Sizes['estimate']>): Promise<number | null> {
    return bytesMax === null ? null : this.#parts.sizes.estimate(pin, { ...options, owner: prefix })
  }

  /** Checks the additions in their order. Each counts for those after it. */
  async enter(scope: TokenScope, additions: readonly Addition[], { signal }: Abortable): Promise<Permit> {
    if (!hasQuota(scope) || additions.length === 0) return unlimited
    const { prefix } = scope
    using held = new DisposableStack()
    held.use(await this.#locks.lock(prefix, { signal }))
    let checked = await this.#check(scope, additions, { signal })
    // The owner no longer sees expired requests, so it could not remove them, and the leader does only at intervals.
    if (checked.refusals.some(Boolean) && (await this.#parts.expire({ prefix, signal })) > 0)
      checked = await this.#check(scope, additions, { signal })
    const lock = held.move()
    return { ...checked, [Symbol.dispose]: () => lock.dispose() }
  }

  /** The limit for one upload. */
  async beginUpload(
    { name, prefix, bytesMax }: Pick<TokenScope, 'name' | 'prefix' | 'bytesMax'>,
    { isDeploy = false, signal }: { readonly isDeploy?: boolean } & Abortable = {}
  ): Promise<UploadLimit> {
    await this.#parts.expire({ prefix, signal })
    const use = await this.#parts.usage.of(prefix, { signal })
    return this.#uploads.begin({ name, prefix, bytesMax: bytesMax ?? Number.MAX_SAFE_INTEGER }, use, { isDeploy })
  }

  /** Notes that an upload has repeated a pin of the owner, and so has left nothing unpinned. */
  async repeated({ prefix, bytesMax }: TokenScope, cid: Cid): Promise<void> {
    if (bytesMax !== null) this.#uploads.credit(prefix, (await this.#parts.usage.bytesOf(prefix, [cid]))[0] ?? 0)
  }

  async #check(scope: TokenScope, additions: readonly Addition[], { signal }: Abortable): Promise<Omit<Permit, typeof Symbol.dispose>> {
    const { pinset, usage } = this.#parts
    const { prefix } = scope
    // The last pin is read before the counts, which then include all pins up to it. A later one makes the entry a conflict.
    const quota = { prefix, lastPin: lastPinOf(pinset.tokens, prefix) }
    let use = await usage.of(prefix, { signal })
    if (scope.bytesMax !== null && use.unsized > 0) {
      // Without an answer in time, the sizes stay unknown.
      await usage.measure(prefix, { max: measureMax, signal: deadline(measureMs, signal) }).catch(() => signal?.throwIfAborted())
      use = await usage.of(prefix, { signal })
    }
    const replaced = additions.flatMap(replacedBy)
    const sizes = replaced.length === 0 ? [] : await usage.bytesOf(prefix, replaced)
    let { pins, bytes } = use
    const refusals = additions.map(addition => {
      const { cid, size, replaces } = addition
      const freed = replacedBy(addition).flatMap(old => sizes[replaced.indexOf(old)] ?? [])
      const rest = without({ pins, bytes }, freed, scope)
      const refusal = refusalOf({ used: { pins, bytes }, rest }, scope, addition)
      // Another pin that is replaced stays until its owner removes it. So it makes room once, and repeating that gains nothing.
      const counted = replaces === cid ? rest : { pins, bytes }
      if (refusal === undefined) [pins, bytes] = [counted.pins + 1, counted.bytes + (size ?? 0)]
      return refusal
    })
    return { quota, refusals }
  }
}

function replacedBy({ replaces, drops }: Addition): readonly Cid[] {
  return drops ?? (replaces ? [replaces] : [])
}

/**
 * A client can announce that it will drop versions, and then keep them. So above a limit only one pin makes room, or that could be repeated.
 * @param freed the bytes of each pin that is to go
 */
function without({ pins, bytes }: Counts, freed: readonly number[], { pinsMax, bytesMax }: TokenScope): Counts {
  const credited = pins > (pinsMax ?? pins) || bytes > (bytesMax ?? bytes) ? freed.slice(0, 1) : freed
  return { pins: pins - credited.length, bytes: credited.reduce((left, size) => left - size, bytes) }
}

/** @param counts.rest what is used without the pins that the addition replaces */
function refusalOf(
  { used, rest }: { readonly used: Counts; readonly rest: Counts },
  { name, pinsMax, bytesMax }: TokenScope,
  { size, drops }: Addition
): ClusterError | undefined {
  const remedy = `remove some first${drops ? ', or keep fewer versions with --keep of "flotilla deploy" or "flotilla name edit"' : ''}`
  const shown = (unit: keyof Counts, format: (count: number) => string) =>
    `${format(used[unit])}${rest[unit] < used[unit] ? ` (${format(rest[unit])} without what this one replaces)` : ''}`
  if (pinsMax !== null && rest.pins >= pinsMax)
    return refused(`the token ${name} allows ${pinsMax} pins, and there are ${shown('pins', String)}: ${remedy}`)
  if (bytesMax === null || (rest.bytes < bytesMax && rest.bytes + (size ?? 0) <= bytesMax)) return undefined
  const more = size === null ? '' : `, and this one has ${formatSize(size)}`
  const way = (size ?? 0) > bytesMax ? 'ask for a higher limit' : remedy
  return refused(`the token ${name} allows ${formatSize(bytesMax)}, and its pins have ${shown('bytes', formatSize)}${more}: ${way}`)
}
