/**
 * Parses text and bytes into CIDs, peer ids, multiaddresses and durations. Input is parsed once, where it arrives; the error for invalid
 * input is one sentence that says what was expected.
 */

import { varint } from 'multiformats'
import { base2 } from 'multiformats/bases/base2'
import { base8 } from 'multiformats/bases/base8'
import { base10 } from 'multiformats/bases/base10'
import * as base16Family from 'multiformats/bases/base16'
import * as base32Family from 'multiformats/bases/base32'
import * as base36Family from 'multiformats/bases/base36'
import { base58btc, base58flickr } from 'multiformats/bases/base58'
import * as base64Family from 'multiformats/bases/base64'
import { base256emoji } from 'multiformats/bases/base256emoji'
import { identity } from 'multiformats/bases/identity'
import type { MultibaseDecoder } from 'multiformats/bases/interface'
import { CID } from 'multiformats/cid'
import { decode as decodeMultihash } from 'multiformats/hashes/digest'
import { invalid, tryParse } from '../errors.ts'
import { Recent } from '../runtime/recent.ts'
import { withoutLogin } from '../secret.ts'
import type { Cid, IpfsPath, Multiaddr, PeerId } from '../types.ts'
import { textLength, writeText } from './base32.ts'
import { isCidV0, writeCidV0 } from './base58.ts'
import { utf8Text } from './bytes.ts'

// They are not imported from `multiformats/basics`, which would add its hash functions to browser bundles.
const families = [base16Family, base32Family, base36Family, base64Family].flatMap(family => Object.values(family))
const bases = [base2, base8, base10, base58btc, base58flickr, base256emoji, identity, ...families]
/** All multibase decoders by their prefix character. Kubo accepts all of them. */
const decoders = new Map<string, MultibaseDecoder<string>>(bases.map(base => [base.prefix, base.decoder]))

/**
 * Text in a base that is not a power of two may be only this long, because decoding takes quadratic time. Kubo refuses hashes of more than 128 bytes,
 * whose CIDs are shorter than this.
 */
const slowDigitsMax = 1_024
/** These are the prefixes of base 10, 36 and 58, and the first letter of version 0, which has no prefix. */
const slowPrefixes = '9kKzZQ'
/** The shortest CID has a prefix and four bytes. The library refuses a shorter text by an exception, which takes longer than to parse a CID. */
const cidLengthMin = 5

function isOutOfRange(text: string): boolean {
  return text.length < cidLengthMin || (text.length > slowDigitsMax && slowPrefixes.includes(text.charAt(0)))
}

function decodeCid(text: string): CID | undefined {
  if (isOutOfRange(text)) return undefined
  // A CID of version 0 has no prefix, so no decoder begins with its "Q". The library then uses base58btc.
  return tryParse(() => CID.parse(text, decoders.get(String.fromCodePoint(text.codePointAt(0) ?? 0))))
}

/** @throws ClusterError `invalid` */
export function parseCid(text: string): Cid {
  const cid = tryCid(text)
  if (cid === undefined) throw invalid(`"${shorten(text)}" is not a CID: expected text like bafybei… or Qm…`)
  return cid
}

export function tryCid(text: string): Cid | undefined {
  if (isCommonCid(text) || canonicalBytes(text) !== undefined) return text as Cid
  const cid = decodeCid(text)
  // `cid.toString()` would return the text as it came if the base is the same.
  return cid && tryParse(() => cidFromBytes(cid.bytes))
}

/** Recognizes a CID of a raw or dag-pb block with SHA-256 without decoding it, which would take much of the time of a long list. */
function isCommonCid(text: string): boolean {
  if (/^baf(?:kre|ybe)i[a-h][a-z2-7]{50}[aeimquy4]$/.test(text)) return true
  // The digits of base58 are in the order of ASCII. The two limits are the CIDs of the lowest and the highest hash.
  const isInRange = text >= 'QmNLei78zWmzUdbeRB3CiUfAizWUrbeeZh5K1rhAQKCh51' && text <= 'QmfZy5bvk7a3DQAjCbGNtmrPXWkyVvPrdnZMyBZ5q5ieKG'
  return isInRange && /^[1-9A-HJ-NP-Za-km-z]{46}$/.test(text)
}

