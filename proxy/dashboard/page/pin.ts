/** One pin: where it is, why there, and what happened to it. */

import { isFault } from '../../../src/browser.ts'
import { tryCid } from '../../../src/text/codec.ts'
import type { Cid, PeerStatus, Pin, PinPlacement } from '../../../src/types.ts'
import { addDialog } from './adding.ts'
import { fleet, two, vessel } from './capacity-gauge.ts'
import { live, type Member } from './live.ts'
import { type Child, h } from './nodes.ts'
import type { Page } from './page.ts'
import { repeated } from './page.ts'
import { attempt, changing, copyButton, head, say } from './parts.ts'
import { changeDialog, unpin } from './pin-changes.ts'
import { copiesOutside } from './published.ts'
import { may } from './rights.ts'
import { type Copies, knownSizes, linkTo, markOf, type Standing, shareOf, standing, withSilentKubos } from './standing.ts'
import { bytes, dayOf, hourOf, list, many, numberWord, plain, span, when } from './words.ts'

interface Known {
  readonly pin: Pin | null
  readonly copies: Copies
  readonly placement: PinPlacement | undefined
  /** What followers hold, in words. */
  readonly outside?: string | undefined
}

/** While the feed tells the copies, this page looks more seldom. */
const [lookMs, followedTurns, calmTurns] = [2_000, 8, 15]

export function pinPage(text: string): Page {
  const cid = tryCid(text)
  const owner = {}
  let known: Known | undefined
  let isCalm = false
  let turns = 0
  const read = async () => {
    // A complete pin seldom changes.
    const pause = isCalm ? calmTurns : live.isFollowing ? followedTurns : 1
    if (cid === undefined || turns++ % pause !== 0) return
    known = await readPin(cid, known?.placement)
    isCalm = known.pin === null || standing(known.copies, known.pin).kind === 'complete'
    live.watch(owner, isCalm ? [] : [cid], (_cid, peer, copy) => {
      if (known) known = { ...known, copies: new Map([...known.copies, [peer, copy]]) }
    })
    live.onChange()
  }
  const stop = repeated(lookMs, read)
  const end = () => {
    stop()
    live.watch(owner, [], () => {})
  }
  const again = () => {
    isCalm = false
    turns = 0
    void read()
  }
  return {
    end,
    draw: () => {
      if (cid === undefined) return [head('This is no CID.', 'It begins with baf or Qm.'), h('a', { href: '#/pins' }, 'All pins')]
      if (known === undefined) return head(h('span.bone', { '--wide': '240px' }, '\u00a0'), '')
      return known.pin === null ? missing(cid) : shown(known.pin, known, again)
    }
  }
}

async function readPin(cid: Cid, before: PinPlacement | undefined): Promise<Known> {
  try {
    const [pin, status, placement, outside] = await Promise.all([
      live.client.allocation(cid),
      live.client.status(cid),
      before ?? live.client.explain(cid).catch(() => undefined),
      copiesOutside(cid)
    ])
    return { pin, copies: status.peers, placement, outside }
  } catch (error) {
    if (isFault(error, 'not_pinned')) return { pin: null, copies: new Map(), placement: undefined }
    throw error
  }
}

function missing(cid: Cid): Child {
  return [
    head(
      'This is not pinned.',
      'The cluster does not keep it. If you unpinned it just now, the machines may still have it until they clean up.'
    ),
    h('p.address', null, h('code', null, cid), copyButton(cid)),
    h('div.bar', null, may('pin') && changing('Pin it', () => addDialog(cid), 'primary'), h('a', { href: '#/pins' }, 'All pins'))
  ]
}

function shown(pin: Pin, { copies: reported, placement, outside }: Known, again: () => void): Child {
  const copies = withSilentKubos(reported)
  const { cid, name } = pin
  const where = standing(copies, pin)
  const size = knownSizes.get(cid) ?? [...copies.values()].map(({ progress }) => progress?.size).find(one => one !== undefined)
  const link = linkTo(cid)
  const remove = () => {
    location.hash = '#/pins'
    void unpin([pin], { onBack: () => live.onChange() })
  }
  const recover = async () => {
    say('Every holder looks whether all is there, and fetches what is missing.')
    if (await attempt(() => live.client.recover(cid))) again()
  }
  const stop = async () => {
    if (await attempt(() => live.client.cancel(cid))) say('Nobody fetches it any more. Its copies stay.', () => void recover())
    again()
  }
  const act =
    where.kind === 'busy'
      ? changing('Stop fetching', () => void stop())
      : where.kind === 'complete'
        ? null
        : changing('Try again', () => void recover())
  return [
    h(
      'div.head',
      null,
      h(
        'div',
        null,
        h('small', null, h('a', { href: '#/pins' }, 'Pins')),
        h('h1', null, name === '' ? 'No name' : h('bdi', null, plain(name))),
        h(
          'p',
          null,
          h(where.kind === 'failed' || where.kind === 'unreachable' ? 'b.alarmed' : 'b', null, `${titleOf(where)}. `),
          explained(where, copies)
        )
      ),
      h(
        'div.bar',
        null,
        link === undefined
          ? copyButton(`ipfs://${cid}`, 'Copy link')
          : [copyButton(link, 'Copy link'), h('a', { href: link, rel: 'noreferrer' }, 'Open')],
        may('pin') && [act, changing('Change…', () => changeDialog(pin, again)), changing('Unpin', remove)]
      )
    ),
    h('section', null, fleet(live.members.map(member => copyVessel(member, copies.get(member.id), size))), reasons(placement)),
    h('div.pair', null, facts(pin, { size, outside }), history(pin, copies))
  ]
}

