/**
 * The rows of the store, by prefix. Integers in keys are 8 bytes big-endian, so that bytewise order is numeric order. The agreed state is in
 * one of two spaces: its keys have the further prefix `0/` or `1/`.
 *
 * | key | value | owner |
 * |---|---|---|
 * | `m/…` | identity of the folder, hard state, first members, readiness, where the log begins | consensus/log/storage.ts |
 * | `m/space` | which of the two spaces holds the state | state/store/key-spaces.ts |
 * | `m/incoming` | progress of an incoming snapshot | consensus/snapshots/receiver.ts |
 * | `l/` index | log entry | consensus/log/storage.ts |
 * | `t/` index | term that begins with that entry | consensus/log/storage.ts |
 * | `g/` index | configuration that became effective there | consensus/log/storage.ts |
 * | `v/` index, digest | a list of members, and who signed that it is in the log there | consensus/members/signed-member-lists.ts |
 * | `q/` cid bytes, list slot | at a follower: a pin that it has chosen from that list | features/followers/volunteer/chosen-pins.ts |
 * | `r/` name | at a follower: the last list that it accepted | features/followers/volunteer/chosen-pins.ts |
 * | `p/successor/` cid bytes, list slot | at a follower: the new version of a chosen pin | features/followers/volunteer/chosen-pins.ts |
 * | `p/generation` | number of the last reconciliation with Kubo | tracker/records.ts |
 * | `p/partial` | the work that has gone into unfinished copies | tracker/partial-copies.ts |
 * | `p/scrub` | progress of the scrub; `p/inspection` is that of 0.3.0, which hashed nothing | tracker/scrub/scrub-passes.ts |
 * | `p/updated/` cid bytes | the same bytes: a new version whose shared blocks were not read yet | tracker/scrub/scrub-after-update.ts |
 * | `p/failure/` kind | why this peer's Kubo fails to store pins; empty if it does not | tracker/kubo-failures.ts |
 * | `p/checkpoint` | which pins have never been complete | copies/arrivals.ts |
 * | `p/lists` | roots of published lists that this peer's Kubo has for the cluster | features/followers/format/list-pinner.ts |
 * | `p/denied/` multihash, cid bytes | the same bytes: a block below a denied one, or a fragment, which Kubo still has to remove | features/takedown/leftovers.ts |
 * | `p/unshared/` multihash, cid bytes | the same, until every member has taken the list | features/takedown/list-sharing.ts |
 * | `p/fragments/` pipeline, row | blocks that a pipeline has brought, and the roots that they are for | space/fragments.ts |
 * | `p/appended` | when the last log entry was stored, and its index | consensus/log/append-time.ts |
 * | `p/removal` | when this peer was removed, in Unix milliseconds | peers/removal-time.ts |
 * | `p/superseded` | digests of earlier versions of tokens, invitations and settings; only with etcd | consensus/etcd/superseded-rows.ts |
 * | `p/newcomer` | this peer has come with an empty folder, and may still have to replace its former self | peers/replacement.ts |
 * | `p/refill` | this peer may still have to get copies back, and is not ready until then | copies/refill.ts |
 * | `p/unscrubbed` | Kubo has lost blocks, and no scrub has ended since | tracker/scrub/loss-check.ts |
 * | `p/swarm` | whether this peer's Kubo is in a private swarm, and with which others | admission/swarm-guard.ts |
 * | `p/tags` | the tags that the other members have last reported | reports/stored-field.ts |
 * | `p/local-content` | what only one member has, as each has last reported | reports/stored-field.ts |
 * | `p/unpinned`, `p/unpinned/provisional` | when blocks last came to lie in this peer's Kubo without a pin | space/grace-periods.ts |
 * | `p/kept` | the lists that Kubo has pinned for an automatic collection | features/auto-gc/kept-lists.ts |
 * | `p/marks` | since when all members mark pins that are placed by hand | features/balance/marks.ts |
 * | `k/` cid bytes | the record of what this peer's Kubo holds | tracker/records.ts |
 * | `j/f/` cid bytes | the same record again, if it has an error | tracker/records.ts |
 * | `j/g/g/` group, `j/g/p/` group, cid bytes, `j/g/s` | the index of pins by their holders and factors, and the pins that it is of | state/indexes/group-rows.ts |
 * | `j/i/` pass, hash of a CID | empty: that pass has found the block intact, and all below it | tracker/scrub/scrub-marks.ts |
 * | `j/s/` cid bytes, mode | the size that this peer's Kubo has measured | copies/sizes.ts |
 * | `j/v/l/` old CID, space, new CID; `j/v/s` | empty: a pin and its new version; the pins for which these rows are complete | tracker/versions/version-links.ts |
 * | `j/v/o/` old CID, space, new CID, space, prefix | empty: the old version may count for the quota of that prefix | features/customers/kept-versions.ts |
 * | `j/v/w/` cid bytes | for how long a new version has made no progress | tracker/versions/stalled-versions.ts |
 * | `j/w/` multihash | when a client uploaded that file or folder through this member, and its CID | space/uploaded-content.ts |
 * | `j/m/`, `j/u/` prefix, 0xfe, cid bytes | what a pin counts for a prefix: measured, or not yet | features/customers/usage-rows.ts |
 * | `j/t/` prefix, `j/stamp` | their totals, and the state of the pinset that they are of | features/customers/usage-rows.ts |
 * | `~probe` | never exists: deleting it tests the disk | reports/write-watch.ts |
 * | `~closes` | how often the store was closed | state/store/close-count.ts |
 * | `0/` or `1/`, then a key of those below | the state | state/store/key-spaces.ts |
 * | `p/applied`, `p/configuration` | the last applied entry, and the members as of it | consensus/log/marker.ts |
 * | `c/` origin | the session of one run of a peer, to deduplicate its proposals | consensus/proposals/sessions.ts |
 * | `c/` origin, page | results that it may still ask for | consensus/proposals/sessions.ts |
 * | `s/` cid bytes | pin | state/pin-rows.ts |
 * | `x/` expiry, cid bytes | empty: the expiry index | state/pin-rows.ts |
 * | `n/` name, 0, time, cid bytes | empty: the name index, of pins that have a name | state/pin-rows.ts |
 * | `d/` time, cid bytes | empty: the time index, by the time of the request | state/pin-rows.ts |
 * | `w/` user, 0, name, 0, time, cid bytes | empty: the index of requests other than the base request | state/indexes/request-rows.ts |
 * | `v/` expiry, cid bytes | empty: the expiry index of requests other than the base request | state/indexes/request-rows.ts |
 * | `z/` time, 6 bytes, cid bytes | the trash: requests that one change removed; the bare prefix: all members support it | state/tables/trash.ts |
 * | `t/c/`, `t/e/`, `t/n` | held rows of the trash by CID and by the end of the hold, and the number of rows | state/tables/trash.ts |
 * | `t/d/` cid bytes | the denied CID that a row of the trash names | state/tables/trash.ts |
 * | `y/` hash of a key | what a call with that idempotency key has done; without a hash: there was one | state/tables/calls.ts |
 * | `a/` index | time and text of a note: a forced recovery, the first invitation, or a removed, replaced or returned peer | state/tables/notes.ts |
 * | `i/` hash | an invitation, by the hash of its token | state/tables/invitations.ts |
 * | `f/admission` | changes with every change of notes and invitations; only with etcd | state/tables/invitations.ts |
 * | `o/` peer | the duty of a member, and until when | state/tables/machines.ts |
 * | `b/` name | a token, with the hash of its secret | state/tables/tokens.ts |
 * | `e/` prefix | index of the last pin that was agreed under the quota of this prefix | state/tables/tokens.ts |
 * | `T/` table, `/`, key | revision and value of a row of a generic table | state/tables/generic-table.ts |
 * | `h/`, other capital letters | the rows of a table with a format of its own | the `*-state/tables/table.ts` of a feature |
 * | `u/` index | an entry that no peer could read, and pins that it named | state/tables/skipped.ts |
 * | `p/checksum`, `p/baseline` | the sum of all rows other than pins | state/checksum.ts |
 * | `p/count` | number of pins; one more byte with the version of the request indexes that are complete | state/summary.ts |
 * | `p/hash` | index of the last change (if the folder was of format 1: of that or a later entry), hash of all pins | state/summary.ts |
 */
