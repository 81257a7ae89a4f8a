/** Finds the command of the table that a request runs. All other requests pass to Kubo. */
import { isOfApi, readQuery, requestPathOf, splitTarget } from '../http/target.ts'
import { formOf } from './arguments.ts'
import { type Call, callOf, type OptionNames, optionNames } from './call.ts'
import { type Command, type NameCommand, nameCommands, table } from './table.ts'

export interface CommandCall {
  readonly command: Command
  readonly call: Call
}

interface Entry<Row = Command> {
  readonly name: string
  readonly command: Row
  readonly options: OptionNames
}

const entries = entriesOf(table)
const nameEntries = entriesOf(nameCommands)

/** @returns `undefined` if the request is not for the cluster, or cannot be read */
export function readCall(target: string): CommandCall | undefined {
  const found = readAnyCall(target)
  return found?.command.isForCluster?.(found.call) === false ? undefined : found
}

/** A call of a command of the table, also with the options that leave it to Kubo. */
export function readAnyCall(target: string): CommandCall | undefined {
  const { command, call } = read(target, entries) ?? {}
  return command !== undefined && typeof call === 'object' ? { command, call } : undefined
}

/** A call of a command for names and keys; `undefined` for any other, and if it cannot be read. @param path decoded */
export function readNameCall(target: string, path: string): { readonly command: NameCommand; readonly call: Call } | undefined {
  if (!path.startsWith('/api/v0/name/') && !path.startsWith('/api/v0/key/')) return undefined
  const { command, call } = read(target, nameEntries) ?? {}
  return command !== undefined && typeof call === 'object' ? { command, call } : undefined
}

/** A call that has Kubo store its files, whether or not it pins them. */
export function readUpload(target: string): CommandCall | undefined {
  const found = readAnyCall(target)
  return found?.command.arguments === 'files' && !found.call.flag('only-hash', false) ? found : undefined
}

export interface UnreadableCall {
  readonly name: string
  readonly reason: string
}

/**
 * A call that changes pins and cannot be read. It must not pass: Kubo may read it after all, or ignore an option that its version lacks, and would then
 * pin or unpin without the cluster.
 */
export function unreadableCall(target: string, headers: readonly string[]): UnreadableCall | undefined {
  const found = read(target, entries)
  if (found?.command.right !== 'pin') return undefined
  const { name, command, call } = found
  if (typeof call === 'string') return { name, reason: call }
  const isBroken = formOf(headers) === 'broken' && command.isForCluster?.(call) !== false
  return isBroken ? { name, reason: 'no multipart boundary param in Content-Type' } : undefined
}

function entriesOf<Row extends Command>(rows: Readonly<Record<string, Row>>): readonly Entry<Row>[] {
  return Object.entries(rows).map(([name, command]) => ({ name, command, options: optionNames(command.options) }))
}

function read<Row extends Command>(
  target: string,
  among: readonly Entry<Row>[]
): (Pick<Entry<Row>, 'name' | 'command'> & { readonly call: Call | string }) | undefined {
  const path = requestPathOf(target)
  const found = path === undefined ? undefined : find(path, among)
  if (!found || !isOfApi(target)) return undefined
  const { name, command, options } = found.entry
  const sent = splitTarget(target)
  const values = readQuery(sent.query)
  const call = callOf({ ...sent, name, args: [...found.args, ...(values.get('arg') ?? [])] }, values, options)
  return { name, command, call }
}

/** The command of the table at a decoded path, whether or not this call is for the cluster. */
export function commandIn(path: string): Pick<Entry, 'name' | 'command'> | undefined {
  return find(path, entries)?.entry
}

/** The last part of the path may be the first argument. Commands that take files ignore it. */
function find<Row extends Command>(
  path: string,
  among: readonly Entry<Row>[]
): { readonly entry: Entry<Row>; readonly args: readonly string[] } | undefined {
  if (!path.startsWith('/api/v0/')) return undefined
  const rest = path.slice('/api/v0/'.length)
  for (const entry of among) {
    if (rest === entry.name) return { entry, args: [] }
    if (entry.command.arguments === 'none' || !rest.startsWith(`${entry.name}/`)) continue
    const argument = rest.slice(entry.name.length + 1)
    if (!argument.includes('/')) return { entry, args: [argument] }
  }
  return undefined
}
