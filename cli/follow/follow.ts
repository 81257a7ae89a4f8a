/** `flotilla follow`: holds a share of the pins that others publish. It needs a Kubo, and no rights in the cluster that publishes. */

import type { WantedFollow } from '../../cluster/features/followers/volunteer/follower.ts'
import type { Link } from '../../src/api/followers.ts'
import { invalid } from '../../src/errors.ts'
import { withPositional } from '../arguments.ts'
import { type Command, command } from '../command.ts'
import { environment } from '../config/environment.ts'
import { lockOwnerOf } from '../folder/lock.ts'
import { parseSize } from '../option-values.ts'
import { noteLine, printJson, printLine } from '../output.ts'
import { changedExceptions } from './exceptions.ts'
import { changeFollowConfig, type FollowConfig, followFolder, readFollowConfig, readStatusFile } from './follow-file.ts'
import { kuboLogin } from './kubo-login.ts'
import { resolveLink } from './link.ts'
import { printStatus } from './status-output.ts'

interface ListOptions {
  readonly space: string | undefined
  readonly name: string | undefined
  readonly hours: string | undefined
  readonly except: readonly string[] | undefined
  readonly allow: readonly string[] | undefined
}

const folderOption = {
  type: 'string',
  path: 'folder',
  describe: 'Folder of the follower [default: $FLOTILLA_FOLLOW_PATH or ~/.flotilla-follow]'
} as const

const listCommand = command({
  command: ['ls', 'list'],
  describe: 'List the pinsets that you follow, the space that they take, and why pins are left out',
  builder: parser => parser.option('dir', folderOption),
  async handler({ dir, json }) {
    const folder = followFolder(dir)
    const [config, status, owner] = [await readFollowConfig(folder), await readStatusFile(folder), await lockOwnerOf(folder)]
    const isRunning = owner !== undefined
    if (json) printJson({ running: isRunning, ...(status ?? { lists: [] }) } as never)
    else printStatus(config, status, { isRunning })
  }
})

/** A command that changes the settings of one followed list. */
function changing(verb: string, describe: string, change: (follow: WantedFollow) => Partial<WantedFollow>, done: string): Command {
  return command({
    command: `${verb} <name>`,
    describe,
    builder: parser =>
      parser.positional('name', { type: 'string', demandOption: true, describe: 'Name from "follow ls"' }).option('dir', folderOption),
    async handler({ name, dir }) {
      await changeOne(followFolder(dir), name, change)
      noteLine(done)
    }
  })
}

async function changeOne(folder: string, name: string, change: (follow: WantedFollow) => Partial<WantedFollow>): Promise<void> {
  await changeFollowConfig(folder, config => {
    if (!config.follows.some(follow => follow.name === name))
      throw invalid(`nothing is followed under the name ${name}: see "flotilla follow ls"`)
    return { ...config, follows: config.follows.map(follow => (follow.name === name ? { ...follow, ...change(follow) } : follow)) }
  })
}

const removeCommand = command({
  command: ['rm <name>', 'remove <name>'],
  describe: 'Stop following; the pins stay as your own, unless you add --remove',
  builder: parser =>
    parser
      .positional('name', { type: 'string', demandOption: true, describe: 'Name from "follow ls"' })
      .option('remove', { type: 'boolean', default: false, describe: 'Remove its pins from your Kubo; pins of your own stay' })
      .option('dir', folderOption),
  async handler({ name, remove, dir }) {
    const folder = followFolder(dir)
    await changeOne(folder, name, () => ({ end: remove ? 'remove' : 'keep' }))
    if ((await lockOwnerOf(folder)) === undefined)
      noteLine('The follower is not running: "flotilla follow" carries it out, and ends if nothing else is followed.')
    if (remove)
      noteLine(
        'Kubo frees the space at its next garbage collection. "ipfs repo gc" does that now: it removes all blocks that no pin and no file of yours needs.'
      )
  }
})

