/**
 * The agreed admission state: removed and replaced peers, and invitations. Only the hash of an invitation's token is stored, so reading the state does
 * not reveal it.
 *
 * A removal is stored as a note. Every released version writes notes in the same way, so removals are agreed even during a rolling upgrade,
 * and every version includes them in snapshots. So is a replacement, whose notes 0.6.0 stores and ignores. Invitations have rows of their
 * own, and need every member to support them.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import type { PeerId } from '../../../src/types.ts'
import { key, numberKey, prefixRange } from '../store/keys.ts'
import type { Rows, WriteOp } from '../store/store.ts'
import { type Note, noteKey, noteRows } from './notes.ts'

/** Times are Unix milliseconds, in cluster time. */
export type PeerAdmissionChange =
  | {
      readonly verb: 'invite'
      /** SHA-256 of the token, 64 hexadecimal digits. */
      readonly hash: string
      readonly at: number
      readonly expireAt: number
      /** The member that made the invitation. */
      readonly by: PeerId
      /** The only peer that may use the invitation; `null`: the first one that comes. */
      readonly peer: PeerId | null
    }
  | { readonly verb: 'revoke'; readonly hash: string }
  /** `peer` uses the invitation with this hash. */
  | { readonly verb: 'admit'; readonly hash: string; readonly peer: PeerId; readonly at: number }

type ChangeOf<Verb> = Extract<PeerAdmissionChange, { verb: Verb }>

/**
 * Why nothing was changed. `full`: too many invitations are open. The others: why an invitation does not admit a peer, or cannot be
 * revoked.
 */
export const denials = ['full', 'unknown', 'expired', 'used', 'for_another', 'removed'] as const
export type Denial = (typeof denials)[number]

export interface AgreedInvitation {
  readonly hash: string
  readonly at: number
  readonly expireAt: number
  readonly by: PeerId
  readonly peer: PeerId | null
  /** Log index of the entry that made it. */
  readonly index: number
  readonly used: { readonly by: PeerId; readonly at: number; readonly index: number } | null
}

interface Removal {
  /** Unix milliseconds. */
  readonly at: number
  /** Log indexes of the notes that say so, ascending. */
  readonly indexes: readonly number[]
}

export interface PeerAdmission {
  /** Invitations by hash, in the order in which they were made. */
  readonly invitations: ReadonlyMap<string, AgreedInvitation>
  /** Removed peers, in the order of their removal. Each stays out until it is invited again. */
  readonly removed: ReadonlyMap<PeerId, Removal>
  /** Peers whose place another has taken or is taking, with their names. Each may take it back (`peers/replacement.ts`). */
  readonly replaced: ReadonlyMap<PeerId, string>
  /** Whether there is an {@link invitedNote}. Ask {@link hasInvited} instead, because 0.8.0 made invitations without one. */
  readonly isInvitedNoted: boolean
}

export const emptyPeerAdmission: PeerAdmission = { invitations: new Map(), removed: new Map(), replaced: new Map(), isInvitedNoted: false }

/** Whether the cluster has ever made an invitation, and so has handed out its secret. */
export function hasInvited({ isInvitedNoted, invitations }: PeerAdmission): boolean {
  return isInvitedNoted || invitations.size > 0
}

/** Limit on stored invitations. Used and expired ones are evicted for new ones. */
const invitationsMax = 1_000
/** Removed peers that are remembered, and as many replaced ones. The oldest is forgotten first. */
const removedMax = 10_000

export const invitationPrefix = 'i/'
/** Rewritten by every change of admission, so that a plan can guard all of it with one row. Exists only with etcd. */
export const stampKey = key('f/admission')
const text = z.string()
const whole = z.int().nonnegative()
const rowShape = z.tuple([whole, whole, whole, text, text.nullable(), z.tuple([text, whole, whole]).nullable()])

export interface PeerAdmissionStep {
  readonly admission: PeerAdmission
  readonly writes: readonly WriteOp[]
  readonly denial: Denial | null
}

export function changedPeerAdmission(before: PeerAdmission, change: PeerAdmissionChange, index: number): PeerAdmissionStep {
  switch (change.verb) {
    case 'invite':
      return invited(before, change, index)
    case 'revoke':
      return revoked(before, change.hash)
    case 'admit':
      return admitted(before, change, index)
  }
}

