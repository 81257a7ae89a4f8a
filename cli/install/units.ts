/** Installs the shipped systemd units, and starts them. The first line of an installed unit has a checksum, which shows later edits. */
import { hash } from 'node:crypto'
import { statSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { parseEnv } from 'node:util'
import { type ClusterError, cannotStart } from '../../src/errors.ts'
import { readIfExists, syncFolder, writeAtomically } from '../../src/runtime/files.ts'
import { ownVersion, readPackageFile } from '../own-version.ts'
import type { Machine, Step } from './machine.ts'

export type UnitName = 'ipfs' | 'flotilla'

interface UnitState {
  readonly exists: boolean
  readonly isEnabled: boolean
  readonly isRunning: boolean
  readonly hasFailed: boolean
  /** In Unix milliseconds. */
  readonly startedAt: number
}

export function unitFileOf({ root }: Machine, name: UnitName): string {
  return `${root}/etc/systemd/system/${name}.service`
}

export async function unitState(machine: Machine, name: UnitName): Promise<UnitState> {
  const properties = 'LoadState,UnitFileState,ActiveState,SubState,ActiveEnterTimestampMonotonic'
  const shown = parseEnv(await machine.run(['systemctl', 'show', `${name}.service`, `--property=${properties}`]))
  const ageMs = Number(process.hrtime.bigint()) / 1e6 - Number(shown.ActiveEnterTimestampMonotonic) / 1e3
  return {
    exists: shown.LoadState !== 'not-found',
    isEnabled: shown.UnitFileState === 'enabled',
    // Kubo has its ports before it counts as active.
    isRunning: shown.ActiveState === 'active' || shown.SubState?.startsWith('start') === true,
    hasFailed: shown.ActiveState === 'failed' || shown.SubState === 'auto-restart',
    startedAt: shown.ActiveState === 'active' ? Date.now() - ageMs : Number.POSITIVE_INFINITY
  }
}

/** Brings a unit up to date, and has it running. A running service is restarted only if it is older than its unit. */
export async function unitPlan(
  machine: Machine,
  name: UnitName,
  { mustRestart = false } = {}
): Promise<{ steps: Step[]; notes: string[] }> {
  const file = unitFileOf(machine, name)
  const [present, state] = [await readIfExists(file), await unitState(machine, name)]
  const wanted = withChecksum(readPackageFile(`docs/production/${name}.service`))
  const isEdited = present !== undefined && present !== withChecksum(present.slice(present.indexOf('\n') + 1))
  const isWritten = !isEdited && present !== wanted
  const steps: Step[] = isWritten ? [{ text: `Write ${file}`, apply: () => writeUnitFile(file, wanted) }] : []
  // This file changes with each upgrade of the package, also beside an edited unit, and so causes a restart.
  const [stampFile, stamp] = [`${file}.d/version.conf`, `# Installed for flotilla ${ownVersion()}.\n`]
  if (name === 'flotilla' && (await readIfExists(stampFile)) !== stamp)
    steps.push({ text: `Record version ${ownVersion()}`, apply: () => writeUnitFile(stampFile, stamp) })
  const isOlder = [file, stampFile].some(path => (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0) > state.startedAt)
  const needsRestart = state.isRunning && (mustRestart || steps.length > 0 || isOlder)
  if (needsRestart || !state.isRunning || !state.isEnabled)
    steps.push({
      text: `${needsRestart ? 'Restart' : 'Enable and start'} ${name}.service`,
      // `start` would leave a service that waits for its automatic restart as it is.
      apply: () => activate(machine, name, needsRestart || !state.isRunning ? 'restart' : 'start')
    })
  const note = `${file} was written or edited by hand, so it stays. For the shipped unit, move it aside and run this again.`
  return { steps, notes: isEdited ? [note] : [] }
}

export async function writeUnitFile(file: string, text: string): Promise<void> {
  await mkdir(dirname(file), { recursive: true })
  await writeAtomically(file, text, { mode: 0o644 })
  await syncFolder(dirname(file))
}

/** The error for a service that does not run, with its own last words. */
export async function unitFailureOf(machine: Machine, name: UnitName): Promise<ClusterError> {
  const log = await machine.run(['journalctl', `--unit=${name}.service`, '--lines=30', '--output=cat', '--quiet']).catch(() => '')
  const reason = log
    .match(/(?<=^(flotilla|Error): ).*/gm)
    ?.at(-1)
    ?.replace('flotilla init --join', 'flotilla install --join')
  return cannotStart(`${name}.service has failed${reason ? `: ${reason}` : ''}. See "journalctl -eu ${name}", and then run this again`)
}

async function activate(machine: Machine, name: UnitName, verb: 'start' | 'restart'): Promise<void> {
  // This also makes systemd read the changed files.
  await machine.run(['systemctl', 'enable', `${name}.service`])
  // Otherwise a power cut in the next seconds would leave the service disabled.
  await machine.run(['sync', '--file-system', unitFileOf(machine, name)])
  await machine.run(['systemctl', verb, `${name}.service`]).catch(async () => {
    throw await unitFailureOf(machine, name)
  })
}

function withChecksum(text: string): string {
  return `# "flotilla install" updates this file unless it is edited, so prefer "systemctl edit". ${hash('sha256', text).slice(0, 16)}\n${text}`
}
