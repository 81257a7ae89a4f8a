/** The dialog that cordons, drains, pauses or removes a peer, with a preview of the consequences. */

import { plannedCopiesOf } from '../../../src/status/capacity.ts'
import { fraction, joinNames, plural, sanitize } from '../../../src/status/format.ts'
import type { MachineDuty, PlannedPeer, StayingPins } from '../../../src/types.ts'
import { changeLabel, fullLabel, gauge, gaugeList, gaugeWidth } from './capacity-gauge.ts'
import { button, cliHint, errorLine, labelledChoice, openDialog, toast, tryChange } from './components.ts'
import { type Child, h, nodesOf } from './dom.ts'
import { live, type Member } from './live.ts'
import { isDown, isUnreachable, spaceOf } from './member-state.ts'
import { readNames, withPinLinks } from './pin-links.ts'

export const maintenanceMs = 2 * 3_600_000

type Choice = MachineDuty | 'remove'

interface ChoiceText {
  readonly title: string
  readonly text: string
}

/** The subcommand of `flotilla peers` for each choice, and the confirmation after it. */
const actions: Readonly<Record<Choice, { readonly subcommand: string; readonly done: string }>> = {
  full: { subcommand: 'uncordon', done: 'is back in normal operation' },
  cordoned: { subcommand: 'cordon', done: 'is cordoned' },
  maintenance: { subcommand: 'maintenance --for 2h', done: 'is in maintenance for two hours' },
  drained: { subcommand: 'drain', done: 'is being drained' },
  remove: { subcommand: 'rm', done: 'was removed' }
}

export function changePeer(member: Member, first?: Choice): void {
  const name = sanitize(member.name, 60)
  const choices = choicesFor(member)
  let chosen =
    first !== undefined && choices.has(first) ? first : choices.has(member.duty ?? 'full') ? (member.duty ?? 'full') : 'maintenance'
  let plan: Promise<readonly PlannedPeer[]> | undefined
  const title = isUnreachable(member) ? `${name} is unreachable` : `Change ${name}`
  const build = (box: HTMLDialogElement) => {
    const preview = h('div.preview.stack', { 'aria-live': 'polite' })
    const formError = errorLine()
    const footer = h('div.dialog-footer')
    const show = async () => {
      formError.node.hidden = true
      const requested = chosen
      footer.replaceChildren(...footerButtons(false))
      preview.replaceChildren(h('h3', 'Consequences'), h('p.muted', 'Checking all pins…'))
      const moves = requested === 'drained' || requested === 'remove'
      plan ??= moves ? live.client.plan({ drained: member.id }) : undefined
      const planned = moves ? await plan?.catch(() => undefined) : undefined
      await readNames(planned?.find(({ peer }) => peer === member.id)?.staying?.named ?? [])
      // A failed plan is requested again at the next choice.
      if (moves && planned === undefined) plan = undefined
      if (requested === chosen) preview.replaceChildren(h('h3', 'Consequences'), ...nodesOf(consequences(member, requested, planned)))
    }
    const save = async (force: boolean) => {
      const isRemoval = chosen === 'remove'
      const isDone = await tryChange(
        () => (isRemoval ? live.client.removePeer(member.id, { force }) : setDuty(member, chosen as MachineDuty)), // all other choices are duties
        text => {
          formError.show(text)
          if (isRemoval && !force) footer.replaceChildren(...footerButtons(true))
        }
      )
      if (!isDone) return
      box.close()
      const undo = () => void tryChange(() => setDuty(member, member.duty === 'maintenance' ? 'full' : (member.duty ?? 'full')))
      toast(`${name} ${actions[chosen].done}.`, isRemoval ? undefined : undo)
    }
    const footerButtons = (isRefused: boolean) => {
      const isDanger = chosen === 'remove'
      const text = isDanger ? (isRefused ? 'Remove it anyway' : `Remove ${name}`) : chosen === 'drained' ? `Drain ${name}` : 'Save'
      const submit = async (event: MouseEvent) => {
        const node = event.currentTarget as HTMLButtonElement
        node.disabled = true
        await save(isRefused)
        node.disabled = false
      }
      return [
        cliHint(`flotilla peers ${actions[chosen].subcommand} ${name}${isRefused ? ' --force' : ''}`),
        button('Cancel', () => box.close()),
        button(text, event => void submit(event), isDanger ? 'danger' : 'primary')
      ]
    }
    const choose = (value: Choice) => {
      chosen = value
      void show()
    }
    const radio = ([value, entry]: readonly [Choice, ChoiceText]) => {
      const checked = value === chosen
      const input = h('input', { type: 'radio', name: 'duty', value, checked, autofocus: checked, onchange: () => choose(value) })
      return labelledChoice(input, entry.title, entry.text)
    }
    void show()
    return [h('div.choices', { role: 'radiogroup', 'aria-label': title }, [...choices].map(radio)), preview, formError.node, footer]
  }
  openDialog(title, build, 'large')
}

function setDuty({ id }: Member, duty: MachineDuty): Promise<void> {
  return live.client.setDuty(id, duty, duty === 'maintenance' ? { forMs: maintenanceMs } : {})
}

