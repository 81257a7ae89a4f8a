/**
 * Builds zod schemas from the codecs of this folder, and adds the descriptions of the OpenAPI document and the reference. The client must
 * not import this file: zod would slow the start of every command, and the texts would enlarge the browser bundle.
 */

import assert from 'node:assert/strict'
import { z } from 'zod'
import { addedFileJson } from './add.ts'
import { balancedPeerJson, balancePlanJson, balanceStatusJson, lastBalanceJson, unmovedJson } from './balance.ts'
import { blockFindingJson, missingBlockJson, wantedBlockJson } from './blocks.ts'
import { outcomeJson, requestedChangeJson } from './changes.ts'
import {
  containingPinJson,
  denyPreviewJson,
  denyReasonJson,
  denyRuleJson,
  keeperJson,
  listedDenyRuleJson,
  peerDenyStateJson
} from './deny.ts'
import { changeJsonByKind, cursorLineJson, missingJson } from './feed.ts'
import type { Described, Row, SchemaTools } from './fields.ts'
import { importProgressJson } from './import.ts'
import { invitationJson, newInvitationJson } from './invitations.ts'
import { alertJson, eventJson, graphJson, metricJson } from './monitoring.ts'
import { nameJson, nameProgressJson, nameVersionJson, trackingJson } from './names.ts'
import { heldSpaceJson, overviewJson, peerHealthJson, transferJson } from './overview.ts'
import { kuboJson, peerInfoJson, versionJson } from './peers.ts'
import { pinsPageJson, pinWithCopiesJson } from './pin-query.ts'
import { fetchProgressJson, peerStatusJson, pinJson, pinProgressJson, pinStatusJson } from './pins.ts'
import { placementJson, planJson, plannedPeerJson, stayingJson } from './placement.ts'
import { activitySlotJson, problemJson } from './problems.ts'
import { followerCopiesJson, outsideCopiesJson, publicationJson } from './publications.ts'
import { collectedJson, repositorySizeJson } from './repositories.ts'
import {
  backupReportJson,
  backupStatusJson,
  restoredItemJson,
  savedListJson,
  savedNameJson,
  savedPageJson,
  savedStateJson,
  savedTokenJson
} from './saved-state.ts'
import { peerSecretJson, secretStatusJson } from './secret.ts'
import { shortageJson } from './shortage.ts'
import { callerJson, changedTokenJson, customerRemovalJson, newTokenJson, removedTokenJson, rotatedTokenJson, tokenJson } from './tokens.ts'
import { purgedJson, purgeJson, requestJson, restoreJson, restoreOutcomeJson, trashedJson, trashQueryJson } from './trash.ts'

/** With an `id`, a schema becomes a component of the OpenAPI document. `isOurs` marks a field that ipfs-cluster lacks. */
type Meta = { readonly id?: string; readonly description?: string; readonly isOurs?: true }

/** By row for a field, so that a table which reuses a row inherits its description. By all rows for an object. */
const metas = new Map<Row | readonly Row[], Meta>()
/** zod refuses two schemas with the same `id`, so each is built once. */
const built = new Map<readonly Row[], z.ZodType>()

const tools: SchemaTools = {
  z,
  object(rows) {
    const shape = Object.fromEntries(rows.map(row => [row.name, withMeta(row.schema(tools), metas.get(row))]))
    const schema = built.get(rows) ?? withMeta(z.object(shape), metas.get(rows))
    built.set(rows, schema)
    return schema
  }
}

export function schemaFor({ schema }: Described): z.ZodType {
  return schema(tools)
}

function withMeta(schema: z.ZodType, meta: Meta | undefined): z.ZodType {
  return meta === undefined ? schema : schema.meta(meta)
}

/** Descriptions by the names on the wire. */
type FieldMetas = Readonly<Record<string, string | Meta>>

function component({ rows = [] }: Described, id: string, description?: string, fields: FieldMetas = {}): void {
  metas.set(rows, { id, ...(description && { description }) })
  describeFields({ rows }, fields)
}

function describeFields({ rows = [] }: Pick<Described, 'rows'>, fields: FieldMetas): void {
  for (const [name, meta] of Object.entries(fields)) {
    const row = rows.find(row => row.name === name) ?? assert.fail(`no field "${name}" to describe`)
    metas.set(row, typeof meta === 'string' ? { description: meta } : meta)
  }
}

function ours(description: string): Meta {
  return { description, isOurs: true }
}

