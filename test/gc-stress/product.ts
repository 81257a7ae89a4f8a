/**
 * Builds the peer under test: a copy of the sources in which the times of the collector pass faster, so the product has no setting for that.
 * All times of a minute or more shrink alike, because faults lie in their proportions: a fetch that each collection interrupts never fails.
 */
import { execFile } from 'node:child_process'
import { cp, glob, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import type { Command } from '../support/daemon-process.ts'
import { releasedProgram } from '../support/releases.ts'

export interface Product extends AsyncDisposable {
  readonly program: string
  /** That of {@link buildProduct} needs the variables of {@link timesAt}. */
  readonly command: Command
}

/** How many times faster than by default the times pass. No call runs after the load, so the hours may pass sooner then. */
export const speeds = { load: 12, afterLoad: 240 } as const
/** The product's minute and hour during the load. */
export const minuteMs: number = 60_000 / speeds.load
export const hourMs: number = 60 * minuteMs

const speedVariable = 'GC_STRESS_SPEED'
/** These say how long blocks are kept. Time limits for work, such as a call to Kubo, stay as they are: the machine is no faster. */
const retentionSources = ['cluster/features/auto-gc/*.ts', 'cluster/space/grace-*.ts', 'cluster/tracker/partial-copies.ts']
const defaultMinutes = {
  CLUSTER_IPFSHTTP_PINTIMEOUT: 2,
  CLUSTER_STATESYNCINTERVAL: 5,
  CLUSTER_FLOTILLA_REPINDELAY: 10,
  CLUSTER_PINRECOVERINTERVAL: 12
}
/** A peer accepts no less. Only `pin_timeout` gets there, and only after the load. */
const settingMsMin = 1_000
/**
 * Every member is due again after a minute, as a nearly full one is that has had to keep blocks. It rests three times as long as its last
 * attempt took, and not nine, and 9 s at most. So each of the four gets its turn often, also on a slow machine.
 */
const eagerSchedule = `
isCollectionDue = (isDue => ({ last, ...situation }) =>
  isDue({ ...situation, last: last && { ...last, tookMs: Math.min(last.tookMs / 3, 1000), backoffMs: 60_000 } })
)(isCollectionDue)`

/** @param commit the full name of a commit. Without it, the files of this checkout are taken */
export function buildProduct(commit: string | undefined): Promise<Product> {
  return buildChanged(commit, async folder => {
    await rewrite(folder, 'cluster/features/auto-gc/gc-decision.ts', source =>
      source.replace(/^export function isCollectionDue\(/m, 'export let isCollectionDue = function (').concat(eagerSchedule)
    )
    for (const pattern of retentionSources)
      await rewrite(folder, pattern, source => withFasterMinutes(source, `process.env.${speedVariable}`))
    // The one time that is out of proportion: after a day, restores would never race with the collection of their blocks. 0.8.0 has no such day.
    if ((await readFile(join(folder, 'cluster/features/trash/trash.ts'), 'utf8')).includes('restorableMs') || commit === undefined)
      await rewrite(folder, 'cluster/features/trash/trash.ts', source => source.replace(/(?<=\brestorableMs = )\w+/, String(minuteMs)))
  })
}

/** A peer in which only the grace periods, and the times for which a pin keeps what it may need, pass `speed` times as fast. */
export function buildWithFasterGrace(commit: string | undefined, speed: number): Promise<Product> {
  return buildChanged(commit, async folder => {
    await rewrite(folder, 'cluster/features/auto-gc/grace-rule.ts', source => withFasterMinutes(source, String(speed)))
    // At that speed, the peer would ask for the progress of pins without a pause. 0.8.0 does not ask.
    if (commit === undefined)
      await rewrite(folder, 'cluster/features/auto-gc/auto-gc-feature.ts', source => source.replace(/(?<=\bwatchMs = )\w+/, '1_000'))
  })
}

async function buildChanged(commit: string | undefined, change: (folder: string) => Promise<void>): Promise<Product> {
  const origin = commit === undefined ? resolve(import.meta.dirname, '../..') : dirname(dirname(await releasedProgram(commit)))
  await using stack = new AsyncDisposableStack()
  // `fitConfigTo` knows a release by its path.
  const folder = await mkdtemp(join(tmpdir(), `flotilla-${commit === undefined ? 'stress' : `bundled-releases-${basename(origin)}`}-`))
  stack.defer(() => rm(folder, { recursive: true }))
  for (const name of ['src', 'proxy', 'cluster', 'cli', 'package.json'])
    await cp(join(origin, name), join(folder, name), { recursive: true })
  await symlink(join(origin, 'node_modules'), join(folder, 'node_modules'))
  await change(folder)
  await promisify(execFile)(process.execPath, [join(folder, 'cli/bundle.js')])
  const owned = stack.move()
  const program = join(folder, 'cli/bin.js')
  return { program, command: [process.execPath, program, 'daemon'], [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

/** The environment of a peer whose times pass at `speed`. */
export function timesAt(speed: number): Record<string, string> {
  const settings = Object.entries(defaultMinutes).map(([name, minutes]) => [
    name,
    `${Math.max(settingMsMin, (minutes * 60_000) / speed)}ms`
  ])
  return { ...Object.fromEntries(settings), [speedVariable]: String(speed) }
}

/** A literal that is a whole number of minutes is taken for a time. @param speed an expression */
function withFasterMinutes(source: string, speed: string): string {
  return source.replace(/\b\d+(_\d{3})+\b/g, literal =>
    Number(literal.replaceAll('_', '')) % 60_000 === 0 ? `(${literal} / ${speed})` : literal
  )
}

/** @throws Error if no file changes, because the product has then moved what this test relies on */
async function rewrite(folder: string, pattern: string, change: (source: string) => string): Promise<void> {
  let hasChanged = false
  for await (const name of glob(pattern, { cwd: folder })) {
    const source = await readFile(join(folder, name), 'utf8')
    hasChanged ||= change(source) !== source
    await writeFile(join(folder, name), change(source))
  }
  if (!hasChanged) throw new Error(`${pattern} no longer has the times that ${import.meta.filename} shortens`)
}
