/** Answers a long poll for some copies of this peer. */

import { addAbortListener } from 'node:events'
import type { Clock } from '../../src/runtime/clock.ts'
import { Wakeup } from '../../src/runtime/worker.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'
import { fingerprint, notStarted } from './copy.ts'

interface LocalPollsParts {
  readonly rpc: { readonly self: PeerId }
  readonly pinset: Pick<Pinset, 'get' | 'watch'>
  readonly tracker: Pick<KuboTracker, 'status' | 'confirmed' | 'prioritize'>
  readonly clock: Pick<Clock, 'every'>
}

/** See `copyStatus`. */
interface Poll {
  readonly known: string
  readonly waitMs: number
  readonly ignoresProgress: boolean
}

type Polled = Pick<Pin, 'cid' | 'version'>
type Answer = LocalStatus | 'not_applied'

/** Once one copy has changed, the others have this long to share its answer. */
const lingerMs = 20

export async function pollCopies(
  parts: LocalPollsParts,
  pins: readonly Polled[],
  poll: Poll,
  signal: AbortSignal
): Promise<readonly Answer[]> {
  const { pinset, tracker, clock } = parts
  const { waitMs, ignoresProgress } = poll
  let isOver = waitMs === 0
  let isLingering = false
  const changed = new Wakeup()
  const wake = (): void => changed.wake()
  const end = (): void => {
    isOver = true
    wake()
  }
  using held = new DisposableStack()
  if (!isOver) held.use(clock.every(waitMs, end))
  held.use(addAbortListener(signal, wake))
  for (;;) {
    signal.throwIfAborted()
    // Subscribe before reading the statuses, so that no change in between is missed.
    const woken = changed.reset()
    using subscriptions = new DisposableStack()
    for (const { cid } of pins) {
      subscriptions.use(tracker.prioritize(cid, wake, { wantsProgress: !ignoresProgress, isBrief: waitMs === 0 }))
      subscriptions.use(pinset.watch(cid, wake))
    }
    const answers = await Promise.all(pins.map(pin => statusOf(parts, pin, poll, signal)))
    const news = answers.filter(answer => isNews(answer, poll)).length
    if (isOver || news === pins.length) return answers
    if (news > 0 && !isLingering) held.use(clock.every(lingerMs, end))
    isLingering ||= news > 0
    await woken
  }
}

async function statusOf(
  { rpc, pinset, tracker }: LocalPollsParts,
  { cid, version }: Polled,
  poll: Poll,
  signal: AbortSignal
): Promise<Answer> {
  if (version === 0) return tracker.status(cid, null)
  const pin = await pinset.get(cid)
  if (pin === undefined || pin.version < version) return 'not_applied'
  if (!holds(rpc.self, pin)) return tracker.status(cid, null)
  // A long poll waits for a new pin, which Kubo's answer to `pin/add` has just confirmed. Asking again would only add latency.
  return poll.waitMs === 0 ? tracker.confirmed(pin, { signal }) : tracker.status(cid, pin)
}

function isNews(answer: Answer, { known, ignoresProgress }: Poll): boolean {
  const now = answer === 'not_applied' ? notStarted : fingerprint(answer)
  // Kubo reports progress just before each result. To answer with that would cost the caller another round trip.
  const isOnlyProgress = ignoresProgress && now.startsWith(notStarted) && known.startsWith(notStarted)
  return known !== now && !isOnlyProgress
}
