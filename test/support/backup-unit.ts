/** The backup unit of docs/production, as systemd reads it. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

const unit = readFileSync(new URL('../../docs/production/flotilla-backup.service', import.meta.url), 'utf8').replaceAll('\\\n', ' ')

export function valuesOf(key: string): readonly string[] {
  return [...unit.matchAll(new RegExp(`^${key}=(.*)$`, 'gm'))].map(([, value = '']) => value)
}

/** The program of the unit, and its arguments. */
export const backupCommandLine: readonly string[] = wordsOf(valuesOf('Exec\\w+'))

/** @see https://www.freedesktop.org/software/systemd/man/latest/systemd.service.html#Command%20lines */
function wordsOf([line = '', ...others]: readonly string[]): readonly string[] {
  assert.deepEqual(others, [])
  assert.doesNotMatch(line.replace(/%%|\$\$/g, ''), /[%$\\]/, 'specifiers, variables and escapes are not known here')
  return [...line.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, plain]) => (quoted ?? plain ?? '').replace(/([%$])\1/g, '$1'))
}
