/** Reports a check or a prune to `health`. These commands need no cluster, so they contact one only if its address is given. */
import { messageOf } from '../../../src/errors.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import type { BackupReport } from '../../../src/types.ts'
import { failureOf, reportBackup } from '../../backup/report.ts'
import { environment, textIn } from '../../config/environment.ts'
import { type CommonOptions, connect } from '../../connection.ts'
import { Failed, noteLine } from '../../output.ts'

export type Outcome = Pick<BackupReport, 'failure' | 'damagedSnapshots' | 'heldSnapshots'>
type Options = Pick<CommonOptions, 'host'> & { readonly target: string }

/** These commands make no backup, so their reports say that no pin was saved. */
const noBackup = { scope: 'limited', isComplete: false, pins: 0, missingPins: 0 } as const

export class Reporter {
  readonly #command: BackupReport['command']
  readonly #options: Options
  readonly #startedAt = systemClock.wallMs()

  constructor(command: NonNullable<BackupReport['command']>, options: Options) {
    this.#command = command
    this.#options = options
  }

  /** Never fails. */
  async report(outcome: Outcome): Promise<void> {
    const note = await this.#send(outcome).catch(error => `"flotilla health" does not know of this ${this.#command}: ${messageOf(error)}.`)
    if (note !== undefined) noteLine(note)
  }

  /** For `catch`: reports the error, unless a person has stopped the command, and throws it again. */
  readonly fail = async (error: unknown): Promise<never> => {
    if (!(error instanceof Failed)) await this.report({ failure: failureOf(error) })
    throw error
  }

  async #send(outcome: Outcome): Promise<string | undefined> {
    const { host = textIn(environment(), 'FLOTILLA_HOST'), target } = this.#options
    if (host === undefined)
      return outcome.damagedSnapshots ? 'With --host or FLOTILLA_HOST, "flotilla health" learns of damage at once.' : undefined
    await using client = connect(this.#options)
    return await reportBackup(client, { ...noBackup, ...outcome, command: this.#command, target, startedAt: this.#startedAt })
  }
}
