/** Prints the content of the folder of a stopped peer, as text or JSON. */
import type { FolderContents } from '../../cluster/stopped-peer.ts'
import type { Json } from '../../src/api/json/fields.ts'
import { ago, formatUtc } from '../output.ts'

export function contentsToJson({ clusterId, log, lastEntryAt, members, pins, stateHash, notes, skipped }: FolderContents): Json {
  return {
    cluster_id: clusterId,
    last_term: log.lastTerm,
    last_index: log.lastIndex,
    ...(lastEntryAt !== undefined && { last_entry_at: new Date(lastEntryAt).toISOString() }),
    commit_index: log.commit,
    applied_index: log.applied,
    members: members.map(({ id, name, isVoter }) => ({ id, name, is_voter: isVoter })),
    pins,
    state_hash: stateHash,
    notes,
    skipped: skipped.map(({ index, cause, cids }) => ({ index, cause, cids: [...cids] }))
  }
}

export function describeContents({
  clusterId,
  log,
  lastEntryAt,
  members,
  pins,
  stateHash,
  notes,
  skipped
}: FolderContents): readonly string[] {
  // A mirror of etcd has no log, and its members have no votes.
  const isCopy = log.lastTerm === 0 && members.every(({ isVoter }) => !isVoter)
  const position: readonly (readonly [string, string])[] = isCopy
    ? [['copy', `of etcd, up to revision ${log.applied}`]]
    : [
        ['last entry', `term ${log.lastTerm}, index ${log.lastIndex}`],
        ['stored', lastEntryAt === undefined ? 'at an unknown time' : `${formatUtc(lastEntryAt)}, ${ago(lastEntryAt)}`],
        ['committed', `index ${log.commit}, as far as this peer knows`]
      ]
  const fields: readonly (readonly [string, string])[] = [
    ['cluster', clusterId],
    ...position,
    ['pins', String(pins)],
    ['state hash', `${stateHash} at index ${log.applied}`],
    ...members.map(
      ({ id, name, isVoter }) => [isCopy ? 'member' : isVoter ? 'voter' : 'learner', name === '' ? id : `${name}  ${id}`] as const
    ),
    ...notes.map(({ at, text }) => ['note', `${formatUtc(at)}: ${text}`] as const),
    ...skipped.flatMap(({ index, cause, cids }) => [
      ['skipped', `entry ${index}: ${cause}`] as const,
      ...[...cids].map(cid => ['', cid] as const)
    ])
  ]
  return fields.map(([key, value]) => `${key.padEnd(12)}${value}`)
}
