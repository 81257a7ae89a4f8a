/** The copies that followers hold of the published pinsets. Shown only if something is published. */
import type { OutsideCopies, Publication } from '../../../src/api/followers.ts'
import { formatBytes, formatCount, plural, sanitize, shortId, timeAgo } from '../../../src/status/format.ts'
import type { Cid } from '../../../src/types.ts'
import { copyButton, section, table } from './components.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'

const namedMax = 5

export function publishedSection(): Child {
  const rows = live.publications.map(publication => ({ key: publication.name, cells: cellsOf(publication) }))
  const hint = note("Followers' copies are in addition to the cluster's.")
  return rows.length > 0 && section('Published', hint, table(['Pinset', 'Followers', 'Copies elsewhere', ''], rows))
}

function cellsOf({ name, link, pins, bytes: size, publishedAt, error, progress, copies }: Publication): readonly Child[] {
  const contents = publishedAt === null ? 'The list is being built' : `${plural(pins, 'pin')}, ${formatBytes(size)}`
  const done = progress && `${formatCount(progress.done)} of ${plural(progress.pins, 'pin')}`
  const building = done && note(publishedAt === null ? `${done} are done` : `The next list is being built: ${done} are done`)
  return [
    [h('b', h('bdi', sanitize(name))), note(contents), building, error !== '' && note(`The list cannot be updated: ${error}`)],
    followersOf(copies),
    elsewhere(copies, pins),
    copyButton(`flotilla follow ${link} --space 200GB`, 'Copy for followers')
  ]
}

function note(...text: readonly Child[]): HTMLElement {
  return h('small', text)
}

function followersOf({ followers, proven, silent, failed, space, reportedAt, isSettling = false }: OutsideCopies): Child {
  const more = isSettling && note('This peer has just started, and others may still report')
  if (reportedAt === null) return [isSettling ? '?' : 'none yet', more]
  const warnings = [silent > 0 && `${formatCount(silent)} silent for an hour`, failed > 0 && `${formatCount(failed)} failed a block check`]
  return [
    h('b', formatCount(proven)),
    followers === proven ? '' : ` of ${formatCount(followers)}`,
    note(`${formatBytes(space)} offered. Last report ${timeAgo(reportedAt)}`, ...warnings.filter(Boolean).map(text => `. ${text}`)),
    more
  ]
}

function elsewhere({ proven, least, alone, aloneNamed }: OutsideCopies, pins: number): Child {
  if (pins === 0) return '–'
  if (proven === 0) return 'none'
  if (alone === 0) return [h('b', `${formatCount(least)} or more`), note('of each pin')]
  const named = aloneNamed
    .slice(0, namedMax)
    .flatMap((cid, at) => [at > 0 && ', ', h('a', { href: `#/pins/${cid}` }, h('code', shortId(cid)))])
  return [
    h('b', plural(alone, 'pin')),
    ' that no follower has',
    named.length > 0 && note(named, alone > namedMax && ` and ${formatCount(alone - namedMax)} more`)
  ]
}

/** How many followers hold a pin, as text. `undefined` if it is in no published pinset. */
export async function copiesOutside(cid: Cid): Promise<string | undefined> {
  if (live.publications.length === 0) return undefined
  const found = await live.client.outsideCopies(cid).catch(() => null)
  if (found === null) return undefined
  return found.copies === 0
    ? 'no follower has a copy'
    : `${plural(found.copies, 'follower has a copy', 'followers have copies')}, in addition to the cluster's`
}
