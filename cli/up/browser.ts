/** Opens an address in the browser of this machine. */
import { spawn } from 'node:child_process'
import { variablesFor } from './program-variables.ts'

const openers: Readonly<Partial<Record<NodeJS.Platform, readonly string[]>>> = {
  darwin: ['open'],
  win32: ['cmd', '/c', 'start', '""']
}

/** @param onFailure there is no browser, or none that a program can open */
export function openInBrowser(url: string, onFailure: () => void): void {
  const [command = '', ...args] = openers[process.platform] ?? ['xdg-open']
  const child = spawn(command, [...args, url], { env: variablesFor('browser'), stdio: 'ignore', detached: true })
  child.once('error', onFailure)
  child.once('exit', code => {
    if (code !== 0) onFailure()
  })
  child.unref()
}
