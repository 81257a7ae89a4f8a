/** The version in `package.json`, which is one folder up, or two in the compiled package. */
import { readFileSync } from 'node:fs'

export function ownVersion(): string {
  for (const path of ['../package.json', '../../package.json']) {
    try {
      return String(JSON.parse(readFileSync(new URL(path, import.meta.url), 'utf8')).version)
    } catch {
      // The file is in the other folder.
    }
  }
  return 'unknown'
}
