/** The reference page of the configuration, printed from the rows: `docs/reference/configuration.md`. */

import { configKeys } from '../../cli/config/config.ts'
import { refused, unusedKeys } from '../../cli/config/foreign.ts'

export function configurationPage(): string {
  const used = configKeys.filter(({ row }) => !row.isInert)
  const waiting = configKeys.filter(({ row }) => row.isInert)
  const sections = [...new Set(used.map(({ row }) => sectionOf(row.path)))]
  return `${[
    '# Configuration',
    'Printed from `cli/config/config.ts`; a test holds it to the code.',
    [
      'A peer reads `service.json` in its folder: `$FLOTILLA_PATH`, else `$IPFS_CLUSTER_PATH`, else `~/.flotilla`.',
      '`flotilla init` writes the file. Every key may be left out.',
      'Keys, defaults and variables are those of ipfs-cluster 1.1.6, and the section `flotilla` is added.'
    ].join('\n'),
    '## Rules for the file',
    [
      '- `null`, an empty text and 0 mean the default for those keys for which they do in ipfs-cluster.',
      '- Durations are texts such as `30s`, `1h30m` or `7d`. A longer one than 24 days counts as that, with a warning; only the scrub may have an interval of up to 400 days.',
      '- A path may begin with `~`. A list with one item may be written without brackets.',
      '- If the file has a section `api`, only the ports that this section contains are opened.',
      '- An unknown key or an invalid value is an error, which names the file, the key and what is expected.',
      '- A valid value that is probably a mistake, such as a password in quotes, causes a warning in the log at the start.',
      '- After the signal `SIGUSR2` a running peer reads `heartbeat_timeout`, `propose_timeout` and `log_level` again. All other keys need a restart, unless they are [set for the whole cluster](cluster-settings.md).'
    ].join('\n'),
    '## Rules for variables',
    [
      '- A variable overrides the file.',
      '- An empty variable empties a text, a list or a map. For passwords it is an error, and for other types it is ignored.',
      '- `null`, `[]` and `{}` are empty values too.',
      '- An empty `CLUSTER_SECRET` has an effect only on `flotilla init`: any peer can then join the cluster, as in ipfs-cluster.',
      '- Quotes around the whole value, line ends and a byte-order mark are ignored.',
      '- Items of a list are separated by commas, blanks, semicolons or line ends. Pairs are written as `name:value,name2:value2`. The JSON of the file works too.',
      '- Passwords keep their blanks, quotes and semicolons. Users are separated by commas or line ends. If a password has a comma, write JSON: `{"ann": "a,b"}`.',
      '- With `_FILE` after its name, a variable names a file that contains the value, as Docker and Kubernetes provide secrets: `CLUSTER_SECRET_FILE` for `CLUSTER_SECRET`.',
      '- `CLUSTER_ID` and `CLUSTER_PRIVATEKEY` override `identity.json`. Set both or none.',
      '- An unknown variable `CLUSTER_*` causes a warning, not an error, because another program may use it.'
    ].join('\n'),
    ...sections.map(section => `## ${section}\n\n${table(used.filter(({ row }) => sectionOf(row.path) === section))}`),
    '## Checked, but without effect yet',
    'Their values are checked. If one is not the default, a warning names its key.',
    table(waiting),
    '## Keys of ipfs-cluster without effect',
    'Files of any version since 0.4 may contain them. If a value is not what ipfs-cluster generates, the same warning names the key and the reason.',
    [['key', 'reason'], ...Object.entries(unusedKeys).map(([path, { because }]) => [`\`${path}\``, because])]
      .map(line)
      .toSpliced(1, 0, rule(2))
      .join('\n'),
    '## Keys of ipfs-cluster that are refused',
    'Their values protect something that a peer would not protect. It therefore refuses to start if one of these keys, or its variable, has an effective value.',
    [['key', 'reason'], ...Object.entries(refused).map(([path, { because }]) => [`\`${path}\``, because])]
      .map(line)
      .toSpliced(1, 0, rule(2))
      .join('\n')
  ].join('\n\n')}\n`
}

function table(some: typeof configKeys): string {
  const cells = some.map(({ row }) => {
    const initial = row.shownDefault ?? `\`${JSON.stringify(row.kind.toJson(row.default))}\``
    return [`\`${row.path}\``, initial, `\`${row.variable}\``, row.kind.expected, row.help]
  })
  return [['key', 'default', 'variable', 'value', 'what it does'], ...cells].map(line).toSpliced(1, 0, rule(5)).join('\n')
}

function line(cells: readonly string[]): string {
  return `| ${cells.map(cell => cell.replaceAll('|', '\\|')).join(' | ')} |`
}

function rule(columns: number): string {
  return `|${'---|'.repeat(columns)}`
}

function sectionOf(path: string): string {
  return path.slice(0, path.lastIndexOf('.'))
}
