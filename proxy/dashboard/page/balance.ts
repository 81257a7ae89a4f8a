/** The running balance, and the dialog that shows the plan of one and starts it. */

import type { BalancePlan } from '../../../src/api/balance.ts'
import { formatBytes, formatCount, fraction, plural, sanitize } from '../../../src/status/format.ts'
import type { BalancedPeer } from '../../../src/types.ts'
import { gauge, gaugeList, gaugeWidth } from './capacity-gauge.ts'
import { actionButton, asSentence, button, dialogFooter, errorLine, openDialog, section, tryChange } from './components.ts'
import { type Child, h, nodesOf } from './dom.ts'
import { live, may } from './live.ts'

export function balanceSection(): Child {
  const status = live.overview?.balance
  if (status === undefined) return false
  const mayStop = may('administer') && status.state === 'running'
  const stop = mayStop && actionButton('Stop the balance', () => void tryChange(() => live.client.stopBalance()))
  const { text, bytes, bytesMax } = status
  const done = h('small', `${formatBytes(bytes)} of ${formatBytes(Math.max(bytes, bytesMax))}`)
  return section('Balance', stop, h('p', asSentence(sanitize(text, 600))), done)
}

export function offerBalance(): void {
  openDialog('Balance the disks', build, 'large')
}

function build(box: HTMLDialogElement): Child {
  const preview = h('div.preview.stack', { 'aria-live': 'polite' }, h('p.muted', 'Checking all pins…'))
  const formError = errorLine()
  const start = async () => {
    submit.disabled = true
    if (await tryChange(() => live.client.startBalance(), formError.show)) box.close()
    submit.disabled = false
  }
  const submit = button('Start', () => void start(), 'primary')
  submit.disabled = true
  const show = async () => {
    const plan = await live.client.planBalance()
    preview.replaceChildren(...nodesOf(described(plan)))
    submit.disabled = plan.copies === 0 && !plan.isEstimate
  }
  void tryChange(show, text => {
    preview.replaceChildren()
    formError.show(text)
  })
  return [preview, formError.node, dialogFooter(box, 'flotilla peers balance', submit)]
}

function described({ isEven, copies, bytes, isEstimate, peers, leftOut, unmoved }: BalancePlan): Child {
  const amount = `${isEstimate ? 'About ' : ''}${plural(copies, 'copy', 'copies')} with ${formatBytes(bytes)} will move.`
  const even = leftOut.length > 0 ? 'Nothing can move between the disks that take part.' : 'The disks are even.'
  const none = isEven ? even : `The disks are not even, but no pin${isEstimate ? ' of a sample' : ''} may move or fits.`
  return [
    h('p', copies === 0 ? none : `${amount} Each stays until the new one is whole, and you can stop at any time.`),
    leftOut.map(({ peerName, reason }) => h('p', `${sanitize(peerName, 60)} takes no part: it ${sanitize(reason)}.`)),
    unmoved.byHand > 0 && h('p', `${plural(unmoved.byHand, 'pin stays', 'pins stay')}: placed by hand.`),
    unmoved.older > 0 &&
      h('p', `${plural(unmoved.older, 'older pin')} may have been placed by hand. `, h('code', '--include-older'), ' moves these too.'),
    gaugeList(peers.map(gaugeOf), 'Space before and after'),
    h('small', 'Dashed: the space used afterwards, once garbage has been collected.')
  ]
}

function gaugeOf({ peer, peerName, capacityBytes, beforeBytes, afterBytes, gains, losses }: BalancedPeer): HTMLElement {
  const [level, after] = [fraction(beforeBytes, capacityBytes), fraction(afterBytes, capacityBytes)]
  const foot = losses > 0 ? `−${formatCount(losses)}` : `+${formatCount(gains)}`
  return gauge({ key: peer, name: peerName, size: gaugeWidth(capacityBytes), level, after, foot })
}
