/** The errors that Kubo reports, in the body of a response or in its trailer `X-Stream-Error`. */
import { ClusterError, tryParse } from '../errors.ts'

/** A refusal in plain text is cut to this length, because a reverse proxy may send a whole page. */
const refusalLengthMax = 1_000

/** An error response, with Kubo's message, which clients rely on. */
export class KuboError extends ClusterError {
  /** Kubo ran the command and it failed, as opposed to a refusal by Kubo or a proxy. This is not in `fault`, which is part of the API. */
  readonly hasCommandFailed: boolean

  /** @param text the body, or the trailer if the status is 200. Kubo sends plain text if it refuses a call before running the command */
  constructor(status: number, text: string) {
    const { Message, Code } = Object(jsonOf(text)) as { Message?: unknown; Code?: unknown }
    const hasMessage = typeof Message === 'string'
    const message = hasMessage ? Message : text.trim().slice(0, status === 200 ? undefined : refusalLengthMax)
    super({ code: 'kubo_error', status, kuboCode: typeof Code === 'number' ? Code : 0 }, message || `Kubo answered with status ${status}`)
    this.hasCommandFailed = status === 200 || (status === 500 && hasMessage)
  }
}

/** The error of a command that has failed after its response began. Kubo sends it as UTF-8. @param trailers names and values alternate */
export function streamErrorOf(trailers: readonly string[]): string | undefined {
  const value = trailers.find((_, at) => at % 2 === 1 && trailers[at - 1]?.toLowerCase() === 'x-stream-error')
  return value ? Buffer.from(value, 'latin1').toString('utf8') : undefined
}

/** @returns `undefined` if the text is not JSON */
export function jsonOf(text: string): unknown {
  return tryParse(() => JSON.parse(text))
}
