/** Automatic garbage collection: the pauses that keep it from content which is still needed. */
import type { AutoGcApi } from '../../../src/api/auto-gc.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { Hooks } from '../../wiring/hooks.ts'
import type { TrashFeature } from '../trash/trash-feature.ts'
import { pauseCalls } from './pause-table.ts'
import { UnpinnedUploads } from './unpinned-uploads.ts'

export function buildAutoGc(core: Core, _trash: TrashFeature): Feature<AutoGcApi> & Pick<Hooks, 'beginUnpinnedUpload'> {
  const { store, tasks, rows, emit } = core
  const { time } = core.peers
  const uploads = new UnpinnedUploads({ store, tasks, nowMs: time.latestMs })
  return {
    api: pauseCalls({ rows, time, emit }),
    beginUnpinnedUpload: () => Object.assign(uploads.begin(), { safe: Promise.resolve() }),
    start: () => uploads.load()
  }
}
