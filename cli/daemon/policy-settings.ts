/** Tells a peer which keys of `service.json` can be set for the whole cluster, how they are checked, and what its own file says. */
import type { PolicyKey, PolicySettings } from '../../src/policy.ts'
import { Secret } from '../../src/secret.ts'
import { type Config, rows } from '../config/config.ts'
import { textIn, type Variables } from '../config/environment.ts'
import type { Row } from '../config/rows.ts'

export function policySettings(config: Config, variables: Variables): PolicySettings {
  const { allocator, api, cluster, flotilla } = config
  const key = <T>(row: Row<T>, own: T): PolicyKey<T> => policyKey(row, own, variables)
  const users = Object.entries(api.restapi?.basicAuthCredentials?.reveal() ?? {})
  const hasPassword = users.some(([user, password]) => user !== '' && password !== '')
  return {
    keys: {
      replicationMin: key(rows.cluster.replicationFactorMin, cluster.replicationFactorMin),
      replicationMax: key(rows.cluster.replicationFactorMax, cluster.replicationFactorMax),
      isRepinningDisabled: key(rows.cluster.disableRepinning, cluster.disableRepinning),
      allocateBy: key(rows.allocator.balanced.allocateBy, allocator.balanced.allocateBy),
      spreadsOlderPins: key(rows.flotilla.spreadOlderPins, flotilla.spreadOlderPins),
      isTokenRequired: key(rows.flotilla.requireToken, flotilla.requireToken),
      admission: key(rows.flotilla.admission, flotilla.admission),
      demotesSilentVoters: key(rows.flotilla.demoteSilentVoters, flotilla.demoteSilentVoters),
      pinWait: key(rows.flotilla.pinWait, flotilla.pinWait),
      repinDelayMs: key(rows.flotilla.repinDelayMs, flotilla.repinDelayMs),
      unpinDelayMs: key(rows.flotilla.unpinDelayMs, flotilla.unpinDelayMs),
      scrubIntervalMs: key(rows.flotilla.scrubIntervalMs, flotilla.scrubIntervalMs),
      autoBalance: key(rows.flotilla.autoBalance, flotilla.autoBalance)
    },
    comparedKeys: [
      key(rows.flotilla.massRemovalThreshold, flotilla.massRemovalThreshold),
      key(rows.flotilla.followerIntervalMs, flotilla.followerIntervalMs)
    ],
    logins: loginsOf(config),
    restLogin: hasPassword ? 'password' : api.restapi?.basicAuthCredentials === null ? 'none' : 'impossible'
  }
}

function policyKey<T>({ path, variable, kind, default: initial }: Row<T>, own: T, variables: Variables): PolicyKey<T> {
  const toText = (value: T): string => {
    const json = kind.toJson(value)
    return typeof json === 'string' ? json : JSON.stringify(json)
  }
  const source = textIn(variables, variable) !== undefined ? 'variable' : toText(own) === toText(initial) ? 'default' : 'file'
  return { path, kind, toText, own, source, default: initial }
}

function loginsOf({ api, flotilla }: Config): PolicySettings['logins'] {
  // The order of the entries in a file makes no difference.
  const sorted = (entries: readonly unknown[]): Secret<string> | null =>
    entries.length === 0 ? null : new Secret(JSON.stringify(entries.map(entry => JSON.stringify(entry)).sort()))
  const usersOf = (server: Pick<NonNullable<Config['api']['restapi']>, 'basicAuthCredentials'>) =>
    sorted(Object.entries(server.basicAuthCredentials?.reveal() ?? {}))
  const rules = Object.values(flotilla.doorAccess?.reveal() ?? {}).map(({ secret, paths }) => [secret, paths.toSorted()])
  return {
    ...(api.restapi && { rest: usersOf(api.restapi) }),
    ...(api.pinsvcapi && { pinning: usersOf(api.pinsvcapi) }),
    ...(api.gateway && { gateway: usersOf(api.gateway) }),
    ...(api.ipfsproxy && { proxy: sorted(rules) })
  }
}
