/** Compiles the type declarations of the package. */
import { spawnSync } from 'node:child_process'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'

export const root = resolve(import.meta.dirname, '../..')

/** The texts of declaration files, by their paths below `src`. */
type Declarations = ReadonlyMap<string, string>

/** `index.d.ts` and all files that it imports, without comments. */
export function declarationsIn(checkout: string): Declarations {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'flotilla-declarations-'))
  const options = ['--emitDeclarationOnly', '--removeComments', '--noCheck', '--typeRoots', join(root, 'node_modules/@types')]
  const errors = compile('-p', join(checkout, 'tsconfig.build.json'), '--outDir', folder.path, ...options)
  if (errors !== '') throw new Error(errors)
  const files = new Map<string, string>()
  const paths = new Set(['index.d.ts'])
  for (const path of paths) {
    const text = readFileSync(join(folder.path, 'src', path), 'utf8')
    files.set(path, text)
    for (const [, target] of text.matchAll(/['"](\.\.?\/[^'"]+)\.[jt]s['"]/g)) paths.add(join(dirname(path), `${target}.d.ts`))
  }
  return files
}

/** @returns the errors of the compiler */
function compile(...words: string[]): string {
  const { status, stdout, stderr } = spawnSync(join(root, 'node_modules/.bin/tsc'), words, { encoding: 'utf8' })
  return status === 0 ? '' : `tsc has failed:\n${stdout}${stderr}`
}
