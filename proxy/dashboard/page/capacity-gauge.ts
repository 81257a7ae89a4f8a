/** A vessel stands for a peer. Its water is what is held of a disk or of a pin, and its width the size of the disk. */
import { live, type Member } from './live.ts'
import { type Child, h } from './nodes.ts'
import { bytes, count, plain, share, span } from './words.ts'

export interface VesselParts {
  readonly key: string
  readonly name: string
  readonly note?: Child
  readonly kind?: string
  /** Relative width. */
  readonly size?: number
  /** Height of the water, from 0 to 1. */
  readonly level: number
  /** The level to which it will change. */
  readonly after?: number | undefined
  readonly top?: Child
  readonly bottom?: Child
  readonly foot?: Child
  readonly link?: string
}

export function vessel({ key, name, note, kind = '', size, level, after, top, bottom, foot, link }: VesselParts): HTMLElement {
  const shown = h('bdi', null, plain(name, 60))
  // The line of the water must not cross a text: if one side is too low for its text, both are on the other.
  return h(
    'li',
    { class: `vessel ${kind}`, '--size': size, 'data-key': key },
    h(
      'div.who',
      null,
      link ? h('a', { href: link, title: plain(name) }, shown) : h('b', { title: plain(name) }, shown),
      note && h('small', null, note)
    ),
    h(
      'div.hold',
      { '--level': `${Math.round(100 * level)}%` },
      after !== undefined && h('i.after', { '--after': `${Math.round(100 * Math.min(1, after))}%` }),
      h('div.air', null, level <= 0.67 && top && h('p', null, top), level < 0.33 && bottom && h('p.base', null, bottom)),
      h('div.water', null, level > 0.67 && top && h('p', null, top), level >= 0.33 && bottom && h('p.base', null, bottom))
    ),
    foot && h('div.note', null, foot)
  )
}

export function fleet(vessels: readonly HTMLElement[], label?: string): HTMLElement {
  return h(isCrowd() ? 'ul.fleet.many' : 'ul.fleet', { 'aria-label': label }, vessels)
}

/** With many peers the vessels are equally wide, in rows, and the columns of the list are narrow. */
export function isCrowd(): boolean {
  return live.members.length > 6
}

/** Two letters for each peer, for narrow columns: those in which the names differ. */
export function shortNames(): readonly string[] {
  const names = live.members.map(({ name }) => plain(name, 40))
  const [first = ''] = names
  let same = 0
  while (names.length > 1 && same < first.length && names.every(name => name.length > same + 1 && name[same] === first[same])) same++
  return names.map(name => name.slice(same, same + 2))
}

export function two(strong: Child, soft: Child): Child {
  return [h('b', null, strong), h('span', null, soft)]
}

export function isAway({ role }: Member): boolean {
  return role === 'unreachable'
}

/** Whether its copies are out of reach: the peer is away, or its Kubo is. */
export function isDown(member: Member): boolean {
  return isAway(member) || member.kuboError !== ''
}

/** Of all members that know theirs; `null` if none does. */
export function freeBytesOf(members: readonly Member[]): number | null {
  const known = members.flatMap(member => spaceOf(member).free ?? [])
  return known.length === 0 ? null : known.reduce((sum, free) => sum + free, 0)
}

/** Used, free and all bytes of the Kubo of a peer, as far as they are known. */
export function spaceOf(member: Member): { readonly used: number; readonly free: number | null; readonly max: number | null } {
  const { room, freeBytes } = member
  const used = room?.usedBytes ?? 0
  // Not from Kubo's limit: the disk may have less room.
  const free = isDown(member) ? null : freeBytes
  return { used, free, max: room === undefined || free === null ? null : used + free }
}

export function isLow(member: Member): boolean {
  const { free, max } = spaceOf(member)
  return free !== null && max !== null && free < max * 0.1
}

const dutyWords = { full: '', cordoned: 'no new pins', drained: 'being emptied', maintenance: 'maintenance' } as const

export function dutyOf({ duty = 'full' }: Member): string {
  return dutyWords[duty]
}

export function workOf({ pinning, queued, failed }: Member): string {
  const parts = [
    pinning > 0 && `fetching ${count(pinning)}`,
    queued > 0 && `waiting ${count(queued)}`,
    failed > 0 && `${count(failed)} failed`
  ]
  return parts.filter(Boolean).join(', ')
}

/** A peer with what its disk holds. */
export function memberVessel(member: Member): HTMLElement {
  const { used, free, max } = spaceOf(member)
  const away = isAway(member)
  const isExpected = member.duty === 'maintenance'
  const work = [dutyOf(member), workOf(member)].filter(Boolean).join(', ')
  const room = free === null ? two('?', 'free') : two(bytes(free), max === null ? 'free' : `free of ${bytes(max)}`)
  const silence = member.silentMs > 0 ? `for ${span(member.silentMs)}` : 'since it started'
  return vessel({
    key: member.id,
    name: member.name,
    note: away && !isExpected ? h('span.alarmed', null, 'away') : member.role === 'leader' && 'leads',
    kind: away ? (isExpected ? 'away expected' : 'away') : isDown(member) ? 'away' : isLow(member) ? 'low' : '',
    link: '#/peers',
    size: widthOf(max),
    level: max === null ? 0 : share(used, max),
    top: room,
    bottom: two(count(member.pinned), `${member.pinned === 1 ? 'copy' : 'copies'}${isDown(member) ? ', out of reach' : ''}`),
    foot: away
      ? `${isExpected ? 'maintenance, away ' : ''}${silence}`
      : member.kuboError !== ''
        ? h('span.alarmed', null, 'its Kubo is away')
        : isLow(member)
          ? h('span.alarmed', null, 'nearly full')
          : work || 'idle'
  })
}

/** The width of a vessel in relation to the others. A very small disk still has room for its numbers. */
export function widthOf(max: number | null): number {
  const all = live.members.map(member => spaceOf(member).max ?? 0)
  const largest = Math.max(...all)
  return largest === 0 || max === null ? 1 : Math.max(0.3, max / largest)
}
