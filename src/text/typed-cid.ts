/**
 * Reads CIDs and paths as people type, copy and save them: plain, in quotes, as `ipfs://…`, or as the URL of a gateway. Arguments and files
 * are read by the same functions, which undo what browsers and people add, and leave the path itself to `ipfs-path.ts`.
 * An error is one sentence that says what was expected.
 */

import { invalid } from '../errors.ts'
import { withoutLogin } from '../secret.ts'
import type { Cid, IpfsPath } from '../types.ts'
import { isPath, parseCid, tryCid } from './codec.ts'
import { parseTarget } from './ipfs-path.ts'

/** @throws ClusterError `invalid` */
export function typedTarget(text: string): Cid | IpfsPath {
  return readTarget(text, false)
}

/** @param takesSites any other URL than that of a gateway stands for the IPNS path of its domain */
function readTarget(text: string, takesSites: boolean): Cid | IpfsPath {
  const plain = tryCid(text)
  if (plain !== undefined) return plain
  const bare = bareText(text)
    .replace(/^web\+(?=ip[fn]s:)/i, '')
    .replace(/^dweb:\/*(?=ip[fn]s\/)/i, '/')
  if (secondAddress.test(bare)) throw invalid('expected one address, and found several: put each on its own line')
  const uri = /^(ipfs|ipns|ipld):(?:\/\/|\/)?(?:(ipfs|ipns)\/)?([^?#]*)/i.exec(bare)
  if (uri !== null) return targetOf(`/${(uri[2] ?? uri[1] ?? '').toLowerCase()}/${decoded(uri[3] ?? '', text)}`)
  if (/^https?:\/\//i.test(bare)) return targetOf(gatewayPath(bare, takesSites))
  // After a bare CID, `?` and `#` begin a query or a fragment. Elsewhere they can be a part of a file name.
  const alone = /^((?:\/(?:ipfs|ipld)\/)?[^/?#]+)[?#]/.exec(bare)?.[1] ?? bare
  const isBarePath = /^[^/]+\//.test(alone) && tryCid(withoutInvisible(alone.slice(0, alone.indexOf('/')))) !== undefined
  return targetOf(isBarePath ? `/ipfs/${alone}` : alone)
}

/** As {@link typedTarget}, without paths. @throws ClusterError `invalid` */
export function typedCid(text: string): Cid {
  // Text that cannot be a path gets the error message for CIDs.
  const target = /[/:?#]/.test(text) ? typedTarget(text) : (tryCid(text) ?? parseCid(withoutInvisible(bareText(text))))
  if (isPath(target))
    throw invalid(`"${withoutLogin(text)}" is a path, and only a CID can be named here: expected text like bafybei… or Qm…`)
  return target
}

/**
 * As {@link typedTarget}, and also URLs as abuse reports write them so that nobody opens them: without a scheme, or as
 * `hxxps://ipfs[.]io/…`. Only scheme and host are restored, because brackets in a path can be a part of a file name. A list marker or a
 * label before the address is ignored, and the URL of a site becomes the IPNS path of its domain.
 *
 * @throws ClusterError `invalid`
 */
export function reportedTarget(text: string): Cid | IpfsPath {
  const address = text.replace(/^\s*(?:(?:[-*•]|\d+[.)])\s+)?(?:(?:url|link|cid):\s*)?/i, '')
  const [, scheme, host = '', rest = ''] = /^(h(?:tt|xx)ps?(?::\/\/|\[:\]\/\/|\[:\/\/\]))?([^/]*)(.*)$/is.exec(bareText(address)) ?? []
  const plainHost = withPlainDots(host)
  const isUrl = scheme !== undefined || /^[\w-]+(\.[\w-]+)+(:\d+)?$/.test(plainHost)
  // A word with a dot, such as `report.txt`, is more likely the name of a file than a site.
  const takesSites = scheme !== undefined || rest !== ''
  return readTarget(isUrl ? `${/ps/i.test(scheme ?? 'ps') ? 'https' : 'http'}://${plainHost}${rest}` : address, takesSites)
}

/** Restores the dots that a report has written as `[.]` or `(dot)`. */
export function withPlainDots(text: string): string {
  return text.replace(/[[({](?:\.|dot)[\])}]/gi, '.')
}

/** A URL after a separator, or a CID or a path after a query. It would be dropped with that query. A comment may have either. */
const secondAddress = /^(?:(?!\s#).)*?[\s,;|]["'<]?(?:h(?:tt|xx)ps?|ip[fn]s)\[?:\]?\/|^[^\s/]+:\/[^\s?#]*[?#]\S*\s+(?:Qm|baf|[^\s#]*\/)/i

const quotes: readonly (readonly [first: string, last: string])[] = [
  ['"', '"'],
  ["'", "'"],
  ['`', '`'],
  ['“', '”'],
  ['„', '“'],
  ['«', '»'],
  ['<', '>']
]

/** Removes what lists, programs and messages put around an address: white space, invisible characters, quotes, and a trailing comma. */
function bareText(text: string): string {
  const trimmed = text.replace(/^[\s\p{Cf}\p{Cc}]+|[\s\p{Cf}\p{Cc}]+$/gu, '')
  const item = /^(?:[^/]*|(["']).*\1),$/s.test(trimmed) ? trimmed.slice(0, -1) : trimmed
  const isQuoted = item.length > 1 && quotes.some(([first, last]) => item.startsWith(first) && item.endsWith(last))
  return isQuoted ? item.slice(1, -1).trim() : item
}

/** File names in a path may contain invisible characters, for example inside an emoji. A CID or a domain has none. */
function targetOf(path: string): Cid | IpfsPath {
  const [, root = ''] = /^(\/[^/]*\/[^/]*|[^/]*)/.exec(path) ?? []
  return parseTarget(`${withoutInvisible(root)}${path.slice(root.length)}`)
}

function withoutInvisible(text: string): string {
  return text.replace(/[\p{Cf}\p{Cc}]/gu, '')
}

/** Converts `https://gateway/ipfs/<cid>/…` and `https://<cid>.ipfs.gateway/…` to a path. */
function gatewayPath(text: string, takesSites: boolean): string {
  const url = URL.canParse(text) ? new URL(text) : undefined
  const [, root = '', namespace] = /^(.+?)\.(ipfs|ipns)\./.exec(url?.hostname ?? '') ?? []
  if (url !== undefined && namespace === 'ipfs' && tryCid(root) !== undefined) return `/ipfs/${root}${decoded(url.pathname, text)}`
  if (url !== undefined && /^\/ip[fn]s\/[^/]/.test(url.pathname)) return decoded(url.pathname, text)
  // In such a host name, "-" stands for a dot and "--" for "-".
  const name = root.replace(/--|-/g, dashes => (dashes === '--' ? '-' : '.'))
  if (url !== undefined && namespace === 'ipns') return `/ipns/${name}${decoded(url.pathname, text)}`
  if (url !== undefined && takesSites && !namespace && /\.[a-z]/.test(url.hostname))
    return `/ipns/${url.hostname}${decoded(url.pathname, text)}`
  throw invalid(
    `"${withoutLogin(text)}" is not the address of a gateway: expected https://ipfs.io/ipfs/<cid> or https://<cid>.ipfs.dweb.link`
  )
}

function decoded(part: string, text: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw invalid(`"${withoutLogin(text)}" has a % without two digits behind it: expected an address as a browser copies it`)
  }
}

/** Whether text has a CID, or what may be a mistyped or shortened one. */
export function mayHaveCid(text: string): boolean {
  const isLikeCid = (word: string): boolean =>
    /^(Qm|ba[fg])\w*\d|^(Qm|ba[fg])\w{10}|^(?=.*\d)(?=.*[a-z])\w{32}/.test(word) || tryCid(word) !== undefined
  return text.split(/[^A-Za-z0-9]+/).some(word => word.length >= 5 && isLikeCid(word))
}
