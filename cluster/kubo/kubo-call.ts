/**
 * One call to Kubo's RPC API, made directly on the dispatcher of undici. It uses no streams and no combined signals, which would cost more
 * than the rest of a pin. The answer cannot be slowed down, so this is for answers that are small or read line by line. A long list needs a
 * stream.
 */
import { StringDecoder } from 'node:string_decoder'
import type { Agent, Dispatcher } from 'undici'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { LineSplitter } from './lines.ts'

export interface KuboCall extends Abortable {
  readonly origin: string
  readonly headers: Readonly<Record<string, string>>
  /** The path after `/api/v0/`, with its query. */
  readonly path: string
  /** Called for each line of an answer with status 200. If it throws, the call ends. @returns whether the line shows progress */
  readonly onLine?: (line: unknown) => boolean
  /** The call is given up after this time without progress. */
  readonly idleMs?: number
  /** Asked before the call is given up for that. If it resolves to `true`, the time begins anew. Never rejects. */
  readonly isExcused?: () => Promise<boolean>
}

export interface KuboAnswer {
  readonly status: number
  /** The whole answer. Empty if it was read line by line. */
  readonly text: string
  /** The error from the trailer, which Kubo sends if a command fails after the answer has begun. Otherwise empty. */
  readonly lateError: string
}

/** The error of a call that made no progress for `idleMs`. */
export class StoodStill extends Error {}

/** Longer answers are refused. */
const textMax = 16 << 20

/** @throws the signal's reason, `StoodStill`, SyntaxError if a line is not JSON, or an error of undici */
export function callKubo(agent: Agent, { origin, headers, path, signal, onLine, idleMs, isExcused }: KuboCall): Promise<KuboAnswer> {
  const { promise, resolve, reject } = Promise.withResolvers<KuboAnswer>()
  if (signal?.aborted) return Promise.reject(signal.reason)
  let controller: Dispatcher.DispatchController | undefined
  let status = 0
  let text = ''
  let moves = 0
  const lines = new LineSplitter()
  const decoder = new StringDecoder()
  let isOver = false
  const end = (settle: () => void) => {
    isOver = true
    clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
    settle()
  }
  const give = (reason: unknown) => {
    end(() => reject(reason))
    controller?.abort(reason instanceof Error ? reason : new Error('given up'))
  }
  const abort = () => give(signal?.reason)
  const stood = async () => {
    const movesBefore = moves
    const mayGoOn = await isExcused?.()
    if (isOver) return
    if (mayGoOn || moves !== movesBefore) timer?.refresh()
    else give(new StoodStill('nothing came for too long'))
  }
  const timer = idleMs === undefined ? undefined : setTimeout(() => void stood(), idleMs)
  timer?.unref()
  signal?.addEventListener('abort', abort, { once: true })
  const read = (line: unknown) => {
    if (!onLine?.(line)) return
    moves++
    timer?.refresh()
  }
  const isByLine = () => onLine !== undefined && status === 200
  agent.dispatch(
    { origin, path: `/api/v0/${path}`, method: 'POST', headers },
    {
      onRequestStart(started) {
        controller = started
        // The call was aborted while it waited for a connection.
        if (signal?.aborted) started.abort(signal.reason)
      },
      onResponseStart(_controller, statusCode) {
        status = statusCode
      },
      onResponseData(_controller, chunk) {
        try {
          const piece = decoder.write(chunk)
          if (isByLine()) for (const line of lines.push(piece)) read(line)
          else if ((text += piece).length > textMax) throw new SyntaxError('an answer without an end')
        } catch (error) {
          give(error)
        }
      },
      onResponseEnd(_controller, trailers) {
        try {
          if (isByLine()) for (const line of lines.end()) read(line)
          end(() => resolve({ status, text, lateError: String(trailers?.['x-stream-error'] ?? '') }))
        } catch (error) {
          give(error)
        }
      },
      onResponseError(_controller, error) {
        end(() => reject(error))
      }
    }
  )
  return promise
}