function choicesFor(member: Member): ReadonlyMap<Choice, ChoiceText> {
  const copies = plural(member.pinned, 'copy', 'copies')
  const entry = (choice: Choice, title: string, text: string) => [choice, { title, text }] as const
  const remove = entry('remove', 'Remove it', 'It leaves the cluster, and can return only with a new invitation.')
  if (isUnreachable(member))
    return new Map([entry('maintenance', 'Maintenance for two hours', 'Wait for it: its pins are not copied elsewhere.'), remove])
  return new Map([
    entry('full', 'Normal operation', `Takes new pins, and keeps its ${copies}.`),
    entry('cordoned', 'Cordon it: no new pins', 'It keeps its copies. If it fails, others take over as usual.'),
    entry('maintenance', 'Maintenance for two hours', 'For updates and repairs. Its pins are not copied elsewhere while it is down.'),
    entry('drained', 'Drain it', 'Its copies move to other peers, as far as they can. Do this before you retire a machine.'),
    remove
  ])
}

function consequences(member: Member, chosen: Choice, plan: readonly PlannedPeer[] | undefined): Child {
  const others = live.members.filter(other => other.id !== member.id && !isDown(other) && (other.duty ?? 'full') === 'full')
  switch (chosen) {
    case 'full':
      return h('p', 'Nothing moves.')
    case 'cordoned': {
      const names = joinNames(others.map(({ name }) => sanitize(name, 40)))
      return h('p', others.length > 0 ? `New pins go to ${names}. Nothing moves.` : 'No other peer takes new pins now.')
    }
    case 'maintenance': {
      const risk = `${plural(member.pinned, 'pin')} can have one copy fewer, and those that no other peer has cannot be read while it is off`
      return h('p', `For two hours, ${risk}. If it is not back by then, others take over.`)
    }
    case 'drained':
    case 'remove':
      return moves(member, plan, chosen === 'remove')
  }
}

/** Describes what the plan would move. All numbers come from the plan. */
function moves(member: Member, plan: readonly PlannedPeer[] | undefined, isRemoval: boolean): Child {
  const own = plan?.find(({ peer }) => peer === member.id)
  const refuses = isRemoval && h('p', 'If the only copy of a pin is here, or the majority would be lost, the cluster refuses.')
  if (plan === undefined || own === undefined) return [h('p.alarm', 'Could not find out what would move.'), refuses]
  const { losses, staying } = own
  const moving = isRemoval
    ? `${plural(losses, 'copy is', 'copies are')} recreated on other peers.`
    : `${plural(losses, 'copy moves', 'copies move')}. Each stays until another peer has it, and you can stop at any time.`
  const copies = plannedCopiesOf(plan)
  return [
    h('p', losses === 0 ? `No copy moves${isRemoval ? '' : ', but new pins go to other peers if they can'}.` : moving),
    copies && h(copies.fits ? 'p' : 'p.alarm', copies.text),
    staying && stayingText(staying, isRemoval),
    isDown(member) && losses > 0 && h('p.alarm', 'Its copies cannot be read now, so a pin that no other peer has cannot be copied.'),
    refuses,
    spaceAfter(member, plan, { losses, left: isRemoval ? null : staying && staying.stuck + staying.everywhere })
  ]
}

/** Why pins cannot leave a peer, and what becomes of them. */
export function stayingText({ stuck, named, everywhere }: StayingPins, isRemoval = false): Child {
  const outcome = isRemoval ? `${stuck === 1 ? 'It' : 'They'} will have one copy fewer.` : `${stuck === 1 ? 'It stays' : 'They stay'} here.`
  const fate = isRemoval ? 'will have one copy fewer' : 'cannot move to another. Removing this peer takes one of their copies away'
  return [
    stuck > 0 &&
      h(
        'p',
        h('b.alarm', `${plural(stuck, 'pin')} cannot move, because no other peer can take ${stuck === 1 ? 'it' : 'them'}: `),
        withPinLinks(`${named.join(', ')}${stuck > named.length ? ', …' : '.'}`, { isNamed: true }),
        ` ${outcome} Add a peer, free up space, or ask for fewer copies.`
      ),
    everywhere > 0 && h('p', `${plural(everywhere, 'pin is', 'pins are')} on every peer, and so ${fate}.`)
  ]
}

/**
 * Gauges of the space before and after.
 *
 * @param counts.left pins that stay on `member`: `null` if it is removed, `undefined` if that is not known
 */
function spaceAfter(
  member: Member,
  plan: readonly PlannedPeer[],
  { losses, left }: { readonly losses: number; readonly left: number | null | undefined }
): Child {
  const ownFoot =
    left === null ? 'removed' : left === undefined ? changeLabel({ gains: 0, losses }) : `keeps ${plural(left, 'copy', 'copies')}`
  const gauges = live.members.map(other => {
    const { used, max } = spaceOf(other)
    const { gains = 0, bytes } = plan.find(({ peer }) => peer === other.id) ?? {}
    const isOwn = other.id === member.id
    const after = isOwn && left === null ? 0 : bytes && Math.max(0, used + bytes.gains - bytes.losses)
    return gauge({
      key: other.id,
      name: other.name,
      kind: isDown(other) ? 'unreachable' : '',
      size: gaugeWidth(max),
      level: max === null ? 0 : fraction(used, max),
      top: max !== null && fullLabel(fraction(used, max)),
      after: max === null || after === undefined ? undefined : fraction(after, max),
      foot: isOwn ? ownFoot : isUnreachable(other) ? 'unreachable' : isDown(other) ? 'Kubo unreachable' : changeLabel({ gains, losses: 0 })
    })
  })
  return [
    gaugeList(gauges, 'Space before and after'),
    h('small', 'The dashed line estimates how full each disk will be, once all pending copies are made and garbage is collected.')
  ]
}
