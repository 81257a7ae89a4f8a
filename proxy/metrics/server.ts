/** The port for Prometheus, with the one path `/metrics`. */
import { messageOf } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import { openApiServer } from '../http/api-server.ts'
import { defaultCors } from '../http/cors.ts'
import { addPath, type Handler } from '../http/paths.ts'
import { begin, textErrors as errors, refuse } from '../http/reply.ts'
import type { OpenServer } from '../http/server.ts'
import type { Metrics } from './metrics.ts'

export interface MetricsSettings {
  /** A multiaddress; the setting `observations.metrics.prometheus_endpoint`. */
  readonly listen: string
  /** Host names that browsers may use, besides addresses and local names; the setting `flotilla.host_names`. */
  readonly hostNames: readonly string[]
}

/** @throws ClusterError `cannot_start` if it cannot listen */
export function openMetricsServer(
  { metrics, log }: { metrics: Pick<Metrics, 'text' | 'contentType'>; log: Log },
  { listen, hostNames }: MetricsSettings
): Promise<OpenServer> {
  const service = {
    title: 'metrics server',
    name: 'metrics',
    section: null,
    listenSetting: 'observations.metrics.prometheus_endpoint',
    errors
  } as const
  const settings = {
    listen: [listen],
    certificate: null,
    basicAuth: null,
    isTokenRequired: false,
    headers: {},
    cors: defaultCors,
    hostNames,
    maxHeaderBytes: 4_096,
    readTimeoutMs: 10_000,
    readHeaderTimeoutMs: 5_000,
    idleTimeoutMs: 120_000,
    closeTimeoutMs: 0
  }
  return openApiServer({ log }, service, settings, app => {
    const GET: Handler = async (_call, reply) => {
      try {
        const text = await metrics.text()
        begin(reply, 200, { 'Content-Type': metrics.contentType, 'Content-Length': Buffer.byteLength(text) }).end(text)
      } catch (error) {
        log.warn({ reason: messageOf(error) }, 'metrics failed')
        refuse(reply, errors, 500, messageOf(error))
      }
    }
    addPath(app, '/metrics', { GET }, errors)
  })
}
