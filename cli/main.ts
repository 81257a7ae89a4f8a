/**
 * The command line: all commands, their common options and the exit codes (0: success, 1: failure, 2: usage error). A command's module is
 * loaded only when it runs.
 */
import type { Argv, CommandModule } from 'yargs'
import yargs from 'yargs'
import { ClusterError, invalid, isFault, messageOf } from '../src/errors.ts'
import { withoutLogin } from '../src/secret.ts'
import { endOfOptions, marked, optionsIn, unmarked, unmarkedValues, withWholeSizes } from './arguments.ts'
import type { CommonOptions } from './connection.ts'
import { Failed, noteLine, printJson } from './output.ts'
import { ownVersion } from './own-version.ts'

/** @param args the arguments after the program name */
export async function main(words: readonly string[]): Promise<void> {
  endQuietlyWithoutReader()
  const isJson = optionsIn(words).includes('--json')
  try {
    await commandLine(words, ownVersion()).parseAsync()
  } catch (error) {
    if (error instanceof Failed) {
      process.exitCode = 1
      return
    }
    const isMistake = (error instanceof Error && error.name === 'YError') || (error instanceof ClusterError && error.code === 'invalid')
    process.exitCode = isMistake ? 2 : 1
    report(error, { isJson, isMistake })
  }
}

export function commandLine(words: readonly string[], version: string) {
  return (
    withCommands(withoutUnreadHelp(yargs(marked(withWholeSizes(words)).map(withDefaultLevel))))
      .scriptName('flotilla')
      .option(endOfOptions, { type: 'boolean', hidden: true, global: true })
      .middleware(given => void Object.assign(given, unmarkedValues(given)), true)
      .demandCommand(1, 'which command? See flotilla --help')
      .check(requireOnce)
      .check((_, known) => requirePlainNumbers(optionsIn(words), known))
      .recommendCommands()
      .strictCommands()
      .strictOptions()
      .version(version)
      .wrap(Math.min(100, process.stdout.columns || 80))
      // Usage errors are thrown, and printed by `main`.
      .fail((message, error) => {
        throw error ?? Object.assign(new Error(withoutLogins(sentenceOf(unmarked(message), words), words)), { name: 'YError' })
      })
      .exitProcess(false)
  )
}

/** Stops yargs from rendering its help in advance, which takes longer than many commands and is never used here. */
function withoutUnreadHelp(parser: Argv): Argv {
  // Not in the types of yargs.
  const { getInternalMethods } = parser as unknown as { getInternalMethods(): { getUsageInstance(): { cacheHelpMessage(): void } } }
  getInternalMethods.call(parser).getUsageInstance().cacheHelpMessage = () => {}
  return parser
}

/** Adds the commands, in the order of the help, and the options that all of them have. */
export function withCommands(parser: Argv): Argv<CommonOptions> {
  return parser
    .usage('$0 <command>\n\nKeeps IPFS pins replicated over a set of Kubo daemons.')
    .option('host', {
      type: 'string',
      global: true,
      describe: 'REST API of the peer to contact: multiaddress, URL or host:port [default: $FLOTILLA_HOST or /ip4/127.0.0.1/tcp/9094]'
    })
    .option('json', { type: 'boolean', default: false, global: true, describe: 'Print JSON: one document, or one a line for lists' })
    .command(
      lazy('up', 'Run a private cluster with its own Kubo daemons on this machine', async () => (await import('./up/up.ts')).upCommand)
    )
    .command(
      lazy(
        'init',
        'Create the configuration and the identity of a peer: service.json, identity.json',
        async () => (await import('./commands/init.ts')).initCommand
      )
    )
    .command(lazy('daemon', 'Run a peer until it is stopped', async () => (await import('./daemon/daemon.ts')).daemonCommand))
    .command(lazy('id', 'Show the contacted peer and its Kubo', async () => (await import('./commands/peers/id.ts')).idCommand))
    .command(lazy('version', 'Show the version of the contacted peer', async () => (await import('./commands/version.ts')).versionCommand))
    .command(
      lazy('add <paths..>', 'Upload files and folders, and pin them', async () => (await import('./commands/add/add.ts')).addCommand)
    )
    .command(lazy('pin', 'Add, remove, update, list and repair pins', async () => (await import('./commands/pin/pin.ts')).pinCommand))
    .command(
      lazy(
        'status [cid]',
        'Show the state of the cluster, or the status of one pin on each peer',
        async () => (await import('./commands/pin/status.ts')).statusCommand
      )
    )
    .command(lazy('peers', 'List, invite, drain and remove members', async () => (await import('./commands/peers/peers.ts')).peersCommand))
    .command(
      lazy(
        'leave',
        'Remove the contacted peer from the cluster, and stop it',
        async () => (await import('./commands/peers/leave.ts')).leaveCommand
      )
    )
    .command(
      lazy(
        'health',
        'List problems; the exit code is 1 if there are any',
        async () => (await import('./commands/health/health.ts')).healthCommand
      )
    )
    .command(
      lazy(
        'events',
        'Show recent decisions of the peers, and problems that began or ended',
        async () => (await import('./commands/health/events.ts')).eventsCommand
      )
    )
    .command(lazy('state', 'Export and import all pins', async () => (await import('./state/state.ts')).stateCommand))
    .command(
      lazy(
        'publish [name]',
        'Publish pins, so that anybody can hold copies',
        async () => (await import('./commands/publish.ts')).publishCommand
      )
    )
    .command(
      lazy(
        'follow [link]',
        'Hold a share of the pins that somebody else publishes, in your own Kubo',
        async () => (await import('./follow/follow.ts')).followCommand
      )
    )
    .command(lazy('token', 'Make, list and remove tokens for the ports', async () => (await import('./commands/token.ts')).tokenCommand))
    .command(lazy('secret', 'Replace the secret of the cluster', async () => (await import('./commands/secret.ts')).secretCommand))
    .command(lazy('ipfs', 'Run garbage collection in the Kubos of all peers', async () => (await import('./commands/ipfs.ts')).ipfsCommand))
    .command(
      lazy(
        'recover',
        'Continue with one peer alone after the majority was lost for good',
        async () => (await import('./commands/recover.ts')).recoverCommand
      )
    )
    .example('$0 up', 'three peers and three Kubos, to try it out')
    .example('$0 pin add --name site --wait bafybei…', 'pin, and wait for the minimum number of copies')
    .example('$0 status', 'peers, free space, queues and problems')
    .epilogue(
      'Login at the REST API: FLOTILLA_BASIC_AUTH=user:password, or FLOTILLA_TOKEN. Exit codes: 0 done, 1 failed, 2 mistake in the call.'
    )
}

