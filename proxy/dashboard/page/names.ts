/** The Sites page: all names, or one with its addresses and versions. */

import { currentVersion, type Name, type NameVersion } from '../../../src/api/names.ts'
import { dnsRecords } from '../../../src/client/name-addresses.ts'
import { formatBytes, formatDateTime, plural, sanitize, shortId, timeAgo } from '../../../src/status/format.ts'
import { actionButton, codeBlock, copyButton, outsideLink, pageHeader, section, type TableRow, table } from './components.ts'
import { chooseSite, deployDialog, droppedSite } from './deploys.ts'
import { type Child, h } from './dom.ts'
import { nameAddresses, publicPeer } from './gateway-links.ts'
import { live, may } from './live.ts'
import { nameHref, removeDialog, restoreName, rollBackDialog, settingsDialog, trackDialog } from './name-dialogs.ts'
import type { Page } from './page.ts'
import { shortList } from './short-list.ts'
import { Query } from './store.ts'

/** The list has all versions of all names, so a long one is read less often. */
const [pollMs, pollMsPerName] = [5_000, 100]

/** Sites on a customer's overview. */
const overviewMax = 5

export function namesPage(params: URLSearchParams): Page {
  const label = params.get('name')
  const query = namesQuery(label)
  // After a failure, a version that may no longer be the current one must not stay on the page.
  const all = () => (query.failure === '' ? query.value : undefined)
  const present = () => all()?.filter(({ removedAt }) => removedAt === null)
  const list = shortList<Name>({
    label: 'Find a site by label or domain',
    pageSize: 50,
    textOf: ({ label, id, domains }) => `${label} ${id ?? ''} ${domains.join(' ')}`,
    draw: siteTable
  })
  const removedList = shortList<Name>({
    label: 'Find a removed site',
    pageSize: 20,
    textOf: ({ label }) => label,
    draw: shown => table(['Name', 'Removed', ''], shown.map(removedRow), 'trash')
  })
  const own = () => (label === null ? undefined : present()?.[0])
  const target = () => ({ name: own(), others: present() ?? [] })
  const deployButton = () =>
    may('pin') && !own()?.tracking && actionButton('Deploy a folder…', () => chooseSite(site => deployDialog(site, target())), 'primary')
  const draw = () => {
    const [name, names] = [own(), present()]
    const removed = all()?.filter(({ isRestorable }) => isRestorable) ?? []
    if (name !== undefined) return [headerOf(name, deployButton()), nameView(name)]
    if (label !== null) return pageHeader(names ? `There is no site ${sanitize(label)}.` : 'Site', h('a', { href: '#/names' }, 'All sites'))
    const purpose = 'A site has a name, whose address stays while its content changes. Its last versions stay pinned, so you can roll back.'
    const title = names === undefined ? 'Sites' : names.length === 0 ? 'No sites yet.' : `${plural(names.length, 'site')}.`
    const track = may('administer') && actionButton('Track a name…', () => trackDialog())
    return [
      pageHeader(title, purpose, track, deployButton()),
      names?.length === 0 &&
        may('pin') &&
        h('div.stack', h('p', 'Drop the folder of a site on this page, or run:'), codeBlock('flotilla deploy ./dist --name books')),
      !!names?.length && list(names),
      removed.length > 0 && section('Removed', h('small', 'A site can be restored for 30 days'), removedList(removed))
    ]
  }
  const take = async (transfer: DataTransfer) => deployDialog(await droppedSite(transfer), target())
  return { draw, drop: { text: 'Drop a folder to deploy it', take } }
}

/** @returns a function that draws a part of a customer's overview. Sites that serve nothing come first */
export function ownSites(): () => Child {
  const query = namesQuery(null)
  const rank = (name: Name) => Number(currentVersion(name)?.state === 'pinned')
  return () => {
    const names = query.value?.filter(({ removedAt }) => removedAt === null).sort((one, other) => rank(one) - rank(other)) ?? []
    return names.length > 0 && section('Your sites', h('a', { href: '#/names' }, 'All sites'), siteTable(names.slice(0, overviewMax)))
  }
}

/** @param label `null` reads all names, also removed ones */
function namesQuery(label: string | null): Query<readonly Name[]> {
  return new Query<readonly Name[]>({
    intervalMs: names => Math.max(pollMs, names.length * pollMsPerName),
    async read(signal) {
      if (label === null) return Array.fromAsync(live.client.names({ withRemoved: true, signal }))
      const name = await live.client.name(label, { signal })
      return name ? [name] : []
    }
  })
}

