/** Finds the peer that runs as a service, for commands that read its configuration. */
import { existsSync } from 'node:fs'
import { cannotStart } from '../../src/errors.ts'
import { readIfExists } from '../../src/runtime/files.ts'
import { environment, type Variables } from '../config/environment.ts'
import { configFileOf, folderVariable, peerFolder } from '../config/file.ts'
import { noteLine } from '../output.ts'
import { parseEnvironmentFile } from './environment-file.ts'
import { lockOwnerOf } from './lock.ts'

/** Both paths are those of `flotilla.service`. */
export const installedFolder = '/var/lib/flotilla'
export const installedVariablesFile = '/etc/flotilla.env'

/** The folder and the variables of this machine's peer: those of the service, unless the user names or runs another peer. */
export async function localPeer(): Promise<{ readonly folder: string; readonly variables: Variables }> {
  const own = { folder: peerFolder(), variables: environment() }
  if (!isServiceVisible() || (await lockOwnerOf(own.folder)) !== undefined) return own
  return { folder: installedFolder, variables: { ...(await variablesIn(installedVariablesFile)), ...own.variables } }
}

/** For commands that write to a stopped peer. The service could not open the files that root would leave in its folder. */
export function writablePeerFolder(): string {
  if (!isServiceVisible()) return peerFolder()
  throw cannotStart(
    `this machine's peer is a service: run the command after "sudo -u flotilla FLOTILLA_PATH=${installedFolder}", or name another folder in that variable`
  )
}

/** The variables that systemd gives to the service. Doubtful lines are named on standard error. */
export async function variablesIn(file: string): Promise<Variables> {
  const { variables, warnings } = parseEnvironmentFile((await readIfExists(file)) ?? '')
  for (const { line, message } of warnings) noteLine(`${file}, line ${line}: ${message}`)
  return variables
}

/** Only root and the user of the service can look into its folder. */
function isServiceVisible(): boolean {
  return folderVariable(environment()) === undefined && existsSync(configFileOf(installedFolder))
}
