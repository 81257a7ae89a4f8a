/**
 * Quotas of pins and bytes for tokens. They count the pins that have a request under the prefix of the token, regardless of its author;
 * `usage.ts` has the counts, and `kept-versions.ts` the old versions that count beside them. On this peer, calls under one prefix are
 * serialized. Between peers the log decides, see `state/tables/tokens.ts`.
 */

import type { TokenScope } from '../../../src/api/call-options.ts'
import type { UploadLimit } from '../../../src/api/cluster-api.ts'
import { type ClusterError, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../../src/runtime/lifetime.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import { counted } from '../../../src/text/counted.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { Cid } from '../../../src/types.ts'
import type { Sizes } from '../../copies/sizes.ts'
import { type Addition, hasQuota, type Permit, type QuotaHook } from '../../pins/pin-hooks.ts'
import type { Pinset } from '../../state/pinset.ts'
import { lastPinOf } from '../../state/tables/tokens.ts'
import type { KeptVersions } from './kept-versions.ts'
import { UploadLimits } from './upload-limits.ts'
import type { Usage, Use } from './usage.ts'

export interface QuotasParts {
  readonly pinset: Pick<Pinset, 'tokens'>
  readonly usage: Pick<Usage, 'of' | 'bytesOf' | 'measure'>
  readonly keptVersions: Pick<KeptVersions, 'of' | 'bytesMaxOf'>
  readonly sizes: Pick<Sizes, 'estimate'>
  /** Removes expired requests under a prefix. @returns how many */
  readonly expire: (options: Abortable & { readonly prefix: string }) => Promise<number>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

type Counts = Pick<Use, 'pins' | 'bytes'>

/** The old versions of a prefix. Each shares its blocks with a new version, so only the larger of the two counts. */
interface Kept {
  /** What they count beyond their new versions. */
  readonly excessBytes: number
  /** The bytes that are kept for each new version. */
  readonly bytesByCid: ReadonlyMap<Cid, number>
}

const nothingKept: Kept = { excessBytes: 0, bytesByCid: new Map() }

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

  /** The pins under `prefix`, their bytes with those of kept old versions, and how many pins have no size yet and are missing from `bytes`. */
  async use(prefix: string): Promise<Pick<Use, 'pins' | 'bytes' | 'unsized'>> {
    const { pins, bytes, unsized } = await this.#parts.usage.of(prefix)
    return { pins, bytes: bytes + (await this.#kept(prefix, {})).excessBytes, unsized }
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
    const kept = (await this.#mayBeShort(scope, use, additions, { signal })) ? await this.#kept(prefix, { signal }) : nothingKept
    let [pins, bytes] = [use.pins, use.bytes + kept.excessBytes]
    const refusals = additions.map(addition => {
      const { cid, size, replaces } = addition
      const freed = replacedBy(addition).flatMap(old => {
        const oldBytes = sizes[replaced.indexOf(old)]
        // What is kept for the replaced pin stays for the addition, which makes up for at most its own size.
        return oldBytes === undefined ? [] : [Math.max(oldBytes, Math.min(kept.bytesByCid.get(old) ?? 0, size ?? 0))]
      })
      const rest = without({ pins, bytes }, freed, scope)
      const refusal = refusalOf({ used: { pins, bytes }, rest, keptBytes: kept.excessBytes }, scope, addition)
      // Another pin that is replaced stays until its owner removes it. So it makes room once, and repeating that gains nothing.
      const counted = replaces === cid ? rest : { pins, bytes }
      if (refusal === undefined) [pins, bytes] = [counted.pins + 1, counted.bytes + (size ?? 0)]
      return refusal
    })
    return { quota, refusals }
  }

  /** Whether old versions may decide about the additions. Far from the limit, no Kubo is asked about each of them. */
  async #mayBeShort({ prefix, bytesMax }: TokenScope, use: Counts, additions: readonly Addition[], options: Abortable): Promise<boolean> {
    if (bytesMax === null) return false
    const wantedBytes = additions.reduce((sum, { size }) => sum + (size ?? 0), use.bytes)
    return wantedBytes + (await this.#parts.keptVersions.bytesMaxOf(prefix, options)) >= bytesMax
  }

  async #kept(prefix: string, options: Abortable): Promise<Kept> {
    const { keptVersions, usage } = this.#parts
    const versions = await keptVersions.of(prefix, options)
    if (versions.length === 0) return nothingKept
    const successors = [...new Set(versions.flatMap(({ awaited }) => awaited))]
    const sizes = await usage.bytesOf(prefix, successors)
    const ownBytes = new Map(successors.map((cid, at) => [cid, sizes[at]]))
    const bytesByCid = new Map<Cid, number>()
    for (const { bytes, awaited } of versions) {
      const largest = awaited.reduce((one, other) => ((ownBytes.get(other) ?? -1) > (ownBytes.get(one) ?? -1) ? other : one))
      bytesByCid.set(largest, (bytesByCid.get(largest) ?? 0) + bytes)
    }
    const excessBytes = bytesByCid.entries().reduce((sum, [cid, bytes]) => sum + Math.max(0, bytes - (ownBytes.get(cid) ?? 0)), 0)
    return { excessBytes, bytesByCid }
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

/**
 * @param counts.rest what is used without the pins that the addition replaces
 * @param counts.keptBytes the part of `used` that old versions cause
 */
function refusalOf(
  { used, rest, keptBytes }: { readonly used: Counts; readonly rest: Counts; readonly keptBytes: number },
  { name, pinsMax, bytesMax }: TokenScope,
  { size, drops }: Addition
): ClusterError | undefined {
  const remedy = `remove some first${drops ? ', or keep fewer versions with --keep of "flotilla deploy" or "flotilla name edit"' : ''}`
  const shown = (unit: keyof Counts, format: (count: number) => string) =>
    `${format(used[unit])}${rest[unit] < used[unit] ? ` (${format(rest[unit])} without what this one replaces)` : ''}`
  if (pinsMax !== null && rest.pins >= pinsMax)
    return refused(`the token ${name} allows ${counted(pinsMax, 'pin')}, and has ${shown('pins', String)}: ${remedy}`)
  if (bytesMax === null || (rest.bytes < bytesMax && rest.bytes + (size ?? 0) <= bytesMax)) return undefined
  const more = size === null ? '' : `, and this one has ${formatSize(size)}`
  const way = (size ?? 0) > bytesMax ? 'ask for a higher limit' : remedy
  const kept = keptBytes === 0 ? '' : `. Old versions count with ${formatSize(keptBytes)} until their new versions are complete or removed`
  return refused(`the token ${name} allows ${formatSize(bytesMax)}, and its pins have ${shown('bytes', formatSize)}${more}: ${way}${kept}`)
}
