/** The files that a branch has changed, committed or not. */
import { execFileSync } from 'node:child_process'
import { root } from './check-process.ts'

export interface Changes {
  readonly since: string
  /** Relative to the root. A renamed file counts under both names. */
  readonly files: readonly string[]
}

/**
 * @param given the branch is compared with its last common commit with this one. Default: `origin/main`, or else `main`
 * @throws Error with a sentence for the user
 */
export function changedFiles(given: string | undefined, cwd = root): Changes {
  const git = (...words: string[]) => execFileSync('git', words, { cwd, encoding: 'utf8', stdio: 'pipe', maxBuffer: 64 << 20 })
  const forkPointWith = (commit: string) => {
    try {
      return git('merge-base', '--end-of-options', commit, 'HEAD').trim()
    } catch {
      return undefined
    }
  }
  const candidates = given === undefined ? ['origin/main', 'main'] : [given]
  for (const since of candidates) {
    const base = forkPointWith(since)
    if (base === undefined) continue
    const names = git('diff', '--name-only', '--no-renames', '-z', base) + git('ls-files', '--others', '--exclude-standard', '-z')
    return { since, files: names.split('\0').filter(name => name !== '') }
  }
  throw new Error(`Git finds no common commit with ${candidates.join(' or ')}: name the start of the branch by --since, or use --all`)
}