/** Refuses an option that is given twice, which yargs turns into an array. @param known yargs' option table, which its types describe wrongly */
function requireOnce(given: Readonly<Record<string, unknown>>, known: unknown): true {
  const { array, alias } = known as { array: readonly string[]; alias: Readonly<Record<string, readonly string[]>> }
  const lists = new Set(array.flatMap(name => [name, ...(alias[name] ?? [])]))
  const twice = Object.entries(given).find(([name, value]) => Array.isArray(value) && !/^(_|--)$/.test(name) && !lists.has(name))
  if (twice !== undefined) throw invalid(`--${twice[0]} is given more than once: expected one value`)
  return true
}

/** Refuses what yargs would misread as a number: 1.000, a thousand in much of Europe, as one, and the empty text of an unset variable as 0. */
function requirePlainNumbers(words: readonly string[], known: unknown): true {
  const { number, alias } = known as { number: readonly string[]; alias: Readonly<Record<string, readonly string[]>> }
  const names = new Set(number.flatMap(name => [name, ...(alias[name] ?? [])]))
  for (const [at, word] of words.entries()) {
    const [, name = '', value = words[at + 1] ?? ''] = /^--([\w-]+)(?:=(.*))?$/s.exec(word) ?? []
    if (names.has(name) && /^\s*(\d{1,3}([.,' ]\d{3})+)?\s*$/.test(value))
      throw invalid(`--${name} takes a number in digits alone, such as 1000, not "${value}"`)
  }
  return true
}

/** Rewrites an error of yargs as one line that says how to correct the call. */
function sentenceOf(message: string, words: readonly string[]): string {
  if (message.startsWith('Not enough non-option arguments')) return 'an argument is missing: --help names them'
  const unknown = /^Unknown commands?: (.*)/.exec(message)?.[1]?.split(', ')
  if (unknown !== undefined) {
    const known = words.slice(0, words.indexOf(unknown[0] ?? '')).filter(word => /^[a-z]+$/.test(word))
    if (known.length === 0) return `${message.toLowerCase()}: see flotilla --help`
    return `${unknown.join(' ')}: neither a command nor an argument here, see flotilla ${known.slice(0, 2).join(' ')} --help`
  }
  if (message.startsWith('Did you mean')) return `unknown command: ${message.replace('Did', 'did')}`
  const line = message.replace(/\s*\n\s*/g, ' ')
  return `${line.charAt(0).toLowerCase()}${line.slice(1)}`
}

/** yargs echoes unknown arguments, and one of them may be a URL with a password. */
function withoutLogins(message: string, words: readonly string[]): string {
  const values = words.map(word => word.replace(/^--[\w-]+=/, '')).filter(value => withoutLogin(value) !== value)
  return values
    .flatMap(value => [value, value.toLowerCase()])
    .reduce((text, value) => text.replaceAll(value, () => withoutLogin(value)), message)
}

/** The value of `--wait` is optional. Without this change, yargs would read the following CID as its value. */
function withDefaultLevel(word: string): string {
  return word === '--wait' ? '--wait=min' : word
}

/** A command whose module is loaded on first use. */
function lazy<Options>(
  command: string,
  describe: string,
  load: () => Promise<CommandModule<CommonOptions, Options>>
): CommandModule<CommonOptions, Options> {
  return {
    command,
    describe,
    builder: async parser => {
      const { builder } = await load()
      if (typeof builder === 'function') return builder(parser)
      // A command without a builder has only the common options.
      return (builder === undefined ? parser : parser.options(builder)) as Argv<Options>
    },
    handler: async options => (await load()).handler(options)
  }
}

function report(error: unknown, { isJson, isMistake }: { isJson: boolean; isMistake: boolean }): void {
  const isLoginMissing = isFault(error, 'unauthorized') && !error.fault.isKnown
  const login = isLoginMissing ? ': set FLOTILLA_BASIC_AUTH=user:password to log in, or FLOTILLA_TOKEN' : ''
  const message = `${messageOf(error)}${login}`
  if (isJson) {
    const code = error instanceof ClusterError ? error.code : isMistake ? 'invalid' : 'failed'
    return printJson({ error: { code, message } })
  }
  noteLine(`flotilla: ${message}`)
  // Any other error is a bug, and its stack trace is needed for a report.
  if (!isMistake && !(error instanceof ClusterError) && error instanceof Error) placesOf(error).forEach(noteLine)
}

/** The stack trace without the message, which was already printed and may contain line breaks. */
function placesOf({ stack = '', message }: Error): readonly string[] {
  return stack
    .replace(message, '')
    .split('\n')
    .filter(line => /^ +at /.test(line))
}

/** Ends without an error if the reader of the output has ended, as in `flotilla pin ls | head`. */
function endQuietlyWithoutReader(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error
    process.exit()
  })
}
