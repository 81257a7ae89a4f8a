/**
 * What the proxy must know of its Kubo while that is down: its version, whom it admits, and how it makes CIDs. It is read at intervals and
 * kept in a file, because after a reboot the peer may come up without its Kubo. It has no secrets.
 */
import { writeFile } from 'node:fs/promises'
import { z } from 'zod'
import { isFault, messageOf } from '../../../src/errors.ts'
import { readIfExists } from '../../../src/runtime/files.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { Gate } from '../access/gate.ts'
import type { Upstream } from '../http/upstream.ts'
import { type ImportSettings, importSettings, readImportSettings } from './import-settings.ts'
import { relayedCommands } from './relayed-request.ts'

interface KuboProfileParts {
  readonly upstream: Pick<Upstream, 'json'>
  /** That of the clients without a token. */
  readonly gate: Pick<Gate, 'refresh' | 'isOpenToAll' | 'assumeOpenToAll' | 'allowsPeer'>
  readonly log: Log
}

interface KuboProfileSettings {
  /** Kubo's address. The profile of another one is not used. */
  readonly node: string
  readonly file: string | undefined
}

const profile = z.object({
  node: z.string(),
  isOpenToAll: z.boolean(),
  allowed: z.array(z.string()),
  imports: importSettings.nullable(),
  version: z.string().nullish()
})
const versionAnswer = z.object({ Version: z.string() })
type Profile = z.infer<typeof profile>

const intervalMs = 15_000
const retryMs = 2_000

export class KuboProfile {
  readonly wakeup = new Wakeup()
  readonly worker: Worker = { name: 'read the settings of kubo', intervalMs, wakeup: this.wakeup, work: signal => this.#refresh(signal) }
  readonly #parts: KuboProfileParts
  readonly #settings: KuboProfileSettings
  #profile: Profile | undefined
  #savedText: string | undefined

  constructor(parts: KuboProfileParts, settings: KuboProfileSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** `null` if Kubo has never revealed them. */
  get imports(): ImportSettings | null {
    return this.#profile?.imports ?? null
  }

  /** `null` if Kubo has never revealed it. */
  get version(): string | null {
    return this.#profile?.version ?? null
  }

  /** Whether Kubo is known to allow this peer's own secret the command. */
  allows(command: string): boolean {
    return this.#profile?.allowed.includes(command) ?? false
  }

  async load(): Promise<void> {
    const { node, file } = this.#settings
    try {
      this.#savedText = file && (await readIfExists(file))
      const saved = this.#savedText ? profile.parse(JSON.parse(this.#savedText)) : undefined
      if (saved?.node !== node) return
      this.#profile = saved
      if (saved.isOpenToAll) this.#parts.gate.assumeOpenToAll()
    } catch (error) {
      this.#parts.log.warn({ file, reason: messageOf(error) }, 'the saved settings of kubo cannot be read, and will be replaced')
    }
  }

  async #refresh(signal: AbortSignal): Promise<number | undefined> {
    const { upstream, gate } = this.#parts
    if (!(await gate.refresh(signal))) return retryMs
    try {
      const { isOpenToAll } = gate
      const allowed: string[] = []
      for (const command of relayedCommands) if (isOpenToAll || (await gate.allowsPeer(command, signal))) allowed.push(command)
      const answer = await upstream
        .json('version', { signal })
        .catch(error => (isFault(error, 'kubo_error') ? null : Promise.reject(error)))
      const version = versionAnswer.safeParse(answer).data?.Version
      this.#profile = { node: this.#settings.node, isOpenToAll, allowed, imports: await readImportSettings(upstream, signal), version }
    } catch (error) {
      if (isFault(error, 'kubo_unreachable')) return retryMs
      throw error
    }
    await this.#save(`${JSON.stringify(this.#profile, null, 2)}\n`)
    return undefined
  }

  /** Overwrites the file in place: one that is cut short allows nothing, whereas an outdated one could allow too much. */
  async #save(text: string): Promise<void> {
    const { file } = this.#settings
    if (file === undefined || text === this.#savedText) return
    this.#savedText = text
    await writeFile(file, text, { mode: 0o600, flush: true }).catch(error =>
      this.#parts.log.warn({ file, reason: messageOf(error) }, 'the settings of kubo cannot be saved')
    )
  }
}
