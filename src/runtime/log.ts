/** Structured logs: an event name and fields, without secrets. */
import { type DestinationStream, type Logger, pino } from 'pino'

/** The part of pino that is used. */
export type Log = Pick<Logger, 'debug' | 'info' | 'warn' | 'error' | 'fatal'> & { child(bindings: object): Log }

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent'

/** Fields that are removed from every logged object. */
const secrets = [
  'secret',
  'private_key',
  'privateKey',
  'authorization',
  '*.secret',
  '*.private_key',
  '*.privateKey',
  '*.authorization',
  'req.headers.authorization',
  'req.headers.cookie'
]

/** Bytes buffered while the output is not writable. Further lines are dropped. */
const bufferedBytesMax = 1 << 20

/** @param destination default: stdout */
export function openLog(options: { level: LogLevel; name: string }, destination: DestinationStream = standardOutput()): Logger {
  const settings = {
    level: options.level,
    name: options.name,
    redact: { paths: secrets, censor: '[redacted]' },
    timestamp: pino.stdTimeFunctions.isoTime
  }
  return pino(settings, destination)
}

/**
 * Drops lines while writes fail, as on a full disk. By default `pino` would crash the process at the first failed write, and retry the
 * buffered lines for ever on exit.
 */
function standardOutput(): DestinationStream {
  const output = pino.destination({ dest: process.stdout.fd, maxLength: bufferedBytesMax })
  const { flush, flushSync } = output
  let isFailing = false
  output.on('error', () => (isFailing = true))
  output.on('write', () => (isFailing = false))
  output.flush = done => (isFailing ? done?.() : flush.call(output, done))
  output.flushSync = () => isFailing || flushSync.call(output)
  return output
}
