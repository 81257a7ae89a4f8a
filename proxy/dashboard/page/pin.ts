/** The page of one pin: its copies, why they are on these peers, who wants it, and its history. */

import type { Name } from '../../../src/api/names.ts'
import type { TrashedRequest } from '../../../src/api/trash.ts'
import { isFault } from '../../../src/errors.ts'
import { requestedFactors, versionNumberOf } from '../../../src/pin-requests.ts'
import {
  durationInWords,
  formatBytes,
  formatDate,
  formatDateTime,
  formatEstimate,
  formatLocalTime,
  joinNames,
  numberWord,
  plural,
  sanitize,
  shortId,
  timeAgo
} from '../../../src/status/format.ts'
import { tryCid } from '../../../src/text/codec.ts'
import type { Cid, OwnedRequest, PeerStatus, Pin, PinPlacement } from '../../../src/types.ts'
import { addDialog } from './add-pins.ts'
import { gauge, gaugeLabel, gaugeList } from './capacity-gauge.ts'
import { actionButton, asSentence, copyButton, outsideLink, pageHeader, section, skeleton, toast, tryChange } from './components.ts'
import { type Child, h } from './dom.ts'
import { gatewayLink } from './gateway-links.ts'
import { live, type Member, may } from './live.ts'
import { isUnreachable } from './member-state.ts'
import { nameHref } from './name-dialogs.ts'
import { networkSection } from './network-section.ts'
import { effectOfAll, isOwn, ownersAmong } from './owners.ts'
import type { Page } from './page.ts'
import { changeDialog } from './pin-changes.ts'
import { type Copies, type CopyState, copyStateOf, fetchedFraction, type PinSummary, summarizePin, withOutages } from './pin-summary.ts'
import { copiesOutside } from './published.ts'
import { describeCopies, requestsSection } from './request-list.ts'
import { Query } from './store.ts'
import { describeRemoval, trashHref } from './trash-filter.ts'
import { unpin } from './unpin.ts'

interface PinDetails {
  readonly pin: Pin | null
  readonly requests: readonly OwnedRequest[]
  /** Without a pin: its latest removal, if the trash has one. */
  readonly removal?: TrashedRequest | undefined
  readonly copies: Copies
  readonly placement: PinPlacement | undefined
  /** The copies of followers, as text. */
  readonly outside?: string | undefined
  readonly size?: number | undefined
  readonly version?: SiteVersion | undefined
}

interface SiteVersion {
  readonly site: Name
  readonly number: number
}

/** The latest requests that the history lists. */
const historyRequestsMax = 5
const pollMs = { unsettled: 2_000, settled: 10_000 }

export function pinPage(text: string): Page {
  const cid = tryCid(text)
  if (cid === undefined)
    return { draw: () => [pageHeader('This is not a CID.', 'A CID begins with baf or Qm.'), h('a', { href: '#/pins' }, 'All pins')] }
  const query: Query<PinDetails> = new Query<PinDetails>({
    intervalMs: ({ pin, copies }) => pollMs[pin === null || summarizePin(copies, pin).kind === 'complete' ? 'settled' : 'unsettled'],
    key: () => live.overview?.pins,
    read: () => readPin(cid, query.value)
  })
  const drawRequests = requestsSection()
  const drawNetwork = networkSection()
  return {
    draw: () => {
      const details = query.value
      if (details === undefined) return pageHeader(skeleton(240), '')
      return details.pin === null ? notPinnedView(cid, details.removal) : [pinView(details.pin, details, drawRequests), drawNetwork(cid)]
    }
  }
}

async function readPin(cid: Cid, before: PinDetails | undefined): Promise<PinDetails> {
  try {
    // The requests are read after the pin, so its version never covers an owner that the page does not show.
    const [{ pin, requests }, status, placement, outside, size] = await Promise.all([
      live.client.allocation(cid).then(async pin => ({ pin, requests: await live.client.requests(pin.cid) })),
      live.client.status(cid),
      live.client.explain(cid).catch(() => undefined),
      copiesOutside(cid),
      before?.size ?? live.client.findPins({ cid, limit: 1 }).then(({ pins }) => pins[0]?.size ?? undefined)
    ])
    return { pin, requests, copies: status.peers, placement, outside, size, version: await versionAmong(requests) }
  } catch (error) {
    if (!isFault(error, 'not_pinned')) throw error
    const [removal] = await Array.fromAsync(live.client.trash({ cids: [cid], limit: 1 })).catch(() => [])
    return { pin: null, requests: [], removal, copies: new Map(), placement: undefined }
  }
}

