/** A REST server on a free port in front of any cluster, with its log. */

import { Writable } from 'node:stream'
import { defaultCors } from '../../proxy/http/cors.ts'
import type { OpenServer } from '../../proxy/http/server.ts'
import { openRestServer, type RestParts, type RestSettings } from '../../proxy/rest/server.ts'
import type { Access, ClusterApi } from '../../src/api/cluster-api.ts'
import type { LeaseApi } from '../../src/api/leases.ts'
import { type LogLevel, openLog } from '../../src/runtime/log.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { until } from './until.ts'

export const restSettings: RestSettings = {
  listen: ['/ip4/127.0.0.1/tcp/0'],
  certificate: null,
  basicAuth: null,
  isTokenRequired: false,
  hostNames: [],
  headers: {},
  cors: defaultCors,
  maxHeaderBytes: 4_096,
  readTimeoutMs: 0,
  readHeaderTimeoutMs: 5_000,
  idleTimeoutMs: 120_000,
  closeTimeoutMs: 1_000,
  originsFile: null,
  // Tests of uploads name a Kubo of their own.
  kubo: { node: '/unix/nonexistent/kubo.sock', authorization: null, pinTimeoutMs: 120_000 }
}

export const noOtherMembers: RestParts['failover'] = {
  membersForUpload: () => [],
  connect: () => Promise.reject(new Error('there is no other member')),
  serve: () => new DisposableStack(),
  readBarrier: async () => {}
}

export interface TestServer extends OpenServer {
  /** Without a slash at the end. */
  readonly url: string
  /** The lines logged so far. */
  readonly logged: readonly string[]
}

/** @param level of the log; default: `info`, as in production */
export async function openTestServer(
  api: ClusterApi & { readonly access: Access; readonly canTakePins?: () => Promise<boolean> },
  {
    level = 'info',
    metrics,
    onCertificate,
    ...settings
  }: Partial<RestSettings> & Pick<RestParts, 'onCertificate'> & { readonly level?: LogLevel; readonly metrics?: RestParts['metrics'] } = {}
): Promise<TestServer> {
  const logged: string[] = []
  const sink = new Writable({
    write(chunk, _encoding, done) {
      logged.push(String(chunk))
      done()
    }
  })
  const server = await openRestServer(
    {
      api,
      uploads: {
        openPipeline: async () => undefined,
        requireHolders: async () => {},
        admit: async () => undefined,
        refusal: () => undefined,
        wouldWait: () => false,
        ...noLeases
      },
      failover: noOtherMembers,
      onCertificate,
      access: api.access,
      canTakePins: api.canTakePins ?? (async () => true),
      metrics,
      log: openLog({ level, name: 'test' }, sink)
    },
    { ...restSettings, ...settings }
  )
  return {
    addresses: server.addresses,
    logged,
    url: urlOf(socketAddressOf(server.addresses[0] ?? '')),
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]()
  }
}

/** Waits until the dashboard of `server` may call `origin`. Its page is served without the members that are slow to answer. */
export async function untilPolicyAllows(server: TestServer, origin: string): Promise<void> {
  await until(`the policy allows ${origin}`, async () => {
    const answer = await fetch(`${server.url}/webui`)
    await answer.text()
    return answer.headers.get('content-security-policy')?.includes(origin)
  })
}

/** For a server without a peer, whose Kubo never collects. */
export const noLeases: LeaseApi = {
  lease: async () => ({ keep() {}, markKnown() {}, signal: new AbortController().signal, [Symbol.dispose]() {} }),
  onShownInMfs() {},
  awaitUnpins: async () => {},
  beforeManualUnpin: async () => {},
  afterManualUnpin: async () => {},
  onUploaded() {},
  isUploaded: async () => false,
  fetchWhole: async () => {}
}
