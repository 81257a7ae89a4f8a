/** Runs the command line in a child process, and collects its output and exit code. */
import { execFile, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { type Outcome, readAtStart, runInSharedProcess } from './command-process.ts'

export const bin = fileURLToPath(new URL('../../cli/bin.js', import.meta.url))

export type { Outcome }

/** Commands that handle signals, and run until they get one. */
const lasting = ['daemon', 'follow', 'up']

/** Runs commands against the peer at `url`. */
export function runner(url: string): (...words: string[]) => Promise<Outcome> {
  return (...words) => start([...words, '--host', url])
}

/** Runs a command, if possible in a process that has run others before. */
export async function start(words: readonly string[], variables: Readonly<Record<string, string>> = {}): Promise<Outcome> {
  const needsOwnProcess = lasting.includes(words[0] ?? '') || Object.keys(variables).some(name => readAtStart.test(name))
  if (needsOwnProcess) return startOwnProcess(words, variables)
  const { code, out, err } = await runInSharedProcess({ words, env: { PATH: process.env.PATH ?? '', ...variables } })
  return { code, out, err }
}

/** Runs a command in a new process. */
export function startOwnProcess(words: readonly string[], variables: Readonly<Record<string, string>> = {}): Promise<Outcome> {
  return new Promise(resolve => {
    const env = { PATH: process.env.PATH ?? '', ...variables }
    execFile(process.execPath, [bin, ...words], { env, maxBuffer: 256 << 20 }, (error, out, err) => {
      resolve({ code: typeof error?.code === 'number' ? error.code : error ? -1 : 0, out, err })
    })
  })
}

/** Runs a command on a terminal, which the program `script` of every Linux makes. @returns what a person sees */
export async function onTerminal(url: string, ...words: readonly string[]): Promise<string> {
  const command = [process.execPath, bin, ...words, '--host', url].map(word => `'${word}'`).join(' ')
  const { stdout } = await promisify(execFile)('script', ['-qec', command, '/dev/null'])
  return stdout.replaceAll('\r\n', '\n')
}

/**
 * Runs a line of the shell on a terminal, and types `answer` if it asks. In the line, `flotilla` calls the peer at `url`.
 * @returns what a person sees, without progress lines
 */
export async function answeredOnTerminal(url: string, line: string, answer: string): Promise<string> {
  const script = `flotilla() { '${process.execPath}' '${bin}' "$@"; }; ${line}; echo "exit $?"`
  const running = promisify(execFile)('script', ['-qec', script, '/dev/null'], { env: { PATH: process.env.PATH, FLOTILLA_HOST: url } })
  let seen = ''
  running.child.stdout?.on('data', chunk => {
    seen += chunk
    if (seen.endsWith('[y/N] ')) running.child.stdin?.write(`${answer}\n`)
  })
  return (await running).stdout.replaceAll('\r\n', '\n').replace(/[^\n]*\r.\[K/g, '')
}

/** The reason to skip a test that needs a terminal; `false` if there is one. The `script` of macOS takes other options. */
export const withoutTerminal = spawnSync('script', ['--version']).status !== 0 && 'the program "script" of util-linux is not installed'
