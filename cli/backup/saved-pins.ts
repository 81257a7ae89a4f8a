/** The pins of snapshots as `backup ls` and `backup diff` show them, in constant memory. */
import { isDeepStrictEqual } from 'node:util'
import { refused } from '../../src/errors.ts'
import { requestsOf, storedForm } from '../../src/pin-requests.ts'
import type { Pin } from '../../src/types.ts'
import { parsePastTime } from '../option-values.ts'
import type { NamedPins, Version } from '../pin-names.ts'
import { pinsOfLines, pinsUnder } from './pins.ts'
import type { Snapshot } from './repository/catalog.ts'
import type { Root } from './repository/parts.ts'
import type { Repository } from './repository/repository.ts'
import { rootPairs } from './repository/root-pairs.ts'

export interface SavedPin extends Root {
  /** One for each request, so a CID that several owners want has several. */
  readonly names: readonly string[]
  readonly pin: Pin
}

export type Difference =
  | { readonly change: 'added' | 'removed'; readonly saved: SavedPin }
  | { readonly change: 'changed'; readonly saved: SavedPin; readonly before: SavedPin; readonly fields: readonly string[] }

/** @param text an id, `latest`, or a time, for the last snapshot up to it @throws ClusterError `refused`, `invalid` */
export function snapshotNamed(snapshots: readonly Snapshot[], text: string): Snapshot {
  if (snapshots.length === 0) throw refused('the backup has no snapshot yet')
  const isId = /^\d{8}T/.test(text)
  const at = isId || text === 'latest' ? Number.POSITIVE_INFINITY : parsePastTime('for a snapshot, the command', text, 'end')
  const snapshot = snapshots.findLast(({ id, time }) => (isId ? id === text : time <= at))
  if (snapshot === undefined) throw refused(`the backup has no snapshot ${isId ? '' : 'up to '}${text}: see flotilla backup ls`)
  return snapshot
}

export async function* savedPins(repository: Repository, snapshot: Snapshot, prefix = ''): AsyncGenerator<SavedPin> {
  const pins = pinsUnder(pinsOfLines(repository.readPart(snapshot, 'pins')), prefix)
  let count = 0
  for await (const { before: root, after: pin } of rootPairs(repository.roots(snapshot), pins)) {
    if (++count % 10_000 === 0) repository.options.onProgress(`reading the pins: ${count} of ${snapshot.pins}`)
    if (root !== undefined && pin !== undefined) yield { ...root, pin, names: requestsOf(storedForm(pin)).map(({ name }) => name) }
  }
}

/** The versions in the latest snapshot of the names with which `text` begins. The snapshot is read once, and only if a name is asked for. */
export function savedVersions(repository: Repository, text: string): NamedPins {
  const read = async (): Promise<readonly (Version & { readonly name: string })[]> => {
    const found = []
    for await (const { pin } of savedPins(repository, snapshotNamed(repository.snapshots, 'latest')))
      for (const { name, created } of requestsOf(storedForm(pin)))
        if (name !== '' && text.startsWith(name)) found.push({ cid: pin.cid, timestamp: created, name })
    return found.sort((one, other) => one.timestamp - other.timestamp)
  }
  let all: ReturnType<typeof read> | undefined
  return {
    async *allocations({ name, order, limit }) {
      all ??= read()
      const versions = (await all).filter(one => one.name === name)
      yield* (order === 'newest' ? versions.reverse() : versions).slice(0, limit)
    }
  }
}

export async function* differences(earlier: AsyncIterable<SavedPin>, later: AsyncIterable<SavedPin>): AsyncGenerator<Difference> {
  for await (const { before, after } of rootPairs(earlier, later)) {
    if (before === undefined) yield { change: 'added', saved: after }
    else if (after === undefined) yield { change: 'removed', saved: before }
    else {
      const [old, present] = [comparedOf(before), comparedOf(after)]
      const fields = Object.keys(old).filter(field => !isDeepStrictEqual(old[field], present[field]))
      if (fields.length > 0) yield { change: 'changed', saved: after, before, fields }
    }
  }
}

/** Holders and times are left out, because repairs change them without anybody asking. */
function comparedOf({ pin, names, missing }: SavedPin): Readonly<Record<string, unknown>> {
  const requests = requestsOf(storedForm(pin))
  return {
    names: names.toSorted(),
    saved: missing === undefined,
    mode: pin.mode,
    replication: [pin.replicationMin, pin.replicationMax],
    expiry: requests.flatMap(({ expireAt }) => expireAt ?? []).sort(),
    metadata: requests.flatMap(({ meta }) => Object.entries(meta)).sort()
  }
}
