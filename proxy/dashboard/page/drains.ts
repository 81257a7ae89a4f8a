/** What is happening to the peers that are being drained, and how that has ended. */
import { plural, sanitize } from '../../../src/status/format.ts'
import { dutyLabel } from '../../../src/text/duty-label.ts'
import type { PeerId, StayingPins } from '../../../src/types.ts'
import { actionButton, section, tryChange } from './components.ts'
import { type Child, h } from './dom.ts'
import { live, type Member, may } from './live.ts'
import { isDown } from './member-state.ts'
import { changePeer, stayingText } from './peer-change.ts'
import { Query } from './store.ts'

/** A plan reads all pins. It is also read again when the number of copies on a drained peer changes. */
const planMs = 600_000

export interface Drains {
  draw(): Child
  /** The duty of a peer in a few words. Empty for one in full service. */
  labelOf(member: Member): string
}

export function watchDrains(): Drains {
  const unfinished = () => live.members.filter(member => dutyLabel(member) === 'draining' && !isDown(member))
  // A drain also ends if the rest cannot move, which only a plan shows.
  const ended = new Query<ReadonlyMap<PeerId, StayingPins | undefined>>({
    intervalMs: planMs,
    isWanted: () => may('administer') && !live.overview?.moves && unfinished().length > 0,
    key: () => unfinished().map(copiesOn).join(),
    async read(signal) {
      const plans = await Promise.all(unfinished().map(({ id }) => live.client.plan({ drained: id, signal })))
      return new Map(plans.flat().flatMap(({ peer, losses, staying }) => (losses === 0 && staying ? [[peer, staying]] : [])))
    }
  })
  const stayingOn = (member: Member) => {
    const staying = ended.value?.get(member.id)
    return staying && staying.stuck + staying.everywhere >= copiesOn(member) ? staying : undefined
  }
  return {
    draw: () => live.members.map(member => member.duty === 'drained' && !live.isRestricted && drainSection(member, stayingOn(member))),
    labelOf: member => (dutyLabel(member) === 'draining' && stayingOn(member) ? 'drained as far as possible' : dutyLabel(member))
  }
}

function copiesOn({ pinned, pinning, queued, failed }: Member): number {
  return pinned + pinning + queued + failed
}

function drainSection(member: Member, staying: StayingPins | undefined): Child {
  const name = sanitize(member.name, 60)
  const copies = plural(copiesOn(member), 'copy', 'copies')
  const isEmpty = dutyLabel(member) === 'drained'
  const hasEnded = isEmpty || staying !== undefined
  const text = isDown(member)
    ? `${name} cannot be reached, so it is not known what is left on it.`
    : isEmpty
      ? `The drain has ended: ${name} has no copies left, and takes no new ones. You can remove it now.`
      : staying
        ? `The drain has ended, but ${name} keeps ${copies}.`
        : `${name} is being drained, and still has ${copies}. Each leaves once another peer has it.`
  const undo = () => void tryChange(() => live.client.setDuty(member.id, 'full'))
  const actions = [
    actionButton(hasEnded ? 'Use it again' : 'Stop the drain', undo),
    hasEnded && actionButton('Remove it…', () => changePeer(member, 'remove'))
  ]
  return section(`Drain of ${name}`, may('administer') && h('div.toolbar', actions), h('p', text), staying && stayingText(staying))
}
