/** Lists and changes the agreed settings. */
import { z } from 'zod'
import type { Signed } from '../../../src/api/call-options.ts'
import type { ClusterConfig, ConfigEdit, ConfigEntry } from '../../../src/api/config.ts'
import { type PolicyKey, type PolicySettings, tagsIn } from '../../../src/policy.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { peerNames } from '../../../src/text/name-lists.ts'
import type { Consensus } from '../../consensus/consensus.ts'
import type { EmitEvent } from '../../events/events.ts'
import { endpoint } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { RowWriter } from '../../peers/row-writer.ts'
import { describeChange, type KeyChange, keyChangesOf, withChanges } from './config-edits.ts'
import { policyNotes } from './config-health.ts'
import type { MemberConfig } from './config-report.ts'
import { configRow, configTable, type ReadConfig, readConfig, type StoredConfig } from './config-table.ts'
import type { LockoutGuard } from './lockout-guard.ts'

export interface ConfigCallsParts {
  readonly consensus: Pick<Consensus, 'readBarrier' | 'members'>
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly rows: Pick<RowWriter, 'change'>
  readonly guard: LockoutGuard
  readonly current: () => ReadConfig
  readonly members: () => readonly MemberConfig[]
  readonly emit: EmitEvent
}

/** A member answers once it has applied all that was agreed before the call. */
const confirmation = endpoint('config/confirm', { request: z.null(), response: z.null(), timeoutMs: 3_000 })

export class ConfigCalls {
  readonly #parts: ConfigCallsParts
  readonly #settings: PolicySettings

  constructor(parts: ConfigCallsParts, settings: PolicySettings) {
    this.#parts = parts
    this.#settings = settings
  }

  start(): void {
    confirmation.serve(this.#parts.rpc, async (_, { signal }) => {
      await this.#parts.consensus.readBarrier({ signal })
      return null
    })
  }

  list(): ClusterConfig {
    const { stored, ignored } = this.#parts.current()
    const entryOf = ({ path: key, own, source, toText }: PolicyKey<unknown>): ConfigEntry => {
      const value = ignored.includes(key) ? undefined : stored[key]
      return value === undefined ? { key, value: toText(own), source } : { key, value, source: 'cluster' }
    }
    const unknown = ignored.map(path => `This peer ignores ${path}=${stored[path]}, which is set for the cluster: upgrade it.`)
    return {
      settings: Object.values<PolicyKey<unknown>>(this.#settings.keys).map(entryOf),
      notes: [...unknown, ...policyNotes(this.#parts.members(), this.#settings, stored)]
    }
  }

  async change(edit: ConfigEdit, { author, signal }: Signed = {}): Promise<ClusterConfig> {
    const { rows, guard, current, emit } = this.#parts
    const changes = keyChangesOf(edit, this.#settings.keys, current().stored)
    let described = ''
    const edited = (row: StoredConfig | undefined): StoredConfig | undefined => {
      const before = row ?? {}
      const effective = changes.filter(({ path, text }) => before[path] !== text)
      if (effective.length === 0) return row
      described = effective.map(change => describeChange(change, before)).join(', ')
      return this.#checkedRow(before, effective)
    }
    await rows.change(configTable, configRow, edited, { signal })
    // An attempt that was reported as a conflict may have been applied, so the event does not depend on the last attempt.
    if (described !== '') emit('config changed', described, { author })
    const unconfirmed = await this.#confirm({ signal })
    const { settings, notes } = this.list()
    return {
      settings: settings.filter(({ key }) => changes.some(({ path }) => path === key)),
      notes: [...this.#consequencesOf(changes), ...guard.expiryNotes(), ...unconfirmed, ...notes]
    }
  }

  #checkedRow(before: StoredConfig, changes: readonly KeyChange[]): StoredConfig | undefined {
    const { keys } = this.#settings
    const after = withChanges(before, changes, keys)
    if (changes.some(({ path }) => path === keys.isTokenRequired.path)) this.#parts.guard.checkPolicy(readConfig(after, keys).policy)
    return Object.keys(after).length === 0 ? undefined : after
  }

  #consequencesOf(changes: readonly KeyChange[]): readonly string[] {
    const { keys } = this.#settings
    const { replicationMin = -1, allocateBy = keys.allocateBy.own, isTokenRequired } = this.#parts.current().policy
    const isChanged = (key: PolicyKey<unknown>): boolean => changes.some(({ path }) => path === key.path)
    const notes = changes.flatMap(({ doubt }) => doubt ?? [])
    if (isChanged(keys.replicationMin) || isChanged(keys.replicationMax))
      notes.push('The factors apply to new pins. Existing pins keep theirs: "flotilla pin edit" changes them.')
    if (replicationMin > this.#parts.consensus.members.length)
      notes.push(`New pins without factors of their own fail until the cluster has ${replicationMin} members.`)
    if (isChanged(keys.allocateBy) && tagsIn(allocateBy).length > 0)
      notes.push(
        'Existing copies move too if that spreads them better, unless repinning is disabled: "flotilla peers plan" shows the moves.'
      )
    if (isChanged(keys.unpinDelayMs)) notes.push('The delay applies to pins that are removed from now on.')
    if (isChanged(keys.isTokenRequired) && isTokenRequired)
      notes.push('Calls without a token or a password are refused from now on. For commands, set FLOTILLA_TOKEN_FILE or FLOTILLA_TOKEN.')
    return notes
  }

  /** Waits for the other members, since the caller may rely on the change at any of them. @returns a note on those that do not answer */
  async #confirm(options: Abortable): Promise<readonly string[]> {
    const { consensus, rpc } = this.#parts
    const others = consensus.members.filter(({ id }) => id !== rpc.self)
    const answers = await Promise.allSettled(others.map(({ id }) => confirmation.call(rpc, id, null, options)))
    const silent = others.filter((_, at) => answers[at]?.status === 'rejected').map(({ id, name }) => ({ name: name || id }))
    return silent.length === 0 ? [] : [`${peerNames(silent)} did not confirm the change, and will apply it after catching up.`]
  }
}
