/** The reference page of the configuration, printed from the rows: `docs/reference/configuration.md`. */

import assert from 'node:assert/strict'
import { configKeys } from '../../cli/config/config.ts'
import { refused, unusedKeys } from '../../cli/config/foreign.ts'
import { parseConfig } from '../../cli/config/parse.ts'
import { policySettings } from '../../cli/daemon/policy-settings.ts'
import { rowsOf } from './table.ts'

type Row = (typeof configKeys)[number]['row']

const rows = configKeys.map(({ row }) => row)
const sections = Map.groupBy(
  rows.filter(row => !row.isInert),
  ({ path }) => path.slice(0, path.lastIndexOf('.'))
)
/** The page explains these once, because several keys have them. */
const types = {
  sockets: kindOf('api.restapi.http_listen_multiaddress'),
  networks: kindOf('api.gateway.trusted_proxies'),
  secret: kindOf('cluster.secret'),
  users: kindOf('api.restapi.basic_auth_credentials')
}

const { config } = parseConfig('{"cluster": {"secret": ""}}', { file: 'service.json', variables: {} })
const settableKeys = Object.values(policySettings(config, {}).keys).map(({ path }) => path.slice(path.lastIndexOf('.') + 1))

const clusterSettings = [
  '## Settings of the cluster',
  [
    '`flotilla config set KEY=VALUE` sets a key for all peers, without a restart. For example, run `flotilla config set unpin_delay=7d`.',
    'The value overrides every file and variable until `flotilla config unset KEY`. `flotilla config ls` shows the values.'
  ].join('\n'),
  `These keys can be set: ${codeList(settableKeys)}.`,
  'Set both replication factors together. They apply to new pins, and [existing pins](../pinning.md#the-number-of-copies) keep theirs. A new `unpin_delay` applies to later removals.',
  'A backup has these settings. A restore applies those that the new cluster has not set.',
  '### If you are locked out',
  'If tokens are required, and the last one that may administer is lost or has expired:',
  [
    '1. On one peer, set the variable `CLUSTER_RESTAPI_BASICAUTHCREDENTIALS=rescue:PASSWORD`, and restart the peer.',
    '2. There, run `env -u FLOTILLA_TOKEN -u FLOTILLA_TOKEN_FILE FLOTILLA_BASIC_AUTH=rescue:PASSWORD flotilla token add NAME --may administer`.',
    '3. Remove the variable, and restart the peer.'
  ].join('\n')
]

export function configurationPage(): string {
  return `${[
    '# Configuration',
    [
      'A peer reads `service.json` in its folder: `$FLOTILLA_PATH`, else `$IPFS_CLUSTER_PATH`, else `~/.flotilla`. After `flotilla install`, the folder is `/var/lib/flotilla`, and variables go into `/etc/flotilla.env`.',
      'A change needs a restart, unless you [set it for the cluster](#settings-of-the-cluster).'
    ].join('\n'),
    '## Rules for the file',
    [
      '- Every key but `cluster.secret` may be left out. An unknown key or an invalid value is an error.',
      '- A key such as `cluster.peername` is written as `{"cluster": {"peername": "peer-0"}}`.',
      '- Durations look like `30s`, `1h30m` or `7d`. They are capped at 24 days, and the scrub interval at 400.',
      '- If the file has a section `api`, only the ports in that section are opened.'
    ].join('\n'),
    '## Rules for variables',
    [
      '- A variable overrides the file.',
      '- Write a list as `a,b`, and pairs as `name:value,name2:value2`. JSON works too.',
      '- To read a value from a file, append `_FILE`, as in `CLUSTER_SECRET_FILE`.',
      '- `CLUSTER_ID` and `CLUSTER_PRIVATEKEY` together override `identity.json`.'
    ].join('\n'),
    ...clusterSettings,
    '## Types',
    'A key has the type of its default, unless its row names one.',
    rowsOf(
      ['type', 'value'],
      Object.entries(types).map(([name, { expected }]) => [name, expected])
    ),
    ...[...sections].map(([section, own]) => `## ${section}\n\n${section === 'api.pinsvcapi' ? pinningServiceKeys(own) : table(own)}`),
    '## Keys of ipfs-cluster without effect',
    'These keys are accepted. If you have changed one, a warning in the log names it.',
    `${codeList([...Object.keys(unusedKeys), ...rows.filter(row => row.isInert).map(row => row.path)].toSorted())}.`,
    '## Keys of ipfs-cluster that are refused',
    'A peer does not start if one of these keys is in use.',
    reasonTable(refused)
  ].join('\n\n')}\n`
}

function table(some: readonly Row[]): string {
  const cells = some.map(row => [`\`${row.path}\``, defaultOf(row), `\`${row.variable}\``, helpOf(row)])
  return rowsOf(['key', 'default', 'variable', 'what it does'], cells)
}

/** Prints only the rows that differ from those of the REST API. */
function pinningServiceKeys(own: readonly Row[]): string {
  const summaryOf = (row: Row) => [row.path.replace('pinsvcapi', 'restapi'), defaultOf(row), typeOf(row), row.help].join()
  const ofRestApi = new Set(sections.get('api.restapi')?.map(summaryOf))
  const { same = [], different = [] } = Object.groupBy(own, row => (ofRestApi.has(summaryOf(row)) ? 'same' : 'different'))
  const variables = codeList(same.map(row => row.variable))
  return `${table(different)}\n\nThe other keys are the same as in [\`api.restapi\`](#apirestapi). Their variables are ${variables}.`
}

function reasonTable(keys: Readonly<Record<string, { readonly because: string }>>): string {
  const byReason = Map.groupBy(Object.entries(keys), ([, { because }]) => because)
  return rowsOf(
    ['keys', 'reason'],
    [...byReason].map(([reason, entries]) => [codeList(entries.map(([path]) => path)), reason])
  )
}

/** Adds the type if the default does not show it. Ranges are left to the error for a wrong value. */
function helpOf(row: Row): string {
  const type = typeOf(row)
  if (type in types) return `${row.help} Type: ${type}.`
  return /^(one of|true or false, or)/.test(type) ? `${row.help} Values: ${type.replace('one of ', '')}.` : row.help
}

/** A type that the page has explained is only named. */
function typeOf({ kind }: Row): string {
  return Object.entries(types).find(([, { expected }]) => kind.expected === expected)?.[0] ?? kind.expected
}

function defaultOf(row: Row): string {
  return row.shownDefault ?? `\`${JSON.stringify(row.kind.toJson(row.default))}\``
}

function kindOf(path: string): Row['kind'] {
  return rows.find(row => row.path === path)?.kind ?? assert.fail(`there is no key ${path}`)
}

function codeList(words: readonly string[]): string {
  return words.map(word => `\`${word}\``).join(', ')
}
