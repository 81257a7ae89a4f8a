/**
 * The command line: all commands, their common options and the exit codes (0: success, 1: failure, 2: usage error, 3: done in part).
 * A command's module is loaded only when it runs.
 */

import type { Argv } from 'yargs'
import yargs from 'yargs'
import { ClusterError, invalid, isFault, messageOf } from '../src/errors.ts'
import { endOfOptions, escapeArguments, optionsIn, unescapeValues, withWaitValue, withWholeSizes } from './arguments.ts'
import type { Command } from './command.ts'
import { environment } from './config/environment.ts'
import type { CommonOptions } from './connection.ts'
import { helpOf, type Program } from './help.ts'
import { Failed, noteLine, printJson, printLines } from './output.ts'
import { ownVersion } from './own-version.ts'
import { outlivesTerminal } from './stop-signals.ts'
import { type FailedCall, usageError } from './usage-errors.ts'
import { tuneForLongRun } from './v8-flags.ts'

/** @param args the arguments after the program name */
export async function main(args: readonly string[]): Promise<void> {
  const output: Output = { isListing: false, isLost: false }
  outliveOutput(output)
  if (outlivesTerminal()) process.on('SIGHUP', () => {})
  const isJson = optionsIn(args).includes('--json')
  try {
    let helpPath: readonly string[] | undefined
    const parser = commandLine(args, ownVersion(), path => (helpPath = path))
    await parser
      .middleware(() => {
        const path = internalsOf(parser).getContext().commands.join(' ')
        output.isListing = longLists.includes(path)
        if (/^(daemon|backup|state import)( |$)/.test(path)) tuneForLongRun({ isBackup: path.startsWith('backup') })
      })
      .parseAsync()
    if (helpPath !== undefined) printLines(await helpOf(allCommands, helpPath, process.stdout.columns || 80))
  } catch (thrown) {
    // yargs throws the errors of its tokenizer past its own `fail`.
    const error = thrown instanceof Error && thrown.name === 'YError' ? usageError(thrown.message, { args }) : thrown
    if (error instanceof Failed) {
      process.exitCode = error.exitCode
      return
    }
    process.exitCode = isFault(error, 'invalid') ? 2 : 1
    report(error, { isJson: isJson && !output.isLost })
  }
}

/** The parts of yargs that its types lack. */
interface Internals {
  getContext(): Required<Omit<FailedCall, 'args'>>
  getUsageInstance(): { cacheHelpMessage(): void; showHelp(): void }
}

function internalsOf(parser: object): Internals {
  return (parser as { getInternalMethods(): Internals }).getInternalMethods()
}

/** @param onHelp is called in place of a command whose help is asked for */
export function commandLine(args: readonly string[], version: string, onHelp?: (path: readonly string[]) => void) {
  const parser = yargs(escapeArguments(withWholeSizes(args)).map(withWaitValue))
  const internals = internalsOf(parser)
  const usage = internals.getUsageInstance()
  // yargs would render its own help in advance, which takes longer than many commands.
  usage.cacheHelpMessage = () => {}
  usage.showHelp = () => onHelp?.([...internals.getContext().commands])
  return (
    withCommonOptions(parser)
      // `usageError` reads the English messages.
      .detectLocale(false)
      .command(commands)
      .option(endOfOptions, { type: 'boolean', hidden: true, global: true })
      .middleware(argv => void Object.assign(argv, unescapeValues(argv)), true)
      .demandCommand(1, 'which command? See flotilla --help')
      .check(requireOnce)
      .check(requireTexts)
      .check((_, known) => requirePlainNumbers(optionsIn(args), known))
      .recommendCommands()
      .strictCommands()
      .strictOptions()
      .version(version)
      // Usage errors are thrown, and printed by `main`.
      .fail((message, error) => {
        throw error ?? usageError(message, { ...internals.getContext(), args })
      })
      .exitProcess(false)
  )
}

