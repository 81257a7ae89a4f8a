/** Which proxy `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` name for a URL. docs/installation.md has the rules. */
import { BlockList, isIPv6 } from 'node:net'
import { invalid, tryParse } from '../../src/errors.ts'
import { textIn, type Variables } from './environment.ts'

export interface HttpProxy {
  /** Messages name this variable, and never the URL, which may contain a password. */
  readonly variable: string
  readonly url: string
}

const httpVariables = ['http_proxy', 'HTTP_PROXY']
const httpsVariables = ['https_proxy', 'HTTPS_PROXY', ...httpVariables]
const proxyProtocols = ['http:', 'https:', 'socks5:', 'socks:']
/** A proxy would take these for its own machine. */
const localHosts = ['localhost', '127.0.0.1', '::1', '0.0.0.0']

/**
 * @returns `undefined` for a direct connection
 * @throws ClusterError `invalid` if the variable that applies to this URL has a bad value
 */
export function proxyFor(target: URL, variables: Variables): HttpProxy | undefined {
  const noProxy = textIn(variables, 'no_proxy') ?? textIn(variables, 'NO_PROXY') ?? ''
  const exceptions = [...localHosts, ...(noProxy.toLowerCase().match(/[^\s,]+/g) ?? [])]
  if (exceptions.some(entry => covers(entry, target))) return undefined
  for (const variable of target.protocol === 'https:' ? httpsVariables : httpVariables) {
    const text = textIn(variables, variable)
    if (text !== undefined) return { variable, url: parseProxyUrl(text.trim(), variable) }
  }
  return undefined
}

function parseProxyUrl(text: string, variable: string): string {
  const url = tryParse(() => new URL(text.includes('://') ? text : `http://${text}`))
  if (url !== undefined && isProxyUrl(url)) return url.href
  throw invalid(
    `${variable} is not the URL of a proxy: write it as http://host:3128 or http://user:password@host:3128, with the login percent-encoded`
  )
}

function isProxyUrl({ protocol, hostname, username, password, pathname, search, hash }: URL): boolean {
  // After an unescaped "/", "?" or "#" in a password, the start of the login would be taken for the host, and be shown in errors.
  const endsWithHost = ['', '/'].includes(`${pathname}${search}${hash}`)
  const isLoginEncoded = tryParse(() => decodeURIComponent(`${username}:${password}`)) !== undefined
  return proxyProtocols.includes(protocol) && hostname !== '' && endsWithHost && isLoginEncoded
}

/** Whether one entry of `NO_PROXY` applies. An entry that cannot be read applies to nothing, because other programs share the variable. */
function covers(entry: string, target: URL): boolean {
  if (entry === '*') return true
  const host = bareHost(target.hostname)
  if (entry.includes('/')) return isInSubnet(host, entry)
  const [, name = entry, port] = /^(\[.+\]|[^:]+):(\d+)$/.exec(entry) ?? []
  const targetPort = target.port || (target.protocol === 'https:' ? '443' : '80')
  if (port !== undefined && port !== targetPort) return false
  const domain = bareHost(name).replace(/^\*?\./, '')
  return host.endsWith(`.${domain}`) || (host === domain && !name.startsWith('*'))
}

/** Removes the brackets of an IPv6 address, and the dot at the end of a full name. */
function bareHost(host: string): string {
  return host.replace(/^\[|[\].]$/g, '')
}

function isInSubnet(host: string, cidr: string): boolean {
  const [network = '', bits = ''] = cidr.split('/')
  const family = isIPv6(network) ? 'ipv6' : 'ipv4'
  const subnet = new BlockList()
  tryParse(() => subnet.addSubnet(network, Number.parseInt(bits, 10), family))
  return subnet.check(host, family)
}
