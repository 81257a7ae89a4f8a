/** Resolves what a user types to a published list: its link, or a domain with a DNSLink to it. */
import { resolveTxt } from 'node:dns/promises'
import { type Link, linkAddressesMax, linkIn, publisherAddress } from '../../src/api/followers.ts'
import { invalid, messageOf } from '../../src/errors.ts'
import { withoutLogin } from '../../src/secret.ts'
import { soleNameOf } from '../../src/text/ipfs-path.ts'

/** The strings of each TXT record of a name. */
type ResolveTxt = (name: string) => Promise<readonly (readonly string[])[]>

/** @throws ClusterError `invalid` with the reason */
export async function resolveLink(typed: string, resolve: ResolveTxt = resolveTxt): Promise<Link> {
  const text = bareLink(typed)
  const link = linkIn(text)
  if (link !== undefined) return link
  const domain = soleNameOf(text) ?? text.replace(/^https?:\/\//, '').replace(/\/$/, '')
  if (!/^(?=.{3,253}$)([a-z0-9_]([a-z0-9_-]*[a-z0-9])?\.)+[a-z][a-z0-9-]*[a-z0-9]$/i.test(domain))
    throw invalid(
      `"${withoutLogin(text).slice(0, 120)}" is no link to a published pinset: expected text like k51…@archive.example:9098, or a domain`
    )
  const found = await dnsLinkOf(domain, resolve)
  if (found === undefined)
    throw invalid(`${domain} has no DNSLink to a published pinset: its publisher can give you a link that begins with k51`)
  return found
}

/** Removes what mail and chat add to a link: brackets and quotes, the punctuation of the sentence, and line breaks with their quotation marks. */
function bareLink(text: string): string {
  const bare = text
    .replace(/\p{Cf}/gu, '')
    .replace(/\s*[\r\n][\s>]*/g, '')
    .replace(/^[\s<>("'`“„‘«]+|[\s>)"'`”“’».,;:!?]+$/g, '')
  // A terminal turns a pasted line break into a blank.
  return bare.startsWith('k51') ? bare.replace(/\s+(>\s*)*/g, '') : bare
}

/**
 * The list that `dnslink=/ipns/k51…` names, with the addresses of records `flotilla=https://…` beside it, which other readers of DNSLink ignore. Without
 * an address, Kubo has to find the first list in the DHT.
 *
 * @see https://dnslink.dev
 */
async function dnsLinkOf(domain: string, resolve: ResolveTxt): Promise<Link | undefined> {
  let rows: readonly (readonly string[])[]
  try {
    rows = await resolve(`_dnslink.${domain}`)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOTFOUND' || code === 'ENODATA') return undefined
    throw invalid(`the DNS does not say where ${domain} leads: ${messageOf(error)}`)
  }
  const records = rows.map(parts => parts.join('').trim())
  const link = records.map(record => linkIn(record.replace(/^dnslink=/, ''))).find(link => link !== undefined)
  if (link === undefined) return undefined
  const given = records.flatMap(record => /^flotilla=(.*)$/.exec(record)?.[1]?.split(',') ?? [])
  try {
    const addresses = new Set([...link.addresses, ...given.map(address => publisherAddress(address.trim()))])
    return { ipns: link.ipns, addresses: [...addresses].slice(0, linkAddressesMax) }
  } catch (error) {
    throw invalid(`the TXT record flotilla= of _dnslink.${domain} is wrong, so ask the publisher for its link: ${messageOf(error)}`, error)
  }
}
