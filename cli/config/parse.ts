/**
 * Makes a {@link Config} from the text of `service.json` and the environment variables. An error is one sentence with the file, the key,
 * the value and what was expected. Values of secrets are never in it.
 */

import { type ClusterError, cannotStart } from '../../src/errors.ts'
import { areValidFactors, expectedFactors } from '../../src/policy.ts'
import { isRecord } from '../../src/text/json-types.ts'
import { editDistance } from '../../src/text/near-miss.ts'
import { autoBases, type Config, type ConfigChanges, configKeys, optInServer, rows } from './config.ts'
import { isInContainer, textIn, type Variables } from './environment.ts'
import { isCustomised, isUnsetAt, refused, unusedKeys } from './foreign.ts'
import { shown } from './kinds.ts'
import { type ConfigKey, type Row, variableOf } from './rows.ts'
import { type StockValue, stockValues } from './stock-values.ts'

export interface ParsedConfig {
  readonly config: Config
  /** Keys without effect that have a non-default value, and `CLUSTER_*` variables without effect. */
  readonly ignored: readonly string[]
  /** Sentences about valid values that probably do not do what their author wanted. */
  readonly doubts: readonly string[]
  /** Neither the file nor a variable has `cluster.secret`, not even an empty one. */
  readonly lacksSecret: boolean
}

const byPath = new Map(configKeys.map(key => [key.row.path, key]))
const knownPaths = [...byPath.keys(), ...Object.keys(unusedKeys), ...Object.keys(refused)]
/** All sections, such as `api` and `api.restapi`. */
const sections = new Set(knownPaths.flatMap(path => path.split('.').map((_, depth, names) => names.slice(0, depth).join('.'))))
/** Variables with an effect: those of the rows, of {@link refused}, of the identity, and of the command line of ipfs-cluster. */
const usedVariables = new Set([
  ...configKeys.filter(({ row }) => !row.isInert).map(({ row }) => row.variable),
  ...Object.keys(refused).map(variableOf),
  'CLUSTER_ID',
  'CLUSTER_PRIVATEKEY',
  'CLUSTER_CREDENTIALS'
])
/** No known key has so many characters. */
const longestKey = 100
const servers = ['restapi', 'ipfsproxy', 'pinsvcapi', optInServer]

/**
 * @param text must be valid JSON
 * @param source.file its name, for errors
 * @throws ClusterError `cannot_start`
 */
export function parseConfig(text: string, { file, variables }: { file: string; variables: Variables }): ParsedConfig {
  const json: unknown = JSON.parse(text)
  if (!isRecord(json)) throw cannotStart(`${file} is ${sortOf(json)}, expected a JSON object with sections such as "cluster"`)
  const found = read(json, file)
  const set = new Map(fromVariables(variables))
  const values = new Map<ConfigKey, unknown>([...configKeys.map(key => [key, key.row.default] as const), ...found.values, ...set])
  for (const [key, value] of inheritedValues(values, { inFile: found.values, inVariables: set })) values.set(key, value)
  const format = Number(values.get(keyOf(rows.flotilla.configFormat)))
  if (format === 1) for (const key of formerlyAuto(values)) values.set(key, 'auto')
  const stock = stockValuesIn(found, format).filter(({ row }) => !set.has(keyOf(row)))
  for (const { row } of stock) values.set(keyOf(row), row.default)
  const table = nested(values)
  const api = isRecord(json.api) ? json.api : undefined
  const ofGateway = [...set.keys()].filter(({ names }) => names[1] === optInServer)
  // Outside a container, `init` has written the section for such variables, so its absence means that an operator has closed the gateway.
  const opensGateway = isInContainer(variables) && ofGateway.length > 0 && api?.[optInServer] !== null
  const closed = servers.filter(server => !isRecord(api?.[server]) && (server === optInServer ? !opensGateway : api !== undefined))
  // `places` has every key of the type, and each has a value now.
  const config = {
    ...table,
    api: { ...(table.api as object), ...Object.fromEntries(closed.map(server => [server, null])) }
  } as unknown as Config
  const origin = { file, fromVariables: new Set([...set.keys()].map(({ row }) => row.path)) }
  checkTogether(config, origin)
  // A variable of the gateway suggests that it should be open, so it is reported if the gateway is closed.
  const idle = closed.includes(optInServer) ? ofGateway : []
  const ignored = [...found.unused, ...idle.map(({ row }) => row.variable), ...unusedVariables(variables)]
  const unchosen = stock
    .filter(({ mattersIn }) => mattersIn?.(config) ?? true)
    .map(
      ({ row, value, choice }) =>
        `${file}: ${row.path} is ignored, because init writes ${value} into every file. If you want ${value}, ${choice}`
    )
  const doubts = [...doubtsOf(values, { origin, variables }), ...unchosen, ...checkPorts(config, origin)]
  const secretKey = keyOf(rows.cluster.secret)
  return { config, ignored, doubts, lacksSecret: !found.values.has(secretKey) && !set.has(secretKey) }
}

