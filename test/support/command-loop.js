/** The program of a `CommandProcess`. Written in JavaScript, because loading the type stripper takes longer than many commands. */
import { Readable } from 'node:stream'
import { fileURLToPath, pathToFileURL } from 'node:url'

const ownBin = new URL('../../cli/bin.js', import.meta.url)
const [endMarker] = process.argv.slice(2)
const ownStdin = Object.getOwnPropertyDescriptor(process, 'stdin')
/** The exit code of Node.js for a program that waits for a promise which nothing can settle. */
const unsettledCode = 13
const stopSignals = ['SIGTERM', 'SIGINT', 'SIGHUP']
let main

process.on('message', async ({ words, env, stdin, cwd, program, output }) => {
  const bin = program === undefined ? ownBin : pathToFileURL(program)
  for (const name of stopSignals) process.removeAllListeners(name)
  process.chdir(cwd)
  for (const name of Object.keys(process.env)) delete process.env[name]
  Object.assign(process.env, env)
  process.argv = [process.execPath, fileURLToPath(bin), ...words]
  const input = stdin === undefined ? undefined : Readable.from([Buffer.from(stdin)])
  Object.defineProperty(process, 'stdin', input ? { value: input, configurable: true } : ownStdin)
  if (output !== undefined) disturbOutput(output)
  let hasReturned = false
  // A command ends when its own process would end, so one that leaves a socket or a timer behind hangs here too.
  process.channel.unref()
  process.once('beforeExit', () => report({ code: hasReturned ? (process.exitCode ?? 0) : unsettledCode, isRead: input?.readableEnded }))
  // Importing `bin.js` runs the first command.
  if (main === undefined) ({ main } = await import((await import(bin)).mainUrl))
  else await main(words)
  hasReturned = true
})

/** The pipe must stay open for the next command, so the fault is planted where the stream writes to it. */
function disturbOutput(how) {
  process.stdout._writev = null
  process.stdout._write = (chunk, encoding, done) => {
    if (how === 'closed') return done(Object.assign(new Error('write EPIPE'), { code: 'EPIPE' }))
    restoreOutput()
    process.kill(process.pid, 'SIGHUP')
    process.stdout._write(chunk, encoding, done)
  }
}

function restoreOutput() {
  delete process.stdout._write
  delete process.stdout._writev
}

function report({ code, isRead = false }) {
  restoreOutput()
  process.exitCode = undefined
  // Each command listens for the end of its reader.
  process.stdout.removeAllListeners('error')
  process.stderr.removeAllListeners('error')
  for (const name of stopSignals) {
    process.removeAllListeners(name)
    // A signal that comes too late for its command must not end a process that the test takes for idle.
    process.on(name, () => {})
  }
  if (!process.connected) return
  process.channel.ref()
  process.stdout.write(endMarker)
  process.stderr.write(endMarker)
  process.send({ code, isRead })
}
