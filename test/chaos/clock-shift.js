/**
 * Loaded into a peer before the program: its wall clock is wrong by what a file says (milliseconds), from the next SIGUSR2 on. Programs on Node have no
 * other wall clock than `Date`. The monotonic clock and timers are not touched, as by an operator who sets the time.
 *
 * This is JavaScript because restarts are timed, and loading Node's type stripper would add a tenth of a second of CPU time to each.
 */
import { readFileSync } from 'node:fs'

const file = new URL(import.meta.url).searchParams.get('file') ?? ''
const Right = Date
let shiftMs = 0

class Shifted extends Right {
  constructor(...args) {
    // Whatever Date takes is passed on; only "now" is another one.
    super(...(args.length === 0 ? [Right.now() + shiftMs] : args))
  }

  static now() {
    return Right.now() + shiftMs
  }
}

globalThis.Date = Shifted
process.on('SIGUSR2', () => {
  shiftMs = Number(readFileSync(file, 'utf8'))
})
