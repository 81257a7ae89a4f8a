/** `flotilla config`: shows and changes the settings that hold for the whole cluster. */
import { type ClusterConfig, type ConfigEntry, clusterConfigJson, configEntryJson } from '../../src/api/config.ts'
import { invalid } from '../../src/errors.ts'
import { isNameOfKey, unknownKey } from '../../src/policy.ts'
import { group } from '../command.ts'
import { variableOf } from '../config/rows.ts'
import type { CommonOptions } from '../connection.ts'
import { noteLine, printJson, printLine, printLines, tableOf } from '../output.ts'
import { peerCommand } from '../peer-command.ts'

const listCommand = peerCommand({
  command: ['ls', 'list'],
  describe: 'List the keys that can be set, their values, and where each comes from',
  async handler(options, client) {
    print(await client.config(), options)
  }
})

const getCommand = peerCommand({
  command: 'get <key>',
  describe: 'Print the value that applies on the contacted peer',
  builder: parser => parser.positional('key', { type: 'string', demandOption: true, describe: 'A key, with or without its section' }),
  async handler({ key: name, ...options }, client) {
    const entry = (await client.config()).settings.find(({ key }) => isNameOfKey(name, key))
    if (entry === undefined) throw unknownKey(name)
    if (options.json) printJson(configEntryJson.write(entry))
    else printLine(entry.value)
  }
})

const setCommand = peerCommand({
  command: 'set <settings..>',
  describe: 'Set keys for all peers, without a restart',
  builder: parser =>
    parser
      .positional('settings', { type: 'string', array: true, demandOption: true, describe: 'KEY=VALUE; the section of a key is optional' })
      .example('$0 config set replication_factor_min=2 replication_factor_max=3', 'copies of new pins; existing pins keep their factors')
      .example('$0 config set allocate_by=tag:region,tag:zone', 'a list')
      .epilogue('All keys change, or none. A value wins over the file and the variables of every peer, also of one that joins later.'),
  async handler({ settings, ...options }, client) {
    const set = valuesOf(settings)
    print(await client.changeConfig({ set }), options)
  }
})

const unsetCommand = peerCommand({
  command: 'unset <keys..>',
  describe: 'Let each peer follow its own file again',
  builder: parser =>
    parser.positional('keys', { type: 'string', array: true, demandOption: true, describe: 'Keys, with or without their sections' }),
  async handler({ keys, ...options }, client) {
    print(await client.changeConfig({ unset: keys }), options)
  }
})

export const configCommand = group('config', [listCommand, getCommand, setCommand, unsetCommand])

function valuesOf(words: readonly string[]): Readonly<Record<string, string>> {
  const values = new Map<string, string>()
  for (const word of words) {
    const [, key, value = ''] = /^([^=]+)=(.*)$/s.exec(word) ?? []
    if (key === undefined) throw invalid(`"${word}" has no value: expected KEY=VALUE without blanks, such as unpin_delay=7d`)
    if (values.has(key)) throw invalid(`${key} is given twice: give each key once`)
    values.set(key, value)
  }
  return Object.fromEntries(values)
}

function print(config: ClusterConfig, { json }: CommonOptions): void {
  if (json) {
    printJson(clusterConfigJson.write(config))
    return
  }
  const rows = config.settings.map(entry => [entry.key, entry.value, sourceOf(entry)])
  printLines(tableOf(['KEY', 'VALUE', 'FROM'], rows))
  for (const note of config.notes) noteLine(note)
}

function sourceOf({ key, source }: ConfigEntry): string {
  if (source === 'variable') return `${variableOf(key)} of this peer`
  return source === 'file' ? 'service.json of this peer' : source
}
