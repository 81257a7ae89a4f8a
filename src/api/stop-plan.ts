/** The call that says whether peers may be stopped. It is not in `CoreApi`, because programs implement that interface as it was released. */
import type { Abortable } from '../runtime/lifetime.ts'
import { parsePeerId } from '../text/codec.ts'
import type { PeerId, StopPlan } from '../types.ts'
import type { Declarations } from './declaration.ts'
import { component, doc } from './descriptions.ts'
import { field, object } from './json/fields.ts'
import { cid, count, flag, textList } from './json/values.ts'
import * as param from './params.ts'

export interface StopPlanApi {
  /**
   * Whether these members and their Kubos may be stopped now. It asks the members for their copies, and changes nothing.
   *
   * @throws ClusterError `not_ready`; `invalid` for a peer that is not a member
   */
  planStop(peers: readonly PeerId[], options?: Abortable): Promise<StopPlan>
}

export const stopPlanJson = object<StopPlan>({
  isSafe: field('safe', flag),
  takesChanges: field('takes_changes', flag),
  voters: field('voters', count),
  votersLeft: field('voters_left', count),
  unreadable: field('unreadable', count),
  isCountExact: field('count_exact', flag),
  named: field('named', textList(cid))
})
component(stopPlanJson, 'StopPlan', 'What would happen if some peers were stopped now.', {
  safe: 'changes would go on, and no pin would become unreadable',
  takes_changes: 'pins could still be changed',
  voters: 'all voters; 0 with etcd',
  voters_left: 'the voters that would still answer',
  unreadable: 'pins that could no longer be read',
  count_exact: '`false` if the search has ended early, because there are many',
  named: 'the first few of them'
})

export const stopPlanCalls: Declarations<StopPlanApi> = {
  planStop: {
    route: 'GET /peers/plan/stop',
    doc: doc('says whether peers may be stopped now'),
    right: 'administer',
    customers: 'refused',
    args: [param.list('peers', parsePeerId, doc('the ids of the peers, separated by commas'))],
    returns: stopPlanJson,
    client: { isLong: true }
  }
}