function keyOf({ path }: Row<unknown>): ConfigKey {
  return byPath.get(path) as ConfigKey // every row has a key
}

function stockValuesIn({ values, paths }: FileValues, format: number): readonly StockValue[] {
  const origin = { format, has: (path: string) => paths.has(path) }
  return stockValues.filter(({ row, value, isStockIn }) => values.get(keyOf(row)) === value && isStockIn(origin))
}

function doubtsOf(
  values: ReadonlyMap<ConfigKey, unknown>,
  { origin, variables }: { origin: Origin; variables: Variables }
): readonly string[] {
  return [...values].flatMap(([{ row }, value]) => {
    const { path, variable, kind } = row
    const doubt = kind.doubt?.(value)
    const about = doubt === undefined ? [] : [`${sourceOf(path, origin)} has ${doubt}`]
    // An operator who empties such a variable probably expects access to change.
    const isEmptied = kind.isForAccess && variables[variable] !== undefined && !origin.fromVariables.has(path)
    return isEmptied ? [...about, `the variable ${variable} is empty, so it has no effect on ${path}`] : about
  })
}

/**
 * Values of rows that inherit from another row. Files of ipfs-cluster, and older ones of flotilla, contain the default of such a row. That
 * default is ignored if a variable sets the parent row.
 */
function inheritedValues(
  values: ReadonlyMap<ConfigKey, unknown>,
  { inFile, inVariables }: { inFile: ReadonlyMap<ConfigKey, unknown>; inVariables: ReadonlyMap<ConfigKey, unknown> }
): readonly (readonly [ConfigKey, unknown])[] {
  return configKeys.flatMap(key => {
    const parent = byPath.get(key.row.inherits ?? '')
    if (parent === undefined || inVariables.has(key)) return []
    const isOwn = inFile.has(key) && !(inVariables.has(parent) && inFile.get(key) === key.row.default)
    return isOwn ? [] : [[key, values.get(parent)] as const]
  })
}

/** The keys whose numbers mean `auto`, because `init` has written them into every file of format 1. */
function formerlyAuto(values: ReadonlyMap<ConfigKey, unknown>): readonly ConfigKey[] {
  const bases = new Map<unknown, number>([
    [rows.flotilla.repinPinsAtOnce, autoBases.repinPinsAtOnce],
    [rows.cluster.pinRecoverIntervalMs, autoBases.pinRecoverIntervalMs]
  ])
  return configKeys.filter(key => bases.has(key.row) && values.get(key) === bases.get(key.row))
}

/** The values that variables set. */
function fromVariables(variables: Variables): readonly (readonly [ConfigKey, unknown])[] {
  for (const path of Object.keys(refused)) {
    const text = textIn(variables, variableOf(path))?.trim()
    if (text !== undefined) refuse(path, text, `the variable ${variableOf(path)}`)
  }
  return configKeys.flatMap(key => {
    const { variable, kind, path } = key.row
    const text = textIn(variables, variable)
    const isEmptied = text === undefined && variables[variable] !== undefined && kind.emptied !== undefined
    if ((text === undefined && !isEmptied) || isUnsetAt(path, text ?? '')) return []
    const value = text === undefined ? kind.emptied?.() : kind.fromText(text)
    if (value === undefined) throw invalidValue(`the variable ${variable}`, text, key)
    return [[key, value] as const]
  })
}

