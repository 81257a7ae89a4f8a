/** Builds what serves content: finding holders, and the connections to their Kubos. */
import type { ContentApi } from '../../src/content/api.ts'
import { ClusterError } from '../../src/errors.ts'
import { Locator } from '../content/locator.ts'
import type { Core } from './core.ts'
import type { PeersParts } from './peers.ts'

export type ContentParts = ReturnType<typeof buildContent>

export function buildContent({ self, pinset }: Core, { roster }: PeersParts) {
  const locator = new Locator({ self, pinset, members: () => roster.peers })

  const api: ContentApi = {
    self,

    locate: cid => locator.locate(cid),

    isDenied: () => false,

    connect: peer => Promise.reject(new ClusterError({ code: 'peer_unreachable', peer }, 'no connection for content'))
  }
  return { api }
}
