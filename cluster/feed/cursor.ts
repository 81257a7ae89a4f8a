/**
 * How far a reader is. The log index of the pins is the same on every peer, and copies and events are numbered by the peer that has them, so
 * any peer can go on where another one has stopped.
 */
import type { PeerId } from '../../src/types.ts'

export interface Place {
  /** Log index of the last change of a pin. */
  readonly pins: number
  /** Position of the last change of a copy on each peer. */
  readonly copies: ReadonlyMap<PeerId, number>
  /** Position of the last event of each peer. */
  readonly events: ReadonlyMap<PeerId, number>
  /** Numbers of the latest lists of peers and problems. They mean something only on this peer, and are not part of the text. */
  readonly lists: { readonly peers: number; readonly problems: number }
}

/** Characters of ids. Those at the end differ most. */
const clusterLength = 8
const peerLength = 8

/** Has only characters that need no escape in a URL. */
export function textOf({ pins, copies, events }: Place, { clusterId }: { readonly clusterId: string }): string {
  const peers = [...new Set([...copies.keys(), ...events.keys()])].map(peer =>
    [peer.slice(-peerLength), (copies.get(peer) ?? 0).toString(36), (events.get(peer) ?? 0).toString(36)].join('.')
  )
  return [`${clusterId.slice(0, clusterLength)}.${pins.toString(36)}`, ...peers].join('_')
}

/**
 * @param text from {@link textOf}, or the plain log index of an export
 * @returns `undefined` if it is neither, or comes from another cluster
 */
export function placeOf(
  text: string,
  { clusterId, members }: { readonly clusterId: string; readonly members: readonly PeerId[] }
): Omit<Place, 'lists'> | undefined {
  const nobody = { copies: new Map<PeerId, number>(), events: new Map<PeerId, number>() }
  if (/^\d{1,15}$/.test(text)) return { pins: Number(text), ...nobody }
  const [head = '', ...rest] = text.split('_')
  const [cluster, index = ''] = head.split('.')
  if (cluster !== clusterId.slice(0, clusterLength) || !isNumber(index)) return undefined
  const byEnd = new Map(members.map(peer => [peer.slice(-peerLength), peer]))
  const { copies, events } = nobody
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