/** Variables `CLUSTER_*` without effect. They are not an error, because they may belong to other programs. */
export function unusedVariables(variables: Variables): readonly string[] {
  const names = Object.keys(variables).filter(name => name.startsWith('CLUSTER_') && textIn(variables, name) !== undefined)
  return names.filter(name => !usedVariables.has(name)).sort()
}

/** Why a key or variable in {@link ParsedConfig.ignored} has no effect. */
export function whyIgnored(name: string): string {
  const path = knownPaths.find(path => path === name || variableOf(path) === name)
  if (path?.startsWith(`api.${optInServer}.`) && path !== name) return 'the gateway is closed: add the section api.gateway to service.json'
  return path === undefined ? 'it is not known' : (unusedKeys[path]?.because ?? 'nothing asks for it yet')
}

function refuse(path: string, value: unknown, where: string): void {
  const refusal = refused[path]
  if (refusal && !refusal.isHarmless(value)) throw cannotStart(`${where} cannot be used: ${refusal.because}`)
}

/** The values of variables, for a new file. @throws ClusterError `cannot_start` with the name of the variable */
export function changesFromVariables(variables: Variables): ConfigChanges {
  return nested(fromVariables(variables)) as ConfigChanges
}

/** Nests the values into one object, in the shape of {@link Config}. */
function nested(values: Iterable<readonly [ConfigKey, unknown]>): Readonly<Record<string, unknown>> {
  const config: Record<string, unknown> = {}
  for (const [{ names }, value] of values) put(config, names, value)
  return config
}

/** Sets a value in nested objects, and adds missing ones. */
export function put(target: Record<string, unknown>, [first, ...rest]: readonly string[], value: unknown): void {
  if (first === undefined) return
  if (rest.length === 0) target[first] = value
  else put((target[first] ??= {}) as Record<string, unknown>, rest, value)
}

interface FileValues {
  readonly values: Map<ConfigKey, unknown>
  /** Of all keys, also those without effect. */
  readonly paths: Set<string>
  /** Keys that have no effect, and whose value was changed. */
  readonly unused: string[]
}

function read(json: Readonly<Record<string, unknown>>, file: string): FileValues {
  const found: FileValues = { values: new Map(), paths: new Set(), unused: [] }
  const unknown: string[] = []
  for (const [path, value] of leaves(json, '', file)) {
    found.paths.add(path)
    try {
      if (!readKey(path, value, { file, found })) unknown.push(path)
    } catch (error) {
      // The checks recurse into nested lists and objects.
      if (error instanceof RangeError) throw cannotStart(`${file}: ${path} is nested too deeply`, error)
      throw error
    }
  }
  if (unknown.length > 0) throw cannotStart(`${file}: unknown ${namesOf(unknown)}`)
  return found
}

/** @returns whether the key is known */
function readKey(path: string, value: unknown, { file, found }: { file: string; found: FileValues }): boolean {
  const key = byPath.get(path)
  if (key !== undefined) {
    const { kind, isInert, default: initial } = key.row
    if (isUnsetAt(path, value) || (kind.keepsOnEmptyText && (value === '' || value === null))) return true
    const parsed = kind.fromJson(value)
    // Go reads `null` as a missing key.
    if (parsed === undefined && value === null) return true
    if (parsed === undefined) throw invalidValue(`${file}: ${path}`, value, key)
    found.values.set(key, parsed)
    if (isInert && isCustomised(path, kind.toJson(parsed), kind.toJson(initial))) found.unused.push(path)
  } else if (path in refused) {
    refuse(path, value, `${file}: ${path}`)
  } else if (path in unusedKeys) {
    if (isCustomised(path, value)) found.unused.push(path)
  } else return false
  return true
}