function invited(before: PeerAdmission, { verb: _, ...invitation }: ChangeOf<'invite'>, index: number): PeerAdmissionStep {
  const invitations = new Map(before.invitations)
  const writes: WriteOp[] = []
  for (const { hash, used, expireAt } of before.invitations.values()) {
    if (invitations.size < invitationsMax) break
    if (used === null && expireAt > invitation.at) continue
    invitations.delete(hash)
    writes.push({ type: 'delete', key: rowOf(hash) })
  }
  if (invitations.size >= invitationsMax) return denied(before, 'full')
  const created = { ...invitation, index, used: null }
  invitations.set(invitation.hash, created)
  return { admission: { ...before, invitations }, writes: [...writes, writeOf(created)], denial: null }
}

function revoked(before: PeerAdmission, hash: string): PeerAdmissionStep {
  const invitation = before.invitations.get(hash)
  if (invitation === undefined) return denied(before, 'unknown')
  if (invitation.used !== null) return denied(before, 'used')
  const invitations = new Map(before.invitations)
  invitations.delete(hash)
  return { admission: { ...before, invitations }, writes: [{ type: 'delete', key: rowOf(hash) }], denial: null }
}

function admitted(before: PeerAdmission, change: ChangeOf<'admit'>, index: number): PeerAdmissionStep {
  const { hash, peer, at } = change
  const removal = before.removed.get(peer)
  const invitation = before.invitations.get(hash)
  const denial = denialOf(invitation, removal, change)
  if (invitation === undefined || denial !== null) return denied(before, denial ?? 'unknown')
  // A retry: the response was lost, or the leader changed before the peer became a member.
  if (invitation.used !== null) return { admission: before, writes: [], denial: null }
  const used = { ...invitation, used: { by: peer, at, index } }
  const removed = new Map(before.removed)
  removed.delete(peer)
  const notes = (removal?.indexes ?? []).map((index): WriteOp => ({ type: 'delete', key: noteKey(index) }))
  return {
    admission: { ...before, invitations: new Map(before.invitations).set(hash, used), removed },
    writes: [writeOf(used), ...notes],
    denial: null
  }
}

function denialOf(invitation: AgreedInvitation | undefined, removal: Removal | undefined, { peer, at }: ChangeOf<'admit'>): Denial | null {
  // A removed peer needs an invitation that names it and is newer than the removal. Otherwise it could rejoin with a leaked invitation for
  // another peer.
  const isReinvited = invitation?.peer === peer && invitation.index > (removal?.indexes.at(-1) ?? 0)
  if (removal !== undefined && !isReinvited) return 'removed'
  if (invitation === undefined) return 'unknown'
  if (invitation.peer !== null && invitation.peer !== peer) return 'for_another'
  if (invitation.used !== null && invitation.used.by !== peer) return 'used'
  return at >= invitation.expireAt ? 'expired' : null
}

function denied(admission: PeerAdmission, denial: Denial): PeerAdmissionStep {
  return { admission, writes: [], denial }
}

const removalPrefix = 'removed '

/** The note that keeps `peer` out. */
export function removalNote(peer: PeerId, at: number): Note {
  return { at, text: `${removalPrefix}${peer}` }
}

/** The peer that a note removes; `undefined` for any other note. */
function removedBy({ text }: Note): PeerId | undefined {
  // The proposer has validated the id.
  return text.startsWith(removalPrefix) && isId(text.slice(removalPrefix.length)) ? (text.slice(removalPrefix.length) as PeerId) : undefined
}

const replacementPattern = /^(?:replaced (?<former>\w+) (?<name>.*)|returned (?<returned>\w+))$/s

/** The note that another peer takes the place of this member. */
export function replacementNote({ id, name }: { readonly id: PeerId; readonly name: string }, at: number): Note {
  return { at, text: `replaced ${id} ${name}` }
}

/** The note that a replaced peer has its place back. */
export function returnNote(peer: PeerId, at: number): Note {
  return { at, text: `returned ${peer}` }
}

const invitedText = 'invited'

/** The note that the cluster has made an invitation. It outlasts the row, which a revocation deletes. */
export function invitedNote(at: number): Note {
  return { at, text: invitedText }
}

export function isAdmissionNote(note: Note): boolean {
  return note.text === invitedText || removedBy(note) !== undefined || replacementPattern.test(note.text)
}

/** Applies a note. @returns `before` itself if the note is about something else */
export function notedPeerAdmission(before: PeerAdmission, note: Note, index: number): PeerAdmissionStep {
  if (!isAdmissionNote(note)) return { admission: before, writes: [], denial: null }
  const [removed, replaced] = [new Map(before.removed), new Map(before.replaced)]
  applyReplacement(replaced, note)
  const isInvitedNoted = before.isInvitedNoted || note.text === invitedText
  return { writes: remove(removed, note, index), admission: { ...before, removed, replaced, isInvitedNoted }, denial: null }
}

