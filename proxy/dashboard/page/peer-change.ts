/** Everything that can be done to a peer, with what follows from it before it is done. */
import type { MachineDuty, PlannedPeer } from '../../../src/types.ts'
import { fleet, isAway, isDown, spaceOf, vessel, widthOf } from './capacity-gauge.ts'
import { live, type Member } from './live.ts'
import { type Child, h, nodesOf } from './nodes.ts'
import { attempt, button, command, open, refusal, say } from './parts.ts'
import { readNames, withPinLinks } from './pin-links.ts'
import { count, list, many, plain, share } from './words.ts'

const awayMs = 2 * 3_600_000

type Choice = MachineDuty | 'remove'

interface Offer {
  readonly title: string
  readonly text: string
  /** The words of the command, behind `flotilla peers`. */
  readonly words: string
}

export function changePeer(member: Member, first?: Choice): void {
  const name = plain(member.name, 60)
  const offers = offersFor(member)
  let chosen =
    first !== undefined && offers.has(first) ? first : offers.has(member.duty ?? 'full') ? (member.duty ?? 'full') : 'maintenance'
  let plan: Promise<readonly PlannedPeer[]> | undefined
  const title = isAway(member) ? `${name} is away. What now?` : `What should ${name} do?`
  open(
    title,
    box => {
      const result = h('div.result.stack', { 'aria-live': 'polite' })
      const refused = refusal()
      const end = h('div.end')
      const show = async () => {
        refused.node.hidden = true
        const now = chosen
        end.replaceChildren(...endOf(false))
        result.replaceChildren(h('h3', null, 'What follows'), h('p.soft', null, 'Looking at all pins…'))
        const moves = now === 'drained' || now === 'remove'
        plan ??= moves ? live.client.plan({ drained: member.id }) : undefined
        const planned = moves ? await plan?.catch(() => undefined) : undefined
        await readNames(planned?.find(({ peer }) => peer === member.id)?.staying?.named ?? [])
        // Asked for again at the next choice.
        if (moves && planned === undefined) plan = undefined
        if (now === chosen) result.replaceChildren(h('h3', null, 'What follows'), ...nodesOf(consequences(member, now, planned)))
      }
      const save = async (force: boolean) => {
        const isRemoval = chosen === 'remove'
        const isMade = await attempt(
          () => (isRemoval ? live.client.removePeer(member.id, { force }) : setDuty(member, chosen as MachineDuty)), // only these are left
          text => {
            refused.show(text)
            if (isRemoval && !force) end.replaceChildren(...endOf(true))
          }
        )
        if (!isMade) return
        box.close()
        const back = () => void attempt(() => setDuty(member, member.duty === 'maintenance' ? 'full' : (member.duty ?? 'full')))
        say(`${name}: ${offers.get(chosen)?.title.toLowerCase()}.`, isRemoval ? undefined : back)
      }
      const endOf = (isRefused: boolean) => {
        const isDanger = chosen === 'remove'
        const text = isDanger ? (isRefused ? 'Remove it all the same' : `Remove ${name}`) : chosen === 'drained' ? `Empty ${name}` : 'Save'
        const go = async (event: MouseEvent) => {
          const node = event.currentTarget as HTMLButtonElement // the listener is that of a button
          node.disabled = true
          await save(isRefused)
          node.disabled = false
        }
        return [
          command(`flotilla peers ${offers.get(chosen)?.words} ${name}${isRefused ? ' --force' : ''}`),
          button('Cancel', () => box.close()),
          button(text, event => void go(event), isDanger ? 'danger' : 'primary')
        ]
      }
      const choose = (value: Choice) => {
        chosen = value
        void show()
      }
      const radio = ([value, { title: words, text }]: readonly [Choice, Offer]) =>
        h(
          'label',
          null,
          h('input', {
            type: 'radio',
            name: 'duty',
            value,
            checked: value === chosen,
            autofocus: value === chosen,
            onchange: () => choose(value)
          }),
          h('b', null, words),
          h('small', null, text)
        )
      void show()
      return [
        h('h2', null, title),
        h('div.choices', { role: 'radiogroup', 'aria-label': title }, [...offers].map(radio)),
        result,
        refused.node,
        end
      ]
    },
    'broad'
  )
}

function setDuty({ id }: Member, duty: MachineDuty): Promise<void> {
  return live.client.setDuty(id, duty, duty === 'maintenance' ? { forMs: awayMs } : {})
}

function offersFor(member: Member): ReadonlyMap<Choice, Offer> {
  const remove: readonly [Choice, Offer] = [
    'remove',
    { title: 'Remove it for good', text: 'It is no member any more, and comes back only with a new invitation.', words: 'rm' }
  ]
  if (isAway(member))
    return new Map<Choice, Offer>([
      [
        'maintenance',
        { title: 'Wait for it', text: 'Nobody misses it for two hours, and nothing is copied.', words: 'maintenance --for 2h' }
      ],
      remove
    ])
  return new Map<Choice, Offer>([
    [
      'full',
      { title: 'Works as usual', text: `Takes new pins, and keeps its ${many(member.pinned, 'copy', 'copies')}.`, words: 'uncordon' }
    ],
    ['cordoned', { title: 'No new pins', text: 'Keeps what it has. If it fails, others take over as usual.', words: 'cordon' }],
    [
      'maintenance',
      { title: 'Away for two hours', text: 'For updates and repairs. Nobody misses it, nothing is copied.', words: 'maintenance --for 2h' }
    ],
    [
      'drained',
      {
        title: 'Empty it',
        text: 'Its copies go to the others, as far as they can. Do this before you take a machine away.',
        words: 'drain'
      }
    ],
    remove
  ])
}

