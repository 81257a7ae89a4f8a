/**
 * The target as a prune reads it. Other commands take a file that they cannot read for damaged, and go on. But network file systems give
 * the same errors during a short outage, and a prune that went on would delete intact data.
 */
import { refused } from '../../../src/errors.ts'
import { type Target, TargetError } from './target.ts'

/** @param removed ids of the snapshots that `--remove` names, whose files need not be readable */
export function strictTarget(target: Target, removed: readonly string[]): Target {
  return {
    location: target.location,
    freesSpaceLate: target.freesSpaceLate,
    hasKeptDeleted: () => target.hasKeptDeleted?.() ?? false,
    put: (name, bytes, options) => target.put(name, bytes, options),
    list: (folder, options) => target.list(folder, options),
    delete: (name, options) => target.delete(name, options),
    [Symbol.asyncDispose]: () => target[Symbol.asyncDispose](),
    async get(name, options) {
      const snapshot = /^snapshots\/([^/]+)\//.exec(name)?.[1]
      if (snapshot !== undefined && removed.includes(snapshot)) return target.get(name, options)
      const bytes = await target.get(name, options).catch(error => {
        throw error instanceof TargetError && error.kind === 'unreadable' ? readError(error.message, snapshot) : error
      })
      // A prune reads only files that a listing or a manifest has named.
      if (bytes === undefined) throw readError(`${target.location}/${name} is not found`, snapshot)
      return bytes
    }
  }
}

function readError(reason: string, snapshot: string | undefined): Error {
  const remedy =
    snapshot === undefined ? 'replace the file by a copy of what can be read, as ddrescue makes one' : `add --remove ${snapshot}`
  return refused(`the prune has stopped at a read error (${reason}): run it again when the storage works. If the error stays, ${remedy}`)
}