/** A canonical text is version 1 in lower-case base32, or version 0. */
const canonicalForm = /^(?:ba[e-h][a-z2-7]+|Qm\w{44})$/
/** The same CID is decoded several times within milliseconds, for rows and for messages. */
const recentBytes = new Recent<string, Uint8Array>(512)

/** Decodes a CID whose text needs no conversion, as nearly all do. @returns `undefined` for any other text */
function canonicalBytes(text: string): Uint8Array | undefined {
  const recent = recentBytes.get(text)
  if (recent !== undefined || !canonicalForm.test(text)) return recent
  return tryParse(() => {
    const bytes = text.startsWith('Q') ? base58btc.baseDecode(text) : base32Family.base32.decode(text)
    if (layoutOf(bytes).end !== bytes.length) return undefined
    recentBytes.set(text, bytes)
    return bytes
  })
}

/** As {@link tryCid}, and also the irregular texts that Kubo takes for a CID (go-cid, `Decode`), such as version 0 with the prefix of a base. */
export function tryKuboCid(text: string): Cid | undefined {
  const regular = tryCid(text)
  if (regular !== undefined || isOutOfRange(text)) return regular
  return tryParse(() => {
    const bytes = decodeLeniently(text)
    return bytes && cidFromBytes(CID.decode(bytes).bytes)
  })
}

/** The bases of RFC 4648. `restBytes` has the bytes that Go gets from an incomplete group, by the number of its digits. */
const groupedBases = [
  { prefixes: 'bBcC', zero: 'a', groupBytes: 5, restBytes: [0, 0, 1, 0, 2, 3, 0, 4] },
  { prefixes: 'vVtT', zero: '0', groupBytes: 5, restBytes: [0, 0, 1, 0, 2, 3, 0, 4] },
  { prefixes: 'mMuU', zero: 'A', groupBytes: 3, restBytes: [0, 0, 1, 2] }
] as const

/** Go skips line ends in base 32 and 64, ignores the bits after the last byte, and adds leading zeros in base 2. @throws Error */
function decodeLeniently(text: string): Uint8Array | undefined {
  const prefix = String.fromCodePoint(text.codePointAt(0) ?? 0)
  const decoder = decoders.get(prefix)
  if (prefix === '0') return decoder?.decode(text.slice(1).padStart(8 * Math.ceil((text.length - 1) / 8) + 1, '0'))
  const base = groupedBases.find(({ prefixes }) => prefixes.includes(prefix))
  if (base === undefined) return decoder?.decode(text)
  const digits = text.slice(1).replace(/[\r\n=]/g, '')
  const groupDigits = base.restBytes.length
  const groups = Math.floor(digits.length / groupDigits)
  const bytes = decoder?.decode(prefix + digits.padEnd((groups + 1) * groupDigits, base.zero))
  return bytes?.slice(0, groups * base.groupBytes + (base.restBytes[digits.length % groupDigits] ?? 0))
}

/** The canonical text of a decoded CID. */
export function cidOf(cid: CID): Cid {
  return cid.toString() as Cid // the library writes version 0 in base58btc and version 1 in base32
}

/** @returns shared bytes, which must not be changed */
export function cidBytes(cid: Cid): Uint8Array {
  return canonicalBytes(cid) ?? CID.parse(cid).bytes
}

/** The text of a CID is written here first, unless the CID contains a large block. */
const textBuffer = new Uint8Array(256)

