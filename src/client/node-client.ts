/** The typed client in Node.js. */

import { type ClientSettings, HttpCalls } from './calls.ts'
import { ClientCalls } from './client-calls.ts'
import { NodeTransport } from './node-transport.ts'

export class FlotillaClient extends ClientCalls {
  /** @throws ClusterError `invalid` if an address is invalid */
  constructor(settings: ClientSettings) {
    super(new HttpCalls(settings, target => new NodeTransport(target)))
  }
}
