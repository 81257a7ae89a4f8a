/**
 * Whether `flotilla.auto_gc` applies to this peer's Kubo. The files for Compose and Kubernetes are the same for new and existing deployments,
 * so they set it to `marked`, and mark a repository in its configuration when they create it.
 */
import { ClusterError } from '../../../src/errors.ts'
import { settingOf } from '../../../src/kubo/recommended-settings.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { PeerSettings } from '../../wiring/settings.ts'

export interface AutoGcSwitchParts {
  readonly kubo: Pick<Kubo, 'config'>
  readonly onChange: () => void
}

/** Kubo keeps unknown keys only in this part of its configuration. */
const markKey = 'Datastore.Spec.flotillaAutoGC'
const retryMs = 2_000

export class AutoGcSwitch {
  readonly worker: Worker = { name: 'mark for automatic gc', intervalMs: 60_000, work: signal => this.#readMark(signal) }
  readonly #parts: AutoGcSwitchParts
  #isOn: boolean

  /** The worker is needed only for `marked`. */
  constructor(parts: AutoGcSwitchParts, { autoGc }: Pick<PeerSettings, 'autoGc'>) {
    this.#parts = parts
    this.#isOn = autoGc === true
  }

  get isOn(): boolean {
    return this.#isOn
  }

  async #readMark(signal: AbortSignal): Promise<number | undefined> {
    const { kubo, onChange } = this.#parts
    // A Kubo that is down may come back with another repository.
    const config = await kubo.config({ signal }).catch(error => (error instanceof ClusterError ? undefined : Promise.reject(error)))
    const wasOn = this.#isOn
    this.#isOn = settingOf(config, markKey) === true
    if (this.#isOn !== wasOn) onChange()
    return config === undefined ? retryMs : undefined
  }
}
