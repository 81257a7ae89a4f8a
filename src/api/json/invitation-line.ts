/**
 * An invitation as one line of text: the id, the secret and the addresses of a cluster, and a token that admits one peer. Anyone with this
 * line can become a member, so it must not appear in arguments and logs.
 */

import { invalid } from '../../errors.ts'
import { Secret } from '../../secret.ts'
import { isLoopback } from '../../text/address.ts'
import type { Multiaddr, PeerInfo } from '../../types.ts'
import { objectOf } from './fields.ts'
import { multiaddr, textField, textList } from './values.ts'

export interface Invitation {
  readonly clusterId: string
  /** 32 bytes; `null` if the cluster has no secret. */
  readonly secret: Secret<Uint8Array> | null
  /** At least one. */
  readonly addresses: readonly Multiaddr[]
  /** `null` in format 1, which admits any number of peers until the secret changes. */
  readonly token: Secret<Uint8Array> | null
}

/**
 * Addresses at which a new peer can join: those of this peer first. Loopback addresses are used only if there are no others, because then
 * all peers are on one machine.
 */
export function reachable({ addresses, clusterPeersAddresses }: PeerInfo): readonly Multiaddr[] {
  const all = [...new Set([...addresses, ...clusterPeersAddresses])]
  const remote = all.filter(address => !isLoopback(address))
  return (remote.length > 0 ? remote : all).slice(0, 8)
}

/** The number in the text is that of the format. */
const heads = { withoutToken: 'flotilla-invitation-1:', withToken: 'flotilla-invitation-2:' } as const
const tokenBytes = 32

export function formatInvitation({ clusterId, secret, addresses, token }: Invitation): string {
  const hex = secret === null ? '' : Buffer.from(secret.reveal()).toString('hex')
  const json = { cluster: clusterId, secret: hex, addresses, ...(token && { token: Buffer.from(token.reveal()).toString('base64url') }) }
  return `${token ? heads.withToken : heads.withoutToken}${Buffer.from(JSON.stringify(json)).toString('base64url')}`
}

/**
 * Finds the invitation in a text, also if a mail program has quoted and wrapped it.
 * @throws ClusterError `invalid`, whose message contains nothing of the text
 */
export function parseInvitation(text: string): Invitation {
  const found = [...text.replace(/[\s>\p{Cf}]/gu, '').matchAll(/(flotilla-invitation-[12]:)(?=([\w-]*))/g)]
  if (found.length === 0) throw invalid('an invitation is one line that "flotilla peers add" prints on a member')
  // Text after the invitation was joined to it, and decodes to garbage after the JSON. The JSON ends at its only closing brace.
  const documents = new Set(found.map(([, , encoded = '']) => /^[^}]*\}?/.exec(Buffer.from(encoded, 'base64url').toString())?.[0] ?? ''))
  if (documents.size > 1) throw invalid('the text has several invitations: take only one of them')
  const [document = ''] = documents
  const head = found[0]?.[1]
  try {
    const from = objectOf(JSON.parse(document), 'invitation')
    const secret = Buffer.from(textField(from, 'secret'), 'hex')
    const addresses = textList(multiaddr).read(from.addresses, 'addresses')
    const clusterId = textField(from, 'cluster')
    if (clusterId === '' || addresses.length === 0 || (secret.length !== 0 && secret.length !== 32)) throw new Error('a part is missing')
    const token = head === heads.withToken ? parseToken(textField(from, 'token')) : null
    return { clusterId, secret: secret.length === 0 ? null : new Secret<Uint8Array>(secret), addresses, token }
  } catch {
    // The original error is left out, because it contains a part of the text.
    throw invalid('the invitation is damaged: take the whole line that "flotilla peers add" prints')
  }
}

export function looksLikeInvitation(text: string): boolean {
  return Object.values(heads).some(head => text.includes(head))
}

/** @throws Error whose message contains a part of the text */
export function parseToken(text: string): Secret<Uint8Array> {
  const token = Buffer.from(text, 'base64url')
  if (token.length !== tokenBytes) throw new Error('the token is damaged')
  return new Secret<Uint8Array>(token)
}
