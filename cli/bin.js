#!/usr/bin/env sh
':' //; MALLOC_ARENA_MAX=2 exec node --min-semi-space-size=8 --max-semi-space-size=8 "$0" "$@"
/**
 * Starts the command line. The second line is a command for the shell and a comment for Node.js, because not every `env` can pass options.
 * With its sizes, a short command collects no garbage, and a long one keeps its memory small.
 */
if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(`flotilla needs Node.js 26 or later, and this is ${process.versions.node}`)
  process.exit(1)
}

// An `import` would also load the parts of these modules that are not used.
const { existsSync, lstatSync, mkdirSync, readFileSync, realpathSync, statSync } = process.getBuiltinModule('node:fs')
const { dirname, isAbsolute, join } = process.getBuiltinModule('node:path')

const root = dirname(import.meta.dirname)
const args = process.argv.slice(2)
// The package has no sources. A checkout runs from them, unless the bundle is up to date.
const isCheckout = existsSync(join(root, 'cli/main.ts'))
/** The tests import this to run further commands in the same process. */
export const mainUrl = new URL(!isCheckout || isBundleCurrent() ? '../dist/program/main.js' : './main.ts', import.meta.url).href

// Every user of a machine sees the arguments of a process. The title overwrites them, and so hides the logins in URLs.
const shown = args.map(arg => arg.replace(/^((?:--[\w-]+=)?https?:\/\/)[^/]*@/i, '$1*@'))
if (shown.some((arg, at) => arg !== args[at])) process.title = ['flotilla', ...shown].join(' ')

const cache = cacheFolder()
if (cache) process.getBuiltinModule('node:module').enableCompileCache(cache)
await (await import(mainUrl)).main(args)

/** Tells whether no source has changed since `bundle.js` ran. */
function isBundleCurrent() {
  const list = join(root, 'dist/program/sources.json')
  /** @type {[name: string, size: number, changedMs: number][] | undefined} */
  const sources = existsSync(list) ? JSON.parse(readFileSync(list, 'utf8')) : undefined
  return sources?.every(([name, size, changedMs]) => {
    const found = statSync(join(root, name), { throwIfNoEntry: false })
    return (found?.size ?? 0) === size && (found?.ctimeMs ?? 0) === changedMs
  })
}

/** Compiled code runs with the rights of this user, so it is kept where no other user can change it. Without such a folder, it is not kept. */
function cacheFolder() {
  if (isCheckout) return join(root, 'node_modules/.cache/flotilla')
  const { XDG_CACHE_HOME, HOME = '' } = process.env
  const base = XDG_CACHE_HOME || HOME
  try {
    return isAbsolute(base) && makePrivate(join(realpathSync(base), XDG_CACHE_HOME ? '' : '.cache', 'flotilla-code'))
  } catch {
    return false
  }
}

/** Makes a folder. It throws if another user than root could replace the folder or a parent. @param {string} folder @returns {string} */
function makePrivate(folder) {
  if (dirname(folder) !== folder) makePrivate(dirname(folder))
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  const { uid, mode } = lstatSync(folder)
  // In a folder with the sticky bit, such as /tmp, only the owner of an entry can replace it.
  if ((uid !== 0 && uid !== process.geteuid?.()) || (mode & 0o022 && !(mode & 0o1000))) throw new Error(`${folder} is shared`)
  return folder
}
