/**
 * Reads the name of a pin in Kubo, which distinguishes a manual pin from one of the cluster. Kubo before 0.38 leaves the name out if it is
 * asked for one CID (kubo, `pinLsKeys`), and gives names only in the list of all pins.
 *
 * That list takes long in a large Kubo, so one list also answers the unpins that are queued, for as long again as it took to read. Such a
 * name is at most twice that time old.
 */

import { isAtLeast, oldestCompleteKubo, oldestKubo } from '../../src/kubo/versions.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import { NextRun } from '../../src/runtime/next-run.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import type { Kubo } from './kubo.ts'
import type { KuboPin } from './kubo-pin.ts'
import { badResponse } from './transport.ts'

export interface PinNamesParts {
  readonly kubo: Pick<Kubo, 'nameOf' | 'pins' | 'version'>
  /** Whether an unpin of `cid` is queued or runs. Only the names of such pins are kept, which bounds the memory. */
  readonly isUnpinning: (cid: Cid) => boolean
  readonly clock: Pick<Clock, 'monotonicMs'>
}

export interface NameOptions extends Abortable {
  /** A name from an earlier list is used only if it is the expected one: the cluster itself may have renamed the pin since. */
  readonly isExpected?: (name: string) => boolean
}

/** The cached version of Kubo may be this old. Kubo may be replaced at any time. */
const versionMs = 10_000

export class PinNames {
  readonly #parts: PinNamesParts
  readonly #lists: Readonly<Record<PinMode, NameList>>

  constructor(parts: PinNamesParts) {
    this.#parts = parts
    this.#lists = { recursive: new NameList(parts, 'recursive'), direct: new NameList(parts, 'direct') }
  }

  /** Whether an empty name from `Kubo.nameOf` may hide a real one. */
  async areHidden(options: Abortable): Promise<boolean> {
    const version = await this.#currentVersion(options)
    return isAtLeast(version, oldestKubo) !== false && isAtLeast(version, oldestCompleteKubo) !== true
  }

  /** Like `Kubo.nameOf` for a pin that Kubo probably has, but right on every version of Kubo. */
  async nameOf(pin: KuboPin, { isExpected, signal }: NameOptions = {}): Promise<string | null> {
    const name = await this.#parts.kubo.nameOf(pin, { isLikely: true, signal })
    if (name !== '' || !(await this.areHidden({ signal }))) return name
    const list = this.#lists[pin.mode]
    const recent = list.takeRecent(pin.cid)
    if (recent !== undefined && isExpected?.(recent)) return recent
    const listed = await unlessAborted(list.read(pin.cid), signal)
    if (listed === undefined) throw badResponse('the pin changed in Kubo while its name was read')
    return listed
  }

  #currentVersion({ signal }: Abortable): Promise<string | null> {
    return this.#parts.kubo.version({ maxAgeMs: versionMs, signal })
  }
}

/** The names of the pins with one mode. One list runs at a time. */
class NameList {
  readonly #parts: PinNamesParts
  readonly #mode: PinMode
  readonly #lists = new NextRun((asked: readonly Cid[]) => this.#list(new Set(asked)))
  #recent = { names: new Map<Cid, string>(), expiresMs: 0 }

  constructor(parts: PinNamesParts, mode: PinMode) {
    this.#parts = parts
    this.#mode = mode
  }

  takeRecent(cid: Cid): string | undefined {
    const { names, expiresMs } = this.#recent
    const name = this.#parts.clock.monotonicMs() < expiresMs ? names.get(cid) : undefined
    names.delete(cid)
    return name
  }

  /** The name in a list that begins after this call. `undefined` if the list does not have the pin. */
  async read(cid: Cid): Promise<string | undefined> {
    return (await this.#lists.join([cid])).get(cid)
  }

  async #list(asked: ReadonlySet<Cid>): Promise<ReadonlyMap<Cid, string>> {
    const { kubo, clock, isUnpinning } = this.#parts
    const beganMs = clock.monotonicMs()
    const names = new Map<Cid, string>()
    for await (const cid of kubo.pins(this.#mode, { names })) if (!asked.has(cid) && !isUnpinning(cid)) names.delete(cid)
    const endedMs = clock.monotonicMs()
    this.#recent = { names: new Map(names), expiresMs: endedMs + (endedMs - beganMs) }
    return names
  }
}
