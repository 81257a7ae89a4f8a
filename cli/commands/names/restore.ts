/** `flotilla name restore`, and the advice with which other commands lead to it. */

import { currentVersion, type Name, nameRestorationJson, pathOfVersion } from '../../../src/api/names.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { isFault, messageOf } from '../../../src/errors.ts'
import { Failed, incompleteExitCode, noteLine, printJson, printLine, shellWord } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { labelOf } from './settings.ts'

export const restoreCommand = peerCommand({
  command: 'restore <names..>',
  describe: 'Undo the removal of names, with their domains and versions',
  builder: parser =>
    parser
      .positional('names', { type: 'string', array: true, demandOption: true, describe: 'Labels, from "name ls --removed"' })
      .epilogue('It works for 30 days. The exit code is 3 if a name, a domain or a version did not come back.'),
  async handler(options, client) {
    const labels = options.names.map(labelOf)
    let [whole, refused] = [0, 0]
    for (const label of labels) {
      try {
        if (await restoreOne(client, label, options)) whole++
      } catch (error) {
        if (labels.length === 1 || !isFault(error, 'refused')) throw error
        noteLine(`flotilla: ${messageOf(error)}`)
        refused++
      }
    }
    if (refused === labels.length) throw new Failed()
    if (whole < labels.length) throw new Failed(undefined, { exitCode: incompleteExitCode })
  }
})

/** @returns whether all of the name is back */
async function restoreOne(client: FlotillaClient, label: string, { json }: { readonly json: boolean }): Promise<boolean> {
  const { name, warnings } = await client.restoreName(label)
  const state = name.current === null ? 'it has no current version' : `version ${name.current} is live`
  if (json) printJson(nameRestorationJson.write({ name, warnings }))
  else printLine(`${withDomains(name)} is restored, and ${state}.`)
  for (const warning of warnings) noteLine(`Warning: ${warning}`)
  return warnings.length === 0
}

export function withDomains({ label, domains }: Name): string {
  return domains.length === 0 ? label : `${label} (${domains.join(', ')})`
}

/** The commands that bring removed names back. @param names as they were before their removal */
export function undoLines(names: readonly Name[]): readonly string[] {
  const labels = names.filter(name => name.isRestorable).map(({ label }) => shellWord(label))
  const restore = `To bring the ${labels.length === 1 ? 'name' : 'names'} back: flotilla name restore ${labels.join(' ')}`
  return [...(labels.length > 0 ? [restore] : []), ...names.filter(name => !name.isRestorable).flatMap(recreationLines)]
}

/** The commands that create a name again. They are needed for a tracked name, which the cluster cannot restore. */
function recreationLines(name: Name): readonly string[] {
  const { label, tracking, domains, keep } = name
  const version = currentVersion(name)
  const call = tracking
    ? `track ${shellWord(tracking.source)} --name ${shellWord(label)} --max-bytes ${tracking.bytesMax} --keep ${keep}`
    : version && `set ${shellWord(label)} ${shellWord(pathOfVersion(version))}`
  if (call === undefined) return []
  return [`To bring ${label} back, without its history: flotilla name ${[call, ...domains].join(' --domain ')}`]
}

/** The removed names that can be restored. It never fails, because it only adds advice to a change that has been made. */
export async function restorableNames(client: FlotillaClient): Promise<readonly Name[]> {
  const names = await Array.fromAsync(client.names({ withRemoved: true, consistency: 'linearizable' })).catch(() => [])
  return names.filter(name => name.isRestorable)
}
