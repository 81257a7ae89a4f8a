/** Passwords in `_headers`, with which Netlify protects folders. This is apart from the parser, which the client for browsers does not need. */
import { invalid } from '../errors.ts'
import { type RuleProblem, ruleFileLinesOf } from './rule-files.ts'

/** A comment is published too. */
export const password = /^(basic-auth|(proxy-)?authorization)\s*:\s*\S|^#[#\s]*basic-auth\s*:\s*[^\s:]+:\S/i

export function passwordsIn(file: Uint8Array): RuleProblem[] {
  const message = 'a password protects nothing here, and anybody who has the CID can read it: remove the line, and what it should protect'
  return ruleFileLinesOf(file).flatMap(({ line, text }) => (password.test(text) ? ({ line, kind: 'password', message } as const) : []))
}

/** It looks into inner folders too, whose files are just as public. @throws ClusterError `invalid` */
export async function refusePasswords<File extends { readonly path: string }>(
  files: readonly File[],
  read: (file: File) => Promise<Uint8Array> | Uint8Array
): Promise<void> {
  for (const file of files) {
    const [found] = /(^|\/)_headers$/i.test(file.path) ? passwordsIn(await read(file)) : []
    if (found) throw invalid(`${file.path}, line ${found.line}: ${found.message}`)
  }
}
