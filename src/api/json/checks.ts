/** The progress and the result of a check of pins as JSON. */
import type { CheckProgress } from '../core.ts'
import { component } from '../descriptions.ts'
import { field, object } from './fields.ts'
import { cid, count, flag, list, nullable, peerId, text } from './values.ts'

const checkFailureJson = object<CheckProgress['failures'][number]>({
  cid: field('cid', nullable(cid)),
  peer: field('peer', peerId),
  peerName: field('peername', text),
  error: field('error', text)
})

export const checkProgressJson = object<CheckProgress>({
  copies: field('copies', count),
  bytes: field('bytes', count),
  failures: field('failures', list(checkFailureJson)),
  done: field('done', flag)
})
component(checkProgressJson, 'CheckProgress', 'How far a check is, over all holders.', {
  copies: 'copies that were checked so far',
  bytes: 'bytes that were read so far',
  failures: 'copies that have turned out damaged, incomplete or unchecked since the last item; without `cid`, any copy of that peer'
})
