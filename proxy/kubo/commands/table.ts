/**
 * The commands that the cluster answers, one row each: what a command takes, when the cluster answers it, how, and which function runs it. Routing, strict
 * mode and the page `docs/reference/ipfs-proxy.md` read this table, and no other code tells commands apart by name. `../README.md` says how to add a command.
 */
import type { Right } from '../../../src/api/rights.ts'
import type { Arguments } from './arguments.ts'
import type { Call, Options } from './call.ts'
import type { CommandContext } from './context.ts'
import { changeKuboKeys, listKeys, namePublish, nameResolve, refuseLabel } from './names.ts'
import type { OwnNameMatcher } from './own-names.ts'
import { pinAdd, pinUpdate } from './pin-add.ts'
import { pinList } from './pin-list.ts'
import { pinRemove } from './pin-remove.ts'
import { pinVerify } from './pin-verify.ts'
import { collectGarbage, repositorySize } from './repository.ts'
import { add, blockPut, dagImport, dagPut, type Upload } from './uploads.ts'

interface Row {
  /** A sentence for the reference page. */
  readonly does: string
  /** What a token must allow. */
  readonly right: Right
  /** Whether a token with a prefix may call it, because it shows and changes only that token's pins. */
  readonly isAllowedWithPrefix: boolean
  /** The options that the proxy reads. Kubo checks the others. */
  readonly options: Options
  /** Whether this call is for the cluster, by its options. If not, it passes to Kubo. Default: every call is. */
  readonly isForCluster?: (call: Call) => boolean
  /** The command covers the Kubos of all peers, unless `flotilla.repository_sums` leaves it to this peer's Kubo. */
  readonly isSum?: true
}

/** The proxy writes the answer. */
export interface AnsweredCommand extends Row {
  readonly arguments: Exclude<Arguments, 'files'>
  /** Whether the answer is a stream of values, which Kubo marks with the header `X-Chunked-Output`. */
  readonly isStream?: (call: Call) => boolean
  /** The command can be silent for hours, so behind a reverse proxy it sends heartbeats. */
  readonly waitsForCopies?: true
  readonly run: (context: CommandContext) => Promise<void>
}

/** Kubo takes the files and answers, and the cluster pins the roots. */
export interface UploadCommand extends Row {
  readonly arguments: 'files'
  readonly upload: Upload
  /** Further options that go to Kubo. Tokens allow only these, because others, such as `to-files`, reach beyond the upload. */
  readonly kuboOptions: readonly string[]
  /** Flags that reach beyond the upload only if they are on. Libraries send them switched off, which tokens allow. */
  readonly offFlags?: readonly string[]
}

/** Passes to Kubo unless it concerns a name of the cluster. Tokens that may not use Kubo's keys always get the cluster's answer. */
export interface NameCommand extends AnsweredCommand {
  readonly isOwn: (call: Call, names: OwnNameMatcher) => boolean
}

export type Command = AnsweredCommand | UploadCommand

const fastProvide: Options = { 'fast-provide-root': ['flag'], 'fast-provide-dag': ['flag'], 'fast-provide-wait': ['flag'] }

const addOptions = [
  ...['quiet', 'q', 'quieter', 'Q', 'progress', 'p', 'n', 'w'],
  // The `ipfs` program applies these when it reads the files. The daemon does not read them, so it opens no file of rules.
  ...['recursive', 'r', 'hidden', 'H', 'ignore', 'ignore-rules-path', 'dereference-args', 'dereference-symlinks', 'stdin-name'],
  ...['trickle', 't', 'chunker', 's', 'raw-leaves', 'cid-version', 'hash', 'inline', 'inline-limit'],
  ...['max-file-links', 'max-directory-links', 'max-hamt-fanout', 'empty-dirs', 'E'],
  ...['preserve-mode', 'preserve-mtime', 'mode', 'mtime', 'mtime-nsecs', ...Object.keys(fastProvide)]
]

