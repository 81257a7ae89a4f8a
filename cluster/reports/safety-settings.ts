/**
 * Writes the settings that keep content safe into Kubo's configuration, and tells which of them the running Kubo still lacks. Kubo reads them
 * only at its start, and has no command that shows those in effect. So what a process lacks is stored when it is first seen, before anything
 * is written, and holds until Kubo has started again.
 */
import { isDeepStrictEqual } from 'node:util'
import { isFault, tryParse } from '../../src/errors.ts'
import { isSyncWanted, isUnsynced, specChange, specKey } from '../../src/kubo/datastore.ts'
import { hashOnReadKey, keyCacheKey, missingSettings, recommendedSettings } from '../../src/kubo/recommended-settings.ts'
import { isAtLeast } from '../../src/kubo/versions.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { KuboConfiguration, KuboProcess } from '../kubo/configuration.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { key } from '../state/store/keys.ts'
import { seal, unseal } from '../state/store/seal.ts'
import type { Store } from '../state/store/store.ts'
import type { Report } from './report.ts'

export interface SafetySettingsParts {
  readonly kubo: Pick<Kubo, 'repositoryDisk'> & { readonly configuration: Pick<KuboConfiguration, keyof KuboConfiguration> }
  readonly store: Pick<Store, 'get' | 'write'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** Called with the keys that have been written. */
  readonly onWritten: (keys: readonly string[]) => void
}

type Safety = NonNullable<NonNullable<Report['kuboSetup']>['safety']>

/** A process of Kubo, and the keys of the settings that it was started without. An opt-out of syncing is not applied to them. */
interface Run extends KuboProcess {
  readonly lacking: readonly string[]
}

interface Setup extends Abortable {
  readonly version: string | null
}

const row = key('p/kubo-run')
/** On a full disk, Kubo replaces its configuration, and the private key in it, with the part that it could write. */
const freeBytesMin = 16 << 20

export class SafetySettings {
  readonly #parts: SafetySettingsParts
  #run: Run | undefined
  /** When this peer first and last saw the process of {@link #run}. */
  #seen: { readonly firstMs: number; readonly lastMs: number } | undefined
  #mayHaveRestarted = true
  /** Why a write to this process has failed. It is not repeated, because each attempt can leave a temporary file in the repository. */
  #writeFailure: string | undefined

  constructor(parts: SafetySettingsParts) {
    this.#parts = parts
  }

  /** Call it if a connection to Kubo has broken. */
  suspectRestart(): void {
    this.#mayHaveRestarted = true
  }

  /**
   * @param shown the answer to `config/show`, which a login may allow alone
   * @throws ClusterError if Kubo does not answer
   */
  async apply(shown: object | null, setup: Setup): Promise<Safety> {
    const writable = await this.#parts.kubo.configuration.inFile(setup)
    const file = writable ?? shown
    if (file === null) return { lacking: [hashOnReadKey], isHidden: true }
    const wanted = (keys: readonly string[]) => keys.filter(key => key !== specKey || isSyncWanted(file))
    const keys = wanted(lackingIn(file, setup))
    const isSettled = !this.#mayHaveRestarted && keys.length === 0 && wanted(this.#run?.lacking ?? []).length === 0
    const run = this.#run && isSettled ? this.#run : await this.#observe(file, setup)
    const reason = writable ? await this.#write(file, setup) : 'Kubo refuses /api/v0/config to this peer'
    return {
      lacking: wanted(run.lacking),
      ...(reason !== undefined && keys.length > 0 && { unwritten: { keys, reason } }),
      ...(!isIdentified(run) && { isStartHidden: true })
    }
  }

