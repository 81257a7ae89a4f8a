/** The search for pins, page by page. */

import type { PinQuery, PinsPage } from '../types.ts'
import type { ListOptions, Scoped } from './call-options.ts'

export interface SearchApi {
  /**
   * One page of the matching pins. A pin that does not change during the paging appears exactly once, whatever happens to others. The call
   * waits at most a second for an unresponsive peer.
   *
   * @throws ClusterError `invalid`; `not_ready`
   */
  findPins(query?: PinQuery & Scoped & ListOptions): Promise<PinsPage>
}
