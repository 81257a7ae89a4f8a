/** The last step of an upload through the REST API: the wait for the copies of its roots. The cluster decides how many are enough. */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { type CopyLevel, followOptionsOf } from '../../src/api/copy-levels.ts'
import { isFault } from '../../src/errors.ts'
import { AbortScope } from '../../src/runtime/lifetime.ts'
import { sideBySide } from '../../src/runtime/root-window.ts'
import type { RootTurn } from '../../src/runtime/turn.ts'
import { Wakeup } from '../../src/runtime/worker.ts'
import type { Cid, PinProgress } from '../../src/types.ts'

interface NamedRoot {
  readonly name: string
  readonly cid: Cid
}

interface CopiesLine {
  readonly name: string
  readonly cid: null
  readonly copies: PinProgress
}

const progressMs = 500

/**
 * Ends when every root has enough copies. Until then it yields the progress of the first root that lacks some, twice a second.
 * @throws ClusterError as `ClusterApi.follow`, for the first root that fails
 */
export async function* awaitCopies(
  api: Pick<ClusterApi, 'follow'>,
  roots: readonly NamedRoot[],
  { level, signal }: { readonly level: CopyLevel | undefined; readonly signal: AbortSignal }
): AsyncGenerator<CopiesLine, void, undefined> {
  const wanted = level === undefined ? {} : followOptionsOf(level)
  let latest: CopiesLine | undefined
  const run = async ({ name, cid }: NamedRoot, turn: RootTurn): Promise<void> => {
    try {
      for await (const copies of api.follow(cid, { ...wanted, isBlind: roots.length > 1, signal: turn.signal }))
        if (turn.isFirst) latest = { name, cid: null, copies }
    } catch (error) {
      // An unpin that follows the agreement comes after the upload, as it could with one Kubo.
      if (!isFault(error, 'not_pinned')) throw error
    }
  }
  using scope = new AbortScope([signal])
  const tick = new Wakeup()
  using _timer = setInterval(() => tick.wake(), progressMs)
  let hasEnded = false
  const waits = Array.fromAsync(sideBySide({ items: () => roots, run, signal: scope.signal })).finally(() => {
    hasEnded = true
    tick.wake()
  })
  waits.catch(() => {}) // it is thrown below
  try {
    while (!hasEnded) {
      await tick.reset()
      if (!hasEnded && latest !== undefined) yield latest
    }
    await waits
  } finally {
    scope.abort(new Error('the upload has ended'))
  }
}