/** @throws Error for bytes that are not a CID, or that cannot be written as text */
export function cidFromBytes(bytes: Uint8Array): Cid {
  const whole = { bytes, start: 0, end: bytes.length }
  if (isCidV0(bytes, 0, bytes.length)) return utf8Text(textBuffer.subarray(0, writeCidV0(textBuffer, 0, whole))) as Cid
  // The library decodes some CIDs that it cannot parse, such as version 0 with a digest of another length. It throws for those here.
  if (bytes[0] !== 1 || layoutOf(bytes).end !== bytes.length) return cidOf(CID.parse(CID.decode(bytes).toString()))
  const length = textLength(bytes.length)
  const buffer = length > textBuffer.length ? new Uint8Array(length) : textBuffer
  return utf8Text(buffer.subarray(0, writeText(buffer, 0, whole))) as Cid
}

type CidLayout = Readonly<Record<'codec' | 'hash' | 'multihashStart' | 'digestStart' | 'end', number>>

/**
 * Reads the codes and the offsets of the CID with which `bytes` begin, without checking its version. `CID.inspectBytes` does the same, but
 * makes a view of the bytes for each number, which takes longer than decoding the text.
 *
 * @throws RangeError if a varint is cut off or malformed
 */
export function layoutOf(bytes: Uint8Array): CidLayout {
  // Version 0 is a bare multihash of a dag-pb block.
  const isV0 = bytes[0] === 0x12
  const [codec, codecBytes] = isV0 ? [0x70, 0] : varint.decode(bytes, 1)
  const multihashStart = isV0 ? 0 : 1 + codecBytes
  const [hash, hashBytes] = varint.decode(bytes, multihashStart)
  const [digestBytes, lengthBytes] = varint.decode(bytes, multihashStart + hashBytes)
  const digestStart = multihashStart + hashBytes + lengthBytes
  return { codec, hash, multihashStart, digestStart, end: digestStart + digestBytes }
}

/** The CID in version 1 for one in version 0, and the other way round. Only dag-pb with SHA-256 has both; they name the same content. */
export function otherVersionOf(cid: Cid): Cid | undefined {
  const bytes = cidBytes(cid)
  if (bytes[0] === 0x12) return cidFromBytes(Uint8Array.of(1, 0x70, ...bytes))
  return bytes[0] === 1 && bytes[1] === 0x70 && bytes[2] === 0x12 && bytes[3] === 0x20 ? cidFromBytes(bytes.slice(2)) : undefined
}

/** `cid`, and its other version if it has one. */
export function versionsOf(cid: Cid): readonly Cid[] {
  const other = otherVersionOf(cid)
  return other === undefined ? [cid] : [cid, other]
}

/** The same block as a raw one, which has no links. */
export function asRaw(cid: Cid): Cid {
  return cidFromBytes(Uint8Array.of(1, 0x55, ...multihashOf(cid)))
}

/** The same block as dag-pb, in version 1. */
export function asDagPb(cid: Cid): Cid {
  return cidFromBytes(Uint8Array.of(1, 0x70, ...multihashOf(cid)))
}

/** The multihash, by which Kubo stores a block whatever the version and the codec of its CID. @returns shared bytes, which must not be changed */
export function multihashOf(cid: Cid): Uint8Array {
  const bytes = cidBytes(cid)
  return bytes.subarray(layoutOf(bytes).multihashStart)
}

/** A list of pins names the same few peers again and again. */
const recentPeerIds = new Recent<string, PeerId>(512)

/** @throws ClusterError `invalid` */
export function parsePeerId(text: string): PeerId {
  const id = recentPeerIds.get(text) ?? tryPeerId(text)
  if (id === undefined) throw invalid(`"${shorten(text)}" is not a peer id: expected text like 12D3Koo… or Qm…`)
  recentPeerIds.set(text, id)
  return id
}