const repoStat: AnsweredCommand = {
  right: 'read',
  isAllowedWithPrefix: false,
  does: 'Sums the sizes and objects of all Kubos. The header `X-Flotilla-Missing` names the peers that have not answered in time.',
  options: { 'size-only': ['flag', 's'], human: ['flag', 'H'] },
  isSum: true,
  arguments: 'none',
  run: repositorySize
}

export const table: Readonly<Record<string, Command>> = {
  'pin/add': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: 'Pins each argument in the cluster, and [waits for its copies](#when-a-pin-returns).',
    options: { recursive: ['flag', 'r'], name: ['text', 'n'], progress: ['flag'], ...fastProvide },
    arguments: 'paths',
    isStream: call => call.flag('progress', false),
    waitsForCopies: true,
    run: pinAdd
  },
  'pin/rm': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: "Removes the caller's own request, and returns once that is agreed. The Kubos drop the pin a moment later, unless `flotilla.unpin_delay` holds it. A following `block/rm` or `repo/gc` at the proxy waits for them.",
    options: { recursive: ['flag', 'r'] },
    arguments: 'paths',
    run: pinRemove
  },
  'pin/ls': {
    right: 'read',
    isAllowedWithPrefix: true,
    does: 'Lists the pins of the cluster, with their names. Indirect pins are the blocks that this Kubo has below those pins, or below its manual pins.',
    options: { type: ['text', 't'], quiet: ['flag', 'q'], stream: ['flag', 's'], name: ['text', 'n'], names: ['flag'] },
    arguments: 'optional paths',
    isStream: call => call.flag('stream', false),
    run: pinList
  },
  'pin/verify': {
    right: 'administer',
    isAllowedWithPrefix: false,
    does: 'Checks only the copies and the manual pins in this Kubo.',
    options: { verbose: ['flag'], quiet: ['flag', 'q'] },
    // Kubo ignores arguments, also one in the path.
    arguments: 'optional paths',
    isStream: () => true,
    run: pinVerify
  },
  'pin/update': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: "Pins the new root with the options of the old one, on the same peers. Once the new root has its copies, it removes the caller's request for the old one.",
    options: { unpin: ['flag'], ...fastProvide },
    arguments: 'two paths',
    waitsForCopies: true,
    run: pinUpdate
  },
  add: {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: 'Pins each root in the cluster, and reports its CID once it has its copies. It also takes [options of ipfs-cluster](../coming-from-ipfs-cluster.md#the-ipfs-proxy). With `only-hash` or `pin=false`, the call passes to this Kubo.',
    options: { 'only-hash': ['flag', 'n'], pin: ['flag'], 'pin-name': ['text'], silent: ['flag'], 'wrap-with-directory': ['flag', 'w'] },
    isForCluster: call => !call.flag('only-hash', false) && call.flag('pin', true),
    arguments: 'files',
    upload: add,
    kuboOptions: addOptions,
    offFlags: ['nocopy', 'fscache']
  },
  'block/put': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: "With `pin`, each block becomes a pin of the cluster. Without it, the call passes to this Kubo. Send linked blocks first: while a pin lacks some, this Kubo's garbage collections can fail.",
    options: { pin: ['flag'], 'allow-big-block': ['flag'] },
    isForCluster: call => call.flag('pin', false),
    arguments: 'files',
    upload: blockPut,
    kuboOptions: ['cid-codec', 'mhtype', 'mhlen', 'format', 'f']
  },
  'dag/put': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: 'The same as `block/put`, for each node.',
    options: { pin: ['flag'] },
    isForCluster: call => call.flag('pin', false),
    arguments: 'files',
    upload: dagPut,
    kuboOptions: ['store-codec', 'input-codec', 'hash', 'allow-big-block']
  },
  'dag/import': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: "Pins each root in the cluster, and reports a failure in the root's `PinErrorMsg`. With `pin-roots=false`, the call passes to this Kubo.",
    options: { 'pin-roots': ['flag'], silent: ['flag'] },
    // Also with `local-only`: a Kubo that has this option names no root, and an older one ignores it and pins them.
    isForCluster: call => call.flag('pin-roots', true),
    arguments: 'files',
    upload: dagImport,
    kuboOptions: ['stats', 'local-only', 'allow-big-block', ...Object.keys(fastProvide)]
  },
  'repo/stat': repoStat,
  'stats/repo': { ...repoStat, does: 'The same as `repo/stat`.' },
  'repo/gc': {
    right: 'administer',
    isAllowedWithPrefix: false,
    does: '[Collects garbage](../garbage-collection.md) in the Kubos of all peers. The trailer names a peer that is down or was skipped.',
    options: { 'stream-errors': ['flag'], quiet: ['flag', 'q'], silent: ['flag'] },
    isSum: true,
    arguments: 'none',
    isStream: () => true,
    run: collectGarbage
  }
}

