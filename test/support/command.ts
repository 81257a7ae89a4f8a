/** Runs the command line as a process, and collects its output and exit code. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

export const bin = fileURLToPath(new URL('../../cli/bin.js', import.meta.url))

export interface Outcome {
  readonly code: number
  readonly out: string
  readonly err: string
}

/** Runs commands against the peer at `url`. */
export function runner(url: string): (...words: string[]) => Promise<Outcome> {
  return (...words) => start([...words, '--host', url])
}

export function start(
  words: readonly string[],
  variables: Readonly<Record<string, string>> = {},
  node = process.execPath
): Promise<Outcome> {
  return new Promise(resolve => {
    const env = { PATH: process.env.PATH ?? '', ...variables }
    execFile(node, [bin, ...words], { env, maxBuffer: 256 << 20 }, (error, out, err) => {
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
