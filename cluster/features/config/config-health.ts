/** Says where members differ in policy or logins, and detects those that do not apply what is set for the cluster. */
import type { Policy, PolicySettings } from '../../../src/policy.ts'
import { namedPeersMax, peerNames } from '../../../src/text/name-lists.ts'
import { type DetectedProblem, detected, ofPeer, type PeerCheck } from '../../health/problem.ts'
import { configSection, type MemberConfig, reportedKeys, valueAt } from './config-report.ts'
import type { StoredConfig } from './config-table.ts'

const loginKeys: Readonly<Record<keyof PolicySettings['logins'], string>> = {
  rest: 'api.restapi.basic_auth_credentials',
  pinning: 'api.pinsvcapi.basic_auth_credentials',
  gateway: 'api.gateway.basic_auth_credentials',
  proxy: 'flotilla.door_access'
}

/** A difference is a note and not a problem, because it may be intended. */
export function policyNotes(members: readonly MemberConfig[], settings: PolicySettings, stored: StoredConfig): readonly string[] {
  return reportedKeys(settings).flatMap(key => {
    const groups = Map.groupBy(members, member => valueAt(member, key))
    if (groups.size < 2 || stored[key.path] !== undefined) return []
    const advice = settings.comparedKeys.includes(key) ? 'Change it in their files' : '"flotilla config set" sets it for all'
    return `Members differ in ${key.path}: ${describeGroups(groups, value => value.slice(0, 100))}. ${advice}.`
  })
}

export function loginNotes(members: readonly MemberConfig[]): readonly string[] {
  return Object.entries(loginKeys).flatMap(([port, path]) => {
    const serving = members.filter(({ logins }) => logins[port] !== undefined)
    const groups = Map.groupBy(serving, ({ logins }) => logins[port] ?? '')
    if (groups.size < 2) return []
    const first = groups.keys().find(fingerprint => fingerprint !== '')
    const labelOf = (fingerprint: string): string => (fingerprint === '' ? 'none' : fingerprint === first ? 'some' : 'others')
    return `Members differ in the logins of ${path}: ${describeGroups(groups, labelOf)}. Change them in their files.`
  })
}

/** Detects a member that does not know a key or a value which a later version has set for the cluster. */
export const ignoredSettings: PeerCheck = ({ id, name }, report) => {
  const ignored = configSection.of(report)?.ignored ?? []
  if (ignored.length === 0) return []
  const what = `${name} has version ${report.version}, which ignores what is set for the cluster in ${ignored.join(', ')}`
  return detected('config-ignored', ofPeer(id, 'act'), what, 'upgrade it')
}

export function tooFewMembers(members: number, { replicationMin = -1 }: Partial<Policy>): readonly DetectedProblem[] {
  if (replicationMin <= members) return []
  const what = `New pins without factors of their own fail, because they need ${replicationMin} members, and the cluster has ${members}`
  return [
    detected('too-few-members', { urgency: 'act' }, what, `add a peer, or run "flotilla config set replication_factor_min=${members}"`)
  ]
}

function describeGroups(groups: ReadonlyMap<string, readonly MemberConfig[]>, labelOf: (value: string) => string): string {
  const named = [...groups].slice(0, namedPeersMax).map(([value, members]) => `${labelOf(value)} on ${peerNames(members)}`)
  return `${named.join('; ')}${groups.size > namedPeersMax ? '; and more' : ''}`
}
