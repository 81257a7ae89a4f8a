/** Reads the files of this package, whose root is one folder up, or two in the compiled package. */
import { existsSync, readFileSync } from 'node:fs'
import { tryParse } from '../src/errors.ts'

export function ownVersion(): string {
  return tryParse(() => String(JSON.parse(readPackageFile('package.json')).version)) ?? 'unknown'
}

export function readPackageFile(path: string): string {
  const near = new URL(`../${path}`, import.meta.url)
  return readFileSync(existsSync(near) ? near : new URL(`../../${path}`, import.meta.url), 'utf8')
}