component(pinJson, 'Pin', 'A pin, as the peers have agreed on it.', {
  replication_factor_min: 'number of copies below which the cluster chooses new holders; -1 is every peer',
  replication_factor_max: 'number of copies if there are enough peers; -1 is every peer',
  user_allocations: 'the preferred peers, only in the answer to the call that named them',
  expire_at: 'the end of the pin; the time in year 1 means never',
  pin_update: 'the pin whose options were taken over',
  origins: 'addresses of nodes that have the content',
  type: '`pin`; the others only come from imports',
  allocations: 'the holders; without any, every peer is one',
  max_depth: '-1 is recursive, 0 is direct',
  timestamp: 'the time of the request',
  version: ours('grows with every change'),
  created_by: ours('the user or the token that made the pin, or last changed it'),
  matched: ours('in a list by name, metadata or owner: the ids of the requests that match; the pin is shown with only these')
})
component(fetchProgressJson, 'FetchProgress', 'What a Kubo has fetched of a pin.', {
  nodes: 'number of fetched blocks',
  bytes: '`null` if Kubo does not report it',
  size: 'bytes of the whole content, if that is known',
  last_block: 'when the last block arrived',
  providers: 'number of nodes that have the content; they are searched if no block arrives',
  bytes_per_second: 'the recent rate; absent in the first seconds, and while no blocks arrive',
  left_ms: 'the estimated time left; absent without a rate or a size'
})
component(peerStatusJson, 'Copy', 'The status of a pin on one peer.', {
  ipfs_peer_id: 'the id of the Kubo',
  error: 'the reason of a failure',
  attempt_count: 'the number of attempts',
  next_attempt: ours('the time of the next attempt, after a failure'),
  progress: ours('what was fetched, while the Kubo fetches')
})
component(pinStatusJson, 'PinStatus', 'The status of a pin on each peer.', {
  peer_map: 'the status on each peer, by its id',
  held_until: ours('the CID is not pinned, but the Kubos keep their copies until then')
})
component(pinProgressJson, 'PinProgress', 'How far a pin is, over all its holders.', {
  nodes: 'number of fetched blocks, over all holders',
  pinned: 'complete copies',
  wanted: 'copies for which the call waits',
  copies: 'status and progress of each holder'
})
describeFields(pinWithCopiesJson, {
  size: 'bytes that a holder has measured, or until then those that the root states; `null` if no holder knows',
  peer_map: 'the status of each copy, by the id of its peer',
  owners: 'the first three owners of the pin; empty text stands for callers without a name; not for a token with a prefix',
  owner_count: 'the number of all its owners'
})
component(pinsPageJson, 'PinsPage', 'A part of the pins that match, as a table shows them.', {
  total: 'number of all pins that match, on all pages',
  total_is_exact: '`false`: there are at least `total`',
  next: 'the `cursor` of the next page; `null` behind the last one',
  shortage: 'the option of this name; a peer of version 0.2.0 ignores it, and leaves it out',
  cid: 'the option of this name, likewise',
  owner: 'the option of this name, likewise'
})
component(requestedChangeJson, 'WishedChange', 'One of many changes.', {
  expire_in: 'time after which the pin ends, such as `48h30m`',
  pin: 'the CID to pin; each line has this or `unpin`',
  unpin: 'the CID whose pin is removed',
  request: 'the id of the one request that is changed or removed'
})
component(requestJson, 'PinRequest', 'The wish of one owner to keep a CID pinned.', {
  id: 'unique among the requests of the CID',
  owner: 'the token under whose prefix the name is; without one, the user that made the request',
  expire_at: 'empty: it does not expire',
  created_by: 'the user or the token that made it; empty if the port needed neither'
})
component(denyRuleJson, 'DenyRule', 'A CID that was taken down.', {
  cid: 'as it was first given; the rule covers all its versions',
  created_by: 'the user or the token that added the rule'
})
describeFields(denyReasonJson, { reason: 'up to 500 characters, which only administrators see' })
component(listedDenyRuleJson, 'ListedDenyRule', 'A deny rule, and how far each member has enforced it.', {
  state: 'the first of `kept`, `unknown`, `pending` and `removed` that any member has'
})
component(peerDenyStateJson, 'PeerDenyState', 'Whether the Kubo of one member still has a denied block.', {
  detail: 'why the state is `pending` or `unknown`',
  kept_by: 'why the state is `kept`',
  checked: 'when Kubo was last asked for the block; empty if it was not since the peer started'
})
component(keeperJson, 'Keeper', 'What keeps a denied block in a Kubo.', {
  name: 'for the kind `pin` the CID of a manual pin, for `mfs` a path'
})
component(denyPreviewJson, 'DenyPreview', 'One step of the search for the pins that contain a CID.', {
  pins: 'found since the line before',
  found: 'number of pins found so far',
  unindexed: 'copies that the members have not indexed yet, in which the CID may be too',
  unsearched: 'names of the members that could not be searched'
})
component(containingPinJson, 'ContainingPin', 'A pin that a deny rule would take down.', {
  held: 'the pin is removed already, and the trash holds its content'
})
component(trashedJson, 'TrashedRequest', 'A request that was removed or has expired.', {
  entry: 'unique in the trash, where a CID can be many times',
  denied_cid: 'the CID of the deny rule that took the pin down, or ended its hold',
  removed: 'the time of the removal',
  removed_by: 'who removed it, from which address and through which port',
  held_until: 'the Kubos keep the content until then; empty: they do not, or no longer'
})
component(trashQueryJson, 'TrashQuery', 'Selects requests in the trash. A request must match all given fields.', {
  cids: 'an empty list selects nothing',
  entries: 'values of `entry`; an empty list selects nothing',
  owner: 'a token with a prefix',
  removed_by: 'a user or a token; empty: callers that needed neither, and expiry',
  since: 'the earliest time of the removal',
  until: 'the latest time of the removal',
  cursor: 'the last `entry` of the page before'
})
component(purgeJson, 'TrashSelection', 'A filter, or `all`.', { all: 'instead of a filter: every request that the caller sees' })
component(restoreJson, 'RestoreSelection', 'A filter, or `all`.', {
  expired: 'also restores requests whose expiry has passed; they come back without one'
})
component(restoreOutcomeJson, 'RestoreOutcome', 'What became of one request in the trash.', {
  result: '`exists`: its owner has pinned the CID again; only a `restored` request leaves the trash',
  content: '`present`: a Kubo has every block; `gone`: none has; `unknown`: not all have answered; `null` unless it was restored',
  error: 'why it has failed'
})
describeFields(purgedJson, { purged: 'requests so far; the last line has the total' })
component(outcomeJson, 'ChangeOutcome', 'What became of one of many changes.', {
  repeated: 'an earlier call with the same key has made the change',
  fault: 'the kind of the error',
  error: 'why the change was not made',
  pin: '`null` if the line could not be read'
})
component(addedFileJson, 'Added', 'A file or a folder of an upload.', {
  name: 'path in the upload; empty for the folder around all files',
  cid: '`null` while the file arrives',
  bytes: 'bytes that have arrived',
  size: 'bytes with everything inside',
  allocations: 'the holders of a pin; missing if every peer is one'
})
component(importProgressJson, 'ImportProgress')
describeFields(importProgressJson, {
  pins: 'pins that are agreed so far: the sum of the next three',
  extended: 'those among `replaced` that only got more requests, such as that of another owner',
  expired: 'pins that were left out, because they have ended',
  expired_first: 'the first three of them',
  unknown_fields: 'fields of the pins that this version does not know, and has left out'
})
component(placementJson, 'Placement', 'Why a pin is on its peers, or where it would go.')
describeFields(placementJson, { problem: 'why the CID could not be pinned now' })
describeFields(stayingJson, {
  stuck: 'pins that no other peer can take',
  named: 'the first few of them',
  everywhere: 'pins that are on every peer, and so stay on this one'
})
describeFields(plannedPeerJson, {
  gains: 'pins that the peer will get from others',
  losses: 'pins that it will give to others',
  staying: 'only for a peer that is drained: the pins that stay on it'
})
component(planJson, 'Plan', 'How many pins are about to move.')
component(balancedPeerJson, 'BalancedPeer', 'A disk in a balance.')
describeFields(balancedPeerJson, {
  before_bytes: 'in use at the start, without `garbage_bytes`',
  after_bytes: 'the same after the moves',
  garbage_bytes: 'moved copies that its Kubo keeps until a garbage collection',
  gains: 'copies that it gets',
  losses: 'copies that it gives'
})
describeFields(unmovedJson, {
  everywhere: 'pins on every peer',
  by_hand: 'pins with `user-allocations`',
  older: 'pins from before `moves_since`',
  other: 'pins that are short of copies, sharded, or have a holder that is down or drained'
})
component(balancePlanJson, 'BalancePlan', 'What a balance would move.')
describeFields(balancePlanJson, {
  bytes_max: 'the surplus of the full peers',
  is_estimate: 'the numbers of the moves come from a sample of the pins',
  left_out: 'members that take no part',
  unmoved: 'pins that stay',
  moves_since: 'earlier pins stay, because they may have been placed by hand; `null`: they move too'
})
component(balanceStatusJson, 'Balance', 'A balance, and what it has moved.')
describeFields(balanceStatusJson, {
  text: 'the state for people',
  ended: '`null` while it runs',
  bytes_max: 'the surplus of the full peers at the start',
  failed: 'moves that were taken back, because the new copy could not be fetched'
})
component(lastBalanceJson, 'LastBalance', 'The running balance, or else the last one; `null` if there was none.')
describeFields(changeJsonByKind.pin, { former_names: 'other names that the pin had lately', pin: '`null`: the pin was removed' })
describeFields(changeJsonByKind.peers, { peers: 'all members, as in `GET /health/overview`' })
describeFields(changeJsonByKind.problems, { problems: 'all present problems, as in `GET /health/overview`' })
describeFields(changeJsonByKind.reset, { lists: 'read these again', peer: 'only the copies on this peer' })
component(missingJson, 'MissingNews')
describeFields(cursorLineJson, { place: 'the feed goes on from here with `since`', missing: 'what the feed cannot report at present' })
describeFields(kuboJson, { id: 'missing while the Kubo does not answer' })
component(peerInfoJson, 'Peer', 'A member and its Kubo.', {
  cluster_peers: 'the members that this peer knows',
  error: 'why the peer does not answer',
  ipfs: 'its Kubo',
  links: ours('the peers and the Kubos to which they are connected'),
  services: ours('the addresses on which the open ports for clients listen')
})
component(versionJson, 'Version')
component(invitationJson, 'Invitation')
describeFields(invitationJson, {
  id: 'not secret, and of no use to join',
  peer: 'the only peer that may use it; empty: any',
  used_by: 'the peer that has used it'
})
component(newInvitationJson, 'MadeInvitation')
describeFields(newInvitationJson, {
  token: 'the secret of the invitation, which no other answer has',
  line: 'the text for `flotilla init --join`, if asked for: treat it as a password'
})
describeFields(peerSecretJson, {
  knows: '`new`, `new_and_old`, `old_and_new`, `old`, `none` or `unknown`; of two, the peer uses the first',
  hindrance: 'why the peer cannot get a new secret'
})
component(secretStatusJson, 'SecretStatus', 'How far the replacement of the network secret is. The secrets are never in it.')
describeFields(secretStatusJson, { replacing: 'whether an old secret is still valid' })
component(tokenJson, 'Token', 'A token, without its secret.', {
  may: 'what the client may do; each right includes those before it',
  prefix: 'the prefix of the names of its pins; empty: all pins',
  created_by: 'the user or the token that made it',
  expire_at: 'empty: it does not expire',
  pins: 'pins under the prefix',
  bytes: 'bytes of these pins, as far as they are known',
  max_copies: 'most copies of each new pin',
  unsized_pins: 'those of the pins whose size is not known yet',
  grace_until: 'until when the secret before the last rotation is valid too; empty: it is not',
  removing: 'the token has ended, and the removal of its pins is running or was interrupted',
  warnings: 'who else can see and remove its pins, or whose pins it can, in sentences',
  notes: 'what is worth knowing but no cause for concern, in sentences',
  last_used: 'about when, as far as the peers that answer know; empty: not since they started'
})
component(newTokenJson, 'MadeToken', 'A new token.', { token: 'the secret, which no other answer has' })
component(removedTokenJson, 'RemovedToken', 'What became of a token that was removed.')
describeFields(removedTokenJson, { unconfirmed: 'members that did not confirm it, and may accept the token until they reach the others' })
component(changedTokenJson, 'ChangedToken', 'A token after a change.')
component(rotatedTokenJson, 'RotatedToken', 'A token with its new secret.')
component(customerRemovalJson, 'CustomerRemoval', 'Progress of the removal of a token with its pins.', {
  pins: 'pins under the prefix when the call began',
  removed: 'pins whose requests this call has moved into the trash',
  left_out: 'pins with requests that stay, because they belong to a token with a longer prefix',
  since: 'when the token ended',
  until:
    'only with `done`: when the last pin was removed. Restoring the trash under the prefix from `since` to this time brings the pins back'
})
component(callerJson, 'Caller', 'What the caller may do. Only a token has limits and usage, as in Token.', {
  name: 'the user, or the name of the token; empty if the port needs neither',
  prefix: 'the prefix of the names of its pins; empty: all pins'
})
describeFields(followerCopiesJson, {
  followers: 'followers that reported in the last three days',
  proven: 'those that have recently passed a random block check: only their copies count',
  silent: 'others that had passed it, but have not reported for an hour: their copies do not count',
  failed: 'those that failed it',
  space: 'bytes that they all give, as they say',
  least: 'copies of the pin with the fewest',
  alone: 'pins of which no follower has a copy',
  alone_named: 'the first few of these',
  reported: 'when the latest report came; empty: none came since the answering peer started',
  settling: 'whether the answering peer has just started, so that more followers may report within 80 seconds'
})
component(publicationJson, 'Publication', 'A published pinset.', {
  link: 'what a follower types: `flotilla follow LINK`',
  prefix: 'the beginning of the names of its pins; empty: all pins',
  metadata: 'metadata that its pins have',
  names: 'whether the list has the names of the pins',
  created_by: 'the user or the token that published it',
  published: 'when the present list was signed; empty: there is none yet',
  pins: 'pins in the present list',
  waiting: 'pins that are left out until their sizes are known',
  error: 'why the list cannot be renewed now; empty: it can',
  progress: 'how many of all pins are done, while a list is made from all of them',
  copies: 'copies that followers hold, as far as the answering peer knows'
})
component(outsideCopiesJson, 'OutsideCopies', 'Copies of a pin that followers hold.', {
  listed: 'whether the pin is in a published list',
  copies: 'followers that hold it, and have recently passed a random block check',
  reported: 'when the latest report of a follower came; empty: none came since the answering peer started'
})
component(transferJson, 'Transfer', 'The progress of fetching many pins.', {
  pins: 'pins that are done',
  pins_left: 'pins that wait or are being fetched; absent if their number is not known',
  bytes: 'bytes done, including blocks that Kubo had before',
  bytes_per_second: 'the recent rate; absent while nothing arrives',
  left_ms: 'the estimated time left; absent while nothing arrives, and if the rest is unknown'
})
component(peerHealthJson, 'PeerHealth')
describeFields(peerHealthJson, {
  lag_entries: 'agreed changes that the peer has not applied yet',
  state_hash: 'the same on all peers with the same `applied_index`',
  kubo_error: 'why its Kubo does not answer',
  inspection_age_ms: 'within this time, the blocks of all its pins were checked',
  records_age_ms: 'time since its records were compared with its Kubo',
  counts_hidden: 'set for a token with a prefix: `queued`, `pinning`, `failed` and `pinned` are then 0, and mean nothing',
  silent_ms: 'time since its last message',
  fetching: 'since its queue was last empty; absent unless it has been fetching for some seconds',
  held_bytes: 'the size of the content of removed pins that its Kubo keeps'
})
component(heldSpaceJson, 'HeldSpace', 'Content of removed pins that the Kubos keep for `flotilla.unpin_delay`.', {
  pins: 'removals whose content is held',
  copies: 'copies that are kept for that reason alone',
  bytes: 'the sum of their sizes, including blocks that they share with other pins',
  is_complete: '`false`: there are at least that many copies and bytes'
})
component(backupStatusJson, 'BackupStatus', 'The backups of the whole cluster.', {
  complete_at: 'when the last complete one began; `null` if there was none',
  age_ms: 'the time since then',
  last: 'the last run, complete or not',
  due: 'from then on, backups count as stopped; `null` if none is expected'
})
component(backupReportJson, 'BackupReport', 'How a backup has ended.', {
  scope: '`limited`: only a part of the cluster was saved, and the report is ignored',
  missing_pins: 'pins whose content was not saved',
  target: '`folder`, or `s3://` and the bucket'
})
component(savedStateJson, 'SavedState', 'The agreed state beside the pins, or one page of it.', {
  origins: 'identifies the saved cluster, and those from which it was restored',
  prefix: 'only what belongs to it was saved'
})
describeFields(savedPageJson, { done: 'the last page' })
component(savedTokenJson, 'SavedToken', 'A token in a backup.', {
  hash: 'SHA-256 of its secret',
  previous: 'the secret before the last rotation, and the end of its grace period'
})
component(savedListJson, 'SavedList', 'A published pinset in a backup.', {
  sequence: 'that of its last record',
  key: 'its private key in base64, only if asked for; without it a restore makes a new one'
})
component(savedNameJson, 'SavedName', 'A name in a backup.', {
  ipns: 'empty for a tracked name',
  last_number: 'that of the newest version that there ever was',
  key: 'as for a published pinset'
})
component(restoredItemJson, 'RestoredItem', 'What became of one item of a saved state.', {
  status:
    '`present`: the cluster has it; `superseded`: it was changed or removed on purpose since; `conflict`: it could not be restored as it was',
  detail: 'what differs from the backup, and the way on'
})
component(overviewJson, 'Overview', 'The state of the whole cluster.', {
  pins: 'number of agreed pins',
  copies: 'number of copies in each status',
  moves: 'pins that get new holders in a repair, a drain or a balance',
  problems: 'what is wrong, in sentences, the worst first; empty if nothing is',
  problem_details: 'the same problems as data, in the same order',
  notes: 'what is worth knowing but no problem, in sentences'
})
component(problemJson, 'Problem', 'One thing that is wrong.', {
  id: 'the same on all peers, and each time that the problem comes',
  code: 'the kind of the problem, which never changes',
  urgency: '`act`: a person has to act; `mending`: the cluster repairs it by itself; `later`: it can wait',
  peers: 'the peers that have it; empty if it concerns the whole cluster',
  text: 'what is wrong',
  help: 'what helps, or what happens by itself, with the command if there is one',
  removed_by: 'for `mass-removal`: the author whose removals are in the trash; empty for callers without a login'
})
describeFields(activitySlotJson, {
  time: 'when the ten minutes begin',
  pins: 'pins that were added',
  copies: 'copies that have become complete'
})
describeFields(shortageJson, {
  age_ms: 'milliseconds since these pins were counted; all fields are `null` while they are being counted',
  pins: 'all pins',
  short: 'pins with fewer copies than asked for',
  unreachable: 'of these: pins that had a copy, or may have one, and none can be reached',
  arriving: 'of these: new pins that no peer has had yet',
  failed: 'only for a token with a prefix, for which all counts are of its own pins: those of the short ones with a copy in `pin_error`'
})
component(nameJson, 'Name', 'A name that the cluster keeps, with its versions.', {
  label: "a customer's label begins with its prefix",
  id: 'the IPNS name, in base 36; empty for a tracked name',
  keep: 'how many versions stay pinned',
  current: 'the number of the version that is served; `null` before the first',
  versions: 'the newest first',
  sequence: 'the highest number that the key is known to have signed',
  valid_until: 'when the signed record expires; empty if there is none',
  ttl_ms: '`null`: the default',
  replication_factor_min: "copies of each new version; 0: the configuration's",
  tracking: 'the name of somebody else that this one follows',
  removed: 'when it was removed; only its key is left then'
})
component(nameVersionJson, 'NameVersion', 'A version of a name.', {
  path: 'what is served below the CID; usually empty',
  state: '`unpinned` if its request was removed, `denied` if its content was taken down'
})
describeFields(trackingJson, { max_bytes: 'larger versions are not pinned' })
component(nameProgressJson, 'NameProgress', 'The copies of a new version, and at last the name.', {
  new_version: '`false` if the target was the current version already'
})
component(metricJson, 'Metric')
describeFields(metricJson, {
  value: 'a number or a JSON document, depending on the name',
  expire: 'nanoseconds since 1970',
  received_at: 'nanoseconds since 1970'
})
component(alertJson, 'Alert')
component(graphJson, 'Graph', 'Which peers and which of their Kubos are connected.', { cluster_id: 'the peer that answers' })
component(eventJson, 'Event', 'What a peer has decided or noticed.', {
  kind: '`decision`, or `alert_begins` and `alert_ends` for a problem',
  id: 'the same whichever peer is asked',
  author: 'who asked for the change'
})
component(repositorySizeJson, 'RepositorySize', 'The size of a Kubo repository. Numbers are text, because they can be very large.', {
  max_bytes: '2^64 - 1 is no limit',
  objects: '0 if they were not counted',
  error: 'why the sizes are missing'
})
component(collectedJson, 'Collected', 'A block that was removed, or without a `cid` an error.')
component(wantedBlockJson, 'WantedBlock', undefined, { root: 'a pin that contains the block; its holders are asked first' })
component(missingBlockJson, 'MissingBlock', 'A block that cannot be had or stored.')
component(blockFindingJson, 'BlockFinding', 'A block that a Kubo has, or cannot take.', {
  cid: 'in version 1',
  links: 'the CIDs that it links to, if the Kubo has it intact',
  missing: 'instead of `links`: why the block cannot be used'
})
