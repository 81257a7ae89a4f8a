#!/usr/bin/env sh
':' //; _words= _value=; for _word; do case $_value$_word in --json | --no-* | --*=*) ;; -*) _value=: ;; :*) _value= ;; *) _words=$_words$_word/; [ "$_words" = state/ ] || break ;; esac; done; case $_words in daemon/ | backup/ | state/import/) MALLOC_ARENA_MAX=2 exec node --min-semi-space-size=8 --max-semi-space-size=8 "$0" "$@" ;; esac; exec node "$0" "$@"
/**
 * Starts the command line, or says that this Node.js is too old. The second line is a command for the shell and a comment for Node.js,
 * because not every `env` can pass options (`-S`).
 */
import { existsSync, readFileSync, statSync } from 'node:fs'
import nodeModule from 'node:module'
import { fileURLToPath } from 'node:url'
import { setFlagsFromString } from 'node:v8'

// The package has no sources. A checkout runs from them, unless the bundle is up to date.
const source = new URL('./main.ts', import.meta.url)
const isCheckout = existsSync(source)
const isBundled = !isCheckout || isBundleCurrent()
/** Exported for the tests, which run further commands in the same process. */
export const mainUrl = isBundled ? new URL('../dist/program/main.js', import.meta.url).href : source.href
/** The arguments without options and their values. Before the command, only `--json` and `--no-json` have none. */
const command = process.argv
  .slice(2)
  .filter((word, at, words) => !word.startsWith('-') && !/^-(?!-json$|-no-)[^=]*$/.test(words[at - 1] ?? ''))
const isBackup = command[0] === 'backup'
/** Whether this process runs long enough for the V8 flags below to pay off. */
const isLong = isBackup || command[0] === 'daemon' || (command[0] === 'state' && command[1] === 'import')
/** The modules of Node.js that a peer loads. */
const neededModules = 'child_process cluster dgram dns/promises fs/promises http2 https perf_hooks tty worker_threads zlib'
hideLogins()
if (Number.parseInt(process.versions.node, 10) >= 26) await run()
else {
  console.error(`flotilla needs Node.js 26 or later, and this is ${process.versions.node}`)
  process.exitCode = 1
}

/** Every user of a machine sees the arguments of a process. The title overwrites them, and `process.argv` keeps its copy. */
function hideLogins() {
  const words = process.argv.slice(2)
  const shown = words.map(word => word.replace(/^((?:--[\w-]+=)?https?:\/\/)[^/]*@/i, '$1*@'))
  if (shown.some((word, at) => word !== words[at])) process.title = ['flotilla', ...shown].join(' ')
}

/** Whether no source has changed since `bundle.js` ran. */
function isBundleCurrent() {
  try {
    const files = JSON.parse(readFileSync(new URL('../dist/program/sources.json', import.meta.url), 'utf8'))
    const root = fileURLToPath(new URL('..', import.meta.url))
    return files.every((/** @type {[string, number, number]} */ [name, size, changedMs]) => {
      const found = statSync(root + name, { throwIfNoEntry: false })
      return (found?.size ?? 0) === size && (found?.ctimeMs ?? 0) === changedMs
    })
  } catch {
    return false
  }
}

/** With any such flag, V8 rejects the code cache of the built-in modules. Those that a peer needs are therefore loaded before, which saves 0.1 s. */
function setHeapFlags() {
  for (const name of neededModules.split(' ')) process.getBuiltinModule(name)
  // The sizes of the heap must be set before the start, these flags can be set now. One thread collects young objects, and garbage may grow
  // to half of the live heap: a quarter would save 5 to 10 MiB, and cost a tenth of the commits.
  setFlagsFromString('--no-parallel-scavenge')
  setFlagsFromString('--heap-growing-percent=50')
  // Pretenuring decides in the first seconds which objects live long. It would allocate short-lived records in the old generation, and an
  // import would take 30 to 40 % more time.
  setFlagsFromString('--no-allocation-site-pretenuring')
  // A row of the store has two buffers. Freeing them on this thread takes less time than passing them to another one.
  setFlagsFromString('--no-concurrent-array-buffer-sweeping')
  // Started as `node bin.js`, without the sizes, the young generation of a backup would grow to 128 MiB.
  if (isBackup && !process.execArgv.includes('--max-semi-space-size=8')) setFlagsFromString('--semi-space-growth-factor=1')
}

async function run() {
  if (isLong) setHeapFlags()
  // Types are removed, and files compiled, once and not at every start. The folder belongs to the owner of the checkout: code from a folder
  // that others can write to would run as this user. V8 refuses what was compiled with other options.
  const cache = `../node_modules/.cache/flotilla-${isLong ? 'long' : 'short'}-${process.execArgv.length}`
  if (isCheckout) nodeModule.enableCompileCache(fileURLToPath(new URL(cache, import.meta.url)))
  const { main } = await import(mainUrl)
  // Now, and not at the end, so that daemons that "flotilla up" starts find it.
  if (isCheckout) nodeModule.flushCompileCache()
  await main(process.argv.slice(2))
}
