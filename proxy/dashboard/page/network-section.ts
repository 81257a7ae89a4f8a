/** Whether nodes outside the cluster can fetch a pin. It is checked only on request, because that takes lookups in the DHT. */
import { messageOf } from '../../../src/errors.ts'
import { sanitize } from '../../../src/status/format.ts'
import type { Cid, PinPlacement } from '../../../src/types.ts'
import { actionButton, section } from './components.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'
import { store } from './store.ts'

/** @returns the function that draws the section */
export function networkSection(): (cid: Cid) => Child {
  let result: PinPlacement | string = 'The members look it up in the IPFS network.'
  let isChecking = false
  const check = async (cid: Cid) => {
    if (isChecking) return
    isChecking = true
    result = 'Looking it up, for at most half a minute…'
    store.onChange()
    result = await live.client.explain(cid, { network: true }).catch(error => `The check has failed: ${messageOf(error)}`)
    isChecking = false
    store.onChange()
  }
  return cid => {
    const body = typeof result === 'string' ? h('p.muted', sanitize(result)) : holderList(result)
    return section(
      'Can others fetch this?',
      actionButton('Check', () => void check(cid)),
      h('div', { 'aria-live': 'polite' }, body)
    )
  }
}

function holderList({ peers }: PinPlacement): Child {
  const answer = (value: boolean | null) => (value === null ? 'unknown' : value ? 'yes' : 'no')
  const rows = peers.map(
    ({ peer, peerName, reach }) =>
      reach && [
        h('dt', h('bdi', sanitize(peerName || peer, 40))),
        h('dd', `Announced: ${answer(reach.isAnnounced)}. Can be dialled: ${answer(reach.isDialable)}. ${reach.advice}`)
      ]
  )
  return h('dl.details', rows)
}
