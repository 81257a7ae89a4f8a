/** Names and hosts at the gateway: where a name leads, and which hosts the operator has configured in Kubo. */
import type { Cid } from '../types.ts'

export type Resolution =
  /** `own`: it is a name of the cluster, or leads to one. */
  | ({ readonly kind: 'found'; readonly own?: OwnName } & NameValue)
  /** The domain has no DNSLink. */
  | { readonly kind: 'absent' }
  /** No valid record of an IPNS name was found, or a DNSLink leads to such a name. */
  | { readonly kind: 'broken' }
  /** The DNS or Kubo did not answer, or too many names are being looked up. `isAmbiguous`: the domain has several DNSLinks. */
  | { readonly kind: 'unknown'; readonly isAmbiguous?: boolean }

export interface NameValue {
  readonly root: Cid
  /** The segments below the root, of which none is empty, `.` or `..`. */
  readonly path: readonly string[]
}

/** A name of the cluster, as the agreed state has it. */
export interface OwnName {
  readonly current: SiteVersion
  /** All that it keeps, with the current one. */
  readonly versions: readonly SiteVersion[]
  /** The number of the newest version that it has ever had. */
  readonly lastNumber: number
  /** What the record says. If the current version is a folder below a root, this names the folder by its own CID. */
  readonly published?: NameValue | undefined
  /** The signed IPNS record. A tracked name has none. */
  readonly record?: { readonly bytes: Uint8Array; readonly ttlMs: number } | undefined
}

export interface SiteVersion extends NameValue {
  readonly number: number
}

/** The name as anybody may learn it: a path through the root would reveal, and `..` would reach, what lies beside a published folder. */
export function asPublished(name: OwnName | undefined): OwnName | undefined {
  if (name?.published === undefined) return name
  const current = { ...name.published, number: name.current.number }
  return { ...name, current, versions: [current] }
}

/** @param below a path that is appended to that of each version */
export function resolutionOf(name: OwnName, below: readonly string[] = []): Resolution {
  const extend = (version: SiteVersion) => ({ ...version, path: [...version.path, ...below] })
  const own =
    below.length === 0 ? name : { current: extend(name.current), versions: name.versions.map(extend), lastNumber: name.lastNumber }
  return { kind: 'found', root: own.current.root, path: own.current.path, own }
}

/** @see https://github.com/ipfs/kubo/blob/master/docs/config.md#gateway */
export interface GatewayConfig {
  /** `Gateway.PublicGateways` */
  readonly hosts: readonly GatewayHost[]
  /** Whether other hosts show the site of their DNSLink. */
  readonly hasDnsLink: boolean
  /** Whether other hosts serve only what a client can verify: blocks, CARs and IPNS records. */
  readonly isTrustlessOnly: boolean
}

export interface GatewayHost {
  /** A host, perhaps with a port. `*` stands for one label. */
  readonly pattern: string
  /** Prefixes such as `/ipfs`. */
  readonly paths: readonly string[]
  /** Whether each root is shown on a subdomain of its own. */
  readonly hasSubdomains: boolean
  /** Whether other paths show the site of the host's DNSLink. */
  readonly hasDnsLink: boolean
  /** Whether a domain becomes one label of a subdomain also without HTTPS. */
  readonly inlinesDnsLink: boolean
  readonly isTrustlessOnly: boolean
}

/** Kubo's defaults. */
export const defaultGatewayConfig: GatewayConfig = {
  hosts: [
    {
      pattern: 'localhost',
      paths: ['/ipfs', '/ipns'],
      hasSubdomains: true,
      hasDnsLink: true,
      inlinesDnsLink: false,
      isTrustlessOnly: false
    }
  ],
  hasDnsLink: true,
  isTrustlessOnly: false
}
