/**
 * A reader's position in the feed. The log index of the pins is the same on every peer, and copies and events are numbered by the peer that
 * has them, so a reader can resume on any peer.
 */
import type { PeerId } from '../../../src/types.ts'

export interface Cursor {
  /** Log index of the last change of a pin. */
  readonly pins: number
  /** Position of the last change of a copy on each peer. */
  readonly copies: ReadonlyMap<PeerId, number>
  /** Position of the last event of each peer. */
  readonly events: ReadonlyMap<PeerId, number>
  /** Versions of the lists of peers and problems. They are local to this peer, and not part of the text form. */
  readonly lists: { readonly peers: number; readonly problems: number }
}

/** Characters that are kept of each id. Peer ids share a prefix, so their ends are used. */
const clusterLength = 8
const peerLength = 8

/** The text form, which needs no escaping in a URL. */
export function formatCursor({ pins, copies, events }: Cursor, { clusterId }: { readonly clusterId: string }): string {
  const peers = [...new Set([...copies.keys(), ...events.keys()])].map(peer =>
    [peer.slice(-peerLength), (copies.get(peer) ?? 0).toString(36), (events.get(peer) ?? 0).toString(36)].join('.')
  )
  return [`${clusterId.slice(0, clusterLength)}.${pins.toString(36)}`, ...peers].join('_')
}

/**
 * @param text from {@link formatCursor}, or the plain log index of an export
 * @returns `undefined` if it is neither, or comes from another cluster
 */
export function parseCursor(
  text: string,
  { clusterId, members }: { readonly clusterId: string; readonly members: readonly PeerId[] }
): Omit<Cursor, 'lists'> | undefined {
  const [copies, events] = [new Map<PeerId, number>(), new Map<PeerId, number>()]
  if (/^\d{1,15}$/.test(text)) return { pins: Number(text), copies, events }
  const [head = '', ...rest] = text.split('_')
  const [cluster, index = ''] = head.split('.')
  if (cluster !== clusterId.slice(0, clusterLength) || !isNumber(index)) return undefined
  const byEnd = new Map(members.map(peer => [peer.slice(-peerLength), peer]))
  for (const part of rest) {
    const [end = '', copy = '', event = ''] = part.split('.')
    const peer = byEnd.get(end)
    if (!isNumber(copy) || !isNumber(event)) return undefined
    if (peer === undefined) continue // it is no member any more
    if (copy !== '0') copies.set(peer, Number.parseInt(copy, 36))
    if (event !== '0') events.set(peer, Number.parseInt(event, 36))
  }
  return { pins: Number.parseInt(index, 36), copies, events }
}

function isNumber(text: string): boolean {
  return /^[\da-z]{1,10}$/.test(text)
}