/** The latest version of a site that these requests pin. A request from the trash may belong to no site. */
async function versionAmong(requests: readonly OwnedRequest[]): Promise<SiteVersion | undefined> {
  const request = requests.findLast(({ id }) => versionNumberOf(id) !== undefined)
  const site = request && (await live.client.name(request.name).catch(() => null))
  const numbers = site?.versions.flatMap(({ cid, number }) => (cid === request?.cid ? [number] : [])) ?? []
  const number = numbers.find(one => one === site?.current) ?? numbers[0]
  return site && number ? { site, number } : undefined
}

function notPinnedView(cid: Cid, removal: TrashedRequest | undefined): Child {
  const links = [
    removal && h('a.button', { href: trashHref({ cids: [cid] }) }, 'Show it in the trash'),
    may('pin') && actionButton('Pin it', () => addDialog(cid), removal ? '' : 'primary'),
    h('a', { href: '#/pins' }, 'All pins')
  ]
  return [pageHeader('This is not pinned.', removalText(removal)), h('p.address', h('code', cid), copyButton(cid)), h('div.toolbar', links)]
}

function removalText(removal: TrashedRequest | undefined): string {
  const collected = 'automatic garbage collections keep it for a day while there is room.'
  if (removal === undefined) return `The cluster does not keep it. If you just unpinned it, ${collected}`
  const { heldUntil, deniedCid } = removal
  if (deniedCid) return `It ${describeRemoval(removal)}. It cannot be pinned while ${shortId(deniedCid)} is denied.`
  return `It ${describeRemoval(removal)}. ${heldUntil === null ? `After a removal, ${collected}` : `Its content is held until ${formatDateTime(heldUntil)}.`}`
}

