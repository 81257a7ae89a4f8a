/** The lines of `_redirects` and `_headers` that will not do for visitors what their author expects. */
import { parseHeaders } from './headers-file.ts'
import { parseRedirects, type RedirectRule } from './redirects-file.ts'
import type { RuleProblem } from './rule-files.ts'

/** For each file. */
const shownMax = 20

/** @param files all of the site, with paths below its top @returns sentences that name the file and the line */
export async function ruleWarnings<File extends { readonly path: string }>(
  files: readonly File[],
  read: (file: File) => Promise<Uint8Array> | Uint8Array
): Promise<readonly string[]> {
  const byPath = new Map(files.map(file => [file.path, file]))
  const contentOf = (path: string) => {
    const file = byPath.get(path)
    return file ? read(file) : new Uint8Array()
  }
  const { rules, problems } = parseRedirects(await contentOf('_redirects'))
  const dangling = rules.filter(rule => showsNoFile(rule, byPath)).map(({ line }) => ({ line, message: '"to" is no file of this site' }))
  return [
    ...sentencesOf('_redirects', [...problems, ...dangling]),
    ...sentencesOf('_headers', parseHeaders(await contentOf('_headers')).problems)
  ]
}

/** A redirect may lead to another rule, and a placeholder to any file, so neither is judged. */
function showsNoFile({ to, status }: RedirectRule, files: ReadonlyMap<string, unknown>): boolean {
  if ((status >= 300 && status < 400) || /[:%]|\/\.\.?\//.test(to)) return false
  const path = to.replace(/[?#].*/s, '').replace(/^\/+|\/+$/g, '')
  return path !== '' && ![path, `${path}.html`, `${path}/index.html`].some(candidate => files.has(candidate))
}

function sentencesOf(file: string, problems: readonly Pick<RuleProblem, 'line' | 'message'>[]): readonly string[] {
  const all = problems.toSorted((one, other) => one.line - other.line).map(({ line, message }) => `${file}, line ${line}: ${message}`)
  return all.length > shownMax + 1 ? [...all.slice(0, shownMax), `${file} has ${all.length - shownMax} more problems`] : all
}
