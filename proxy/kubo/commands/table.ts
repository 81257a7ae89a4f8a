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
  does: 'Sizes and objects are sums over the Kubos of all peers that answer within five seconds, or three times what the Kubo behind the proxy took. The header `X-Flotilla-Missing` names the other peers. Path and version are those of the Kubo behind the proxy.',
  options: { 'size-only': ['flag', 's'], human: ['flag', 'H'] },
  isSum: true,
  arguments: 'none',
  run: repositorySize
}

export const table: Readonly<Record<string, Command>> = {
  'pin/add': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: 'Pins each argument in the cluster, after it is resolved. Returns when enough peers have it, and shows the progress of all of them.',
    options: { recursive: ['flag', 'r'], name: ['text', 'n'], progress: ['flag'], ...fastProvide },
    arguments: 'paths',
    isStream: call => call.flag('progress', false),
    waitsForCopies: true,
    run: pinAdd
  },
  'pin/rm': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: "Removes the caller's own request. Returns once that is agreed. A following `block/rm` or `repo/gc` first waits for the Kubos to drop the pin, unless `flotilla.unpin_delay` holds it. A pin that only this Kubo has is removed there.",
    options: { recursive: ['flag', 'r'] },
    arguments: 'paths',
    run: pinRemove
  },
  'pin/ls': {
    right: 'read',
    isAllowedWithPrefix: true,
    does: 'Lists the recursive and direct pins of the cluster, with names. Indirect pins are the blocks that the Kubo behind the proxy has below a pin of the cluster or a manual pin, and can reach without passing a bad block. A removed pin does not count while it is held, nor does an old version.',
    options: { type: ['text', 't'], quiet: ['flag', 'q'], stream: ['flag', 's'], name: ['text', 'n'], names: ['flag'] },
    arguments: 'optional paths',
    isStream: call => call.flag('stream', false),
    run: pinList
  },
  'pin/verify': {
    right: 'administer',
    isAllowedWithPrefix: false,
    does: 'Checks only the Kubo behind the proxy, and reports its copies of pins of the cluster and its manual pins.',
    options: { verbose: ['flag'], quiet: ['flag', 'q'] },
    // Kubo ignores arguments, also one in the path.
    arguments: 'optional paths',
    isStream: () => true,
    run: pinVerify
  },
  'pin/update': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: "Pins the new root with the options of the old one and on the same peers. Removes the caller's request for the old one when enough peers have the new one, and returns as `pin/rm` does.",
    options: { unpin: ['flag'], ...fastProvide },
    arguments: 'two paths',
    waitsForCopies: true,
    run: pinUpdate
  },
  add: {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: 'Kubo adds the files. Each root becomes a pin of the cluster, and its line is sent when enough peers have it. It also takes [options of ipfs-cluster](../coming-from-ipfs-cluster.md#the-ipfs-proxy). With `only-hash` or `pin=false` the call passes to Kubo.',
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
    does: 'With `pin`, each block becomes a pin of the cluster before its line is sent, once [the blocks that it links to](pins.md#garbage-collection) are fetched. Without it, the call passes to Kubo.',
    options: { pin: ['flag'], 'allow-big-block': ['flag'] },
    isForCluster: call => call.flag('pin', false),
    arguments: 'files',
    upload: blockPut,
    kuboOptions: ['cid-codec', 'mhtype', 'mhlen', 'format', 'f']
  },
  'dag/put': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: 'With `pin`, each node becomes a pin of the cluster, as with `block/put`. Without it, the call passes to Kubo.',
    options: { pin: ['flag'] },
    isForCluster: call => call.flag('pin', false),
    arguments: 'files',
    upload: dagPut,
    kuboOptions: ['store-codec', 'input-codec', 'hash', 'allow-big-block']
  },
  'dag/import': {
    right: 'pin',
    isAllowedWithPrefix: true,
    does: 'Each root becomes a pin of the cluster. A failure is reported in its line as `PinErrorMsg`. With `pin-roots=false` the call passes to Kubo.',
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
    does: 'Runs garbage collection in the Kubos of all peers, and reports each removed block. A peer that is down or skipped is reported in the trailer. Pins of the cluster are safe everywhere, and so is [content that a pin waits for](pins.md#garbage-collection).',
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
  does: 'Lists the keys of the Kubo behind the proxy, and then the names of the cluster. A token that may not administer sees only the names, and a customer only its own.',
  options: { l: ['flag'], 'ipns-base': ['text'] },
  arguments: 'none',
  isOwn: (_, names) => names.hasKeys,
  run: listKeys
}

const newKey: NameCommand = {
  ...ofKuboKeys,
  does: 'Refused for the label of a name. Other keys are made in the Kubo behind the proxy, and are lost with it.',
  isOwn: ({ args: [label = ''] }, names) => names.isLabel(label),
  run: refuseLabel
}

const changedKeys: NameCommand = {
  ...ofKuboKeys,
  does: 'Never changes a name of the cluster. If Kubo still has a key with that label, the call applies to that key.',
  isOwn: ({ args }, names) => args.some(label => names.isLabel(label)),
  run: changeKuboKeys
}

export const nameCommands: Readonly<Record<string, NameCommand>> = {
  'name/publish': {
    ...ofNames,
    right: 'pin',
    does: 'With the label or the IPNS name of a name as `key`: pins the content, waits for its minimum of copies, and makes it the current version, as `flotilla name set` does.',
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
    does: 'Answers a name of the cluster from the agreed state, without a cache.',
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
  files: 'MFS belongs to the Kubo behind the proxy and is not replicated: see below.',
  shutdown: 'Stops the Kubo behind the proxy. The cluster continues, and [other members answer](#while-kubo-is-down) reads and uploads.'
}

/** A command that has one of these options can pin. If neither list above has the command, its pins are on one node only. */
export const pinningOptions: ReadonlySet<string> = new Set(['pin', 'pin-roots', 'pin-name'])