/** A script that goes wrong can write thousands of keys, so only the first are named. */
function namesOf(unknown: readonly string[]): string {
  const named = unknown.slice(0, 5).map(path => `${path.length > longestKey ? `${path.slice(0, longestKey)}…` : path}${suggestion(path)}`)
  const more = unknown.length - named.length
  return `${unknown.length === 1 ? 'key' : 'keys'} ${named.join('; ')}${more > 0 ? `; and ${more} more` : ''}`
}

/** Every key with its value. Unknown objects, and values that are objects, are returned as a whole. */
function* leaves(json: Readonly<Record<string, unknown>>, prefix: string, file: string): Iterable<readonly [string, unknown]> {
  for (const [name, value] of Object.entries(json)) {
    const path = `${prefix}${name}`
    if (!sections.has(path)) yield [path, value]
    else if (isRecord(value)) yield* leaves(value, `${path}.`, file)
    else if (value !== null) throw cannotStart(`${file}: ${path} is ${sortOf(value)}, expected a section, that is a JSON object`)
  }
}

interface Origin {
  readonly file: string
  /** Paths of the rows that were set by variables. */
  readonly fromVariables: ReadonlySet<string>
}

function checkTogether({ cluster, api }: Config, origin: Origin): void {
  const { replicationFactorMin: min, replicationFactorMax: max } = cluster
  if (!areValidFactors(min, max)) {
    const [least, most] = sourcesOf('cluster.replication_factor_min', 'cluster.replication_factor_max', origin)
    throw cannotStart(`${least} is ${min} and ${most} is ${max}, expected ${expectedFactors}`)
  }
  for (const [path, addresses] of [
    ['cluster.listen_multiaddress', cluster.listenMultiaddress],
    ['api.restapi.http_listen_multiaddress', api.restapi?.httpListenMultiaddress],
    ['api.ipfsproxy.listen_multiaddress', api.ipfsproxy?.listenMultiaddress],
    ['api.pinsvcapi.http_listen_multiaddress', api.pinsvcapi?.httpListenMultiaddress],
    ['api.gateway.http_listen_multiaddress', api.gateway?.httpListenMultiaddress]
  ] as const) {
    const key = sourceOf(path, origin)
    if (addresses?.length === 0) throw cannotStart(`${key} is empty, expected at least one address`)
    const encrypted = addresses?.find(isEncrypted)
    if (encrypted !== undefined)
      throw cannotStart(
        `${key} is ${encrypted}, expected an address without TLS${path.endsWith('.http_listen_multiaddress') ? `: ${path.replace('http_listen_multiaddress', 'ssl_cert_file')} and ssl_key_file switch HTTPS on` : ', put a TLS proxy in front of it'}`
      )
  }
  if (api.gateway?.nodeMultiaddress.length === 0)
    throw cannotStart(`${sourceOf('api.gateway.node_multiaddress', origin)} is empty, expected the address of a gateway of Kubo`)
  for (const name of ['restapi', 'pinsvcapi', 'gateway'] as const) {
    const { sslCertFile = '', sslKeyFile = '' } = api[name] ?? {}
    if ((sslCertFile === '') === (sslKeyFile === '')) continue
    const [there, missing] = sslKeyFile === '' ? ['ssl_cert_file', 'ssl_key_file'] : ['ssl_key_file', 'ssl_cert_file']
    throw cannotStart(`${sourceOf(`api.${name}.${there}`, origin)} is set, but api.${name}.${missing} is not: HTTPS needs both`)
  }
  if (!cluster.listenMultiaddress.some(address => /\/tcp\/\d+$/.test(address))) {
    const key = sourceOf('cluster.listen_multiaddress', origin)
    throw cannotStart(`${key} has no TCP address, expected one such as /ip4/0.0.0.0/tcp/9096`)
  }
}

/**
 * Refuses two listeners on one port: the second would fail, and blame another program.
 * @returns a warning instead if the conflict is with the default port of the pinning service, which then stays closed
 */
