/** Lines to copy, with the real addresses of this cluster, for everything that can use it. */
import { placeOf } from '../../../src/text/service-place.ts'
import type { ServiceName } from '../../../src/types.ts'
import { madeToken, tokenDialog } from './access.ts'
import { live, type Member } from './live.ts'
import { type Child, h } from './nodes.ts'
import { isLocalPage, ownAddress } from './own-address.ts'
import type { Page } from './page.ts'
import { changing, code, fill, head } from './parts.ts'
import { may } from './rights.ts'
import { plain } from './words.ts'

interface Way {
  readonly title: string
  readonly text: string
  readonly service: ServiceName
  readonly lines: (url: string) => readonly Child[]
  /** The settings that open the port, and that make it reachable for others. */
  readonly setting: string
}

export function connectPage(): Page {
  let chosen: string | undefined
  return {
    draw() {
      const { members, source } = live
      const member = members.find(({ id }) => id === chosen) ?? source ?? members[0]
      if (member === undefined) return null
      const places = ways.flatMap(({ service }) => urlOf(member, service) ?? [])
      const isClosed = places.length > 0 && places.every(({ isLocal }) => isLocal)
      const choose = (event: Event) => {
        chosen = (event.currentTarget as HTMLSelectElement).value // the listener is that of the list
        live.onChange()
      }
      const options = members.map(({ id, name }) => h('option', { value: id, selected: id === member.id }, plain(name, 40)))
      return [
        head(
          'Use the cluster from anywhere.',
          [
            `The marked parts are filled in for you.${needsLogin() && madeToken === '' ? ' Programs also need a password or a token.' : ''}`,
            isClosed && ` For now, only programs on the machine of ${plain(member.name, 60)} reach these addresses.`
          ],
          may('administer') && madeToken === '' && changing('Make a token', () => tokenDialog(), 'primary'),
          members.length > 1 && h('label.bar', null, 'Addresses of', h('select', { onchange: choose }, options))
        ),
        h(
          'ul.ways',
          null,
          ways.map(way => wayNode(way, member, isClosed))
        )
      ]
    }
  }
}

function needsLogin(): boolean {
  return live.isSignedIn || madeToken !== ''
}

const secret = () => (madeToken === '' ? 'TOKEN' : fill(madeToken))
const authorization = (): Child => (needsLogin() ? ['-H "Authorization: Bearer ', secret(), '" \\\n  '] : null)

const ways: readonly Way[] = [
  {
    title: 'The ipfs command',
    text: 'Any program that speaks to a Kubo can speak to the cluster instead. What it pins has copies on several machines.',
    service: 'proxy',
    lines: url => ['ipfs --api ', fill(multiaddrOf(url)), ' add photo.jpg'],
    setting: 'api.ipfsproxy'
  },
  {
    title: 'curl',
    text: 'Send a file, and get its CID.',
    service: 'rest',
    lines: url => ['curl -F file=@photo.jpg \\\n  ', authorization(), fill(url), '/add'],
    setting: 'api.restapi'
  },
  {
    title: 'A program',
    text: 'The client for Node.js and browsers comes with flotilla. It goes on with another peer if one fails.',
    service: 'rest',
    lines: url => [
      "import { FlotillaClient } from 'flotilla'\n\nawait using cluster = new FlotillaClient({\n  address: '",
      fill(url),
      "'",
      needsLogin() && [",\n  token: '", secret(), "'"],
      '\n})\nfor await (const { name } of cluster.allocations()) console.log(name)'
    ],
    setting: 'api.restapi'
  },
  {
    title: 'Your own Kubo, with the cluster as backup',
    text: 'Kubo and IPFS Desktop know the cluster as a remote pinning service.',
    service: 'pinning',
    lines: url => [
      'ipfs pin remote service add flotilla \\\n  ',
      fill(url),
      ' ',
      secret(),
      '\nipfs pin remote add --service=flotilla --name=holidays CID'
    ],
    setting: 'api.pinsvcapi'
  },
  {
    title: 'A link for everybody',
    text: 'The gateway shows what the cluster has.',
    service: 'gateway',
    lines: url => [fill(url), '/ipfs/CID'],
    setting: 'api.gateway'
  },
  {
    title: 'Prometheus',
    text: 'Figures for everything that this page shows.',
    service: 'metrics',
    lines: url => ['scrape_configs:\n  - job_name: flotilla\n    static_configs:\n      - targets:\n', metricTargets(url)],
    setting: 'observations.metrics.enable_stats'
  }
]

function wayNode({ title, text, service, lines, setting }: Way, member: Member, isClosed: boolean): HTMLElement {
  const url = urlOf(member, service)
  const name = plain(member.name, 60)
  const closed = ['This port of ', h('b', null, name), ' is closed: see ', h('code', null, setting), ' in its configuration.']
  const local = [
    h('b', null, `Only on ${name} itself for now. `),
    'To open it to others, change ',
    h('code', null, setting),
    ' in its configuration.'
  ]
  return h(
    'li',
    { 'data-key': title },
    h(
      'div',
      null,
      h('h2', null, title),
      h('p', null, text),
      url === undefined ? member.info && h('p', null, closed) : url.isLocal && !isClosed && h('p', null, local)
    ),
    url === undefined ? h('div') : code(...lines(url.url))
  )
}

function urlOf({ id, info }: Member, service: ServiceName): { readonly url: string; readonly isLocal: boolean } | undefined {
  const isSource = id === live.overview?.answeredBy && id === live.home
  const place = info && placeOf(info, service, isSource ? location.hostname : undefined)
  // A server in front of this port may have another address.
  return place && isSource && service === 'rest' ? { url: ownAddress, isLocal: place.isLocal && isLocalPage } : place
}

function multiaddrOf(url: string): string {
  const { hostname, port, protocol } = new URL(url)
  const kind = hostname.startsWith('[') ? 'ip6' : /^[\d.]+$/.test(hostname) ? 'ip4' : 'dns'
  return `/${kind}/${hostname.replace(/^\[|\]$/g, '')}/tcp/${port || (protocol === 'https:' ? 443 : 80)}${protocol === 'https:' ? '/https' : ''}`
}

/** All peers that serve them. */
function metricTargets(first: string): Child {
  const all = live.members.flatMap(member => urlOf(member, 'metrics')?.url ?? [])
  return [...new Set([first, ...all])].sort().map(url => ['          - ', fill(new URL(url).host), '\n'])
}
