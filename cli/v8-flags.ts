/**
 * Tunes V8 for the command that is about to run. Once a flag is set, V8 rejects all cached code, also that of Node's own modules. So these
 * functions are called after the command has been loaded.
 */
import { setFlagsFromString } from 'node:v8'

/** A peer needs these modules of Node.js. Loading them before the flags are set saves 0.1 s. */
const neededModules = 'child_process cluster dgram dns/promises fs/promises http2 https perf_hooks tty worker_threads zlib'

/** Tunes the garbage collector for a peer, a backup or an import. The sizes of the heap can be set only at the start, which `bin.js` does. */
export function tuneForLongRun({ isBackup }: { readonly isBackup: boolean }): void {
  for (const name of neededModules.split(' ')) process.getBuiltinModule(name)
  // One thread collects young objects, and garbage may grow to half of the live heap: a quarter would save 5 to 10 MiB, and cost a tenth
  // of the commits.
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

/**
 * Has V8 optimize undici's HTTP parser, which is WebAssembly, only after much use. It would begin with the first answers, and the process
 * cannot exit before the compiler has finished.
 */
export function tuneForFewCalls(): void {
  setFlagsFromString('--wasm-tiering-budget=2000000000')
}