const ofNames = { right: 'read', isAllowedWithPrefix: true } as const
const ofKuboKeys = { right: 'administer', isAllowedWithPrefix: false, options: {}, arguments: 'optional paths' } as const

const keyList: NameCommand = {
  ...ofNames,
  does: 'Lists the keys of this Kubo, and then the names of the cluster. Only a token that may administer sees the keys, and a customer sees only its own names.',
  options: { l: ['flag'], 'ipns-base': ['text'] },
  arguments: 'none',
  isOwn: (_, names) => names.hasKeys,
  run: listKeys
}

const newKey: NameCommand = {
  ...ofKuboKeys,
  does: 'Makes a key in this Kubo only, so the key is lost with it. The label of a name is refused.',
  isOwn: ({ args: [label = ''] }, names) => names.isLabel(label),
  run: refuseLabel
}

const changedKeys: NameCommand = {
  ...ofKuboKeys,
  does: 'Applies only to the keys of this Kubo, and never to a name of the cluster.',
  isOwn: ({ args }, names) => args.some(label => names.isLabel(label)),
  run: changeKuboKeys
}

export const nameCommands: Readonly<Record<string, NameCommand>> = {
  'name/publish': {
    ...ofNames,
    right: 'pin',
    does: 'If `key` is the label or the IPNS name of a name, the call acts like `flotilla name set`: it pins the content, waits for its copies, and makes it the current version.',
    options: {
      key: ['text', 'k'],
      lifetime: ['text', 't'],
      ttl: ['text'],
      sequence: ['text'],
      quieter: ['flag', 'Q'],
      resolve: ['flag'],
      v1compat: ['flag'],
      'allow-offline': ['flag'],
      'allow-delegated': ['flag']
    },
    arguments: 'paths',
    isOwn: (call, names) => names.isKey(call.text('key') ?? 'self'),
    run: namePublish
  },
  'name/resolve': {
    ...ofNames,
    does: 'Resolves a name of the cluster without a cache.',
    options: { recursive: ['flag', 'r'], nocache: ['flag', 'n'], stream: ['flag', 's'] },
    arguments: 'optional paths',
    isStream: call => call.flag('stream', false),
    isOwn: ({ args }, names) => args.length === 1 && names.pathOf(args[0] ?? '', { mayBeBare: true }) !== undefined,
    run: nameResolve
  },
  'key/ls': keyList,
  'key/list': { ...keyList, does: 'The same as `key/ls`.' },
  'key/gen': newKey,
  'key/import': { ...newKey, does: 'The same as `key/gen`. `flotilla name import` moves a key into the cluster.' },
  'key/rm': changedKeys,
  'key/rename': { ...changedKeys, does: 'The same as `key/rm`. A key cannot be renamed to the label of a name.' }
}

/** Commands that touch pins or storage and always pass to Kubo, with what a user should know of them. */
export const passed: Readonly<Record<string, string>> = {
  'pin/remote': 'Connects Kubo to a pinning service, such as [that of the cluster](pinning-service.md).',
  'block/rm': 'Kubo refuses to remove pinned blocks.',
  files: '[MFS](#mfs) is not replicated.',
  shutdown: 'Stops this Kubo. [Other members answer](#while-kubo-is-down) reads and uploads meanwhile.'
}

/** A command that has one of these options can pin. If neither list above has the command, its pins are on one node only. */
export const pinningOptions: ReadonlySet<string> = new Set(['pin', 'pin-roots', 'pin-name'])
