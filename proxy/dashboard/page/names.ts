/** The Names page: all names, or one with its versions. */

import { currentVersion, type Name, type NameVersion } from '../../../src/api/names.ts'
import { gatewayAddresses } from '../../../src/client/name-addresses.ts'
import { serviceAddressOf } from '../../../src/text/service-address.ts'
import { actionButton, codeBlock, copyButton, pageHeader, section, type TableRow, table } from './components.ts'
import { chooseSite, deployDialog, deployNotices, droppedSite } from './deploys.ts'
import { type Child, h } from './dom.ts'
import { formatBytes, formatDateTime, plural, sanitize, shortId, timeAgo } from './format.ts'
import { live, may } from './live.ts'
import { isUnreachable } from './member-state.ts'
import { nameHref, removeDialog, rollBackDialog, settingsDialog, trackDialog } from './name-dialogs.ts'
import type { Page } from './page.ts'
import { isLocalPage, isLoopbackUrl } from './page-client.ts'
import { polled } from './polled.ts'
import { shortList } from './short-list.ts'

/** The list has all versions of all names, so a long one is read less often. */
const [pollMs, pollMsPerName] = [5_000, 100]

export function namesPage(params: URLSearchParams): Page {
  const label = params.get('name')
  let names: readonly Name[] | undefined
  let dueMs = 0
  const source = polled<readonly Name[]>({
    feature: 'names',
    intervalMs: pollMs,
    isDue: () => Date.now() >= dueMs,
    async read() {
      if (label === null) return Array.fromAsync(live.client.names())
      const name = await live.client.name(label)
      return name ? [name] : []
    },
    onRead(latest) {
      dueMs = Date.now() + (latest?.length ?? 0) * pollMsPerName
      // After a failure, a version that may no longer be the current one must not stay on the page.
      names = latest
    }
  })
  const onChange = () => void source.refresh()
  const list = shortList<Name>({
    label: 'Find a name by label or domain',
    pageSize: 50,
    textOf: ({ label, id, domains }) => `${label} ${id ?? ''} ${domains.join(' ')}`,
    draw: shown => table(['Name', 'Current version', 'Deployed', ''], shown.map(rowOf), 'trash')
  })
  const own = () => (label === null ? undefined : names?.[0])
  const target = () => ({ name: own(), others: names ?? [] })
  const deployButton = () =>
    may('pin') && !own()?.tracking && actionButton('Deploy a folder…', () => chooseSite(site => deployDialog(site, target())), 'primary')
  const draw = () => {
    const name = own()
    if (name !== undefined) return [headerOf(name, deployButton(), onChange), deployNotices(onChange), nameView(name, onChange)]
    if (label !== null)
      return pageHeader(names ? `There is no name ${sanitize(label)}.` : 'Name', source.failure || h('a', { href: '#/names' }, 'All names'))
    const purpose = 'A name is an address that stays while its content changes. Its last versions stay pinned, so you can roll back.'
    const title = names === undefined ? 'Names' : names.length === 0 ? 'No names yet.' : `${plural(names.length, 'name')}.`
    const track = may('administer') && actionButton('Track a name…', () => trackDialog())
    return [
      pageHeader(title, source.failure || purpose, track, deployButton()),
      deployNotices(onChange),
      names?.length === 0 &&
        may('pin') &&
        h('div.stack', h('p', 'Drop the folder of a site on this page, or run:'), codeBlock('flotilla deploy ./dist --name books')),
      !!names?.length && list(names)
    ]
  }
  const take = async (transfer: DataTransfer) => deployDialog(await droppedSite(transfer), target())
  return { end: source.end, draw, drop: { text: 'Drop a folder to deploy it', take } }
}

function rowOf(name: Name): TableRow {
  const { label, domains, tracking } = name
  const version = currentVersion(name)
  return {
    key: label,
    cells: [
      [
        h('a', { href: nameHref(label) }, h('b', h('bdi', sanitize(label)))),
        domains.length > 0 && h('small', sanitize(domains.join(', '))),
        tracking && h('small', 'tracks ', h('bdi.cid', sanitize(tracking.source)))
      ],
      version ? versionCell(version) : h('span.muted', 'none yet'),
      version && authorCell(version, timeAgo),
      h('div.toolbar', openLink(addressesOf(name)[0], label))
    ]
  }
}