import type { Range } from './store.ts'

export const allKeys: Range = { gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) }

const text = new TextEncoder()
/** Encoded prefixes. There are only about a dozen, and every key begins with one. */
const heads = new Map<string, Uint8Array>()
const half = 2 ** 32

function headOf(prefix: string): Uint8Array {
  const known = heads.get(prefix)
  if (known !== undefined) return known
  const head = text.encode(prefix)
  if (heads.size < 64) heads.set(prefix, head)
  return head
}

/**
 * Makes a key. It is allocated from Node's pool: keys live only as long as a batch, and an import would spend most of its time on
 * separate allocations.
 */
export function key(prefix: string, rest: Uint8Array = new Uint8Array()): Uint8Array {
  const head = headOf(prefix)
  const bytes = Buffer.allocUnsafe(head.length + rest.length)
  bytes.set(head)
  bytes.set(rest, head.length)
  return bytes
}

/** Makes a key with `number`, a whole number from 0 to 2^53 - 1, and `rest` after it. */
export function numberKey(prefix: string, number: number, rest?: Uint8Array): Uint8Array {
  const head = headOf(prefix)
  const bytes = Buffer.allocUnsafe(head.length + 8 + (rest?.length ?? 0))
  bytes.set(head)
  bytes.writeUInt32BE(Math.floor(number / half), head.length)
  bytes.writeUInt32BE(number % half, head.length + 4)
  if (rest !== undefined) bytes.set(rest, head.length + 8)
  return bytes
}

export function numberOf(prefix: string, bytes: Uint8Array): number {
  const at = headOf(prefix).length
  return Number(new DataView(bytes.buffer, bytes.byteOffset + at, 8).getBigUint64(0))
}

/** The range of all keys that begin with `prefix`. `after`: only those after this row, to continue a list. */
export function prefixRange(prefix: string, after?: Uint8Array): Range {
  const gte = after === undefined ? key(prefix) : key(prefix, new Uint8Array([...after, 0]))
  const lt = key(prefix)
  // Prefixes end in '/', so no byte of theirs is 0xff.
  lt[lt.length - 1] = (lt[lt.length - 1] ?? 0) + 1
  return { gte, lt }
}

export function isSameBytes(one: Uint8Array, other: Uint8Array): boolean {
  return Buffer.compare(one, other) === 0
}

/** Returns the same memory as a Buffer. One of the bindings would store a plain Uint8Array as the text of its numbers. */
export function buffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Bytes as a key of a `Map`, with one character for each byte. */
export function keyText(bytes: Uint8Array, start = 0): string {
  return buffer(bytes).toString('latin1', start)
}
