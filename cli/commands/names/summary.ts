/** What the commands print about one name: its content, the addresses that open it, and the DNS records of its domains. */

import type { Json } from '../../../src/api/json/fields.ts'
import { currentVersion, type Name, nameJson } from '../../../src/api/names.ts'
import { type DnsRecord, dnsRecords, gatewayAddresses } from '../../../src/client/name-addresses.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { type CommonOptions, contactedHost } from '../../connection.ts'
import { noteLine, printJson, printLines, section, sizeOrDash } from '../../output.ts'

interface Summary {
  readonly name: Name
  /** What has happened, after the label. */
  readonly title: string
  /** The domains whose DNS records are shown. */
  readonly domains: readonly string[]
  readonly rows?: readonly (readonly [string, string])[]
  /** Further fields of the JSON. */
  readonly fields?: Json
}

const peerTimeoutMs = 5_000

export async function printSummary(client: FlotillaClient, summary: Summary, options: CommonOptions): Promise<void> {
  const { name, title, domains, rows = [], fields } = summary
  // The change has been made, so the command does not fail here.
  const peer = await client.id({ signal: AbortSignal.timeout(peerTimeoutMs) }).catch(() => undefined)
  const addresses = peer ? gatewayAddresses(name, peer, contactedHost(options)) : []
  const records = domains.flatMap(domain => dnsRecords(name, domain, peer ?? { addresses: [] }))
  const version = currentVersion(name)
  if (options.json) return printJson({ ...nameJson.write(name), cid: version?.cid ?? null, addresses, dns: records, ...fields })
  printLines(
    section(`${name.label}: ${title}`, [
      ...(version ? [['CID', `${version.cid}${version.path}`]] : []),
      ...(name.id === null ? [] : [['IPNS', `/ipns/${name.id}`]]),
      ...(name.tracking ? [['tracks', `${name.tracking.source}, up to ${sizeOrDash(name.tracking.bytesMax)}`]] : []),
      ...addresses.map(address => ['open', address]),
      ...name.domains.map(domain => ['domain', `https://${domain}/`]),
      ...rows
    ])
  )
  if (records.length > 0) printLines(['', ...recordLines(records)])
  if (peer && version && addresses.length + name.domains.length === 0)
    noteLine('This machine reaches no gateway of that peer: api.gateway in its service.json opens one, and has its public_url.')
}

/** The domains that `before` did not have. */
export function newDomains(name: Name, before: Name | null): readonly string[] {
  return name.domains.filter(domain => !before?.domains.includes(domain))
}

function recordLines(records: readonly DnsRecord[]): readonly string[] {
  const rows = records.map(({ name, type, value }) => {
    const shown = value === null ? '<the public IP address of your gateway>' : type === 'TXT' ? `"${value}"` : value
    return [name, `${type.padEnd(5)}  ${shown}`]
  })
  const alias = records.find(({ type }) => type === 'CNAME')?.value?.slice(0, -1)
  return [
    ...section('A domain works once it has these DNS records. They stay the same for every version:', rows),
    ...(alias ? [`At the top of a zone, which can have no CNAME, copy the A and AAAA records of ${alias}.`] : [])
  ]
}
