/** The Connect page: examples for each kind of client, with the real addresses of this cluster. */

import { sanitize } from '../../../src/status/format.ts'
import { serviceAddressOf } from '../../../src/text/service-address.ts'
import type { ServiceName } from '../../../src/types.ts'
import { actionButton, codeBlock, highlight, pageHeader } from './components.ts'
import { type Child, h } from './dom.ts'
import { publicUrl } from './gateway-links.ts'
import { live, type Member, may } from './live.ts'
import type { Page } from './page.ts'
import { isLocalPage, ownAddress } from './page-client.ts'
import { store } from './store.ts'
import { createdToken, tokenDialog } from './token-dialogs.ts'

interface Integration {
  readonly title: string
  readonly text: string
  readonly service: ServiceName
  readonly lines: (url: string) => readonly Child[]
  /** The configuration key that enables the port, or opens it to other machines. */
  readonly setting: string
}

export function connectPage(): Page {
  let chosen: string | undefined
  return {
    draw() {
      const { isRestricted, source } = live
      // A customer knows the addresses only of the peer that has answered.
      const members = live.members.filter(({ info }) => info || !isRestricted)
      const member = members.find(({ id }) => id === (chosen ?? source?.id)) ?? members[0] ?? source
      if (member === undefined) return null
      const shown = integrations.filter(({ service }) => !isRestricted || isOpenToCustomer(member, service))
      const lacksPorts = (['proxy', 'pinning'] as const).some(port => !shown.some(({ service }) => service === port))
      const urls = shown.flatMap(({ service }) => urlOf(member, service) ?? [])
      const isAllLocal = urls.length > 0 && urls.every(({ isLocal }) => isLocal)
      const choose = (event: Event) => {
        chosen = (event.currentTarget as HTMLSelectElement).value
        store.onChange()
      }
      const options = members.map(({ id, name }) => h('option', { value: id, selected: id === member.id }, sanitize(name, 40)))
      const examples = shown.map(integration => integrationItem(integration, member, isAllLocal))
      return [
        pageHeader(
          'Use the cluster from anywhere.',
          [
            `The highlighted parts are filled in for you.${needsLogin() && createdToken === '' ? ' Replace TOKEN with your token.' : ''}`,
            isAllLocal && ` For now, only programs on the machine of ${sanitize(member.name, 60)} reach these addresses.`
          ],
          may('administer') && createdToken === '' && actionButton('Create a token', () => tokenDialog(), 'primary'),
          members.length > 1 && h('label.toolbar', 'Addresses of', h('select', { onchange: choose }, options))
        ),
        h('ul.integrations', examples),
        lacksPorts && h('p.muted', 'For the ipfs command or remote pinning, ask your operator for the addresses.')
      ]
    }
  }
}

/** A customer cannot open a port, so it gets only the examples that work from its machine. */
function isOpenToCustomer(member: Member, service: ServiceName): boolean {
  const address = urlOf(member, service)
  return service !== 'metrics' && address !== undefined && (isLocalPage || !address.isLocal)
}

function needsLogin(): boolean {
  return live.isSignedIn || createdToken !== ''
}

const secret = () => (createdToken === '' ? 'TOKEN' : highlight(createdToken))
const authorization = (): Child => (needsLogin() ? ['-H "Authorization: Bearer ', secret(), '" \\\n  '] : null)