function checkPorts({ cluster, api, observations: { metrics } }: Config, origin: Origin): readonly string[] {
  const pinning = api.pinsvcapi?.httpListenMultiaddress ?? []
  const used = [
    // Peers listen on TCP only. Addresses of other transports are ignored.
    ['cluster.listen_multiaddress', cluster.listenMultiaddress.filter(address => /\/tcp\/\d+(\/(p2p|ipfs)\/[^/]+)?$/.test(address))],
    ['observations.metrics.prometheus_endpoint', metrics.enableStats ? [metrics.prometheusEndpoint] : []],
    ['api.restapi.http_listen_multiaddress', api.restapi?.httpListenMultiaddress ?? []],
    ['api.ipfsproxy.listen_multiaddress', api.ipfsproxy?.listenMultiaddress ?? []],
    ['api.gateway.http_listen_multiaddress', api.gateway?.httpListenMultiaddress ?? []],
    ['api.pinsvcapi.http_listen_multiaddress', pinning]
  ] as const
  const ports = used.flatMap(([path, addresses]) =>
    addresses.flatMap(address => {
      const [, host = '', port = ''] = /^\/ip4\/([\d.]+)\/tcp\/(\d+)/.exec(address) ?? []
      return Number(port) > 0 ? [{ path, host, port: Number(port) }] : []
    })
  )
  for (const [key, one] of ports.entries()) {
    const isSame = ({ host, port }: (typeof ports)[number]) =>
      port === one.port && (host === one.host || [host, one.host].includes('0.0.0.0'))
    const other = ports.slice(0, key).find(isSame)
    if (other === undefined) continue
    const both = `${sourcesOf(other.path, one.path, origin).join(' and ')} both have port ${one.port}`
    if (
      one.path === 'api.pinsvcapi.http_listen_multiaddress' &&
      pinning.join() === rows.api.pinsvcapi.httpListenMultiaddress.default.join()
    )
      return [`${both}, so this peer has no pinning service: give one of them another port`]
    throw cannotStart(`${both}: give one of them another`)
  }
  return []
}

/** The source of a value, for errors: the variable or the file. */
function sourceOf(path: string, { file, fromVariables }: Origin): string {
  return fromVariables.has(path) ? `the variable ${variableOf(path)}` : `${file}: ${path}`
}

/** As {@link sourceOf} for two values in one sentence. The name of the file is in it only once. */
function sourcesOf(first: string, second: string, origin: Origin): readonly [string, string] {
  const [one, other] = [sourceOf(first, origin), sourceOf(second, origin)]
  const start = `${origin.file}: `
  return [one, one.startsWith(start) && other.startsWith(start) ? other.slice(start.length) : other]
}

function isEncrypted(address: string): boolean {
  return /\/(tls|https|wss)(\/|$)/.test(address)
}

function invalidValue(where: string, value: unknown, { row }: ConfigKey): ClusterError {
  return cannotStart(`${where} is ${row.kind.show?.(value) ?? shown(value)}, expected ${row.kind.expected}`)
}

/** Suggests a known key: the same name in another section, or a name that differs by a few letters. */
function suggestion(path: string): string {
  if (path.length > longestKey) return ''
  const name = nameOf(path)
  const elsewhere = name === '' ? undefined : knownPaths.find(known => nameOf(known) === name)
  const [nearest] = knownPaths.map(known => ({ known, steps: editDistance(known, path) })).sort((a, b) => a.steps - b.steps)
  const meant = elsewhere ?? (nearest && nearest.steps <= Math.max(2, path.length / 4) ? nearest.known : undefined)
  return meant === undefined ? '' : ` (did you mean ${meant}?)`
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('.') + 1)
}

/** Describes the type only, because a value in the wrong place may be a secret. */
function sortOf(value: unknown): string {
  return Array.isArray(value) ? 'a list' : value === null ? 'null' : typeof value === 'string' ? 'text' : `a ${typeof value}`
}
