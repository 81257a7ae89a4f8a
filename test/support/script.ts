/** Runs a script of the shell that calls `flotilla`, such as a block of the manual. */
import { execFile } from 'node:child_process'
import { bin } from './command.ts'
import { type Outcome, runInSharedProcess } from './command-process.ts'

interface ScriptOptions {
  readonly cwd: string
  readonly env: Readonly<Record<string, string>>
  readonly stdin?: string
}

/** A line that changes nothing in the shell, and does not go on in the next one. */
const wholeCall = /^flotilla .*[^\\|&]$/
/** A line in which a shell would only split words, and drop a comment. */
const plainCall = /^flotilla(?! daemon)((?: [\w./:,=-]+)+)(?: +#.*)?$/

/** Stops at the first command that fails. Plain calls need no shell, and so start no process. */
export async function runScript(script: string, { stdin = '', cwd, env }: ScriptOptions): Promise<Outcome> {
  const options = { stdin, cwd, env }
  const lines = script.trim().split('\n')
  if (!lines.every(line => wholeCall.test(line))) return runInBash(script, options)
  let outcome: Outcome = { code: 0, out: '', err: '' }
  for (const line of lines) {
    const words = plainCall.exec(line)?.[1]?.trim().split(' ')
    const { code, out, err } = await (words ? runInSharedProcess({ words, ...options }) : runInBash(line, options))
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
