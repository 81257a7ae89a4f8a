/** The running or last balance, and the dialog that shows the plan of one and starts it. */

import type { BalancePlan } from '../../../src/api/balance.ts'
import { dayMs, formatBytes, fraction, plural, sanitize, timeAgo } from '../../../src/status/format.ts'
import type { BalancedPeer, BalanceStatus } from '../../../src/types.ts'
import { changeLabel, fullLabel, gauge, gaugeList, gaugeWidth } from './capacity-gauge.ts'
import { actionButton, asSentence, button, dialogFooter, errorLine, openDialog, section, tryChange } from './components.ts'
import { type Child, h, nodesOf } from './dom.ts'
import { live, may } from './live.ts'
import { Query } from './store.ts'

/** The last balance is also read again when the overview shows that one has ended. */
const lastMs = 60_000

/** @returns a function that draws the running balance, or one that has ended in the last day */
export function watchBalance(): () => Child {
  const last = new Query({
    intervalMs: lastMs,
    isWanted: () => !live.isRestricted && !live.overview?.balance,
    read: signal => live.client.balance({ signal })
  })
  return () => {
    const status = live.overview?.balance ?? last.value
    return status && Date.now() - (status.endedAt ?? Date.now()) < dayMs && balanceSection(status)
  }
}

function balanceSection({ state, text, copies, bytes, bytesMax, endedAt }: BalanceStatus): Child {
  const mayStop = may('administer') && state === 'running'
  const stop = mayStop && actionButton('Stop the balance', () => void tryChange(() => live.client.stopBalance()))
  const detail =
    endedAt === null
      ? `The surplus is the ${formatBytes(Math.max(bytes, bytesMax))} that must leave the fuller disks until all are equally full.`
      : copies > 0 && `The disks that gave them count these ${formatBytes(bytes)} as used until their Kubos collect garbage.`
  const aside = endedAt === null ? stop : h('small', `ended ${timeAgo(endedAt)}`)
  return section('Balance of the disks', aside, h('p', asSentence(sanitize(text, 600))), detail && h('p.muted', detail))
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
  const purpose = 'A balance moves copies from fuller peers to emptier ones, until all disks are about equally full.'
  return [h('p', purpose), preview, formError.node, dialogFooter(box, 'flotilla peers balance', submit)]
}

function described({ isEven, copies, bytes, isEstimate, peers, leftOut, unmoved }: BalancePlan): Child {
  const amount = `${isEstimate ? 'About ' : ''}${plural(copies, 'copy', 'copies')} with ${formatBytes(bytes)} will move.`
  const even =
    leftOut.length > 0
      ? 'Nothing can move between the disks that take part.'
      : 'The disks are about equally full already, so there is nothing to move.'
  const none = isEven ? even : `The disks are not equally full, but no pin${isEstimate ? ' of a sample' : ''} can move.`
  return [
    h('p', copies === 0 ? none : `${amount} Each leaves its peer only once the other has it, and you can stop at any time.`),
    leftOut.map(({ peerName, reason }) => h('p', `${sanitize(peerName, 60)} takes no part: it ${sanitize(reason)}.`)),
    unmoved.everywhere > 0 && h('p', `${plural(unmoved.everywhere, 'pin is', 'pins are')} on every peer, and so cannot move.`),
    unmoved.byHand > 0 && h('p', `${plural(unmoved.byHand, 'pin stays', 'pins stay')} on the peers that were chosen by hand.`),
    unmoved.older > 0 &&
      h(
        'p',
        `${plural(unmoved.older, 'older pin')} may have been placed by hand. `,
        h('code', 'flotilla peers balance --include-older'),
        ' moves these too.'
      ),
    gaugeList(peers.map(gaugeOf), 'Space before and after'),
    h('small', 'The dashed line shows how full each disk will be, once its Kubo has collected garbage.')
  ]
}

function gaugeOf({ peer, peerName, capacityBytes, beforeBytes, afterBytes, gains, losses }: BalancedPeer): HTMLElement {
  const [level, after] = [fraction(beforeBytes, capacityBytes), fraction(afterBytes, capacityBytes)]
  return gauge({
    key: peer,
    name: peerName,
    size: gaugeWidth(capacityBytes),
    level,
    after,
    top: fullLabel(level),
    foot: changeLabel({ gains, losses })
  })
}