  async #observe(file: object, setup: Setup): Promise<Run> {
    const { kubo, store, clock } = this.#parts
    const known = this.#run ?? (await this.#load())
    this.#mayHaveRestarted = false
    const askedMs = clock.monotonicMs()
    const process = await kubo.configuration.process(setup)
    const isSame = known !== undefined && !hasRestarted(known, process, this.#seen ? this.#seen.lastMs - this.#seen.firstMs : 0)
    const answeredMs = clock.monotonicMs()
    const started = isSame ? known : { lacking: lackingIn((await kubo.configuration.inMemory(setup)) ?? file, setup) }
    // The key cache is the one setting that a process shows. With it, Kubo may have got any other since its start, by `ipfs config`.
    const doubted = process.hasKeyCache && hasSetting(keyCacheKey, setup) ? [hashOnReadKey, keyCacheKey] : []
    const run = { ...started, ...process, lacking: [...new Set([...started.lacking, ...doubted])] }
    if (!isDeepStrictEqual(run, known) && run.lacking.length + (known?.lacking.length ?? 0) > 0)
      await store.write([{ type: 'put', key: row, value: seal(run) }], { sync: true })
    if (!isSame) this.#writeFailure = undefined
    this.#seen = { firstMs: isSame && this.#seen ? this.#seen.firstMs : answeredMs, lastMs: askedMs }
    return (this.#run = run)
  }

  async #load(): Promise<Run | undefined> {
    const value = await this.#parts.store.get(row)
    return value && tryParse(() => unseal(value) as Run) // the checksum shows that `seal` has made it
  }

  /** @returns why the file could not be changed */
  async #write(file: object, setup: Setup): Promise<string | undefined> {
    const { kubo, onWritten } = this.#parts
    const changes = changesFor(file, setup)
    if (changes.length === 0) return undefined
    if (this.#writeFailure !== undefined) return this.#writeFailure
    const disk = await kubo.repositoryDisk(setup)
    if (disk === null) return 'Kubo does not tell whether its disk has room for the file (/api/v0/diag/sys)'
    if (disk.freeBytes < freeBytesMin) return 'the disk of Kubo is full, where a write would destroy the file: free up space first'
    try {
      for (const { key, value } of changes) await kubo.configuration.set(key, value, setup)
    } catch (error) {
      if (!isFault(error, 'kubo_error')) throw error
      // Kubo's message is left out, because it could quote the credentials of a datastore.
    }
    const written = await kubo.configuration.inFile(setup)
    if (written === null || changesFor(written, setup).length > 0) return (this.#writeFailure = 'Kubo cannot write its configuration file')
    onWritten(changes.map(({ key }) => key))
    return undefined
  }
}

/** Whether a report shows that the running Kubo hashes each block that it reads. */
export function isHashingOnRead(setup: Report['kuboSetup']): boolean {
  return setup?.safety?.lacking.includes(hashOnReadKey) === false
}

function changesFor(config: object, setup: Setup): readonly { readonly key: string; readonly value: unknown }[] {
  return [...missingSafetySettings(config, setup), ...specChange(config)]
}

function lackingIn(config: object, setup: Setup): readonly string[] {
  return [...missingSafetySettings(config, setup).map(({ key }) => key), ...(isUnsynced(config) ? [specKey] : [])]
}

function missingSafetySettings(config: object, setup: Setup) {
  return missingSettings(config).filter(({ key, kind }) => kind === 'safety' && hasSetting(key, setup))
}

function hasSetting(key: string, { version }: Setup): boolean {
  const since = recommendedSettings.find(setting => setting.key === key)?.since
  return since === undefined || isAtLeast(version, since) !== false
}

/** @param aliveMs how long the process `before` is known to have run */
function hasRestarted(before: KuboProcess, now: KuboProcess, aliveMs: number): boolean {
  // A step of Kubo's clock moves the start too. A restart moves it by at least the time that the last process has run.
  if (before.startSeconds !== undefined && now.startSeconds !== undefined)
    return Math.abs(now.startSeconds - before.startSeconds) > Math.max(0, aliveMs / 1_000 - 1)
  if (before.calls !== undefined && now.calls !== undefined) return now.calls < before.calls
  // Only a restart makes Kubo allow more commands.
  return !isIdentified(before) && isIdentified(now)
}

function isIdentified({ startSeconds, calls }: KuboProcess): boolean {
  return startSeconds !== undefined || calls !== undefined
}
