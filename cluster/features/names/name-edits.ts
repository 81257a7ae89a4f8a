/** Decides what a call does to a name, and to the pin requests of its versions. It is pure. */
import {
  currentVersion,
  defaultKeep,
  domainsMax,
  keepMax,
  type NameEdit,
  parseDomain,
  pathOfVersion,
  type SetNameOptions,
  versionTextMax
} from '../../../src/api/names.ts'
import { ClusterError, invalid, refused } from '../../../src/errors.ts'
import type { PinRequest } from '../../../src/pin-requests.ts'
import { parseCid } from '../../../src/text/codec.ts'
import { parsePath } from '../../../src/text/ipfs-path.ts'
import type { Cid, IpfsPath } from '../../../src/types.ts'
import type { Edit } from '../../pins/request-edits.ts'
import { type AgreedName, type AgreedVersion, type NameView, versionKey } from './name-table.ts'

const dayMs = 86_400_000
/** This limit on sequence numbers leaves room for renewals below 2^53. */
const sequenceMax = 2 ** 52

export function newName(label: string, created: Pick<AgreedName, 'createdAt' | 'createdBy'>): AgreedName {
  return {
    label,
    id: null,
    key: null,
    tracking: null,
    domains: [],
    keep: defaultKeep,
    versions: [],
    current: null,
    lastNumber: 0,
    sequence: null,
    record: null,
    ttlMs: null,
    replicationMin: 0,
    replicationMax: 0,
    removedAt: null,
    revision: 0,
    ...created
  }
}

/** @throws ClusterError `invalid` */
export function requireOptions({ keep, ttlMs, lifetimeMs, sequence, message = '' }: SetNameOptions): void {
  const isWithin = (number: number | undefined, least: number, most: number) => number === undefined || (number >= least && number <= most)
  if (!isWithin(keep, 1, keepMax) || !Number.isInteger(keep ?? 1)) throw invalid(`a name keeps 1 to ${keepMax} versions`)
  if (!isWithin(ttlMs, 0, 30 * dayMs)) throw invalid('the TTL of a record is at most 30 days, and not negative')
  if (!isWithin(lifetimeMs, 1, 36_500 * dayMs)) throw invalid('the lifetime of a record is above 0, and at most 100 years')
  if (!isWithin(sequence, 0, sequenceMax) || !Number.isInteger(sequence ?? 0))
    throw invalid('a sequence number is a whole number from 0 to 2^52')
  if (!isPlainText(message)) throw invalid(`the message of a version is one line of at most ${versionTextMax} bytes`)
}

function isPlainText(text: string): boolean {
  return Buffer.byteLength(text) <= versionTextMax && text.isWellFormed() && !/\p{Cc}/u.test(text)
}

/** @param target not under `/ipns/` @throws ClusterError `invalid` */
export function versionContentOf(target: Cid | IpfsPath): Pick<AgreedVersion, 'cid' | 'path'> {
  const { root, segments } = parsePath(target)
  const path = segments.map(segment => `/${segment}`).join('')
  if (!isPlainText(path))
    throw invalid(`the path below the root of a version has at most ${versionTextMax} bytes of plain text: name the CID that it leads to`)
  return { cid: parseCid(root), path }
}

/** @throws ClusterError `invalid`, `refused`, `unauthorized` */
export function withSettings(
  name: AgreedName,
  edit: NameEdit,
  { names, isAdministrator }: { readonly names: Pick<NameView, 'byDomain'>; readonly isAdministrator: boolean }
): AgreedName {
  const dropped = (edit.withoutDomains ?? []).map(parseDomain)
  const added = [...new Set((edit.domains ?? []).map(parseDomain))].filter(domain => !name.domains.includes(domain))
  // The permission is checked first, so that a customer does not learn which domains others have.
  if (added.length + dropped.length > 0 && !isAdministrator)
    throw new ClusterError({ code: 'unauthorized', isKnown: true }, `only an administrator can change the domains of ${name.label}`)
  for (const domain of dropped)
    if (!name.domains.includes(domain)) throw refused(`the name ${name.label} does not have the domain ${domain}`)
  const domains = [...name.domains.filter(domain => !dropped.includes(domain)), ...added]
  if (domains.length > domainsMax) throw refused(`a name has at most ${domainsMax} domains`)
  for (const domain of added) {
    const other = names.byDomain(domain)
    if (other) throw refused(`the domain ${domain} belongs to the name ${other.label}: use that name, or remove the domain there first`)
  }
  const { keep = name.keep, replicationMin = name.replicationMin, replicationMax = name.replicationMax } = edit
  const ttlMs = edit.ttlMs === undefined ? name.ttlMs : Math.round(edit.ttlMs)
  return { ...name, domains, keep, ttlMs, replicationMin, replicationMax }
}

