/**
 * What a request means: one root, a path below it, and the kind of its host. The rules are those of Kubo, with the hosts that this peer's
 * Kubo has configured. They are applied here, because the holder's Kubo may have other settings, and may resolve a name differently.
 *
 * @see https://specs.ipfs.tech/http-gateways/
 */
import type { IncomingMessage } from 'node:http'
import type { ContentApi } from '../../src/api/gateway.ts'
import type { GatewayConfig, GatewayHost, Resolution } from '../../src/api/gateway-hosts.ts'
import { invalid } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { encodePath, type Path, withoutDots } from '../../src/sites/paths.ts'
import type { Address } from '../../src/sites/patterns.ts'
import { type Format, formatOf } from './format.ts'
import { type Redirect, Refusal } from './refusal.ts'
import { type RequestUrl, requestUrlOf } from './request-url.ts'
import { dnsLabelOf, domainOf, type Name, type Namespace, needsOtherLabel, type Root, rootOf } from './roots.ts'

export interface Target {
  readonly kind: 'content'
  /** On a subdomain and on a domain the root has an origin of its own. */
  readonly hostKind: 'path' | 'subdomain' | 'domain'
  /** A domain that also serves other content under `/ipfs`. */
  readonly sharesOrigin?: boolean
  readonly scheme: RequestUrl['scheme']
  /** With its port. Of a subdomain, the part behind `.ipfs.` or `.ipns.`. */
  readonly host: string
  readonly root: Root
  /** The root as this request's URLs have it. */
  readonly rootText: string
  /** Below the root, without `.` and `..`. */
  readonly path: Path
  /** The client's query, and what Kubo gets of it. */
  readonly query: string
  readonly kuboQuery: string
  readonly format: Format
  /** Where a domain leads: it had to be resolved to know that the host is a site. */
  readonly resolution?: Resolution
  /** The content has a better URL. */
  readonly redirect?: Redirect | undefined
}

/** A path that is no content, on a host that is no site. */
interface Other {
  readonly kind: 'other'
}

type Names = Pick<ContentApi, 'gatewayConfig' | 'resolveName' | 'ownName'>
type Request = Pick<IncomingMessage, 'url' | 'headers' | 'socket'>
/** A target without what follows from its query and headers. */
type Place = Omit<Target, 'kind' | 'scheme' | 'query' | 'kuboQuery' | 'format'>

/** @throws ClusterError `invalid`; Refusal */
export async function targetOf(request: Request, names: Names, options: Abortable): Promise<Target | Redirect | Other> {
  const url = requestUrlOf(request)
  const config = await names.gatewayConfig()
  const known = knownHostOf(url.host, config)
  const bound = boundDomainOf(url.host, names)
  const subdomain = known || bound ? undefined : subdomainOf(url.host, config, names)
  const { scheme, query } = url
  let place = subdomain ? onSubdomain(url, subdomain) : await onDomain(url, { known, config, bound }, names, options)
  // A site owns its query: Kubo would answer `?format=tar` with an archive.
  const kuboQuery = place?.hostKind === 'domain' ? '' : query
  const format = formatOf(kuboQuery, request.headers)
  const isOnPath = place === undefined
  if (isOnPath && !(isContentPath(url.path) && (known === undefined || serves(known, url.path.segments)))) return { kind: 'other' }
  const moved = movedByQuery(kuboQuery) ?? (isOnPath ? withoutSecondNamespace(url) : undefined)
  if (moved) return moved
  place ??= onPath(url, { known, format }, names)
  const target = { kind: 'content', ...place, scheme, query, kuboQuery, format } as const
  if (!target.redirect) check(target, request, (known ?? subdomain?.known ?? config).isTrustlessOnly)
  return target
}

interface Subdomain {
  readonly text: string
  readonly namespace: Namespace
  /** `undefined` if `text` is none. */
  readonly root: Root | undefined
  readonly parent: string
  readonly known: GatewayHost | undefined
}

/** Unlike in Kubo, a subdomain works below any host. There Kubo would serve every other root under `/ipfs`, in the origin of this one. */
function subdomainOf(host: string, config: GatewayConfig, names: Names): Subdomain | undefined {
  const labels = host.split('.')
  let unconfigured: Subdomain | undefined
  for (let at = labels.length - 2; at >= 1; at--) {
    const namespace = labels[at]?.toLowerCase()
    if (namespace !== 'ipfs' && namespace !== 'ipns') continue
    const text = labels.slice(0, at).join('.')
    const parent = labels.slice(at + 1).join('.')
    const written = rootOf(namespace, text) ?? rootOf(namespace, text.toLowerCase())
    // Single dashes stand for dots, so a label has its dashes doubled here. Otherwise it could take over the origin of a domain.
    const root = orLabel(written, written?.kind === 'domain' ? written.name : '', names)
    const subdomain = { text, namespace, root, parent: parent.toLowerCase(), known: knownHostOf(parent, config) } as const
    if (subdomain.known) return subdomain
    // `docs.ipfs.tech` and `blog.ipns.example` are plain domains.
    if (root !== undefined && (root.kind !== 'domain' || root.name.includes('.'))) unconfigured ??= subdomain
  }
  return unconfigured
}