/** All commands by task, in the order of the help. A description fits on its line there. */
const commandGroups: Readonly<Record<string, readonly Command[]>> = {
  'Every day': [
    lazy('status [cid]', 'Say whether all is well, with the cluster or with one pin', () => import('./commands/pin/status.ts')),
    lazy('add <paths..>', 'Upload files and folders, and pin them', () => import('./commands/add/add.ts')),
    {
      ...lazy('ls [pin]', 'List the pins, the versions of one, or the files in it', () => import('./commands/files/ls.ts')),
      aliases: 'list'
    },
    lazy('get <pin>', 'Download a pin, or a file or folder in it', () => import('./commands/files/get.ts')),
    lazy('pin', 'Pin CIDs, and remove, edit or check pins', () => import('./commands/pin/pin.ts')),
    lazy('trash', 'List, restore and purge removed pins', () => import('./commands/trash/trash.ts')),
    lazy('deploy <folder>', 'Upload a site, wait for its copies, and switch its name to it', () => import('./commands/names/deploy.ts')),
    lazy('name', 'Manage the IPNS names, domains and versions of sites', () => import('./commands/names/name.ts')),
    lazy('backup', 'Back up content and state to a folder or S3, and restore them', () => import('./commands/backup/backup.ts')),
    lazy('health', 'List problems; the exit code is 1 if there are any', () => import('./commands/health/health.ts')),
    lazy('events', 'Show recent decisions, and problems that began or ended', () => import('./commands/health/events.ts')),
    lazy('peers', 'List, invite, drain, balance and remove members', () => import('./commands/peers/peers.ts'))
  ],
  'Set up': [
    lazy('up', 'Run a private cluster with its own Kubos on this machine', () => import('./up/up.ts')),
    lazy('install', 'Run a peer and its Kubo as services of this machine', () => import('./install/install.ts')),
    lazy('migrate', 'Replace ipfs-cluster on this machine, or go back to it', () => import('./migrate/migrate.ts')),
    lazy('init', 'Create the configuration and the identity of a peer', () => import('./commands/init.ts')),
    lazy('daemon', 'Run a peer until it is stopped', () => import('./daemon/daemon.ts')),
    lazy('config', 'Show and change settings for all peers at once', () => import('./commands/config.ts')),
    lazy('token', 'Create, edit, rotate and revoke access tokens', () => import('./commands/token.ts')),
    lazy('completion <shell>', 'Print the tab completion script for bash, zsh or fish', async () => ({
      completionCommand: (await import('./completion/completion.ts')).completionOf(allCommands)
    }))
  ],
  'Now and then': [
    lazy('id', 'Show the contacted peer, its version and its Kubo', () => import('./commands/peers/id.ts')),
    lazy('ipfs', 'Run garbage collection in the Kubos of all peers', () => import('./commands/ipfs.ts')),
    lazy('state', 'Export the pinset, or import pins from a file or another service', () => import('./state/state.ts')),
    lazy('deny', 'Take content down, and manage the deny rules', () => import('./commands/deny/deny.ts')),
    lazy('publish [name]', 'Publish a pinset, so that volunteers can hold copies', () => import('./commands/publish.ts')),
    lazy('follow [link]', 'Hold a share of a published pinset in your own Kubo', () => import('./follow/follow.ts')),
    lazy('secret', 'Replace the secret of the cluster', () => import('./commands/secret.ts')),
    lazy('leave', 'Remove the contacted peer from the cluster, and stop it', () => import('./commands/peers/leave.ts')),
    lazy('recover', 'Continue with one peer after the majority is permanently lost', () => import('./commands/recover.ts'))
  ]
}

// The help leaves out `version`, because `id` shows the same. Scripts still call it.
const commands = [...Object.values(commandGroups).flat(), lazy('version', false, () => import('./commands/version.ts'))]

/** These only list, and their output can be long or endless. So they end when their reader does. */
export const longLists: readonly string[] = [
  ...['status', 'events', 'ls', 'pin ls', 'pin requests', 'pin explain', 'trash ls'],
  ...['state export', 'backup ls', 'backup diff']
]

/** The whole command line, as one command. */
export const allCommands: Program = {
  summary: 'flotilla keeps, serves and backs up IPFS content behind the Kubo API.',
  groups: commandGroups,
  notes:
    'To log in, set FLOTILLA_TOKEN, or FLOTILLA_BASIC_AUTH=user:password.\nExit codes: 0 done, 1 failed, 2 usage error, 3 done in part.',
  builder: parser => withCommonOptions(parser).command(commands)
}

function withCommonOptions(parser: Argv): Argv<CommonOptions> {
  return parser
    .option('host', {
      type: 'string',
      global: true,
      describe: 'REST API of the peer to contact: multiaddress, URL or host:port [default: $FLOTILLA_HOST or 127.0.0.1:9094]'
    })
    .option('json', { type: 'boolean', default: false, global: true, describe: 'Print JSON, one document per line' })
}

/** Refuses an option that is given twice, which yargs turns into an array. @param known yargs' option table, which its types describe wrongly */
function requireOnce(argv: Readonly<Record<string, unknown>>, known: unknown): true {
  const { array, alias } = known as { array: readonly string[]; alias: Readonly<Record<string, readonly string[]>> }
  // yargs gives each value under its name in camel case, too.
  const camelCase = (name: string) => name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())
  const lists = new Set(array.flatMap(name => [name, camelCase(name), ...(alias[name] ?? [])]))
  const twice = Object.entries(argv).find(([name, value]) => Array.isArray(value) && !/^(_|--)$/.test(name) && !lists.has(name))
  if (twice !== undefined) throw invalid(`--${twice[0]} is given more than once: expected one value`)
  return true
}

