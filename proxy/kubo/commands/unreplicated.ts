/**
 * Finds commands that pin and that the proxy cannot replicate, by comparing Kubo's own list of commands with the table. Their pins would be on one node
 * only. The log says so, and the proxy refuses them.
 */

import { messageOf } from '../../../src/errors.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import type { Upstream } from '../http/upstream.ts'
import { passed, pinningOptions, table } from './table.ts'

/** A command in Kubo's answer to `commands?flags=true`. */
interface KuboCommand {
  readonly Name?: string
  readonly Subcommands?: readonly KuboCommand[] | null
  readonly Options?: readonly { readonly Names?: readonly string[] | null }[] | null
}

const retryMs = 2_000
/** Interval for reading the list again: another version of Kubo may have started. */
const intervalMs = 600_000

export class UnreplicatedCommands {
  readonly #parts: { readonly upstream: Upstream; readonly log: Log }
  #commands: ReadonlySet<string> = new Set()
  #hasList = false

  constructor(parts: { upstream: Upstream; log: Log }) {
    this.#parts = parts
  }

  readonly worker: Worker = { name: 'watch the commands of kubo', intervalMs, work: signal => this.#readCommands(signal) }

  async #readCommands(signal: AbortSignal): Promise<Pause> {
    const { upstream, log } = this.#parts
    try {
      const root = (await upstream.json('commands', { query: new URLSearchParams({ flags: 'true' }), signal })) as KuboCommand | undefined
      const found = new Set(unreplicatedIn(root ?? {}))
      const hasNew = [...found].some(command => !this.#commands.has(command))
      this.#commands = found
      this.#hasList = true
      if (hasNew) log.warn({ commands: [...found] }, 'kubo has commands that pin on one node only')
      return intervalMs
    } catch (error) {
      signal.throwIfAborted()
      log.debug({ reason: messageOf(error) }, 'cannot read the commands of kubo')
      return retryMs
    }
  }

  /** The command that `path` runs, if it pins and is not replicated. Before the list has been read, this includes all unknown commands under `pin/`. */
  find(path: string): string | undefined {
    if (!path.startsWith('/api/v0/')) return undefined
    const rest = path.slice('/api/v0/'.length)
    for (const command of this.#commands) if (rest === command || rest.startsWith(`${command}/`)) return command
    return !this.#hasList && rest.startsWith('pin/') && !isKnown(rest) ? 'a command under pin/' : undefined
  }
}

function isKnown(path: string): boolean {
  return [...Object.keys(table), ...Object.keys(passed)].some(known => path === known || path.startsWith(`${known}/`))
}

/** All commands under `pin/`, and all with an option that pins, except those in the table. */
export function unreplicatedIn(root: KuboCommand): readonly string[] {
  const found: string[] = []
  const visit = (listed: KuboCommand, path: string): void => {
    const pins = /^pin\/./.test(path) || (listed.Options ?? []).some(({ Names }) => (Names ?? []).some(name => pinningOptions.has(name)))
    if (pins && !isKnown(path)) found.push(path)
    for (const sub of listed.Subcommands ?? []) visit(sub, path === '' ? (sub.Name ?? '') : `${path}/${sub.Name ?? ''}`)
  }
  visit(root, '')
  return found
}
