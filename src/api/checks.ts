/** The check of pins whose caller waits for the result. */
import type { Abortable } from '../runtime/lifetime.ts'
import { parseCid } from '../text/codec.ts'
import type { Cid, PeerId } from '../types.ts'
import type { Declarations } from './declaration.ts'
import { component, doc } from './descriptions.ts'
import { field, object } from './json/fields.ts'
import { cid, count, flag, list, nullable, peerId, text } from './json/values.ts'
import * as param from './params.ts'

export interface ChecksApi {
  /**
   * Has every holder read all blocks of one pin or of all, and repair what is damaged. It takes as long as that takes, and yields the
   * progress every few seconds. The copies are intact if no item has a failure, up to the last one, which is `done`.
   * @throws ClusterError `not_pinned`, `not_ready`
   */
  checkPins(options?: CheckOptions): AsyncIterable<CheckProgress>
}

export interface CheckOptions extends Abortable {
  /** Default: all pins. */
  readonly cid?: Cid | undefined
}

export interface CheckProgress {
  /** The copies that were checked so far, and the bytes that were read, on all holders. */
  readonly copies: number
  readonly bytes: number
  /** The copies that have turned out damaged, incomplete or unchecked since the last item. Without a CID, any copy of that peer may be. */
  readonly failures: readonly { readonly cid: Cid | null; readonly peer: PeerId; readonly peerName: string; readonly error: string }[]
  readonly done: boolean
}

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

export const checksCalls: Declarations<ChecksApi> = {
  checkPins: {
    route: 'POST /checks',
    doc: doc('reads and repairs the copies of pins, and tells the result', { id: 'check_pins', errors: { 404: 'the CID is not pinned' } }),
    right: 'pin',
    customers: 'filtered',
    options: { cid: param.parsed('cid', parseCid, doc('the pin to check', { absent: 'all pins' })) },
    isStrict: true,
    isEndless: true,
    yields: checkProgressJson,
    client: { isRepeatable: true, endsWithDone: true }
  }
}
