/**
 * The status of a pin as a line of JSON, written fast for lists of a hundred thousand pins. The part of a line that depends only on the
 * peer is serialized once.
 */
import type { PeerStatus, PinStatus, Status } from '../../types.ts'
import { peerStatusToJson, pinStatusToJson } from './pins.ts'
import { timeOrZero } from './values.ts'

/** The text before and after the time, for a copy with no other details than its status. */
interface Template {
  readonly peerName: string
  readonly ipfsId: string | null
  readonly before: string
  readonly after: string
}

/** Cached texts by status. The key is the list of addresses of the peer's Kubo, which all lines of a list share. */
const templates = new WeakMap<readonly string[], Map<Status, Template>>()
const noPeers: PinStatus['peers'] = new Map()
/** An arbitrary time, whose text is found in the line to split it. */
const placeholderMs = Date.UTC(1999, 11, 31, 23, 59, 58, 999)

/** The same text as `JSON.stringify(pinStatusToJson(status))`. */
export function pinStatusLine(status: PinStatus): string {
  const { cid, name, allocations, origins, created, metadata, peers } = status
  let text = JSON.stringify(pinStatusToJson({ cid, name, allocations, origins, created, metadata, peers: noPeers })).slice(0, -2)
  let comma = ''
  for (const [peer, copy] of peers) {
    text += `${comma}"${peer}":${copyText(copy)}`
    comma = ','
  }
  return `${text}}}`
}

function copyText(copy: PeerStatus): string {
  const { peerName, ipfsId, ipfsAddresses, status, error, attemptCount, priorityPin, nextAttempt, progress, timestamp } = copy
  if (error !== '' || attemptCount !== 0 || priorityPin || nextAttempt !== undefined || progress)
    return JSON.stringify(peerStatusToJson(copy))
  let byStatus = templates.get(ipfsAddresses)
  if (byStatus === undefined) templates.set(ipfsAddresses, (byStatus = new Map()))
  let known = byStatus.get(status)
  if (known === undefined || known.peerName !== peerName || known.ipfsId !== ipfsId) {
    const [before = '', after = ''] = JSON.stringify(peerStatusToJson({ ...copy, timestamp: placeholderMs })).split(
      timeOrZero.write(placeholderMs)
    )
    known = { peerName, ipfsId, before, after }
    byStatus.set(status, known)
  }
  return `${known.before}${timeOrZero.write(timestamp)}${known.after}`
}