function onSubdomain(url: RequestUrl, { text, namespace, root, parent, known }: Subdomain): Place {
  if (known && !(known.hasSubdomains && serves(known, [namespace, text])))
    throw new Refusal(404, `${parent} has no subdomains for /${namespace}: see Gateway.PublicGateways of Kubo`)
  if (root === undefined) throw invalidRoot(namespace, text)
  const path = below(url.path)
  const redirect = needsOtherLabel(root, text) ? toSubdomain(root, path, url, { host: parent, known }) : undefined
  return { hostKind: 'subdomain', host: parent, root, rootText: root.kind === 'cid' ? text : root.name, path, redirect }
}

/** @returns `undefined` if the host is no site, or serves this path as a gateway */
async function onDomain(
  url: RequestUrl,
  { known, config, bound }: { readonly known: GatewayHost | undefined; readonly config: GatewayConfig; readonly bound: Name | undefined },
  names: Names,
  { signal }: Abortable
): Promise<Place | undefined> {
  const { segments } = url.path
  const isForRouter = segments[0] === 'routing' && segments[1] === 'v1'
  const isGateway = known !== undefined && (isForRouter || serves(known, segments))
  const root = bound ?? ((known ?? config).hasDnsLink ? dnsLinkOf(url.host) : undefined)
  if (root === undefined || isGateway) return undefined
  // Under the gateway's own name, requests neither wait for the DNS again and again, nor fail with it.
  const mayBeGateway = isContentPath(url.path) || isForRouter
  const resolution = await names.resolveName(root.name, { allowsOldMiss: mayBeGateway, signal })
  if (resolution.kind === 'absent' || (resolution.kind === 'unknown' && mayBeGateway)) return undefined
  const sharesOrigin = known !== undefined && known.paths.length > 0 && !known.hasSubdomains
  return { hostKind: 'domain', sharesOrigin, host: url.host.toLowerCase(), root, rootText: root.name, path: below(url.path), resolution }
}

/** The host, if it is a domain of one of the cluster's names. That needs no DNSLink, and holds whatever Kubo's settings say of them. */
export function boundDomainOf(host: string, names: Pick<Names, 'ownName'>): Name | undefined {
  const domain = domainOf(withoutPort(host))
  return domain && /\.(?!\d+$)[^.]+$/.test(domain.name) && names.ownName(domain.name) ? domain : undefined
}

/** `name` in place of a domain, if it is a label of the cluster. */
function orLabel(root: Root | undefined, name: string, names: Names): Root | undefined {
  return root?.kind === 'domain' && !name.includes('.') && names.ownName(name) ? { kind: 'label', name } : root
}

/** `undefined` for addresses and for names without a dot, which have no DNSLink. */
function dnsLinkOf(host: string): Name | undefined {
  const domain = domainOf(withoutPort(host))
  return domain?.name.includes('.') && !/\.(\d+|localhost)$/.test(domain.name) ? domain : undefined
}

function onPath(
  url: RequestUrl,
  { known, format }: { readonly known: GatewayHost | undefined; readonly format: Format },
  names: Names
): Place {
  const [first, text = '', ...segments] = url.path.segments
  const namespace = first === 'ipfs' ? 'ipfs' : 'ipns'
  const root = orLabel(rootOf(namespace, text), text.toLowerCase(), names)
  if (root === undefined) throw invalidRoot(namespace, text)
  const path = below({ ...url.path, segments })
  const host = url.host.toLowerCase()
  const place = { hostKind: 'path', host, root, rootText: text, path } as const
  // What a client verifies needs no origin of its own, and Kubo follows no redirect when it fetches blocks by HTTP.
  if (known?.hasSubdomains && !isVerifiable(format)) return { ...place, redirect: toSubdomain(root, path, url, { host, known }) }
  if (root.kind !== 'key' || root.name === text) return place
  return { ...place, redirect: { kind: 'redirect', status: 302, location: `/ipns/${root.name}${encodePath(path)}${url.query}` } }
}

