import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'

/** The paths that docs/reference/access.md says a peer needs. */
export function documentedPaths(): readonly string[] {
  const page = readFileSync(resolve(import.meta.dirname, '..', '..', 'docs', 'reference', 'access.md'), 'utf8')
  const [, section = ''] = page.split('## What a peer asks of its Kubo')
  const rows = (section.split('\n## ')[0] ?? '').split('\n').filter(line => line.startsWith('| `/api'))
  return rows.flatMap(row => [...(row.split('|')[1] ?? '').matchAll(/`([^`]+)`/g)].map(([, path = '']) => path))
}
