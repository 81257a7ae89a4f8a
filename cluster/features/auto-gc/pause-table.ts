/** What operators have decided about automatic collections, and the calls that change it. */
import { z } from 'zod'
import type { AutoGcApi } from '../../../src/api/auto-gc.ts'
import { invalid } from '../../../src/errors.ts'
import type { EmitEvent } from '../../events/events.ts'
import type { RowWriter } from '../../peers/row-writer.ts'
import type { ClusterTime } from '../../reports/cluster-time.ts'
import { defineTable } from '../../state/tables/generic-table.ts'

/** Times are Unix milliseconds. */
const decision = z.object({
  pause: z.object({ since: z.number(), until: z.number().nullable(), reason: z.string() }).nullable(),
  /** The automatic pauses that have begun before are lifted. 0 if none ever was. */
  resumedAt: z.number()
})
export type OperatorDecision = z.infer<typeof decision>

export const pauseTable = defineTable({ name: 'gc-pause', value: decision, isInBackup: false, afterEtcdRestore: 'put back missing rows' })
/** The only row. */
export const pauseRow = 'pause'

interface PauseCallsParts {
  readonly rows: Pick<RowWriter, 'change'>
  readonly time: Pick<ClusterTime, 'latestMs'>
  readonly emit: EmitEvent
}

const reasonLengthMax = 200
const pauseMsMax = 10 * 365 * 86_400_000

export function pauseCalls({ rows, time, emit }: PauseCallsParts): AutoGcApi {
  return {
    async pauseAutoGc({ forMs, reason = '', author, signal } = {}) {
      if (forMs !== undefined && !(forMs > 0 && forMs <= pauseMsMax))
        throw invalid('a pause must last more than 0s, and at most ten years: leave the time out to pause until it is lifted')
      if (reason.length > reasonLengthMax || /\p{C}/u.test(reason))
        throw invalid(`the reason must be one line of at most ${reasonLengthMax} characters`)
      const since = time.latestMs()
      const pause = { since, until: forMs === undefined ? null : since + forMs, reason }
      await rows.change(pauseTable, pauseRow, before => ({ pause, resumedAt: before?.resumedAt ?? 0 }), { signal })
      emit('garbage collection', 'automatic garbage collections were paused', { author })
    },
    async resumeAutoGc({ all = false, author, signal } = {}) {
      await rows.change(pauseTable, pauseRow, before => ({ pause: null, resumedAt: all ? time.latestMs() : (before?.resumedAt ?? 0) }), {
        signal
      })
      const lifted = all ? 'all pauses of automatic garbage collections were' : "the operator's pause of automatic garbage collections was"
      emit('garbage collection', `${lifted} lifted`, { author })
    }
  }
}
