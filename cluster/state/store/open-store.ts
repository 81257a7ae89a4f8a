/** Opens the store of a data folder with the engine that made it. A new folder gets RocksDB if it is installed, else LevelDB. */
import { mkdir, readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClusterError, cannotStart, messageOf } from '../../../src/errors.ts'
import { reasonOfWrite } from '../../../src/runtime/disk-fault.ts'
import { readIfExists } from '../../../src/runtime/files.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { checkCloseCount } from './close-count.ts'
import { damageAdvice, damageOf, requireNoRecordedDamage, StoreDamage } from './damage.ts'
import { GroupCommitStore } from './engine.ts'
import { openLevelDb } from './leveldb.ts'
import { canLoad, findRocksDb, openRocksDb } from './rocksdb.ts'
import type { Engine, Store } from './store.ts'

export interface StoreSettings {
  /** `auto`: RocksDB if its binding loads, else LevelDB. */
  readonly engine: Engine | 'auto'
  /** Folder of the `rocksdb` package if it is installed elsewhere. */
  readonly rocksdb?: string | undefined
  readonly log?: Log | undefined
  /** Called with the first write error, whichever caller made the write: the peer has to be stopped. Must not throw. */
  readonly onFailure?: ((error: ClusterError) => void) | undefined
  /** Opens a store even if it is known to be damaged. */
  readonly isSalvage?: boolean
}

/**
 * @param folder made if it is missing; its file `engine` names the engine, which never changes by itself
 * @throws ClusterError `cannot_start`: the folder cannot be used, is in use, or belongs to another engine; StoreDamage
 */
export async function openStore(folder: string, settings: StoreSettings): Promise<Store> {
  try {
    await mkdir(folder, { recursive: true, mode: 0o700 })
    if (!settings.isSalvage) await requireNoRecordedDamage(folder)
    const existing = await engineOf(folder)
    if (existing !== undefined && settings.engine !== 'auto' && settings.engine !== existing) {
      const remedy = 'set it back, or start with an empty folder and join again'
      throw cannotStart(`the store in ${folder} is made by ${existing}, but the configuration asks for ${settings.engine}: ${remedy}`)
    }
    const choice = await choose(existing ?? settings.engine, settings)
    const within = join(folder, choice.engine)
    await requireCurrentFile(within)
    await using opened = new AsyncDisposableStack()
    const binding = choice.engine === 'rocksdb' ? await openRocksDb(within, choice.path) : await openLevelDb(within)
    opened.defer(() => binding.close())
    // RocksDB ends the process if a scan meets a damaged block, because its binding turns the checksums off and keeps its assertions.
    if (choice.engine === 'rocksdb' && !settings.isSalvage) await Array.fromAsync(binding.verifyFiles?.() ?? [])
    const beforeClose = settings.isSalvage ? undefined : await checkCloseCount(binding, folder)
    if (existing === undefined) await writeFile(join(folder, 'engine'), `${choice.engine}\n`, { mode: 0o600 })
    settings.log?.debug({ folder, engine: choice.engine }, 'store opened')
    opened.move()
    return new GroupCommitStore(binding, { ...settings, beforeClose })
  } catch (error) {
    if (error instanceof ClusterError) throw error
    throw cannotStart(`the store in ${folder} cannot be opened: ${reason(error, folder)}`, error)
  }
}

/** Without the file `CURRENT`, an engine would begin a new store, and delete the tables of the old one. */
async function requireCurrentFile(folder: string): Promise<void> {
  const names = await namesIn(folder)
  const hasRows = names.some(name => /^\d+\.(ldb|sst|log)$/.test(name))
  if (hasRows && !names.includes('CURRENT')) throw new StoreDamage('the file CURRENT is missing')
}

/** The engine of an existing folder. If the file `engine` is lost, the other files decide: a second, empty store would be far worse. */
async function engineOf(folder: string): Promise<Engine | undefined> {
  const file = join(folder, 'engine')
  const text = (await readIfExists(file))?.trim() ?? ''
  if (text === 'rocksdb' || text === 'leveldb') return text
  if (text !== '') throw cannotStart(`${file} should name an engine (rocksdb or leveldb), not "${text.slice(0, 40)}"`)
  for (const engine of ['rocksdb', 'leveldb'] as const) if ((await namesIn(join(folder, engine))).includes('CURRENT')) return engine
  return undefined
}

type Choice = { readonly engine: 'rocksdb'; readonly path: string } | { readonly engine: 'leveldb' }

async function choose(wanted: Engine | 'auto', { rocksdb, log }: StoreSettings): Promise<Choice> {
  if (wanted === 'leveldb') return { engine: 'leveldb' }
  const path = findRocksDb(rocksdb)
  const isLoadable = path !== undefined && (await canLoad(path))
  if (isLoadable) return { engine: 'rocksdb', path }
  const problem = path === undefined ? 'the npm package rocksdb is not installed' : 'the npm package rocksdb does not load on this Node.js'
  if (wanted === 'rocksdb') throw cannotStart(`the engine of the store is rocksdb, but ${problem}`)
  log?.info({ reason: problem }, 'store by LevelDB')
  return { engine: 'leveldb' }
}

/** A folder that does not exist has no names. */
function namesIn(folder: string): Promise<readonly string[]> {
  return readdir(folder).catch(error => (error.code === 'ENOENT' ? [] : Promise.reject(error)))
}

const damagedFiles = `its files are damaged or missing. ${damageAdvice}`

/** The engines give no error codes: LevelDB wraps the reason in "Database failed to open", and both use the messages of the C library. */
const reasons: readonly (readonly [RegExp, string])[] = [
  [/EACCES|EPERM|permission denied|not permitted/i, 'this user may not write there'],
  [/EROFS|read-only/i, 'the file system is read-only'],
  [/ENOSPC|no space left/i, 'the disk is full'],
  [/EDQUOT|quota exceeded/i, 'the quota of the disk is used up'],
  [/EFBIG|file too large/i, 'a file would pass the size limit for files ("ulimit -f")'],
  [/ENOTDIR|EEXIST|not a directory/i, 'a file is in the way'],
  [/\block\b/i, 'another process uses it'],
  [/corrupt|checksum|no such file/i, damagedFiles]
]

function reason(error: unknown, folder: string): string {
  const cause = error instanceof Error && error.cause !== undefined ? error.cause : error
  // The path is removed, because it could match a pattern, as a folder named "lock" would.
  const text = messageOf(cause).replaceAll(folder, '')
  if (damageOf(error)) return damagedFiles
  return reasons.find(([pattern]) => pattern.test(text))?.[1] ?? reasonOfWrite(cause, {})
}