function pinView(
  pin: Pin,
  { requests, copies: reported, placement, outside, version, size: knownSize }: PinDetails,
  drawRequests: ReturnType<typeof requestsSection>
): Child {
  const copies = withOutages(reported)
  const { cid, name } = pin
  const summary = summarizePin(copies, pin)
  const size = knownSize ?? [...copies.values()].map(({ progress }) => progress?.size).find(one => one !== undefined)
  const link = gatewayLink(cid)
  const owners = ownersAmong(requests)
  const [only] = requests.length === 1 ? requests : []
  const remove = (isAll: boolean) => {
    location.hash = '#/pins'
    void unpin([pin], { isAll, shownOwners: owners.names })
  }
  const recover = async () => {
    toast('Every holder checks its copy, and fetches missing blocks.')
    await tryChange(() => live.client.recover(cid))
  }
  const stop = async () => {
    if (await tryChange(() => live.client.cancel(cid))) toast('Fetching stopped. Existing copies stay.', () => void recover())
  }
  const mainAction =
    summary.kind === 'busy' ? actionButton('Stop fetching', () => void stop()) : actionButton('Try again', () => void recover())
  const title = h('h1', name === '' ? 'No name' : h('bdi', sanitize(name)))
  const state = h(summary.kind === 'failed' || summary.kind === 'unreachable' ? 'b.alarm' : 'b', `${titleOf(summary)}. `)
  // The cluster refuses to edit a version of a site, and to unpin the current one.
  const isServed = version !== undefined && version.number === version.site.current
  const effect = !isServed && effectOfAll(requests, [owners])
  const unpinAll = actionButton('Unpin for all', () => remove(true))
  unpinAll.setAttribute('aria-describedby', 'unpin-effect')
  const actions = [
    copyButton(link ?? `ipfs://${cid}`, 'Copy link'),
    link !== undefined && outsideLink(link, 'Open'),
    may('pin') && [
      summary.kind !== 'complete' && mainAction,
      only && !version && actionButton('Change…', () => changeDialog(pin, { request: only, requests })),
      requests.some(isOwn) && actionButton('Unpin', () => remove(false)),
      effect && unpinAll
    ]
  ]
  const breadcrumb = h('small', h('a', { href: '#/pins' }, 'Pins'))
  const site =
    version &&
    h(
      'p',
      `It is version ${version.number} of `,
      h('a', { href: nameHref(version.site.label) }, h('bdi', sanitize(version.site.label))),
      isServed ? ', the current one.' : '.'
    )
  const side = h('div.actions', h('div.toolbar', actions), may('pin') && effect && h('small', { id: 'unpin-effect' }, effect))
  return [
    h('div.page-header', h('div', breadcrumb, title, h('p', state, explain(summary, copies)), site), side),
    h(
      'section',
      gaugeList(live.members.map(member => copyGauge(member, copies.get(member.id), size))),
      live.members.map(member => copyError(member, copies.get(member.id))),
      placementReasons(placement)
    ),
    drawRequests(pin, requests),
    h('div.columns', detailsSection(pin, { size, outside }), historySection(requests, copies))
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
  const { progress, timestamp = 0 } = copy ?? {}
  const percent = gaugeLabel(`${Math.floor(fetched * 100)} %`, size === undefined ? '' : `of ${formatBytes(size)}`)
  const fetching =
    fetched > 0 ? percent : gaugeLabel('Fetching', progress?.bytes ? `${formatBytes(progress.bytes)} so far` : 'finding providers')
  const top = {
    pinned: gaugeLabel('Pinned', timeAgo(timestamp)),
    pinning: fetching,
    queued: gaugeLabel('Queued', ''),
    failed: gaugeLabel('Failed', ''),
    unreachable: gaugeLabel('No answer', ''),
    none: h('span', 'not a holder')
  }[copyState]
  const last = progress?.lastBlock === undefined ? '' : `last block ${durationInWords(Date.now() - progress.lastBlock)} ago`
  const estimate = progress?.bytesPerSecond && `${formatBytes(progress.bytes ?? 0)} done, ${formatEstimate(progress)}`
  const foot = copyState === 'pinning' ? estimate || last : copyState === 'failed' && estimate
  return gauge({ key: id, name, kind: copyState, level: copyState === 'unreachable' ? 1 : fetched, top, foot })
}

/** Below all gauges, because one gauge is too narrow for it. That a peer does not answer needs no reason. */
function copyError(member: Member, { error = '', nextAttempt = 0 }: Partial<PeerStatus> = {}): Child {
  if (error === '' || isUnreachable(member)) return null
  const next = nextAttempt > Date.now() ? ` Retrying in ${durationInWords(nextAttempt - Date.now())}.` : ''
  return h('p.placement', h('b', h('bdi', sanitize(member.name, 60)), ': '), h('bdi', asSentence(sanitize(error, 1_000))), next)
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
  pin: Pin,
  { size, outside }: { readonly size: number | undefined; readonly outside: string | undefined }
): HTMLElement {
  const { cid, mode } = pin
  const entries: readonly (readonly [Child, Child])[] = [
    ['CID', h('span.address', h('code', cid), copyButton(cid))],
    ...(size === undefined ? [] : [['Size', formatBytes(size)] as const]),
    ['Copies', describeCopies(requestedFactors(pin))],
    ...(outside === undefined ? [] : [['Published', outside] as const]),
    ...(mode === 'direct' ? [['Content', 'direct pin: only the root block'] as const] : [])
  ]
  const rows = entries.map(([key, value]) => [h('dt', key), h('dd', value)])
  return section('Details', null, h('dl.details', rows))
}

function historySection(requests: readonly OwnedRequest[], copies: Copies): HTMLElement {
  const arrived = [...copies].flatMap(([id, copy]) =>
    copyStateOf(copy) === 'pinned' && copy.timestamp > 0
      ? [[copy.timestamp, `${sanitize(live.nameOf(id), 60)} has all of it`] as const]
      : []
  )
  const added = requests.slice(-historyRequestsMax).map(({ createdAt, createdBy, replicationMax }) => {
    const wanted = replicationMax === -1 ? 'a copy on every peer' : plural(replicationMax, 'copy', 'copies')
    return [createdAt, `Added${createdBy && ` by ${sanitize(createdBy, 60)}`}, asking for ${wanted}`] as const
  })
  const lines = [...arrived, ...added].sort(([one], [other]) => other - one)
  const items = lines.map(([ms, text]) => h('li', h('time', { title: formatDate(ms) }, formatLocalTime(ms)), h('bdi', text)))
  return section('History', null, h('ul.events.short', items))
}
