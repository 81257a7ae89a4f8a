/** What others hold of the published pinsets. It is seen only if there are any. */
import type { OutsideCopies, Publication } from '../../../src/publications.ts'
import type { Cid } from '../../../src/types.ts'
import { live } from './live.ts'
import { type Child, h } from './nodes.ts'
import { copyButton, table } from './parts.ts'
import { bytes, count, many, plain, short, when } from './words.ts'

const namedMax = 5

export function publishedSection(): Child {
  const { publications } = live
  return (
    publications.length > 0 &&
    h(
      'section',
      null,
      h('div.between', null, h('h2', null, 'Published'), h('small', null, 'These copies are in other hands, and come on top of yours.')),
      table(
        ['Pinset', 'Followers', 'Copies elsewhere', ''],
        publications.map(publication => ({ key: publication.name, cells: cellsOf(publication) }))
      )
    )
  )
}

function cellsOf({ name, link, pins, bytes: size, publishedAt, error, progress, copies }: Publication): readonly Child[] {
  const list = publishedAt === null ? 'The list is being made' : `${many(pins, 'pin')}, ${bytes(size)}`
  const done = progress && `${count(progress.done)} of ${many(progress.pins, 'pin')}`
  const making = done && note(publishedAt === null ? `${done} are done` : `The next list is being made: ${done} are done`)
  return [
    [h('b', null, h('bdi', null, plain(name))), note(list), making, error !== '' && note(`The list is not renewed now: ${error}`)],
    followersOf(copies),
    elsewhere(copies, pins),
    copyButton(`flotilla follow ${link} --space 200GB`, 'Copy for followers')
  ]
}

function note(...text: readonly Child[]): HTMLElement {
  return h('small', null, text)
}

function followersOf({ followers, proven, silent, failed, space, reportedAt, isSettling = false }: OutsideCopies): Child {
  const more = isSettling && note('This peer has just started, and others may still report')
  if (reportedAt === null) return [isSettling ? '?' : 'none yet', more]
  const doubts = [silent > 0 && `${count(silent)} silent for an hour`, failed > 0 && `${count(failed)} could not show blocks`]
  return [
    h('b', null, count(proven)),
    followers === proven ? '' : ` of ${count(followers)}`,
    note(`${bytes(space)} given. Last heard ${when(reportedAt)}`, ...doubts.filter(Boolean).map(text => `. ${text}`)),
    more
  ]
}

function elsewhere({ proven, least, alone, aloneNamed }: OutsideCopies, pins: number): Child {
  if (pins === 0) return '–'
  if (proven === 0) return 'none'
  if (alone === 0) return [h('b', null, `${count(least)} or more`), note('of each pin')]
  const named = aloneNamed
    .slice(0, namedMax)
    .flatMap((cid, at) => [at > 0 && ', ', h('a', { href: `#/pins/${cid}` }, h('code', null, short(cid)))])
  return [
    h('b', null, many(alone, 'pin')),
    ' nobody else has',
    named.length > 0 && note(named, alone > namedMax && ` and ${count(alone - namedMax)} more`)
  ]
}

/** How many followers hold a pin, in words. `undefined` if it is in no published list. */
export async function copiesOutside(cid: Cid): Promise<string | undefined> {
  if (live.publications.length === 0) return undefined
  const found = await live.client.outsideCopies(cid).catch(() => null)
  if (found === null) return undefined
  return found.copies === 0
    ? 'no follower has a copy'
    : `${many(found.copies, 'follower has a copy', 'followers have copies')}, on top of yours`
}
