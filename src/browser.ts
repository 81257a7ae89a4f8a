/** The exports of the package in browsers. They are those of `index.ts`, whose types hold for both. */

import { type ClientSettings, HttpCalls } from './client/calls.ts'
import { ClientCalls } from './client/client-calls.ts'
import { FetchTransport } from './client/fetch-transport.ts'

export { ClusterError, isFault } from './errors.ts'
export { parseCid, parseMultiaddr, parsePeerId } from './text/codec.ts'
export { parseTarget } from './text/ipfs-path.ts'

export class FlotillaClient extends ClientCalls {
  /** @throws ClusterError `invalid` if an address is invalid */
  constructor(settings: ClientSettings) {
    super(new HttpCalls(settings, target => new FetchTransport(target)))
  }
}
