/** Deny rules, and the search for the pins that one would take down, as JSON of the REST API. */

import type { Cid } from '../../types.ts'
import {
  type ContainingPin,
  type DenyPreview,
  type DenyRule,
  denyStates,
  type Keeper,
  keeperKinds,
  type ListedDenyRule,
  type PeerDenyState
} from '../takedown.ts'
import { converted, field, object } from './fields.ts'
import { choice, cid, count, flag, list, orEmpty, peerId, storedText, text, texts, time } from './values.ts'

export const denyReasonJson = object<Pick<DenyRule, 'reason'>>({ reason: field('reason', storedText) })

export const denyRuleJson = object<DenyRule>({
  cid: field('cid', cid),
  reason: field('reason', text),
  createdAt: field('created', time),
  createdBy: field('created_by', text)
})

export const keeperJson = object<Keeper>({ kind: field('kind', choice(keeperKinds, 'pin')), name: field('name', text) })

const state = choice(denyStates, 'unknown')

export const peerDenyStateJson = object<PeerDenyState>({
  peer: field('peer', peerId),
  peerName: field('peername', text),
  state: field('state', state),
  detail: field('detail', text),
  keptBy: field('kept_by', list(keeperJson)),
  checkedAt: field('checked', orEmpty(time))
})

export const listedDenyRuleJson = object<ListedDenyRule>({
  ...denyRuleJson.fields,
  state: field('state', state),
  peers: field('peers', list(peerDenyStateJson))
})

export const containingPinJson = object<ContainingPin>({
  cid: field('cid', cid),
  name: field('name', text),
  owners: field('owners', texts),
  isHeld: field('held', flag)
})

export const denyPreviewJson = object<DenyPreview>({
  pins: field('pins', list(containingPinJson)),
  found: field('found', count),
  unindexed: field('unindexed', count),
  unsearched: field('unsearched', texts),
  done: field('done', flag)
})

export const resolvedJson = converted(object<{ readonly cid: Cid }>({ cid: field('cid', cid) }), {
  read: ({ cid }) => cid,
  write: (cid: Cid) => ({ cid })
})
