/** The page of one pin: its copies, why they are on these peers, and its history. */
import { isFault } from '../../../src/errors.ts'
import { tryCid } from '../../../src/text/codec.ts'
import type { Cid, PeerStatus, Pin, PinPlacement } from '../../../src/types.ts'
import { addDialog } from './add-pins.ts'
import { gauge, gaugeLabel, gaugeList } from './capacity-gauge.ts'
import { actionButton, copyButton, pageHeader, section, skeleton, toast, tryChange } from './components.ts'
import { type Child, h } from './dom.ts'
import {
  formatBytes,
  formatDate,
  formatDateTime,
  formatDuration,
  formatTime,
  joinNames,
  numberWord,
  plural,
  sanitize,
  timeAgo
} from './format.ts'
import { live, type Member, may } from './live.ts'
import { type Page, poll } from './page.ts'
import { changeDialog, unpin } from './pin-changes.ts'
import {
  type Copies,
  type CopyState,
  copyStateOf,
  fetchedFraction,
  gatewayLink,
  knownSizes,
  type PinSummary,
  summarizePin,
  withKuboOutages
} from './pin-summary.ts'
import { copiesOutside } from './published.ts'

interface PinDetails {
  readonly pin: Pin | null
  readonly copies: Copies
  readonly placement: PinPlacement | undefined
  /** The copies of followers, as text. */
  readonly outside?: string | undefined
}

const pollMs = 2_000
/** Only every n-th poll is made while the feed reports the copies, and for a complete pin. */
const [pollsWithFeed, pollsWhenComplete] = [8, 15]

export function pinPage(text: string): Page {
  const cid = tryCid(text)
  const owner = {}
  let details: PinDetails | undefined
  let isSettled = false
  let polls = 0
  const read = async () => {
    const every = isSettled ? pollsWhenComplete : live.hasFeed ? pollsWithFeed : 1
    if (cid === undefined || polls++ % every !== 0) return
    details = await readPin(cid, details?.placement)
    isSettled = details.pin === null || summarizePin(details.copies, details.pin).kind === 'complete'
    live.watch(owner, isSettled ? [] : [cid], (_cid, peer, copy) => {
      if (details) details = { ...details, copies: new Map([...details.copies, [peer, copy]]) }
    })
    live.onChange()
  }
  const stop = poll(pollMs, read)
  const end = () => {
    stop()
    live.watch(owner, [], () => {})
  }
  const reload = () => {
    isSettled = false
    polls = 0
    void read()
  }
  return {
    end,
    draw: () => {
      if (cid === undefined)
        return [pageHeader('This is not a CID.', 'A CID begins with baf or Qm.'), h('a', { href: '#/pins' }, 'All pins')]
      if (details === undefined) return pageHeader(skeleton(240), '')
      return details.pin === null ? notPinnedView(cid) : pinView(details.pin, details, reload)
    }
  }
}