/** Accepts the base58 form and the CID form (libp2p-key). @returns the base58 form */
export function tryPeerId(text: string): PeerId | undefined {
  if (text.length > slowDigitsMax) return undefined
  return tryParse(() => {
    const multihash = /^(Qm|1)/.test(text) ? base58btc.decode(`z${text}`) : libp2pKey(text)
    if (multihash === undefined) return undefined
    const { code, size } = decodeMultihash(multihash)
    // Short public keys are identity hashes, long ones are SHA-256 (libp2p specification, peer-ids).
    const isPeerId = (code === 0 && size > 0 && size <= 64) || (code === 0x12 && size === 32)
    return isPeerId ? (base58btc.encode(multihash).slice(1) as PeerId) : undefined
  })
}

function libp2pKey(text: string): Uint8Array | undefined {
  const cid = decodeCid(text)
  return cid?.code === 0x72 ? cid.multihash.bytes : undefined
}

/** @throws ClusterError `invalid` */
export function parseMultiaddr(text: string): Multiaddr {
  const parts = text.split('/')
  const looksRight = text.startsWith('/') && parts.length >= 3 && parts.slice(1).every(part => part !== '')
  if (!looksRight) {
    throw invalid(`"${shorten(withoutLogin(text))}" is not a multiaddress: expected text like /ip4/127.0.0.1/tcp/9096`)
  }
  return text as Multiaddr
}

/** Whether Kubo still has to resolve `target`. */
export function isPath(target: Cid | IpfsPath): target is IpfsPath {
  return target.startsWith('/')
}

type Units = Readonly<Record<string, number>>
const goUnitsMs: Units = { ns: 1e-6, us: 1e-3, µs: 1e-3, μs: 1e-3, ms: 1, s: 1_000, m: 60_000, h: 3_600_000 }
const unitsMs: Units = { ...goUnitsMs, d: 86_400_000, w: 604_800_000 }

/** A boolean as Go's `strconv.ParseBool` accepts it; `undefined` for any other text. */
export function parseBoolean(text: string): boolean | undefined {
  if (/^(1|t|T|TRUE|true|True)$/.test(text)) return true
  return /^(0|f|F|FALSE|false|False)$/.test(text) ? false : undefined
}

/** A duration of Go, or one with weeks and days of 24 hours (`2w`, `1d12h`), in milliseconds. @throws ClusterError `invalid` */
export function parseDuration(text: string): number {
  return durationIn(unitsMs, text)
}

/** Reads only what Kubo accepts: `1h30m`, `200ms`, `0`. @throws ClusterError `invalid` @see https://pkg.go.dev/time#ParseDuration */
export function parseGoDuration(text: string): number {
  return durationIn(goUnitsMs, text)
}

function durationIn(units: Units, text: string): number {
  if (text === '0') return 0
  // One number with its unit at a time: an expression for the whole text would backtrack, with quadratic time for long digits.
  const part = /(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|μs|ms|[smhdw])/y
  const start = /^[+-]/.test(text) ? 1 : 0
  part.lastIndex = start
  let sum = 0
  let end = start
  for (let found = part.exec(text); found !== null; found = part.exec(text)) {
    const unitMs = units[found[2] ?? '']
    if (unitMs === undefined) break
    sum += Number(found[1]) * unitMs
    end = part.lastIndex
  }
  if (end === start || end < text.length) throw invalid(`"${shorten(text)}" is not a duration: expected text like 30s, 5m or 1h30m`)
  return text.startsWith('-') ? -sum : sum
}

/** Milliseconds as Go prints a duration: `1m30s`, `200ms`, `0s`. */
export function formatDuration(ms: number): string {
  if (ms === 0) return '0s'
  if (ms < 1_000) return `${ms}ms`
  const hours = Math.floor(ms / 3_600_000)
  const minutes = Math.floor((ms % 3_600_000) / 60_000)
  const seconds = (ms % 60_000) / 1_000
  return `${hours > 0 ? `${hours}h` : ''}${hours > 0 || minutes > 0 ? `${minutes}m` : ''}${seconds}s`
}

/** Text for an error message, cut off because the input may be a megabyte long. */
export function shorten(text: string): string {
  return text.length <= 120 ? text : `${text.slice(0, 120)}…`
}
