/** Names and hosts at the gateway: where a name leads, and which hosts the operator has configured in Kubo. */
import type { Cid } from '../types.ts'

export type Resolution =
  /** `path` has the segments below the root, of which none is empty, `.` or `..`. */
  | { readonly kind: 'found'; readonly root: Cid; readonly path: readonly string[] }
  /** The domain has no DNSLink. */
  | { readonly kind: 'absent' }
  /** No valid record of an IPNS name was found, or a DNSLink leads to such a name. */
  | { readonly kind: 'broken' }
  /** The DNS or Kubo did not answer, or too many names are being looked up. */
  | { readonly kind: 'unknown' }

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
