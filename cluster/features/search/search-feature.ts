/** Search: pages of the pins that match a text or other criteria, with the status of each copy. */

import type { SearchApi } from '../../../src/api/search.ts'
import { withMatched } from '../../state/indexes/pin-match.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { cidsLike } from './cid-search.ts'
import { PinFinder } from './pin-finder.ts'
import { SearchPinTable } from './pin-table.ts'
import { SearchIndex } from './search-index.ts'

export function buildSearch({ state, pinset, owners, agreed, peers, copies, health }: Core): Feature<SearchApi> {
  const { requireState } = agreed
  const { roster, time } = peers
  const index = new SearchIndex({ pinset })
  const finder = new PinFinder({ state, pinset, index })
  const table = new SearchPinTable({
    pinset,
    view: copies.view,
    members: () => roster.peers,
    requireState,
    finder,
    shortPins: health.shortPins,
    cidsLike: (pattern, after) => cidsLike(state, pattern, after),
    ownersOf: pin => owners.ownersOf(pin)
  })
  return {
    api: {
      async findPins({ owner, scope, ...query } = {}) {
        requireState()
        const page = await table.findPins(query, owners.viewOf({ owner, scope }, time.passedMs()))
        return owner === undefined ? page : { ...page, pins: page.pins.map(withMatched) }
      }
    },
    start(subscriptions) {
      subscriptions.use(index.start())
      subscriptions.use(finder.start())
    }
  }
}
