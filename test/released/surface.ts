/** The OpenAPI document, the commands and the exported values of a checkout, in the form in which they are recorded and compared. */
import { join } from 'node:path'
import type { Command } from '../../cli/command.ts'
import { commandNamesOf, declarationsOf, flagsOf, type Parameter } from '../../cli/declarations.ts'

export type Entries = Record<string, unknown>

interface OpenApi {
  readonly paths: Record<string, Record<string, { readonly parameters: readonly { readonly in: string; readonly name: string }[] }>>
  readonly components: Record<string, Entries>
}

/** Each operation and component, without its prose. Parameters are keyed by name, because their order means nothing. */
export async function openApiIn(checkout: string): Promise<Entries> {
  const { openApiOf } = await import(join(checkout, 'proxy/rest/openapi/document.ts'))
  const { described } = await import(join(checkout, 'proxy/rest/routes.ts'))
  const { paths, components }: OpenApi = JSON.parse(JSON.stringify(openApiOf(described, { version: '' }), withoutProse))
  const entries: Entries = {}
  for (const [path, operations] of Object.entries(paths))
    for (const [method, operation] of Object.entries(operations)) {
      const parameters = Object.fromEntries(operation.parameters.map(({ in: place, name, ...rest }) => [`${place} ${name}`, rest]))
      entries[`${method.toUpperCase()} ${path}`] = { ...operation, parameters }
    }
  for (const [kind, named] of Object.entries(components))
    for (const [name, component] of Object.entries(named)) entries[`${kind}/${name}`] = component
  return entries
}

function withoutProse(key: string, value: unknown): unknown {
  return ['description', 'summary', 'example'].includes(key) && typeof value === 'string' ? undefined : value
}

/** Each command with its aliases, arguments and flags, hidden ones included. */
export async function commandsIn(checkout: string): Promise<Entries> {
  const { allCommands } = await import(join(checkout, 'cli/main.ts'))
  const entries: Entries = {}
  async function add(path: string, definition: Command): Promise<void> {
    const { commands, positionals, options } = await declarationsOf(definition)
    entries[path] = {
      usage: [definition.command ?? []].flat().flatMap(formsOf),
      ...Object.fromEntries(positionals.map(([name, parameter]) => [`<${name}>`, syntaxOf(parameter)])),
      ...Object.fromEntries(options.flatMap(option => flagsOf(option).map(flag => [flag, syntaxOf(option[1])])))
    }
    for (const command of commands) await add(`${path} ${commandNamesOf(command)[0]}`, command)
  }
  await add('flotilla', allCommands)
  return JSON.parse(JSON.stringify(entries))
}

/** `ls <target> [path]` also offers `ls <target>`, and `edit [cid..]` offers `edit <cid>`. */
function formsOf(usage: string): string[] {
  const shorter = usage.replace(/ \[[^\]]+\]$/, '')
  return shorter === usage ? [usage] : [usage, usage.replace(/\[(\w+)\.\.\]$/, '<$1>'), ...formsOf(shorter)]
}

function syntaxOf({ type, array, choices, default: initial, demandOption }: Parameter): Entries {
  return { type, array, choices, default: initial, isRequired: Boolean(demandOption) }
}

/** The exported values, and the methods that the client has at run time, for Node.js and for browsers. */
export async function exportsIn(checkout: string): Promise<Entries> {
  const entries: Entries = {}
  for (const file of ['index.ts', 'browser.ts']) {
    const exported = await import(join(checkout, 'src', file))
    entries[file] = Object.keys(exported)
    entries[`FlotillaClient of ${file}`] = membersOf(exported.FlotillaClient.prototype).sort()
  }
  return entries
}

function membersOf(prototype: object): string[] {
  if (prototype === Object.prototype) return []
  const own = Object.getOwnPropertyNames(prototype).filter(name => name !== 'constructor')
  return [...own, ...membersOf(Object.getPrototypeOf(prototype))]
}

/** What `current` has lost or changed. It may have more keys in an object, and more items in a list, in any order. */
export function lossesOf(recorded: unknown, current: unknown, path = ''): string[] {
  if (current === undefined) return [`${path} is gone`]
  // A schema that starts to allow further keys accepts all that it did.
  if (recorded === false && path.endsWith('additionalProperties')) return []
  // An argument that becomes optional can still be given.
  if (recorded === true && path.endsWith('> isRequired')) return []
  if (Array.isArray(recorded) && Array.isArray(current)) {
    const lost = recorded.filter(item => !current.some(other => lossesOf(item, other).length === 0))
    return lost.map(item => `${path} has lost ${JSON.stringify(item)}`)
  }
  if (isObject(recorded) && isObject(current))
    return Object.entries(recorded).flatMap(([key, value]) => lossesOf(value, current[key], path === '' ? key : `${path} > ${key}`))
  return recorded === current ? [] : [`${path} was ${JSON.stringify(recorded)}, and is ${JSON.stringify(current)}`]
}

function isObject(value: unknown): value is Entries {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
