/** A queue of checks that runs until its tasks are disposed of. */
import { CheckQueue } from '../../cluster/tracker/scrub/check-queue.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'

export function startCheckQueue({ tasks, clock }: { readonly tasks: Tasks; readonly clock: Clock }): CheckQueue {
  const checks = new CheckQueue({ tasks, clock })
  tasks.spawn(clock, checks.worker)
  return checks
}