/** STORED(0.6.0): no note is deleted, because that release kept the row, and a log must give the same state whichever release applies it. */
function applyReplacement(replaced: Map<PeerId, string>, { text }: Note): void {
  const { former, name = '', returned } = replacementPattern.exec(text)?.groups ?? {}
  if (isId(former)) replaced.set(former, name)
  if (isId(returned)) replaced.delete(returned)
  const [oldest] = replaced.keys()
  if (replaced.size > removedMax && oldest !== undefined) replaced.delete(oldest)
}

/** Adds the peer that the note removes. @returns deletions for the notes of forgotten peers */
function remove(removed: Map<PeerId, Removal>, note: Note, index: number): WriteOp[] {
  const writes: WriteOp[] = []
  const peer = removedBy(note)
  if (peer === undefined) return writes
  const indexes = [...(removed.get(peer)?.indexes ?? []), index]
  // Moves the peer to the end.
  removed.delete(peer)
  removed.set(peer, { at: note.at, indexes })
  for (const [oldest, { indexes }] of removed) {
    if (removed.size <= removedMax) break
    removed.delete(oldest)
    for (const index of indexes) writes.push({ type: 'delete', key: noteKey(index) })
  }
  return writes
}

/** @throws Error for a damaged row */
export async function readPeerAdmission(rows: Pick<Rows, 'rows'>): Promise<PeerAdmission> {
  const removed = new Map<PeerId, Removal>()
  const replaced = new Map<PeerId, string>()
  let isInvitedNoted = false
  for await (const { index, note } of noteRows(rows)) {
    isInvitedNoted ||= note.text === invitedText
    remove(removed, note, index)
    applyReplacement(replaced, note)
  }
  const invitations: AgreedInvitation[] = []
  for await (const [row, value] of rows.rows(prefixRange(invitationPrefix))) {
    const [index, at, expireAt, by, peer, used] = rowShape.parse(decode(value))
    invitations.push({
      hash: Buffer.from(row.subarray(invitationPrefix.length)).toString('hex'),
      index,
      at,
      expireAt,
      by: by as PeerId,
      peer: peer as PeerId | null,
      used: used && { by: used[0] as PeerId, at: used[1], index: used[2] }
    })
  }
  invitations.sort((a, b) => a.index - b.index)
  return { removed, replaced, isInvitedNoted, invitations: new Map(invitations.map(invitation => [invitation.hash, invitation])) }
}

/** @param index of the change */
export function writeStamp(index: number): Extract<WriteOp, { readonly type: 'put' }> {
  return { type: 'put', key: stampKey, value: numberKey('', index) }
}

function rowOf(hash: string): Uint8Array {
  return key(invitationPrefix, Buffer.from(hash, 'hex'))
}

function writeOf({ hash, index, at, expireAt, by, peer, used }: AgreedInvitation): WriteOp {
  const value = encode([index, at, expireAt, by, peer, used && [used.by, used.at, used.index]])
  return { type: 'put', key: rowOf(hash), value }
}

const verbs = ['invite', 'revoke', 'admit'] as const

/** Encodes a change as the fields that follow the type of an operation. */
export function fieldsOfChange(change: PeerAdmissionChange): readonly unknown[] {
  const head = [verbs.indexOf(change.verb), Buffer.from(change.hash, 'hex')]
  switch (change.verb) {
    case 'invite':
      return [...head, change.at, change.expireAt, change.by, change.peer]
    case 'revoke':
      return head
    case 'admit':
      return [...head, change.peer, change.at]
  }
}

/** The inverse of `fieldsOfChange`; `undefined` if the fields are invalid. */
export function changeOfFields([number, bytes, ...rest]: readonly unknown[]): PeerAdmissionChange | undefined {
  const verb = typeof number === 'number' ? verbs[number] : undefined
  if (verb === undefined || !(bytes instanceof Uint8Array) || bytes.length !== 32) return undefined
  const hash = Buffer.from(bytes).toString('hex')
  if (verb === 'revoke') return rest.length === 0 ? { verb, hash } : undefined
  if (verb === 'admit') {
    const [peer, at] = rest
    return rest.length === 2 && isId(peer) && isTime(at) ? { verb, hash, peer, at } : undefined
  }
  const [at, expireAt, by, peer] = rest
  if (rest.length !== 4 || !isTime(at) || !isTime(expireAt) || !isId(by) || !(peer === null || isId(peer))) return undefined
  return { verb, hash, at, expireAt, by, peer }
}

/**
 * Whether `value` may be the text of a peer id. It is not parsed: a later library may refuse an id that an earlier one accepted, and all
 * versions must agree.
 */
function isId(value: unknown): value is PeerId {
  return typeof value === 'string' && /^[1-9A-HJ-NP-Za-km-z]{1,128}$/.test(value)
}

function isTime(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
