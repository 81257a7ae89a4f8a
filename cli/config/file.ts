/** Reads and writes `service.json`. Only its owner can read the file, and a crash never leaves half of it. */

import { existsSync } from 'node:fs'
import { readFile, realpath } from 'node:fs/promises'
import { homedir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { type ClusterError, cannotStart, reasonOf, tryParse } from '../../src/errors.ts'
import { reasonOfWrite } from '../../src/runtime/disk-fault.ts'
import { syncFolder, writeAtomically } from '../../src/runtime/files.ts'
import { codeOf } from '../files.ts'
import { type ConfigChanges, configKeys, optInServer } from './config.ts'
import { decodeText, environment, isEmptyIn, pathIn, textIn, type Variables } from './environment.ts'
import { credentials } from './kinds.ts'
import { type ParsedConfig, parseConfig, put } from './parse.ts'

/** The folder of a peer: $FLOTILLA_PATH, else $IPFS_CLUSTER_PATH, else ~/.flotilla. */
export function peerFolder(variables: Variables = environment()): string {
  const name = folderVariable(variables)
  if (name === undefined) return join(homedir(), '.flotilla')
  // The folder of a peer may really have quotes or a `~` in its name.
  const literal = resolve(variables[name] ?? '')
  return existsSync(configFileOf(literal)) ? literal : (pathIn(variables, name) ?? literal)
}

/** The name of the variable that chooses the folder, if one is set. */
export function folderVariable(variables: Variables): string | undefined {
  return ['FLOTILLA_PATH', 'IPFS_CLUSTER_PATH'].find(name => textIn(variables, name) !== undefined)
}

export function configFileOf(folder: string): string {
  return join(folder, 'service.json')
}

/** @throws ClusterError `cannot_start` if the file is missing, unreadable or not JSON, or has an unknown key or an invalid value */
export async function loadConfig(file: string, variables: Variables = environment()): Promise<ParsedConfig> {
  const text = await textOf(file)
  if (tryParse(() => JSON.parse(text)) === undefined) throw await notJson(file, text)
  return parseConfig(text, { file, variables: await withValuesOfFiles(variables) })
}

async function notJson(file: string, text: string): Promise<ClusterError> {
  // The second parser is loaded only for a file that has an error.
  const { syntaxErrorPosition } = await import('../../src/pin-files/json-syntax-error.ts')
  const position = syntaxErrorPosition(text)
  const where = position ? ` at line ${position.line}, column ${position.column}` : ''
  return cannotStart(`${file} is not JSON${where}: look there for a missing or extra comma, quote or bracket`)
}

const names = ['CLUSTER_ID', 'CLUSTER_PRIVATEKEY', ...configKeys.map(({ row }) => row.variable)]
const passwordNames = configKeys.filter(({ row }) => row.kind === credentials).map(({ row }) => row.variable)

/**
 * Adds the values of variables whose name ends with `_FILE`, as Docker and Kubernetes provide secrets: `CLUSTER_SECRET_FILE` names the file
 * with the value of `CLUSTER_SECRET`. Such a secret is not in the environment of the process and its children.
 *
 * @throws ClusterError `cannot_start` with the name of the variable
 */
export async function withValuesOfFiles(variables: Variables): Promise<Variables> {
  const read: Record<string, string | undefined> = { ...variables }
  for (const name of names) {
    const file = pathIn(variables, `${name}_FILE`)
    if (isEmptyIn(variables, `${name}_FILE`) && passwordNames.includes(name) && variables[name] === undefined)
      throw cannotStart(`the variable ${name}_FILE is empty, so the port would need no password: name a file, or unset it`)
    if (file === undefined) continue
    // The variable may hold the secret itself by mistake, so only what looks like a path is shown.
    const named = /^[/.~$]/.test(textIn(variables, `${name}_FILE`) ?? '') ? `the file ${file} of the variable` : 'the file of the variable'
    if (textIn(variables, name) !== undefined) throw cannotStart(`${name} and ${name}_FILE are both set: leave one of them out`)
    try {
      read[name] = await readText(file)
    } catch (error) {
      throw cannotStart(
        `${named} ${name}_FILE cannot be read: ${codeOf(error) === 'ENOENT' ? 'it does not exist' : reasonOf(error, reasons)}`,
        error
      )
    }
    if (textIn(read, name) === undefined) throw cannotStart(`${named} ${name}_FILE is empty`)
    delete read[`${name}_FILE`]
  }
  return read
}

/** ipfs-cluster does not load the section without this key, and the file should still work after a move back to it. */
const neededByOthers = 'informer.disk.metric_type'

/**
 * The text of a new `service.json`: every key that has an effect, with its value in `changes` or its default. Keys that inherit their value
 * from another key are left out.
 */
export function formatConfig(changes: ConfigChanges): string {
  const json: Record<string, unknown> = {}
  for (const { names, row } of configKeys) {
    if (row.isInert && row.path !== neededByOthers) continue
    if (names[1] === optInServer && changes.api?.[optInServer] === undefined) continue
    const value = at(changes, names)
    if (value === undefined && (row.inherits !== undefined || row.isTemporary)) continue
    put(json, row.path.split('.'), row.kind.toJson(value === undefined ? (row.inNewFile ?? row.default) : value))
  }
  return `${JSON.stringify(json, null, 2)}\n`
}

/**
 * @param options.replace `false` throws if the file exists
 * @throws ClusterError `cannot_start`
 */
export async function writeConfig(file: string, changes: ConfigChanges, { replace }: { replace: boolean }): Promise<void> {
  await writeWhole(file, formatConfig(changes), { replace })
}

/**
 * Changes values of an existing file, and keeps the rest of its text.
 * @param change values by the path of their row, such as `cluster.secret`; a key that exists only during an operation is removed if it has
 *   its default
 * @throws ClusterError `cannot_start`
 */
export async function editConfig(file: string, change: Readonly<Record<string, unknown>>): Promise<void> {
  // The editor is loaded here, because most commands only read the file.
  const { withJsonValue } = await import('./json-edit.ts')
  const text = Object.entries(change).reduce(
    (text, [path, value]) => {
      const row = configKeys.find(({ row }) => row.path === path)?.row
      if (row === undefined) throw new Error(`${path} is no key of the configuration`)
      return withJsonValue(text, path.split('.'), row.isTemporary && value === row.default ? undefined : row.kind.toJson(value))
    },
    await textOf(file)
  )
  await replaceConfig(file, text)
}

/** Replaces the text of an existing file. A symbolic link stays, and its target is replaced. @throws ClusterError `cannot_start` */
export async function replaceConfig(file: string, text: string): Promise<void> {
  await writeWhole(await realpath(file), text, { replace: true })
}

/** Reads a text by {@link decodeText}. @throws Error if the encoding is another one, and the errors of reading the file */
export async function readText(file: string): Promise<string> {
  return decodeText(await readFile(file))
}

async function textOf(file: string): Promise<string> {
  try {
    return await readText(file)
  } catch (error) {
    const hint = codeOf(error) === 'ENOENT' ? 'it does not exist, "flotilla init" creates one' : reasonOf(error, reasons)
    throw cannotStart(`the configuration ${file} cannot be read: ${hint}`, error)
  }
}

async function writeWhole(file: string, text: string, { replace }: { replace: boolean }): Promise<void> {
  const written = writeAtomically(file, text, { replace }).then(() => syncFolder(dirname(file)))
  await written.catch(error => {
    if (codeOf(error) === 'EEXIST') throw cannotStart(`${file} exists already; --force overwrites it`, error)
    throw cannotStart(`the configuration cannot be written to ${file}: ${reasonOfWrite(error, reasons)}`, error)
  })
}

/** The value in nested objects; `undefined` if one of them is missing. */
export function at(changes: unknown, names: readonly string[]): unknown {
  return names.reduce((value, name) => (value as Readonly<Record<string, unknown>> | undefined)?.[name], changes)
}

const reasons: Readonly<Record<string, string>> = {
  EACCES: 'this user may not',
  EBUSY: 'it is mounted by itself, so nothing can take its place: mount its folder instead',
  EPERM: 'this user may not',
  EISDIR: 'it is a folder',
  ENOENT: 'its folder does not exist',
  ENOTDIR: 'a file is in the way of its folder',
  EROFS: 'the file system is read-only'
}
