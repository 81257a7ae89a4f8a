/** Gives each request an id, which is in its log lines and in the response header `X-Request-Id`, and logs the request. */
import { randomBytes } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Logger } from 'pino'
import { pinoHttp, startTime } from 'pino-http'
import type { Log } from '../../src/runtime/log.ts'

export const requestIdHeader = 'X-Request-Id'

const deferredLogger = Symbol('deferred request logger')

type RequestLogger = (request: IncomingMessage, response: ServerResponse) => void
interface LoggedRequest extends IncomingMessage {
  [deferredLogger]?: RequestLogger | undefined
}

/**
 * Call it with each request. Afterwards `request.id` is set: to the client's own `X-Request-Id` if that is valid. Requests are logged at level `debug`,
 * because there may be thousands a second, and at level `error` if the status is 500.
 *
 * @param options.is500Expected on this port, status 500 shows no fault of the peer
 */
export function requestLog(log: Log, { is500Expected = false }: { readonly is500Expected?: boolean } = {}): RequestLogger {
  const prefix = randomBytes(4).toString('hex')
  let count = 0
  // `Log` is the subset of pino that the modules use. The object is always a pino logger.
  const logger = log as Logger
  const logRequest = pinoHttp({
    logger,
    quietReqLogger: true,
    customAttributeKeys: { reqId: 'requestId' },
    customLogLevel: (_request, response, error) => (error || (response.statusCode === 500 && !is500Expected) ? 'error' : 'debug'),
    // Headers, the values of options, and the part before the host of an absolute URL may hold a password.
    serializers: {
      req: ({ method, url }) => ({
        method,
        url: String(url)
          .replace(/^[a-z]+:\/\/[^/?]*/i, '')
          .replace(/=[^&]*/g, '=…')
      }),
      res: ({ statusCode }) => ({ statusCode })
    }
  })
  return (request: LoggedRequest, response) => {
    const given = request.headers['x-request-id']
    const id = typeof given === 'string' && /^[\w.-]{1,64}$/.test(given) ? given : `${prefix}-${(++count).toString(36)}`
    request.id = id
    response[startTime] = Date.now()
    // An error event without a listener would end the process, for example after a late write.
    response.on('error', error => logOf(request, response).error({ err: error }, 'response failed'))
    if (logger.isLevelEnabled('debug')) logRequest(request, response)
    else request[deferredLogger] = logRequest
  }
}

/** The log of one request. It is created at the first call, because most requests log nothing. From then on the request itself is logged too. */
export function logOf(request: LoggedRequest, response: ServerResponse): Log {
  request[deferredLogger]?.(request, response)
  request[deferredLogger] = undefined
  return request.log
}