function siteTable(names: readonly Name[]): HTMLElement {
  return table(['Name', 'Current version', 'Deployed', ''], names.map(rowOf), 'trash')
}

function removedRow({ label, removedAt }: Name): TableRow {
  const restore = may('pin') && actionButton('Restore', () => restoreName(label), '', `Restore ${sanitize(label)}`)
  return { key: label, cells: [h('bdi', sanitize(label)), timeAgo(removedAt ?? 0), h('div.toolbar', restore)] }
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
      version ? versionCell(version) : h('span.muted', name.versions.length > 0 ? 'none' : 'none yet'),
      version && authorCell(version, timeAgo),
      h('div.toolbar', openLink(siteAddress(name), label))
    ]
  }
}

function headerOf(name: Name, deployButton: Child): Child {
  const { label, tracking } = name
  const version = currentVersion(name)
  const state =
    version === undefined
      ? `It has no ${name.versions.length > 0 ? 'current version' : 'version yet'}${tracking ? ': the leader looks for one' : ''}.`
      : version.state === 'pinned'
        ? `Version ${version.number} is the current one.`
        : [
            h('b.alarm', `Version ${version.number} is the current one, and was ${stateTexts[version.state]}.`),
            ' The site is offline until you deploy again or roll back.'
          ]
  const actions = [
    openLink(siteAddress(name), label),
    may('pin') && [actionButton('Settings…', () => settingsDialog(name)), actionButton('Remove…', () => removeDialog(name))],
    deployButton
  ]
  const title = h('div', h('small', h('a', { href: '#/names' }, 'Sites')), h('h1', h('bdi', sanitize(label))), h('p', state))
  return h('div.page-header', title, h('div.toolbar', actions))
}

function nameView(name: Name): Child {
  const { id, domains, tracking, validUntil, versions, keep } = name
  const addresses = nameAddresses(name)
  const link = (url: string) => h('p', outsideLink(url, h('code', url)))
  const entries: readonly (readonly [string, Child])[] = [
    ['Domains', domains.length > 0 && domains.map(domain => link(`https://${domain}/`))],
    ['IPNS name', id && h('div.address', h('code', `/ipns/${id}`), copyButton(`/ipns/${id}`))],
    ['Tracks', tracking && [h('bdi.cid', sanitize(tracking.source)), `, up to ${formatBytes(tracking.bytesMax)}`]],
    ['Gateway', name.current !== null && (addresses.length > 0 ? addresses.map(link) : 'None that this browser reaches')],
    ['Record', validUntil !== null && h(validUntil < Date.now() ? 'span.alarm' : 'span', `valid until ${formatDateTime(validUntil)}`)]
  ]
  const rows = versions.map(version => versionRow(name, version))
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
      ),
    domains.length > 0 && dnsSection(name)
  ]
}

function dnsSection(site: Name): Child {
  const records = site.domains.flatMap(domain => dnsRecords(site, domain, publicPeer() ?? { addresses: [] }))
  const rows = records.map(({ name, type, value }) => {
    const shown = value === null ? 'the public IP address of the gateway' : h('div.address', h('code', value), copyButton(value))
    return { key: name, cells: [h('code', name), type, shown] }
  })
  const alias = records.find(({ type }) => type === 'CNAME')?.value
  return section(
    'DNS records',
    h('small', 'They stay the same for every version'),
    table(['Name', 'Type', 'Value'], rows, 'requests dns'),
    alias && h('p.muted.placement', `At the top of a zone, which can have no CNAME, copy the A and AAAA records of ${alias}`)
  )
}

function versionRow(name: Name, version: NameVersion): TableRow {
  const { number, cid, path, state } = version
  const verb = number < (name.current ?? 0) ? 'Roll back' : 'Switch'
  const switchButton = actionButton(`${verb}…`, () => rollBackDialog(name, version, verb), '', `${verb}… to version ${number}`)
  // Under its CID, because the name shows only the current version.
  const [address] = nameAddresses({ ...name, id: null, current: number })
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
  return href !== undefined && outsideLink(href, 'Open', { class: 'button', 'aria-label': `Open ${sanitize(what)}` })
}

/** The address that visitors use. `undefined` while the site serves nothing. */
function siteAddress(name: Name): string | undefined {
  if (currentVersion(name)?.state !== 'pinned') return undefined
  return name.domains.length > 0 ? `https://${name.domains[0]}/` : nameAddresses(name)[0]
}