async function readPin(cid: Cid, before: PinPlacement | undefined): Promise<PinDetails> {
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

function notPinnedView(cid: Cid): Child {
  return [
    pageHeader(
      'This is not pinned.',
      'The cluster does not keep it. If you just unpinned it, it stays on disk until the next garbage collection.'
    ),
    h('p.address', h('code', cid), copyButton(cid)),
    h('div.toolbar', may('pin') && actionButton('Pin it', () => addDialog(cid), 'primary'), h('a', { href: '#/pins' }, 'All pins'))
  ]
}

function pinView(pin: Pin, { copies: reported, placement, outside }: PinDetails, reload: () => void): Child {
  const copies = withKuboOutages(reported)
  const { cid, name } = pin
  const summary = summarizePin(copies, pin)
  const size = knownSizes.get(cid) ?? [...copies.values()].map(({ progress }) => progress?.size).find(one => one !== undefined)
  const link = gatewayLink(cid)
  const remove = () => {
    location.hash = '#/pins'
    void unpin([pin], { onRestored: () => live.onChange() })
  }
  const recover = async () => {
    toast('Every holder checks its copy, and fetches missing blocks.')
    if (await tryChange(() => live.client.recover(cid))) reload()
  }
  const stop = async () => {
    if (await tryChange(() => live.client.cancel(cid))) toast('Fetching stopped. Existing copies stay.', () => void recover())
    reload()
  }
  const mainAction =
    summary.kind === 'busy' ? actionButton('Stop fetching', () => void stop()) : actionButton('Try again', () => void recover())
  const title = h('h1', name === '' ? 'No name' : h('bdi', sanitize(name)))
  const state = h(summary.kind === 'failed' || summary.kind === 'unreachable' ? 'b.alarm' : 'b', `${titleOf(summary)}. `)
  const actions = [
    copyButton(link ?? `ipfs://${cid}`, 'Copy link'),
    link !== undefined && h('a', { href: link, rel: 'noreferrer' }, 'Open'),
    may('pin') && [
      summary.kind !== 'complete' && mainAction,
      actionButton('Change…', () => changeDialog(pin, reload)),
      actionButton('Unpin', remove)
    ]
  ]
  const breadcrumb = h('small', h('a', { href: '#/pins' }, 'Pins'))
  return [
    h('div.page-header', h('div', breadcrumb, title, h('p', state, explain(summary, copies))), h('div.toolbar', actions)),
    h('section', gaugeList(live.members.map(member => copyGauge(member, copies.get(member.id), size))), placementReasons(placement)),
    h('div.columns', detailsSection(pin, { size, outside }), historySection(pin, copies))
  ]
}

function titleOf({ kind, have, want, label }: PinSummary): string {
  return kind === 'complete' || (have === 0 && kind !== 'busy') ? label : `${have} of ${plural(want, 'copy', 'copies')}`
}

function explain({ kind, have }: PinSummary, copies: Copies): string {
  const names = (copyState: CopyState) =>
    joinNames([...copies].flatMap(([id, copy]) => (copyStateOf(copy) === copyState ? [sanitize(live.nameOf(id), 40)] : [])))
  const holders = names('pinned')
  const has = `${holders || 'No peer'} ${have < 2 ? 'has' : 'have'}`
  switch (kind) {
    case 'complete':
      return have === 1
        ? `${has} it, in one Kubo. If that Kubo is lost, so is the content.`
        : `${has} it. You can lose ${have === 2 ? 'either of them' : `any ${numberWord(have - 1)} of them`}.`
    case 'busy':
      return `${has} all of it. ${have === 0 ? 'It is' : 'More copies are'} on the way.`
    case 'short':
      return names('unreachable') === ''
        ? `${has} it. No peer is allocated for the missing copies.`
        : `${has} it, and ${names('unreachable')} cannot be reached.`
    case 'unreachable':
      return `No reachable peer has it. ${names('unreachable') || 'Its holders'} cannot be reached, and no new copy can be made until a machine that has it is back.`
    case 'failed':
      return have === 0
        ? 'No peer could fetch or read it; the reasons are below. If a node outside the cluster has it, start that node, and the peers will fetch it.'
        : `${has} it. ${names('failed')} could not fetch or read all of it.`
  }
}

function copyGauge({ id, name }: Member, copy: PeerStatus | undefined, size: number | undefined): HTMLElement {
  const copyState = copyStateOf(copy)
  const fetched = fetchedFraction(copy)
  const { progress, error = '', nextAttempt, timestamp = 0 } = copy ?? {}
  const percent = gaugeLabel(`${Math.floor(fetched * 100)} %`, size === undefined ? '' : `of ${formatBytes(size)}`)
  const fetching =
    fetched > 0 ? percent : gaugeLabel('Fetching', progress?.bytes ? `${formatBytes(progress.bytes)} so far` : 'finding providers')
  const top = {
    pinned: gaugeLabel('Pinned', timeAgo(timestamp)),
    pinning: fetching,
    queued: gaugeLabel('Queued', ''),
    failed: gaugeLabel('Failed', ''),
    unreachable: gaugeLabel('Unreachable', ''),
    none: h('span', 'not a holder')
  }[copyState]
  const last = progress?.lastBlock === undefined ? '' : `last block ${formatDuration(Date.now() - progress.lastBlock)} ago`
  const next = nextAttempt !== undefined && nextAttempt > Date.now() ? ` Retrying in ${formatDuration(nextAttempt - Date.now())}.` : ''
  return gauge({
    key: id,
    name,
    kind: copyState,
    level: copyState === 'unreachable' ? 1 : fetched,
    top,
    foot: error !== '' ? h('bdi', sanitize(`${error}.${next}`.replace('..', '.'))) : copyState === 'pinning' ? last : ''
  })
}

/** Why the other peers do not hold it. */
function placementReasons(placement: PinPlacement | undefined): Child {
  const groups = Map.groupBy(placement?.peers.filter(({ isChosen }) => !isChosen) ?? [], ({ reason }) => reason)
  const sentences = [...groups].map(
    ([reason, peers]) => `${joinNames(peers.map(({ peerName, peer }) => sanitize(peerName || peer, 40)))}: ${sanitize(reason)}`
  )
  return sentences.length > 0 && h('p.muted.placement', `${sentences.join('. ')}.`)
}

function detailsSection(
  { cid, timestamp, expireAt, replicationMin, replicationMax, metadata, mode }: Pin,
  { size, outside }: { readonly size: number | undefined; readonly outside: string | undefined }
): HTMLElement {
  const range = replicationMin === replicationMax ? replicationMax : `minimum ${replicationMin}, maximum ${replicationMax}`
  const entries: readonly (readonly [Child, Child])[] = [
    ['CID', h('span.address', h('code', cid), copyButton(cid))],
    ...(size === undefined ? [] : [['Size', formatBytes(size)] as const]),
    ['Added', formatDateTime(timestamp)],
    ['Expires', expireAt === null ? 'never' : formatDateTime(expireAt)],
    ['Copies', replicationMax === -1 ? 'on every peer' : range],
    ...(outside === undefined ? [] : [['Published', outside] as const]),
    ...(mode === 'direct' ? [['Content', 'direct pin: only the root block'] as const] : []),
    ...Object.entries(metadata).map(([key, value]) => [h('bdi', sanitize(key, 60)), h('bdi', sanitize(value, 1_000))] as const)
  ]
  const rows = entries.map(([key, value]) => [h('dt', key), h('dd', value)])
  return section('Details', null, h('dl.details', rows))
}

function historySection({ timestamp, replicationMax }: Pin, copies: Copies): HTMLElement {
  const arrived = [...copies].flatMap(([id, copy]) =>
    copyStateOf(copy) === 'pinned' && copy.timestamp > 0
      ? [[copy.timestamp, `${sanitize(live.nameOf(id), 60)} has all of it`] as const]
      : []
  )
  const wanted = replicationMax === -1 ? 'a copy on every peer' : plural(replicationMax, 'copy', 'copies')
  const lines = [...arrived, [timestamp, `Added, asking for ${wanted}`] as const].sort(([one], [other]) => other - one)
  const items = lines.map(([ms, text]) => h('li', h('time', { title: formatDate(ms) }, formatTime(ms)), h('bdi', text)))
  return section('History', null, h('ul.events.short', items))
}
