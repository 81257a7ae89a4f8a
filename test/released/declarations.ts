/** The type declarations of the package, as one text that can be recorded and unpacked again. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'

export const root = resolve(import.meta.dirname, '../..')

/** The texts of declaration files, by their paths below `src`. */
export type Declarations = ReadonlyMap<string, string>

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

export function pack(files: Declarations): string {
  return Array.from(files, ([path, text]) => `// ${path}\n${text}`).join('')
}

export function unpack(packed: string): Declarations {
  const [, ...sections] = packed.split(/^\/\/ /m)
  return new Map(sections.map(section => [section.slice(0, section.indexOf('\n')), section.slice(section.indexOf('\n') + 1)]))
}

export function writeDeclarations(folder: string, files: Declarations): void {
  for (const [path, text] of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }
}

/** The names of the interfaces and type aliases that the package exports. */
export function exportedTypes(files: Declarations): ReadonlySet<string> {
  const captured = (text: string, pattern: RegExp): string[] => Array.from(text.matchAll(pattern), ([, found = '']) => found)
  const index = files.get('index.d.ts') ?? ''
  const wholeFiles = captured(index, /^export type \* from '\.\/(.+)\.ts'/gm).map(path => files.get(`${path}.d.ts`) ?? '')
  return new Set([
    ...[index, ...wholeFiles].flatMap(text => captured(text, /^export (?:interface|type) (\w+)/gm)),
    ...captured(index, /^export type \{ (.+) \}/gm).flatMap(names => names.split(', ')),
    ...captured(index, /[{,] type (\w+)/g)
  ])
}

/** @returns the errors of the compiler */
export function compile(...words: string[]): string {
  const { status, stdout, stderr } = spawnSync(join(root, 'node_modules/.bin/tsc'), words, { encoding: 'utf8' })
  return status === 0 ? '' : `tsc has failed:\n${stdout}${stderr}`
}