export const followCommand = command({
  builder: parser =>
    withPositional(parser)
      .positional('link', { type: 'string', describe: 'Link from the publisher, or its domain; without it, resumes all that you follow' })
      .option('space', { type: 'string', describe: 'Disk space to contribute, such as 200GB' })
      .option('name', { type: 'string', describe: 'Your name for it [default: from the link]' })
      .option('hours', { type: 'string', describe: 'Fetch only in these hours, such as 22:00-06:00; "always" removes the limit' })
      .option('except', {
        type: 'string',
        array: true,
        nargs: 1,
        describe: 'Add an exception: the CID of a pin that you do not want, or a part of the names of pins; can be repeated. "" removes all'
      })
      .option('allow', { type: 'string', array: true, nargs: 1, describe: 'Remove an exception; can be repeated' })
      .option('kubo', { type: 'string', describe: 'RPC API of your Kubo [default: /ip4/127.0.0.1/tcp/5001]' })
      .option('dir', folderOption)
      .hide('host')
      .command(listCommand)
      .command(changing('pause', 'Stop fetching until "follow resume"; existing pins stay', () => ({ isPaused: true }), 'Paused.'))
      .command(changing('resume', 'Resume fetching after "follow pause"', () => ({ isPaused: false }), 'Resumed.'))
      .command(
        changing(
          'tidy',
          'Confirm a mass removal: unpin what the publisher has taken off the list',
          () => ({ confirmedAt: Date.now() }),
          'They are being removed.'
        )
      )
      .command(removeCommand)
      .example('$0 follow k51…@archive.example:9098 --space 200GB', 'runs until Ctrl-C; the next start resumes')
      .example('$0 follow', 'resume all that you follow, as in a service unit')
      .example('$0 follow ls', 'what you hold, and for whom')
      .epilogue(
        'Login at a Kubo with API.Authorizations: FLOTILLA_KUBO_AUTH=basic:user:password or bearer:token, or user:password@ in the URL of --kubo.'
      ),
  async handler({ link, space, name, hours, except, allow, kubo, dir }) {
    const folder = followFolder(dir)
    const { runFollower } = await import('./follow-process.ts')
    const config = await readFollowConfig(folder)
    // A mistake in the address or the login is refused before anything is stored.
    kuboLogin(kubo ?? config.kubo, environment())
    const running = kubo === undefined || kubo === config.kubo ? undefined : await lockOwnerOf(folder)
    if (running !== undefined) throw invalid(`process ${running} follows with another Kubo: stop it first, or use another --dir`)
    if (link === undefined && [space, name, hours, except, allow].some(option => option !== undefined))
      throw invalid('which list? These options belong to a link, or to a name from "flotilla follow ls"')
    if (link === undefined && config.follows.length === 0)
      throw invalid('nothing is followed yet: flotilla follow LINK --space 200GB, with the link from the publisher')
    const list = link === undefined ? undefined : (config.follows.find(follow => follow.name === link) ?? (await resolveLink(link)))
    if (list !== undefined || kubo !== undefined) {
      const { follows } = await changeFollowConfig(folder, present => ({
        ...(list === undefined ? present : withLink(present, list, { space, name, hours, except, allow })),
        kubo: kubo ?? present.kubo
      }))
      const changed = follows.find(({ ipns }) => ipns === list?.ipns)
      if (changed && (except ?? allow))
        noteLine(`Exceptions of ${changed.name}: ${changed.except.map(text => `"${text}"`).join(', ') || 'none'}`)
    }
    const owner = await lockOwnerOf(folder)
    if (owner !== undefined && link !== undefined)
      return printLine(`Process ${owner} takes it on: "flotilla follow ls" shows how far it is.`)
    if (owner === undefined) noteLine('The follower runs until Ctrl-C. In another terminal, "flotilla follow ls" shows what you hold.')
    await runFollower(folder)
  }
})

/** Adds a list, or changes the options of one that is followed already. */
function withLink(config: FollowConfig, link: Link, { space, name, hours, except, allow }: ListOptions): FollowConfig {
  const before = config.follows.find(({ ipns }) => ipns === link.ipns)
  if (before?.end) throw invalid(`${before.name} is just being ended: try again when "flotilla follow ls" does not show it any more`)
  if (before !== undefined && name !== undefined && name !== before.name)
    throw invalid(`you follow this list under the name ${before.name}, which cannot be changed: leave out --name`)
  if (before === undefined && space === undefined) throw invalid('how much space do you give? Add --space, such as --space 200GB')
  const follow: WantedFollow = {
    name: before?.name ?? nameFor(config, name ?? link.ipns.slice(-8)),
    ipns: link.ipns,
    addresses: link.addresses.length > 0 ? link.addresses : (before?.addresses ?? []),
    space: space === undefined ? (before?.space ?? 0) : parseSpace(space),
    isPaused: before?.isPaused ?? false,
    hours: hours === undefined ? (before?.hours ?? null) : parseHours(hours),
    except: changedExceptions(before?.except ?? [], { except, allow }),
    confirmedAt: before?.confirmedAt ?? 0,
    end: null
  }
  return { ...config, follows: [...config.follows.filter(other => other !== before), follow] }
}

function nameFor({ follows }: FollowConfig, name: string): string {
  if (!/^[\w][\w.-]{0,63}$/.test(name))
    throw invalid(`--name "${name.slice(0, 120)}": expected up to 64 letters, digits, "_", dots and hyphens`)
  if (follows.some(follow => follow.name === name)) throw invalid(`you follow another list under the name ${name}: choose another --name`)
  return name
}

/** A forgotten unit would mean a few bytes, and all that is held would be unpinned. @throws ClusterError `invalid` */
export function parseSpace(text: string): number {
  const bytes = parseSize('--space', text)
  if (!/[a-z]/i.test(text)) throw invalid(`--space ${text.trim()} has no unit: expected text like 200GB`)
  return bytes
}

/** `22:00-06:00` as minutes of the day. @throws ClusterError `invalid` */
export function parseHours(text: string): WantedFollow['hours'] {
  if (text === 'always') return null
  const [, ...found] = /^(\d{1,2})(?::(\d\d))?\s*[-–]\s*(\d{1,2})(?::(\d\d))?$/.exec(text.trim()) ?? []
  const [fromHour, fromMinute, toHour, toMinute] = found.map(part => Number(part ?? 0)) as [number, number, number, number]
  const [from, to] = [fromHour * 60 + fromMinute, toHour * 60 + toMinute]
  if (found.length === 0 || Math.max(fromMinute, toMinute) > 59 || Math.max(from, to) > 1_440 || from === to)
    throw invalid(`--hours "${text.slice(0, 60)}": expected text like 22:00-06:00, or "always"`)
  return [from, to]
}