function toSubdomain(root: Root, path: Path, url: RequestUrl, { host, known }: { host: string; known: GatewayHost | undefined }): Redirect {
  const label = dnsLabelOf(root, { inlinesDomain: url.scheme === 'https' || known?.inlinesDnsLink === true })
  const location = `${url.scheme}://${label}.${namespaceOf(root)}.${host}${encodePath(path) || '/'}${url.query}`
  return { kind: 'redirect', status: 301, location }
}

/** `?uri=ipfs://…` comes from a browser that has registered the gateway for that scheme. */
function movedByQuery(query: string): Redirect | undefined {
  const uri = query === '' ? null : new URLSearchParams(query).get('uri')
  if (!uri) return undefined
  const url = URL.parse(uri)
  if (url?.protocol !== 'ipfs:' && url?.protocol !== 'ipns:') throw invalid('the parameter uri must begin with ipfs:// or ipns://')
  return { kind: 'redirect', status: 301, location: `/${url.protocol.slice(0, -1)}/${url.host}${url.pathname}${url.search}` }
}

/** A client that appends a content path to `/ipfs` gets `/ipfs/ipfs/<cid>`. */
function withoutSecondNamespace({ path, query }: RequestUrl): Redirect | undefined {
  const meant = { ...path, segments: path.segments.slice(1) }
  if (path.segments[0] !== 'ipfs' || !isContentPath(meant)) return undefined
  return { kind: 'redirect', status: 301, location: `${encodePath(meant)}${query}` }
}

/** Kubo makes these checks too, but sees another host and another path than the client. */
function check({ hostKind, root, path, format }: Target, { headers }: Request, isTrustlessOnly: boolean): void {
  const isRoot = path.segments.length === 0
  if (hostKind === 'path' && isRoot && !path.hasTrailingSlash && headers['service-worker'] === 'script')
    throw invalid('navigator.serviceWorker: registration is not allowed for this scope')
  if (format === 'ipns-record' && !(root.kind === 'key' && isRoot)) throw invalid('only /ipns/<key>, without a path, has an IPNS record')
  const isTrustless = format === 'ipns-record' || (root.kind === 'cid' && (format === 'car' || (format === 'raw' && isRoot)))
  if (isTrustlessOnly && !isTrustless)
    throw new Refusal(406, 'this gateway serves only what a client can verify: ask for ?format=raw, ?format=car or ?format=ipns-record')
}

function knownHostOf(host: string, { hosts }: GatewayConfig): GatewayHost | undefined {
  const withPort = host.toLowerCase()
  const bare = withoutPort(withPort)
  const labels = bare.split('.')
  const matches = (pattern: readonly string[]) =>
    pattern.length === labels.length && pattern.every((label, at) => label === '*' || label === labels[at])
  return (
    hosts.find(({ pattern }) => pattern === withPort) ??
    hosts.find(({ pattern }) => pattern === bare) ??
    hosts.find(({ pattern }) => pattern.includes('*') && matches(withoutPort(pattern).split('.')))
  )
}

function serves({ paths }: GatewayHost, segments: readonly string[]): boolean {
  const path = `/${segments.join('/')}/`
  return paths.some(prefix => path.startsWith(prefix.endsWith('/') ? prefix : `${prefix}/`))
}

function isContentPath({ segments, hasTrailingSlash }: Path): boolean {
  return (segments[0] === 'ipfs' || segments[0] === 'ipns') && (segments.length > 1 || hasTrailingSlash)
}

function isVerifiable(format: Format): boolean {
  return format === 'raw' || format === 'car' || format === 'ipns-record'
}

/** What the rules of a site are matched against. */
export function siteAddressOf({ hostKind, host, root, rootText, path }: Target): Address {
  const whole = hostKind === 'subdomain' ? `${rootText}.${namespaceOf(root)}.${withoutPort(host)}` : rootText
  return { host: whole.split('.'), path }
}

export function namespaceOf({ kind }: Root): Namespace {
  return kind === 'cid' ? 'ipfs' : 'ipns'
}

function below(path: Path): Path {
  const resolved = withoutDots(path)
  if (resolved === undefined) throw invalid('the path leads out of its root: leave out ".."')
  return resolved
}

function withoutPort(host: string): string {
  return host.replace(/:\d+$/, '')
}

function invalidRoot(namespace: Namespace, text: string): Error {
  const expected = namespace === 'ipfs' ? 'a CID like bafybei… or Qm…' : 'an IPNS name like k51… or a domain with a DNSLink'
  return invalid(`invalid path "/${namespace}/${text.slice(0, 120)}": expected ${expected}`)
}
