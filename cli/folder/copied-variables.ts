/**
 * STORED(0.5.0): the first start of its containers copied their variables into `service.json`, where they stayed in force after they were
 * removed. The copies are taken out once. A marker file records that, so that whatever an operator writes into the file afterwards stays.
 */
import { access, constants } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { messageOf } from '../../src/errors.ts'
import { syncFolder, writeAtomically } from '../../src/runtime/files.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isRecord } from '../../src/text/json-types.ts'
import { configKeys, optInServer } from '../config/config.ts'
import type { Variables } from '../config/environment.ts'
import { at, configFileOf, formatConfig, readText, replaceConfig, withValuesOfFiles } from '../config/file.ts'
import { withIpv6IfNeeded } from '../config/ipv6.ts'
import { credentials } from '../config/kinds.ts'
import { changesFromVariables } from '../config/parse.ts'
import type { Row } from '../config/rows.ts'
import { stockValues } from '../config/stock-values.ts'
import { exists } from './peer-folder.ts'

/** Changes no setting of this start, because a variable overrides each value that is taken out. After a failure, the next start tries again. */
export async function removeCopiedVariables(folder: string, { variables, log }: { variables: Variables; log: Log }): Promise<void> {
  const file = configFileOf(folder)
  try {
    if ((await exists(markerOf(folder))) || !(await isWritable(file))) return
    const { text, keys } = await withoutCopies(await readText(file), await withValuesOfFiles(variables))
    if (keys.length > 0) {
      await replaceConfig(file, text)
      log.info({ file, keys }, 'copies of variables removed from the configuration')
    }
    await markFreeOfCopies(folder)
  } catch (error) {
    log.warn({ file, reason: messageOf(error) }, 'copies of variables stay in the configuration')
  }
}

/** Records that every value in the `service.json` of this folder is meant to be there. */
export async function markFreeOfCopies(folder: string): Promise<void> {
  await writeAtomically(markerOf(folder), 'While this file exists, a container leaves the values in service.json as they are.\n')
  await syncFolder(folder)
}

function markerOf(folder: string): string {
  return join(folder, 'service.json.keep')
}

function isWritable(file: string): Promise<boolean> {
  return access(file, constants.W_OK).then(
    () => true,
    () => false
  )
}

/** Gives each copied key the value that a new file has. The secret stays, as it does in a new file. */
async function withoutCopies(original: string, variables: Variables): Promise<{ text: string; keys: readonly string[] }> {
  const json: unknown = JSON.parse(original)
  // `init` writes every key. A file without this one was written by hand or by ipfs-cluster.
  if (at(json, ['flotilla', 'close_timeout']) === undefined) return { text: original, keys: [] }
  // Loaded late, because few starts need the parser.
  const { withJsonValue } = await import('../config/json-edit.ts')
  const set = changesFromVariables(variables)
  const fresh: unknown = JSON.parse(formatConfig(withIpv6IfNeeded({})))
  const keys: string[] = []
  let text = original
  for (const { names, row } of configKeys) {
    const path = row.path.split('.')
    const [inVariable, inFile, inFresh] = [at(set, names), at(json, path), at(fresh, path)]
    if (inVariable === undefined || row.path === 'cluster.secret') continue
    if (!isCopy(row, { inFile, inVariable: row.kind.toJson(inVariable) }) || isDeepStrictEqual(inFile, inFresh)) continue
    text = withJsonValue(text, path, inFresh)
    keys.push(row.path)
  }
  // The section was written for its variables, and would keep the gateway open without them.
  if (keys.some(key => key.startsWith(`api.${optInServer}.`)) && hasDefaultGateway(text))
    text = withJsonValue(text, ['api', optInServer], undefined)
  return { text, keys }
}

/** A different value may be an edit. But other passwords of the same users are those from before a change, and must not come back. */
function isCopy({ kind }: Row<unknown>, { inFile, inVariable }: { inFile: unknown; inVariable: unknown }): boolean {
  if (kind === credentials && isRecord(inFile) && isRecord(inVariable))
    return Object.keys(inFile).every(user => Object.hasOwn(inVariable, user))
  return isDeepStrictEqual(inFile, inVariable)
}

function hasDefaultGateway(text: string): boolean {
  const json: unknown = JSON.parse(text)
  return configKeys.every(({ names, row }) => {
    const value = at(json, row.path.split('.'))
    const isStock = stockValues.some(stock => stock.row === row && stock.value === value)
    return names[1] !== optInServer || value === undefined || isStock || isDeepStrictEqual(value, row.kind.toJson(row.default))
  })
}
