/** What `backup create` and `backup restore` share: their options, and the list of pins that they leave out. */
import type { Argv } from 'yargs'
import type { Json } from '../../../src/api/json/fields.ts'
import { invalid } from '../../../src/errors.ts'
import { passphraseOptions } from '../../backup/passphrase.ts'
import type { LeftOut } from '../../backup/pins.ts'
import { parseRate } from '../../option-values.ts'
import { noteLine } from '../../output.ts'
import { withTarget } from './repository.ts'

export function withTransfer<Options>(parser: Argv<Options>) {
  return withTarget(parser)
    .option('prefix', { type: 'string', nargs: 1, describe: 'Only pins, tokens and names that begin with this', coerce: parsePrefix })
    .option('limit-rate', {
      type: 'string',
      nargs: 1,
      describe: 'Maximum bytes of content per second, such as 10MB',
      coerce: (text: string) => parseRate('--limit-rate', String(text), noteLine)
    })
    .options(passphraseOptions)
}

function parsePrefix(text: string): string {
  // Mostly an unset variable.
  if (text === '') throw invalid('--prefix is empty: leave it out for all pins')
  return text
}

/** The JSON document lists at most this many pins. */
const listedMax = 1_000

/** Names each pin on stderr at once, and keeps the first ones for `--json`. */
export class LeftOutPins<Kind extends string> {
  readonly listed: Json[] = []
  readonly #counts = new Map<Kind, number>()
  readonly #label: string

  constructor(label: string) {
    this.#label = label
  }

  readonly add = ({ cid, name, kind, reason, isNeverHad }: LeftOut<Kind>): void => {
    this.#counts.set(kind, this.count(kind) + 1)
    if (this.listed.length < listedMax) this.listed.push({ cid, name, kind, reason, ...(isNeverHad && { is_never_had: true }) })
    noteLine(`${isNeverHad ? 'never arrived' : this.#label}: ${cid}${name === '' ? '' : ` "${name}"`}: ${reason}`)
  }

  count(kind: Kind): number {
    return this.#counts.get(kind) ?? 0
  }
}

/** Runs `work` with the process kept alive, which the timers of the clock do not. An abort is reported by its reason, whatever it has interrupted. */
export async function toItsEnd<T>(signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T> {
  using _alive = setInterval(() => {}, 3_600_000)
  try {
    return await work()
  } catch (error) {
    signal?.throwIfAborted()
    throw error
  }
}
