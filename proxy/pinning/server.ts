/** The pinning service API, port 9097, for `ipfs pin remote` and other clients. */
import type { Access, ClusterApi } from '../../src/api/cluster-api.ts'
import { type ApiServerParts, type ApiServerSettings, openApiServer } from '../http/api-server.ts'
import type { OpenServer } from '../http/server.ts'
import { pinningErrors } from './errors.ts'
import { addPinningRoutes } from './routes.ts'

/** @throws ClusterError `cannot_start` if it cannot listen. Nothing is left open then. */
export function openPinningServer(
  parts: ApiServerParts & { readonly api: ClusterApi; readonly access: Access },
  settings: ApiServerSettings
): Promise<OpenServer> {
  const service = {
    title: 'pinning service',
    name: 'pinsvc',
    section: 'api.pinsvcapi',
    listenSetting: 'api.pinsvcapi.http_listen_multiaddress',
    errors: pinningErrors,
    openPaths: ['/health'],
    hasTokens: true
  } as const
  return openApiServer(parts, service, settings, (app, callers) => addPinningRoutes(app, callers, parts))
}