const integrations: readonly Integration[] = [
  {
    title: 'Deploy a site',
    text: 'Upload a folder, and switch a site to it. The same command works in CI.',
    service: 'rest',
    lines: url => [
      needsLogin() && ['FLOTILLA_TOKEN=', secret(), ' \\\n'],
      'flotilla deploy ./dist --name books \\\n  --host ',
      highlight(url)
    ],
    setting: 'api.restapi'
  },
  {
    title: 'The ipfs command',
    text: 'Any Kubo client can use the IPFS proxy instead. What it pins is replicated across the cluster.',
    service: 'proxy',
    lines: url => ['ipfs --api ', highlight(multiaddrOf(url)), needsLogin() && [' \\\n  --api-auth bearer:', secret()], ' add photo.jpg'],
    setting: 'api.ipfsproxy'
  },
  {
    title: 'curl',
    text: 'Send a file, and get its CID.',
    service: 'rest',
    lines: url => ['curl -F file=@photo.jpg \\\n  ', authorization(), highlight(url), '/add'],
    setting: 'api.restapi'
  },
  {
    title: 'A program',
    text: 'The client for Node.js and browsers comes with flotilla. It fails over to another peer if one goes down.',
    service: 'rest',
    lines: url => [
      "import { FlotillaClient } from 'flotilla'\n\nawait using cluster = new FlotillaClient({\n  address: '",
      highlight(url),
      "'",
      needsLogin() && [",\n  token: '", secret(), "'"],
      '\n})\nfor await (const { name } of cluster.allocations()) console.log(name)'
    ],
    setting: 'api.restapi'
  },
  {
    title: 'Your own Kubo, with the cluster as backup',
    text: 'Kubo and IPFS Desktop can use the cluster as a remote pinning service.',
    service: 'pinning',
    lines: url => [
      'ipfs pin remote service add flotilla \\\n  ',
      highlight(url),
      ' ',
      secret(),
      '\nipfs pin remote add --service=flotilla --name=holidays CID'
    ],
    setting: 'api.pinsvcapi'
  },
  {
    title: 'A public link',
    text: 'The gateway serves the content of the cluster.',
    service: 'gateway',
    lines: url => [highlight(url), '/ipfs/CID'],
    setting: 'api.gateway'
  },
  {
    title: 'Prometheus',
    text: 'Metrics for everything that the dashboard shows.',
    service: 'metrics',
    lines: url => ['scrape_configs:\n  - job_name: flotilla\n    static_configs:\n      - targets:\n', metricTargets(url)],
    setting: 'observations.metrics.enable_stats'
  }
]

function integrationItem({ title, text, service, lines, setting }: Integration, member: Member, isAllLocal: boolean): HTMLElement {
  const url = urlOf(member, service)
  const name = sanitize(member.name, 60)
  const closed = ['This port of ', h('b', name), ' is closed: see ', h('code', setting), ' in its configuration.']
  const local = [h('b', `Listens only on ${name} itself. `), 'To open it to others, change ', h('code', setting), ' in its configuration.']
  const hint = url === undefined ? member.info && h('p', closed) : url.isLocal && !isAllLocal && h('p', local)
  return h(
    'li',
    { 'data-key': title },
    h('div', h('h2', title), h('p', text), !live.isRestricted && hint),
    url === undefined ? h('div') : codeBlock(...lines(url.url))
  )
}

function urlOf({ id, info }: Member, service: ServiceName): { readonly url: string; readonly isLocal: boolean } | undefined {
  const published = service === 'gateway' && publicUrl()
  if (published) return { url: published, isLocal: false }
  if (service === 'rest' && live.isRestricted) return { url: ownAddress, isLocal: isLocalPage }
  const isSource = id === live.overview?.answeredBy && id === live.home
  const endpoint = info && serviceAddressOf(info, service, isSource ? location.hostname : undefined)
  // Behind a reverse proxy, the page's own address is the one that works.
  return endpoint && isSource && service === 'rest' ? { url: ownAddress, isLocal: endpoint.isLocal && isLocalPage } : endpoint
}

function multiaddrOf(url: string): string {
  const { hostname, port, protocol } = new URL(url)
  const kind = hostname.startsWith('[') ? 'ip6' : /^[\d.]+$/.test(hostname) ? 'ip4' : 'dns'
  return `/${kind}/${hostname.replace(/^\[|\]$/g, '')}/tcp/${port || (protocol === 'https:' ? 443 : 80)}${protocol === 'https:' ? '/https' : ''}`
}

/** All peers that serve metrics. */
function metricTargets(first: string): Child {
  const all = live.members.flatMap(member => urlOf(member, 'metrics')?.url ?? [])
  return [...new Set([first, ...all])].sort().map(url => ['          - ', highlight(new URL(url).host), '\n'])
}
