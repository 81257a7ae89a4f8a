/** The frames between two peers: hellos, calls with one response each, messages without one, and pings. */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { faultFromHeader, faultToHeader } from '../../src/api/json/fault.ts'
import { ClusterError, messageOf } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import { lengthBytes } from './frames.ts'

/** The first byte of a frame. A changed frame gets a new number, and no number gets a new meaning. */
export const kinds = { hello: 0, request: 1, answer: 2, fault: 3, cancel: 4, message: 5, ping: 6, pong: 7 } as const

/** Version of the frames. Peers of two versions refuse each other. The payloads of calls have their version in the names of the methods. */
export const protocolVersion = 1
/** A refused peer is told this version, which no release speaks. It then ends its link, and logs that the releases differ. */
export const refusingVersion = 0

/** The first frame in each direction of a stream. A peer sends it again when it has joined a cluster. */
export interface Hello {
  readonly version: number
  /** `null` while the peer belongs to none. */
  readonly clusterId: string | null
  /** The peer's name, for display. */
  readonly name: string
}

const text = z.string().max(1_024)
const helloShape = z.tuple([z.number(), text.nullable(), text])
const faultShape = z.tuple([z.string(), z.string()])

export function helloFrame({ version, clusterId, name }: Hello): Buffer {
  return framed(kinds.hello, 0, encode([version, clusterId, name]))
}

/** @throws Error if it is malformed */
export function readHello(body: Buffer): Hello {
  const [version, clusterId, name] = helloShape.parse(decode(body))
  return { version, clusterId, name }
}

/** Why two peers are incompatible; `undefined` if they are not. A peer without a cluster is accepted by all, as it may want to join. */
export function mismatch(
  peer: PeerId,
  { version, clusterId }: Pick<Hello, 'version' | 'clusterId'>,
  own: string | null
): ClusterError | undefined {
  if (version !== protocolVersion) {
    const message = `peer ${peer} speaks version ${version} of the peer protocol, this peer version ${protocolVersion}: run the same release on both`
    return new ClusterError({ code: 'refused' }, message)
  }
  if (clusterId === null || own === null || clusterId === own) return undefined
  const message = `peer ${peer} belongs to cluster ${clusterId}, this peer to cluster ${own}: two clusters with data cannot be merged`
  return new ClusterError({ code: 'wrong_cluster' }, message)
}

/** Header of a request: the payload follows. */
export function requestHead(id: number, method: string): Buffer {
  return namedHead(kinds.request, id, method)
}

/** Header of a message: the payload follows. */
export function messageHead(channel: string): Buffer {
  return namedHead(kinds.message, 0, channel)
}

/** Header of a response: the payload follows. */
export function answerHead(id: number): Buffer {
  return framed(kinds.answer, id)
}

export function cancelFrame(id: number): Buffer {
  return framed(kinds.cancel, id)
}

export function pingFrame(): Buffer {
  return framed(kinds.ping, 0)
}

export function pongFrame(): Buffer {
  return framed(kinds.pong, 0)
}

/** An error as a frame. A `ClusterError` keeps its code. Any other error is a bug on this side, and only its message is sent. */
export function faultFrame(id: number, error: unknown): Buffer {
  const fault = error instanceof ClusterError ? error.fault : isTimeout(error) ? ({ code: 'timeout' } as const) : undefined
  return framed(kinds.fault, id, encode([fault === undefined ? '' : faultToHeader(fault), messageOf(error).slice(0, 4_096)]))
}

/** The error as it was thrown. A bug on the other side, or an unknown code, becomes a plain Error. @throws Error if it is malformed */
export function readFault(body: Buffer, peer: PeerId): Error {
  const [fault, message] = faultShape.parse(decode(body))
  const known = faultFromHeader(fault)
  return known === undefined ? new Error(`peer ${peer} failed: ${message}`) : new ClusterError(known, message)
}

export interface Head {
  readonly kind: number
  /** Id of the call; 0 if the frame belongs to none. */
  readonly id: number
  readonly body: Buffer
}

/** @throws RangeError for a frame that is too short */
export function readFrameHead(frame: Buffer): Head {
  return { kind: frame.readUInt8(0), id: frame.readUInt32BE(1), body: frame.subarray(5) }
}

/** @throws RangeError for a frame that is too short */
export function readNamed(body: Buffer): { readonly name: string; readonly payload: Buffer } {
  const end = 1 + body.readUInt8(0)
  if (end > body.length) throw new RangeError('a name that is longer than its frame')
  return { name: body.toString('latin1', 1, end), payload: body.subarray(end) }
}

/** Whether `name` can name a method or a channel: up to 255 printable ASCII characters. */
export function isEndpointName(name: string): boolean {
  return /^[\x21-\x7e]{1,255}$/.test(name)
}

export function isTimeout(error: unknown): boolean {
  return error instanceof DOMException && error.name === 'TimeoutError'
}

export function unreachablePeer(peer: PeerId | null, reason: string, cause?: unknown): ClusterError {
  return new ClusterError({ code: 'peer_unreachable', peer }, peer === null ? reason : `peer ${peer} does not answer: ${reason}`, { cause })
}

function namedHead(kind: number, id: number, name: string): Buffer {
  const head = framed(kind, id, undefined, 1 + name.length)
  head.writeUInt8(name.length, lengthBytes + 5)
  head.write(name, lengthBytes + 6, 'latin1')
  return head
}

function framed(kind: number, id: number, body?: Uint8Array, more = 0): Buffer {
  const frame = Buffer.allocUnsafe(lengthBytes + 5 + (body?.length ?? 0) + more)
  frame.writeUInt8(kind, lengthBytes)
  frame.writeUInt32BE(id, lengthBytes + 1)
  if (body !== undefined) frame.set(body, lengthBytes + 5)
  return frame
}