/** Refuses `--no-host`, for which yargs passes `false` to a command that expects text. */
function requireTexts(argv: Readonly<Record<string, unknown>>, known: unknown): true {
  const negated = (known as { string: readonly string[] }).string.find(name => [argv[name]].flat().includes(false))
  if (negated !== undefined) throw invalid(`unknown option --no-${negated}: --${negated} takes a value`)
  return true
}

/** Refuses what yargs would misread as a number: 1.000, a thousand in much of Europe, as one, and the empty text of an unset variable as 0. */
function requirePlainNumbers(args: readonly string[], known: unknown): true {
  const { number, alias } = known as { number: readonly string[]; alias: Readonly<Record<string, readonly string[]>> }
  const names = new Set(number.flatMap(name => [name, ...(alias[name] ?? [])]))
  for (const [at, arg] of args.entries()) {
    const [, name = '', value = args[at + 1] ?? ''] = /^--([\w-]+)(?:=(.*))?$/s.exec(arg) ?? []
    if (names.has(name) && /^\s*(\d{1,3}([.,' ]\d{3})+)?\s*$/.test(value))
      throw invalid(`--${name} takes a number in digits alone, such as 1000, not "${value}"`)
  }
  return true
}

/** `add <paths..>` is exported as `addCommand`. */
type ExportName<Usage extends string> = `${Usage extends `${infer Name} ${string}` ? Name : Usage}Command`

/** A command whose module is loaded on first use. */
function lazy<Usage extends string>(
  command: Usage,
  describe: string | false,
  load: () => Promise<Record<ExportName<Usage>, Command>>
): Command {
  const definition = async () => (await load())[`${command.split(' ')[0]}Command` as ExportName<Usage>]
  return {
    command,
    describe,
    builder: async parser => {
      const { builder } = await definition()
      return typeof builder === 'function' ? builder(parser) : parser
    },
    handler: async options => (await definition()).handler(options)
  }
}

function report(error: unknown, { isJson }: { isJson: boolean }): void {
  const isLoginMissing = isFault(error, 'unauthorized') && !error.fault.isKnown
  const hasToken = ['FLOTILLA_TOKEN', 'FLOTILLA_TOKEN_FILE'].some(name => environment()[name])
  const login = hasToken
    ? 'ask the operator for a current token'
    : 'to log in, set FLOTILLA_TOKEN_FILE, FLOTILLA_TOKEN or FLOTILLA_BASIC_AUTH=user:password'
  const message = `${messageOf(error)}${isLoginMissing ? `: ${login}` : ''}`
  if (isJson) {
    const code = error instanceof ClusterError ? error.code : 'failed'
    return printJson({ error: { code, message } })
  }
  noteLine(`flotilla: ${message}`)
  // Any other error is a bug, and its stack trace is needed for a report.
  if (!(error instanceof ClusterError) && error instanceof Error && !isOfNetwork(error)) stackFramesOf(error).forEach(noteLine)
}

const networkCodes =
  /^(UND_ERR_(SOCKET|\w+_TIMEOUT|RES_CONTENT_LENGTH_MISMATCH)|ECONN\w+|E(HOST|NET)\w+|ETIMEDOUT|EPIPE|ENOTFOUND|EAI_AGAIN)$/

function isOfNetwork({ code = '', cause }: NodeJS.ErrnoException): boolean {
  return networkCodes.test(code) || (cause instanceof Error && isOfNetwork(cause))
}

/** The stack trace without the message, which was already printed and may contain line breaks. */
function stackFramesOf({ stack = '', message }: Error): readonly string[] {
  return stack
    .replace(message, '')
    .split('\n')
    .filter(line => /^ +at /.test(line))
}

interface Output {
  isListing: boolean
  /** A write to stdout has failed, so an error goes to stderr, also with `--json`. */
  isLost: boolean
}

/**
 * A command finishes its work although nobody reads its output any more, as after `| head` or without its terminal. So the exit code always
 * tells how the work went. Only a list ends at once. Output that is lost in another way, as on a full disk, is a failure.
 */
function outliveOutput(output: Output): void {
  process.stderr.on('error', () => {})
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    const isReaderGone = error.code === 'EPIPE' || error.code === 'ECONNRESET' || (error.code === 'EIO' && process.stdout.isTTY)
    if (!isReaderGone && !output.isLost) {
      process.exitCode ||= 1
      noteLine(`flotilla: the output cannot be written, and is incomplete: ${error.message}`)
    }
    output.isLost = true
    if (output.isListing) process.exit()
  })
}