/** Content that is current already gets no new version, so that a repeated call does not push the history out. */
export function withNewVersion(name: AgreedName, version: Omit<AgreedVersion, 'number'>): AgreedName {
  const current = currentVersion(name)
  // The newest version of a tracked name tells what its source had last, also after a rollback.
  const isBehind = name.tracking !== null && current !== name.versions[0]
  if (current?.cid === version.cid && current.path === version.path && !isBehind) return pruned(name)
  const number = name.lastNumber + 1
  return pruned({ ...name, versions: [{ ...version, number }, ...name.versions], current: number, lastNumber: number }, name.current)
}

/** Drops the oldest versions beyond `keep`. @param previous was current until now, and goes last: pages that are loading still need it */
export function pruned(name: AgreedName, previous: number | null = null): AgreedName {
  const rank = ({ number }: AgreedVersion) => (number === name.current ? 0 : number === previous ? 1 : 2)
  const kept = name.versions.toSorted((one, other) => rank(one) - rank(other)).slice(0, name.keep)
  return { ...name, versions: name.versions.filter(version => kept.includes(version)) }
}

/** @param to default: the version before the current one @throws ClusterError `refused` */
export function rollbackTarget({ label, versions, current }: AgreedName, to: number | undefined): AgreedVersion {
  const version = versions.find(({ number }) => (to === undefined ? number < (current ?? 0) : number === to))
  if (version !== undefined) return version
  const kept = versions.length === 0 ? 'none' : versions.map(({ number }) => number).join(', ')
  throw refused(`the name ${label} has no ${to === undefined ? 'earlier version' : `version ${to}`}: it keeps ${kept}`)
}

/** Makes the request of the current version from those that its pin has. @throws ClusterError if it cannot be served */
export type Serve = (present: readonly PinRequest[], key: string) => { readonly request: PinRequest; readonly replaces?: PinRequest }

/** Serves a kept version by the request that it has. */
export function servingKept(label: string, version: AgreedVersion): Serve {
  return (requests, key) => {
    const request = requests.find(one => one.key === key)
    if (request) return { request }
    const ways = `restore it from the trash, or pin it again with "flotilla name set ${label} ${pathOfVersion(version)}"`
    throw refused(`version ${version.number} of the name ${label} was unpinned: ${ways}`)
  }
}

/**
 * For each CID, what happens to its requests when a name changes. With `serve` the pin of the current version is always written: so the
 * change conflicts with every removal that has not seen it, in whichever order the two are agreed.
 */
export function requestEdits(
  before: AgreedName | undefined,
  after: AgreedName | null,
  serve?: Serve
): ReadonlyMap<Cid, (present: readonly PinRequest[]) => Edit> {
  const label = after?.label ?? before?.label ?? ''
  const dropped = (before?.versions ?? []).filter(({ number }) => !after?.versions.some(kept => kept.number === number))
  const keys = new Set(dropped.map(({ number }) => versionKey(label, number)))
  const drop = (present: readonly PinRequest[]): Edit => ({
    requests: present.filter(({ key }) => !keys.has(key)),
    removed: present.filter(({ key }) => keys.has(key))
  })
  const edits = new Map(dropped.map(({ cid }) => [cid, drop]))
  const current = after && currentVersion(after)
  if (!current || serve === undefined) return edits
  const key = versionKey(label, current.number)
  return edits.set(current.cid, present => {
    const { request, replaces } = serve(present, key)
    const { expireAt: _, ...permanent } = request
    const { requests, removed } = drop(present)
    return { requests: [...requests.filter(one => one.key !== key && one !== replaces), { ...permanent, key, name: label }], removed }
  })
}
