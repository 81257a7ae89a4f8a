/** Runs a script of the shell that calls `flotilla`, such as a block of the manual. */
import { execFile } from 'node:child_process'
import { bin } from './command.ts'
import { type Outcome, runInSharedProcess } from './command-process.ts'

interface ScriptOptions {
  readonly cwd: string
  readonly env: Readonly<Record<string, string>>
  readonly stdin?: string
}

/** A line in which a shell would only split words. */
const plainCall = /^flotilla(?! daemon)( [\w./:,=-]+)+$/

/** Stops at the first command that fails. A script of plain calls needs no shell, and so starts no process. */
export async function runScript(script: string, { stdin = '', ...options }: ScriptOptions): Promise<Outcome> {
  const lines = script.trim().split('\n')
  if (!lines.every(line => plainCall.test(line))) return runInBash(script, { stdin, ...options })
  let outcome: Outcome = { code: 0, out: '', err: '' }
  for (const line of lines) {
    const { code, out, err } = await runInSharedProcess({ words: line.split(' ').slice(1), stdin, ...options })
    outcome = { code, out: outcome.out + out, err: outcome.err + err }
    if (code !== 0) break
  }
  return outcome
}

function runInBash(script: string, { stdin, cwd, env }: ScriptOptions): Promise<Outcome> {
  const definition = `flotilla() { '${process.execPath}' '${bin}' "$@"; }`
  return new Promise(done => {
    const child = execFile('bash', ['--norc', '-euc', `${definition}; ${script}`], { cwd, env, timeout: 60_000 }, (error, out, err) =>
      done({ code: typeof error?.code === 'number' ? error.code : error ? -1 : 0, out, err })
    )
    child.stdin?.on('error', () => {}) // A script may end without reading its input.
    child.stdin?.end(stdin)
  })
}
