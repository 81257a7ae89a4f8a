/**
 * Finds the blocks that are pinned indirectly in the Kubo behind the proxy. Kubo's own answers cannot be passed on, for two reasons:
 *
 * - Kubo also has pins that end without a call of their owner: removed pins that are held, old versions, and lists of kept blocks.
 * - Kubo's search for one CID locks all its pins, and waits for the network at a missing block (boxo, `CheckIfPinnedWithType`).
 *
 * So `refs` walks the pins that last. It takes no lock and fetches nothing. It leaves a pin at a block that it cannot read.
 */
import { isRaw } from '../../../src/blocks/cids.ts'
import { isFault, messageOf } from '../../../src/errors.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import { parseCid, tryCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { type CommandContext, isManualPin, pinOf } from './context.ts'

type Context = Pick<CommandContext, 'api' | 'kubo' | 'signal'>

interface Descendant {
  readonly cid: Cid
  readonly root: Cid
}

/** Kubo's own search may keep its pins locked for this long. It is faster than `refs`, because it reads no raw blocks. */
const searchMs = 1_000

/** Whether a recursive pin of Kubo is a pin of the cluster, or a manual one. */
export async function isLastingPin(context: Context, root: Cid): Promise<boolean> {
  const pin = await pinOf(context, root)
  return pin === undefined ? isManualPin(context, root) : pin.mode === 'recursive'
}

/** Each block below the lasting pins, once, with one of the pins that keep it. */
export async function* indirectPins(context: Context): AsyncGenerator<Descendant, void, undefined> {
  using walk = new AbortScope([context.signal])
  try {
    const roots = lastingRoots({ ...context, signal: walk.signal })
    const first = await roots.next()
    if (first.done) return
    // One call takes all roots, so that Kubo, and not this peer, remembers which blocks it has seen.
    const query = { arg: first.value, recursive: 'true', unique: 'true', edges: 'true', offline: 'true' }
    yield* descendantsIn(context.kubo.linesForArguments('refs', query, roots, walk.signal))
  } finally {
    // Kubo may still be listing its pins.
    walk.abort(new Error('the walk has ended'))
  }
}

/** For each of `cids` that is pinned indirectly, a lasting pin that keeps it. */
export async function findKeepers(context: Context, cids: ReadonlySet<Cid>): Promise<ReadonlyMap<Cid, Cid>> {
  const sought = new Set<Cid>()
  for (const cid of cids) if (!(await isAbsent(context, cid))) sought.add(cid)
  const keepers = new Map<Cid, Cid>()
  const [first] = sought
  if (first === undefined) return keepers
  // For several CIDs, Kubo's answer mixes up their roots.
  const found = sought.size === 1 ? await searchInKubo(context, first) : 'unknown'
  if (found === 'none') return keepers
  if (found !== 'unknown') return keepers.set(first, found)
  for await (const { cid, root } of indirectPins(context)) {
    if (sought.delete(cid)) keepers.set(cid, root)
    if (sought.size === 0) break
  }
  return keepers
}

async function* lastingRoots(context: Context): AsyncGenerator<Cid, void, undefined> {
  for await (const line of context.kubo.lines('pin/ls', { type: 'recursive', stream: 'true' }, context.signal)) {
    const root = tryCid((line as { readonly Cid?: string } | undefined)?.Cid ?? '')
    if (root !== undefined && !isRaw(root) && (await isLastingPin(context, root))) yield root
  }
}

/** Reads the edges that `refs` prints. Its other lines are errors. */
async function* descendantsIn(lines: AsyncIterable<unknown>): AsyncGenerator<Descendant, void, undefined> {
  // Kubo walks depth first, so these are the blocks from the present root down to the last one.
  const ancestors: string[] = []
  for await (const line of lines) {
    const [parent = '', child] = (line as { readonly Ref?: string } | undefined)?.Ref?.split(' -> ') ?? []
    if (child === undefined) continue
    ancestors.length = Math.max(0, ancestors.lastIndexOf(parent))
    ancestors.push(parent, child)
    yield { cid: parseCid(child), root: parseCid(ancestors[0] ?? parent) }
  }
}

/** Whether Kubo says that it lacks the block. No pin is walked for new content then. */
async function isAbsent({ kubo, signal }: Context, cid: Cid): Promise<boolean> {
  try {
    await kubo.json('block/stat', { arg: cid, offline: 'true' }, signal)
    return false
  } catch (error) {
    if (!isFault(error, 'kubo_error')) throw error
    return messageOf(error).includes('could not find')
  }
}

/** `unknown` if Kubo takes too long, fails, or names a pin that does not last: it names only one, and another may keep the block too. */
async function searchInKubo(context: Context, cid: Cid): Promise<Cid | 'none' | 'unknown'> {
  using limit = new AbortScope([context.signal], { ms: searchMs })
  let answer: unknown
  try {
    // With the type `indirect`, Kubo would say "not pinned" of every root that it has.
    answer = await context.kubo.json('pin/ls', { arg: cid, type: 'all' }, limit.signal)
  } catch (error) {
    context.signal.throwIfAborted()
    return isFault(error, 'kubo_error') && messageOf(error).endsWith('is not pinned') ? 'none' : 'unknown'
  }
  const [entry] = Object.values((answer as { readonly Keys?: Record<string, { readonly Type: string }> } | undefined)?.Keys ?? {})
  const root = tryCid(entry?.Type.replace('indirect through ', '') ?? '')
  return root !== undefined && (await isLastingPin(context, root)) ? root : 'unknown'
}
