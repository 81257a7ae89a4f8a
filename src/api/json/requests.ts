/** The requests of a pin as JSON of the REST API. */
import type { OwnedRequest } from '../../types.ts'
import { component } from '../descriptions.ts'
import { field, object } from './fields.ts'
import { cid, integer, multiaddr, orEmpty, text, textList, textMap, time } from './values.ts'

export const requestJson = object<OwnedRequest>({
  cid: field('cid', cid),
  id: field('id', text),
  owner: field('owner', text),
  name: field('name', text),
  metadata: field('metadata', textMap),
  origins: field('origins', textList(multiaddr)),
  replicationMin: field('replication_factor_min', integer),
  replicationMax: field('replication_factor_max', integer),
  expireAt: field('expire_at', orEmpty(time)),
  createdAt: field('created', time),
  createdBy: field('created_by', text)
})
component(requestJson, 'PinRequest', 'The wish of one owner to keep a CID pinned.', {
  id: 'unique among the requests of the CID',
  owner: 'the token whose prefix matches the name, or else the user that made the request',
  expire_at: 'empty: it does not expire',
  created_by: 'the user or the token that made it; empty if the port needed neither'
})
