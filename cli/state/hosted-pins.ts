import { peerUnreachable } from '../../src/errors.ts'

/** An answer to `GET /pins`. */
export interface HostedPage {
  /** Number of pins that match the query, of which `results` are the newest. */
  readonly count: number
  readonly results: readonly { readonly requestid: string; readonly created: string }[]
}

/** The largest `limit` that the specification allows. */
const pageSize = 1_000
/** Without it, a service lists only what it has pinned, and pins that it still fetches would be lost. */
const status = 'queued,pinning,pinned,failed'

export function isHostedPage(value: unknown): value is HostedPage {
  const { count, results } = (value ?? {}) as Partial<HostedPage>
  return typeof count === 'number' && Array.isArray(results) && results.every(one => typeof one?.created === 'string')
}

/**
 * @param request sends `GET /pins` with this query
 * @param onProgress called after each page
 * @throws ClusterError `peer_unreachable` if the service does not list all of its pins
 */
export async function* hostedPins(
  request: (query: string) => Promise<HostedPage>,
  onProgress: (listed: number, all: number) => void = () => {}
): AsyncGenerator<Uint8Array, void, undefined> {
  let before: string | undefined
  let last: ReadonlySet<string> = new Set()
  let [received, expected] = [0, 0]
  for (;;) {
    const { count, results } = await request(String(new URLSearchParams({ status, limit: String(pageSize), ...(before && { before }) })))
    const unseen = results.filter(({ requestid }) => !last.has(requestid))
    received += unseen.length
    expected ||= count
    yield Buffer.from(`${JSON.stringify({ results: unseen })}\n`)
    onProgress(received, expected)
    const oldest = results.at(-1)
    if (results.length >= count || unseen.length === 0 || oldest === undefined) break
    last = new Set(results.map(({ requestid }) => requestid))
    // Pages are divided by time. They overlap by a millisecond, because several pins can have the same timestamp.
    before = new Date(Date.parse(oldest.created) + 1).toISOString()
  }
  if (received < expected) throw peerUnreachable(`the service listed ${received} of its ${expected} pins: run the command again`)
}
