/**
 * The rule of `api.gateway.pinned_only`: only content below roots that the cluster has pinned recursively. Requests for other roots are refused before Kubo
 * looks for them. Host names and IPNS can lead to another root than the path names, so the roots in Kubo's response are checked too.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { ClusterApi } from '../../src/api.ts'
import { ignoreNotPinned } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { otherVersionOf, tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'

export class PinnedRoots {
  readonly #api: Pick<ClusterApi, 'allocation'>

  constructor(api: Pick<ClusterApi, 'allocation'>) {
    this.#api = api
  }

  /** `true` also if the request names no CID: only Kubo can resolve IPNS names. */
  async mayAsk(request: Pick<IncomingMessage, 'url' | 'headers'>, options: Abortable): Promise<boolean> {
    const root = tryCid(rootOf(request) ?? '')
    return root === undefined || (await this.#isPinned(root, options))
  }

  async mayShow({ statusCode = 0, headers }: Pick<IncomingMessage, 'statusCode' | 'headers'>, options: Abortable): Promise<boolean> {
    const [text = ''] = String(headers['x-ipfs-roots'] ?? '').split(',', 1)
    const root = tryCid(text.trim())
    if (root !== undefined) return this.#isPinned(root, options)
    // Redirects, 304 and Kubo's errors have no roots. The error page of a website has none either, but it has an ETag.
    return statusCode === 304 || (statusCode >= 300 && headers.etag === undefined)
  }

  async #isPinned(root: Cid, options: Abortable): Promise<boolean> {
    for (const cid of bothVersions(root)) {
      const pin = await this.#api.allocation(cid, options).catch(ignoreNotPinned)
      if (pin?.mode === 'recursive') return true
    }
    return false
  }
}

/** The root is part of the host name, `<cid>.ipfs.<domain>`, or of the path. */
export function rootOf({ url = '', headers }: Pick<IncomingMessage, 'url' | 'headers'>): string | undefined {
  const [, name] = /^([^.]+)\.ipfs\./i.exec(effectiveHost(headers)) ?? []
  return name ?? /^\/+ipfs\/+([^/?]+)/.exec(url)?.[1]
}

/** The host that Kubo uses: a reverse proxy may have replaced the `Host` header. */
export function effectiveHost({ host = '', 'x-forwarded-host': forwarded }: IncomingHttpHeaders): string {
  return String(forwarded ?? '') || host
}

/** The CID in versions 0 and 1, if it has both. They name the same content, and Kubo redirects browsers to version 1. */
function bothVersions(cid: Cid): readonly Cid[] {
  const other = otherVersionOf(cid)
  return other === undefined ? [cid] : [cid, other]
}