function titleOf({ kind, have, want, word }: Standing): string {
  return kind === 'complete' || (have === 0 && kind !== 'busy') ? word : `${have} of ${many(want, 'copy', 'copies')}`
}

function explained({ kind, have }: Standing, copies: Copies): string {
  const names = (mark: ReturnType<typeof markOf>) =>
    list([...copies].flatMap(([id, copy]) => (markOf(copy) === mark ? [plain(live.nameOf(id), 40)] : [])))
  const holders = names('pinned')
  const has = `${holders || 'Nobody'} ${have < 2 ? 'has' : 'have'}`
  switch (kind) {
    case 'complete':
      return have === 1
        ? `${has} it, in one Kubo. If that is lost, so is this.`
        : `${has} it. You can lose ${have === 2 ? 'either of them' : `any ${numberWord(have - 1)} of them`}.`
    case 'busy':
      return `${has} all of it. ${have === 0 ? 'It is' : 'More copies are'} on the way.`
    case 'short':
      return names('away') === ''
        ? `${has} it. No other peer is chosen for the missing copies.`
        : `${has} it, and ${names('away')} cannot be asked.`
    case 'unreachable':
      return `No peer that answers has it. ${names('away') || 'Its holders'} cannot be asked, and no new copy can be made until a machine that has it is back.`
    case 'failed':
      return have === 0
        ? 'No peer could fetch or read it; the reasons are below. If no peer has it and another machine does, start that, and it arrives by itself.'
        : `${has} it. ${names('failed')} could not fetch or read all of it.`
  }
}

function copyVessel({ id, name }: Member, copy: PeerStatus | undefined, size: number | undefined): HTMLElement {
  const mark = markOf(copy)
  const share = shareOf(copy)
  const { progress, error = '', nextAttempt, timestamp = 0 } = copy ?? {}
  const percent = two(`${Math.floor(share * 100)} %`, size === undefined ? '' : `of ${bytes(size)}`)
  const fetching = share > 0 ? percent : two('Fetching', progress?.bytes ? `${bytes(progress.bytes)} so far` : 'looks for it')
  const top = {
    pinned: two('Has it', when(timestamp)),
    pinning: fetching,
    waiting: two('Waits', ''),
    failed: two('Failed', ''),
    away: two('Away', ''),
    none: h('span', null, 'not chosen')
  }[mark]
  const last = progress?.lastBlock === undefined ? '' : `last block ${span(Date.now() - progress.lastBlock)} ago`
  const next = nextAttempt !== undefined && nextAttempt > Date.now() ? ` Tries again in ${span(nextAttempt - Date.now())}.` : ''
  return vessel({
    key: id,
    name,
    kind: { none: 'empty', failed: 'failed', away: 'away', waiting: 'none', pinned: '', pinning: '' }[mark],
    level: mark === 'away' ? 1 : share,
    top,
    foot: error !== '' ? h('bdi', null, plain(`${error}.${next}`.replace('..', '.'))) : mark === 'pinning' ? last : ''
  })
}

/** Why the other peers do not hold it. */
function reasons(placement: PinPlacement | undefined): Child {
  const groups = Map.groupBy(placement?.peers.filter(({ isChosen }) => !isChosen) ?? [], ({ reason }) => reason)
  const said = [...groups].map(
    ([reason, peers]) => `${list(peers.map(({ peerName, peer }) => plain(peerName || peer, 40)))}: ${plain(reason)}`
  )
  return said.length > 0 && h('p.soft.why', null, `${said.join('. ')}.`)
}

function facts(
  { cid, timestamp, expireAt, replicationMin, replicationMax, metadata, mode }: Pin,
  { size, outside }: { readonly size: number | undefined; readonly outside: string | undefined }
): HTMLElement {
  const copies =
    replicationMax === -1
      ? 'on every peer'
      : replicationMin === replicationMax
        ? String(replicationMax)
        : `${replicationMax}, and at least ${replicationMin}`
  const known: readonly (readonly [Child, Child])[] = [
    ['CID', h('span.address', null, h('code', null, cid), copyButton(cid))],
    ...(size === undefined ? [] : [['Size', bytes(size)] as const]),
    ['Added', `${dayOf(timestamp)}, ${hourOf(timestamp)}`],
    ['Kept', expireAt === null ? 'for ever' : `until ${dayOf(expireAt)}, ${hourOf(expireAt)}`],
    ['Copies', copies],
    ...(outside === undefined ? [] : [['Published', outside] as const]),
    ...(mode === 'direct' ? [['Content', 'only the one block, without what it links to'] as const] : []),
    ...Object.entries(metadata).map(([key, value]) => [h('bdi', null, plain(key, 60)), h('bdi', null, plain(value, 1_000))] as const)
  ]
  return h(
    'section',
    null,
    h('div.between', null, h('h2', null, 'About')),
    h(
      'dl.facts',
      null,
      known.map(([key, value]) => [h('dt', null, key), h('dd', null, value)])
    )
  )
}

function history({ timestamp, replicationMax }: Pin, copies: Copies): HTMLElement {
  const arrived = [...copies].flatMap(([id, copy]) =>
    markOf(copy) === 'pinned' && copy.timestamp > 0 ? [[copy.timestamp, `${plain(live.nameOf(id), 60)} has all of it`] as const] : []
  )
  const wanted = replicationMax === -1 ? 'a copy on every peer' : many(replicationMax, 'copy', 'copies')
  const lines = [...arrived, [timestamp, `Added, asking for ${wanted}`] as const].sort(([one], [other]) => other - one)
  return h(
    'section',
    null,
    h('div.between', null, h('h2', null, 'History')),
    h(
      'ul.events.short',
      null,
      lines.map(([ms, words]) => h('li', null, h('time', { title: dayOf(ms) }, hourOf(ms)), h('bdi', null, words)))
    )
  )
}
