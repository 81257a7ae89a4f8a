/** The values that the comparison draws for each option in Kubo's own list. An option that is missing here fails the test. */
import assert from 'node:assert/strict'
import type { TestKubo } from '../../../support/kubo.ts'

/** The values of an option, or why it is not drawn. */
type Values = readonly string[] | { readonly leftOut: string }

const flag = ['true', 'false']
const ofProgram = { leftOut: 'only the `ipfs` program reads it' }
const fastProvide = { 'fast-provide-root': flag, 'fast-provide-dag': flag, 'fast-provide-wait': flag }

const ofAllCommands: Readonly<Record<string, Values>> = {
  'cid-base': ['base32', 'base36', 'base58btc', 'base64', 'base16'],
  'upgrade-cidv0-in-output': flag,
  encoding: ['json', 'text', 'xml'],
  'stream-channels': flag,
  timeout: ['10m'],
  offline: flag,
  local: flag,
  debug: ofProgram,
  help: ofProgram,
  h: ofProgram,
  api: ofProgram,
  'api-auth': ofProgram,
  config: ofProgram,
  'config-file': ofProgram,
  'repo-dir': ofProgram
}

const ofCommands = {
  add: {
    ...fastProvide,
    chunker: ['size-4', 'size-1024', 'rabin'],
    'cid-version': ['0', '1'],
    'dereference-args': flag,
    'dereference-symlinks': flag,
    'empty-dirs': flag,
    fscache: flag,
    hash: ['sha2-256', 'sha2-512', 'blake3'],
    hidden: flag,
    ignore: ['file-1'],
    'ignore-rules-path': ['rules'],
    inline: flag,
    'inline-limit': ['16', '100'],
    'max-directory-links': ['2'],
    'max-file-links': ['2'],
    'max-hamt-fanout': ['8'],
    mode: ['420'],
    mtime: ['1700000000'],
    'mtime-nsecs': ['0', '5'],
    nocopy: flag,
    'only-hash': flag,
    pin: flag,
    'pin-name': ['one', 'another'],
    'preserve-mode': flag,
    'preserve-mtime': flag,
    progress: flag,
    quiet: flag,
    quieter: flag,
    'raw-leaves': flag,
    recursive: flag,
    silent: flag,
    'stdin-name': ['input'],
    // The call fails once Kubo has pinned its first root. A link in MFS would outlast the collection at the end.
    'to-files': ['/missing/'],
    trickle: flag,
    'wrap-with-directory': flag
  },
  'block/put': {
    'allow-big-block': flag,
    'cid-codec': ['raw'],
    // The blocks are valid in both codecs, because the cluster refuses a pin that Kubo cannot decode.
    format: ['v0', 'protobuf'],
    mhlen: ['-1', '20'],
    mhtype: ['sha2-256', 'sha2-512'],
    pin: flag
  },
  'dag/put': {
    'allow-big-block': flag,
    hash: ['sha2-256', 'sha3-256'],
    'input-codec': ['dag-json', 'json'],
    pin: flag,
    'store-codec': ['dag-cbor', 'dag-json']
  },
  'dag/import': { ...fastProvide, 'allow-big-block': flag, 'local-only': flag, 'pin-roots': flag, silent: flag, stats: flag },
  'pin/add': { ...fastProvide, name: ['one', 'another'], progress: flag, recursive: flag },
  'pin/rm': { recursive: flag },
  'pin/update': { ...fastProvide, unpin: flag }
} satisfies Readonly<Record<string, Readonly<Record<string, Values>>>>

export type Command = keyof typeof ofCommands

export interface DrawnOption {
  /** The long name comes first. */
  readonly names: readonly string[]
  readonly values: readonly string[]
}

interface ListedCommand {
  readonly Name: string
  readonly Subcommands: readonly ListedCommand[] | null
  readonly Options: readonly { readonly Names: readonly string[] }[] | null
}

/** The options to draw for each command, in the order of their names. */
export async function readOptions(kubo: TestKubo): Promise<(command: Command) => readonly DrawnOption[]> {
  const root = JSON.parse((await kubo.call('commands?flags=true')).text) as ListedCommand
  const below = ({ Subcommands }: ListedCommand, name: string): ListedCommand =>
    Subcommands?.find(({ Name }) => Name === name) ?? assert.fail(`Kubo has no command ${name}`)
  return command => {
    const known: Readonly<Record<string, Values>> = { ...ofAllCommands, ...ofCommands[command] }
    const listed = [...(root.Options ?? []), ...(command.split('/').reduce(below, root).Options ?? [])]
    const drawn = listed.flatMap(({ Names: names }) => {
      const values = known[names[0] ?? ''] ?? assert.fail(`the option ${names[0]} of ${command} needs values, or a reason to leave it out`)
      return 'leftOut' in values ? [] : [{ names, values }]
    })
    return drawn.toSorted((one, other) => (String(one.names) < String(other.names) ? -1 : 1))
  }
}