function consequences(member: Member, chosen: Choice, plan: readonly PlannedPeer[] | undefined): Child {
  const others = live.members.filter(other => other.id !== member.id && !isDown(other) && (other.duty ?? 'full') === 'full')
  switch (chosen) {
    case 'full':
      return h('p', null, 'Nothing moves.')
    case 'cordoned':
      return h(
        'p',
        null,
        others.length > 0
          ? `New pins go to ${list(others.map(({ name }) => plain(name, 40)))}. Nothing moves.`
          : 'No other peer takes new pins now.'
      )
    case 'maintenance':
      return h(
        'p',
        null,
        `For two hours, ${many(member.pinned, 'pin')} can have one copy fewer, and those that no other peer has cannot be read while it is off. Then others take over, if it is not back.`
      )
    case 'drained':
    case 'remove':
      return moves(member, plan, chosen === 'remove')
  }
}

/** All figures are those of the plan. */
function moves(member: Member, plan: readonly PlannedPeer[] | undefined, isRemoval: boolean): Child {
  const own = plan?.find(({ peer }) => peer === member.id)
  const refuses = isRemoval && h('p', null, 'If the only copy of a pin is here, or the majority would be lost, the cluster refuses.')
  if (plan === undefined || own === undefined) return [h('p.alarmed', null, 'The cluster did not say what would move.'), refuses]
  const { losses, staying } = own
  const { stuck = 0, named = [], everywhere = 0 } = staying ?? {}
  const moving = isRemoval
    ? `${many(losses, 'copy is', 'copies are')} made again on the others.`
    : `${many(losses, 'copy moves', 'copies move')}. Each stays until another peer has it, and you can stop at any time.`
  const fate = isRemoval ? `${stuck === 1 ? 'It' : 'They'} will have one copy fewer.` : `${stuck === 1 ? 'It stays' : 'They stay'} here.`
  return [
    h('p', null, losses === 0 ? 'Nothing moves.' : moving),
    stuck > 0 &&
      h(
        'p',
        null,
        h('b.alarmed', null, `${many(stuck, 'pin')} cannot move, because no other peer can take ${stuck === 1 ? 'it' : 'them'}: `),
        withPinLinks(`${named.join(', ')}${stuck > named.length ? ', …' : '.'}`, { isNamed: true }),
        ` ${fate} Add a peer, make room, or ask for fewer copies.`
      ),
    everywhere > 0 &&
      h(
        'p',
        null,
        `${many(everywhere, 'pin is', 'pins are')} on every peer, and so ${isRemoval ? 'will have one copy fewer' : 'will stay here'}.`
      ),
    staying === undefined &&
      h('p', null, 'Pins that no other peer can take do not move. This peer has a version that does not count them.'),
    isDown(member) &&
      losses > 0 &&
      h('p.alarmed', null, 'Its copies cannot be read now, so a pin that no other peer has cannot be copied.'),
    refuses,
    spaceAfter(member, plan, { losses, left: isRemoval ? null : staying && stuck + everywhere })
  ]
}

/**
 * The space before and after. The bytes of the moved pins are not known, only their number.
 *
 * @param figures.left pins that stay on `member`: `null` if it is removed, `undefined` if that is not known
 */
function spaceAfter(
  member: Member,
  plan: readonly PlannedPeer[],
  { losses, left }: { readonly losses: number; readonly left: number | null | undefined }
): Child {
  const pinBytes = spaceOf(member).used / Math.max(1, member.pinned)
  const ownFoot = left === null ? 'removed' : left === undefined ? `−${count(losses)}` : left === 0 ? 'empty' : `keeps ${count(left)}`
  const vessels = live.members.map(other => {
    const { used, max } = spaceOf(other)
    const gains = plan.find(({ peer }) => peer === other.id)?.gains ?? 0
    const isOwn = other.id === member.id
    const after = !isOwn ? used + gains * pinBytes : left === null ? 0 : Math.max(0, used - losses * pinBytes)
    return vessel({
      key: other.id,
      name: other.name,
      kind: isDown(other) ? 'away' : '',
      size: widthOf(max),
      level: max === null ? 0 : share(used, max),
      after: max === null ? undefined : share(after, max),
      foot: isOwn ? ownFoot : isAway(other) ? 'away' : isDown(other) ? 'its Kubo is away' : `+${count(gains)}`
    })
  })
  return [
    fleet(vessels, 'Space before and after'),
    h('small', null, 'Dashed: the space used afterwards, if the moved pins are of usual size. Copies that are due anyway are included.')
  ]
}
