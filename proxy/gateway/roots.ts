/** The root of a request as it is written in a path or in a subdomain: a CID, an IPNS key, a domain, or the label of an own name. */
import { base36 } from 'multiformats/bases/base36'
import { base58btc } from 'multiformats/bases/base58'
import { CID } from 'multiformats/cid'
import { invalid } from '../../src/errors.ts'
import { cidBytes, tryCid, tryPeerId } from '../../src/text/codec.ts'
import type { Cid, PeerId } from '../../src/types.ts'

export type Root = { readonly kind: 'cid'; readonly cid: Cid } | Name

/** A key is in base36, and a domain or label in lower case. */
export interface Name {
  readonly kind: 'key' | 'domain' | 'label'
  readonly name: string
}

export type Namespace = 'ipfs' | 'ipns'

const labelLengthMax = 63
/** Kubo refuses hashes of more than 128 bytes, and writing a longer one in base36 would take quadratic time. */
const rootLengthMax = 512
const libp2pKey = 0x72

/** @returns `undefined` if `text` is no root in this namespace */
export function rootOf(namespace: Namespace, text: string): Root | undefined {
  if (text.length > rootLengthMax) return undefined
  const cid = tryCid(text)
  if (namespace === 'ipfs') return cid && { kind: 'cid', cid }
  const peerId = tryPeerId(text)
  if (peerId) return nameOfKey(peerId)
  // Early versions of Kubo wrote keys as CIDs with another codec.
  if (cid) return keyWith(CID.decode(cidBytes(cid)).multihash.bytes)
  // A wildcard certificate covers one label, so `my.v-long.example` is also written `my-v--long-example`.
  return domainOf(text.includes('.') ? text : text.replace(/--?/g, dashes => (dashes === '--' ? '-' : '.')))
}

export function nameOfKey(id: PeerId): Name {
  return keyWith(base58btc.baseDecode(id))
}

export function domainOf(text: string): Name | undefined {
  const name = text.toLowerCase().replace(/\.$/, '')
  return name.length <= 253 && /^[\w-]{1,63}(\.[\w-]{1,63})*$/.test(name) ? { kind: 'domain', name } : undefined
}

/**
 * The root in a subdomain, which has no capitals and fits the DNS.
 * @see https://specs.ipfs.tech/http-gateways/subdomain-gateway/
 * @throws ClusterError `invalid` if it is too long
 */
export function dnsLabelOf(root: Root, { inlinesDomain }: { readonly inlinesDomain: boolean }): string {
  if (root.kind === 'domain' && !inlinesDomain) return root.name
  const label = root.kind === 'cid' ? cidLabelOf(root.cid) : root.name.replaceAll('-', '--').replaceAll('.', '-')
  if (label.length <= labelLengthMax) return label
  throw invalid(
    `${root.kind === 'domain' ? 'inlined DNSLink' : root.kind === 'label' ? 'name' : 'CID'} incompatible with DNS label length limit of 63: ${label}`
  )
}

/** Whether a client should be sent from this text of a subdomain to {@link dnsLabelOf}. */
export function needsOtherLabel(root: Root, text: string): boolean {
  if (root.kind === 'domain' || root.kind === 'label') return false
  return text.length > labelLengthMax || (root.kind === 'key' && tryPeerId(text) === undefined)
}

function keyWith(multihash: Uint8Array): Name {
  return { kind: 'key', name: base36.encode(Uint8Array.of(1, libp2pKey, ...multihash)) }
}

function cidLabelOf(cid: Cid): string {
  const v1 = CID.decode(cidBytes(cid)).toV1()
  const base32 = v1.toString()
  return base32.length <= labelLengthMax ? base32 : v1.toString(base36)
}
