/** The reference page of the configuration, printed from the rows: `docs/reference/configuration.md`. */

import assert from 'node:assert/strict'
import { configKeys } from '../../cli/config/config.ts'
import { refused, unusedKeys } from '../../cli/config/foreign.ts'
import { duration, integer } from '../../cli/config/kinds.ts'
import { rowsOf } from './table.ts'

type Row = (typeof configKeys)[number]['row']

const rows = configKeys.map(({ row }) => row)
const sections = Map.groupBy(
  rows.filter(row => !row.isInert),
  ({ path }) => path.slice(0, path.lastIndexOf('.'))
)
/** The page explains these once, because several keys have them. */
const types = {
  integer: integer(),
  duration: duration(),
  address: kindOf('ipfs_connector.ipfshttp.node_multiaddress'),
  addresses: kindOf('cluster.peer_addresses'),
  sockets: kindOf('api.restapi.http_listen_multiaddress'),
  networks: kindOf('api.gateway.trusted_proxies'),
  secret: kindOf('cluster.secret'),
  users: kindOf('api.restapi.basic_auth_credentials')
}

export function configurationPage(): string {
  return `${[
    '# Configuration',
    [
      'A peer reads `service.json` in its folder: `$FLOTILLA_PATH`, else `$IPFS_CLUSTER_PATH`, else `~/.flotilla`.',
      '`flotilla init` writes the file. Every key may be left out.',
      'Keys, defaults and variables are those of ipfs-cluster 1.1.6, and the section `flotilla` is added.'
    ].join('\n'),
    '## Rules for the file',
    [
      '- `null`, `""` and 0 select the default wherever they do in ipfs-cluster.',
      '- Durations may use days, as in `7d`. They are capped at 24 days, with a warning; the scrub interval at 400.',
      '- A path may begin with `~`. A list with one item may be written without brackets.',
      '- If the file has a section `api`, only the ports that this section contains are opened.',
      '- An unknown key or an invalid value is an error. A likely mistake, such as a password in quotes, is logged as a warning.',
      '- After the signal `SIGUSR2` a running peer reads `heartbeat_timeout`, `propose_timeout` and `log_level` again. All other keys need a restart, unless they are [set for the whole cluster](cluster-settings.md).'
    ].join('\n'),
    '## Rules for variables',
    [
      '- A variable overrides the file.',
      '- An empty variable empties a text, a list or a map. For passwords it is an error, and for other types it is ignored.',
      '- `null`, `[]` and `{}` are empty values too.',
      '- `flotilla init` refuses an empty `CLUSTER_SECRET`. With `null`, any peer can join the cluster.',
      '- Quotes around the whole value, line ends and a byte-order mark are ignored.',
      '- Items of a list are separated by commas, blanks, semicolons or line ends. Pairs are written as `name:value,name2:value2`. The JSON of the file works too.',
      '- Passwords keep their blanks, quotes and semicolons. Users are separated by commas or line ends.',
      '- To read a value from a file, such as a Docker secret, append `_FILE`: `CLUSTER_SECRET_FILE`.',
      '- `CLUSTER_ID` and `CLUSTER_PRIVATEKEY` override `identity.json`. Set both or none.',
      '- An unknown variable `CLUSTER_*` causes a warning, not an error, because another program may use it.'
    ].join('\n'),
    '## Types',
    'A key has the type of its default, unless its row names one.',
    rowsOf(
      ['type', 'value'],
      Object.entries(types).map(([name, { expected }]) => [name, expected])
    ),
    ...[...sections].map(([section, own]) => `## ${section}\n\n${section === 'api.pinsvcapi' ? pinningServiceKeys(own) : table(own)}`),
    '## Keys of ipfs-cluster without effect',
    'A file from any version since 0.4 is accepted. If you have changed one of these keys, a warning names it.',
    reasonTable(unusedKeys),
    `These are validated, but have no effect either: ${codeList(rows.filter(row => row.isInert).map(row => row.path))}.`,
    '## Keys of ipfs-cluster that are refused',
    'These keys protect something in a way that flotilla does not. A peer refuses to start if the file or a variable enables one.',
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

/** Adds the type, unless the default shows it. */
function helpOf(row: Row): string {
  const type = typeOf(row)
  return ['text', 'a list of texts', 'true or false', 'duration'].includes(type) ? row.help : `${row.help} Type: ${type}.`
}

/** A type that the page has explained is only named, followed by its range if it has one. */
function typeOf({ kind }: Row): string {
  const [name, type] = Object.entries(types).find(([, { expected }]) => kind.expected.startsWith(expected)) ?? []
  return type === undefined ? kind.expected : `${name}${kind.expected.slice(type.expected.length)}`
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