function headerOf(name: Name, deployButton: Child, onChange: () => void): Child {
  const { label, tracking } = name
  const version = currentVersion(name)
  const state =
    version === undefined
      ? `It has no version yet${tracking ? ': the leader looks for one' : ''}.`
      : version.state === 'pinned'
        ? `Version ${version.number} is the current one.`
        : h('b.alarm', `Version ${version.number} is the current one, and was ${stateTexts[version.state]}.`)
  const actions = [
    openLink(addressesOf(name)[0], label),
    may('pin') && [actionButton('Settings…', () => settingsDialog(name, onChange)), actionButton('Remove…', () => removeDialog(name))],
    deployButton
  ]
  const title = h('div', h('small', h('a', { href: '#/names' }, 'Names')), h('h1', h('bdi', sanitize(label))), h('p', state))
  return h('div.page-header', title, h('div.toolbar', actions))
}

function nameView(name: Name, onChange: () => void): Child {
  const { id, domains, tracking, validUntil, versions, keep } = name
  const addresses = addressesOf(name)
  const link = (url: string) => h('p', h('a', { href: url, rel: 'noreferrer' }, h('code', url)))
  const entries: readonly (readonly [string, Child])[] = [
    ['IPNS name', id && h('div.address', h('code', `/ipns/${id}`), copyButton(`/ipns/${id}`))],
    ['Tracks', tracking && [h('bdi.cid', sanitize(tracking.source)), `, up to ${formatBytes(tracking.bytesMax)}`]],
    ['Gateway', versions.length > 0 && (addresses.length > 0 ? addresses.map(link) : 'None that this browser reaches')],
    ['Domains', domains.length > 0 && domains.map(domain => link(`https://${domain}/`))],
    ['Record', validUntil !== null && h(validUntil < Date.now() ? 'span.alarm' : 'span', `valid until ${formatDateTime(validUntil)}`)]
  ]
  const rows = versions.map(version => versionRow(name, version, onChange))
  return [
    h(
      'dl.details',
      entries.map(([key, value]) => value && [h('dt', key), h('dd', value)])
    ),
    rows.length > 0 &&
      section(
        'Versions',
        h('small', `It keeps up to ${plural(keep, 'version')}`),
        table(['Version', 'Deployed', 'Content', ''], rows, 'trash')
      )
  ]
}

function versionRow(name: Name, version: NameVersion, onChange: () => void): TableRow {
  const { number, cid, path, state } = version
  const verb = number < (name.current ?? 0) ? 'Roll back' : 'Switch'
  const switchButton = actionButton(
    `${verb}…`,
    () => rollBackDialog(name, version, { verb, onChange }),
    '',
    `${verb}… to version ${number}`
  )
  // Under its CID, because the name shows only the current version.
  const [address] = addressesOf({ ...name, id: null, current: number })
  return {
    key: String(number),
    cells: [
      versionCell(version, number === name.current),
      authorCell(version, formatDateTime),
      [h('a.cid', { href: `#/pins/${cid}`, title: cid }, shortId(cid)), path !== '' && h('small', h('bdi', sanitize(path)))],
      state === 'pinned' && h('div.toolbar', openLink(address, `version ${number}`), may('pin') && number !== name.current && switchButton)
    ]
  }
}

const stateTexts = { unpinned: 'unpinned', denied: 'taken down' } as const

function versionCell({ number, message, state }: NameVersion, isCurrent = false): Child {
  return [
    isCurrent ? h('b', `Version ${number}, current`) : `Version ${number}`,
    state !== 'pinned' && h('span.alarm', `, ${stateTexts[state]}`),
    message !== '' && h('small', h('bdi', sanitize(message)))
  ]
}

function authorCell({ createdAt, createdBy }: NameVersion, format: (ms: number) => string): Child {
  return [format(createdAt), createdBy !== '' && h('small', 'by ', h('bdi', sanitize(createdBy, 64)))]
}

function openLink(href: string | undefined, what: string): Child {
  return href !== undefined && h('a.button', { href, rel: 'noreferrer', 'aria-label': `Open ${sanitize(what)}` }, 'Open')
}

/** At the first member whose gateway this browser reaches, preferably the one that answers. */
function addressesOf(name: Name): readonly string[] {
  for (const member of [live.source, ...live.members.filter(member => !isUnreachable(member))]) {
    if (member?.info === undefined) continue
    const host = member.id === live.home ? location.hostname : (serviceAddressOf(member.info, 'gateway')?.host ?? '')
    const addresses = gatewayAddresses(name, member.info, host).filter(url => isLocalPage || !isLoopbackUrl(new URL(url)))
    if (addresses.length > 0) return addresses
  }
  return []
}
