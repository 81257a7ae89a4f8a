/** What a test file needs: real daemons, real time, a process of its own, or the whole machine. A file says so by its place, or by a comment. */
import { globSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { root } from './check-process.ts'

/** These run real daemons or a browser, and get processor time to spare. All others are deterministic. */
const withDaemons = [
  // The two exceptions, in `last-release`, only read the script and the rules of its comparison.
  'test/e2e/**/!(script|differences).test.ts',
  'test/gc-stress/*.test.ts',
  'test/cli/{admission,bundle,completion,discovery,http-over-libp2p,inputs,invitations,joining,leaving,replacing}.test.ts',
  'test/cli/{commands/secret,daemon/disk-space,daemon/timing,daemon/uncaught-errors,install/plan}.test.ts',
  'test/cli/{state/round-trips,state/state,up/kubo-binary,up/kubo/download,up/migration,up/processes,up/up}.test.ts',
  'test/docs/{backup-unit,client,https,import,operations,outputs,serving,sites}.test.ts',
  'test/{docker-entrypoint,package}.test.ts',
  'test/proxy/dashboard/!(headline|page|pin-list).test.ts',
  'test/cluster/consensus/{etcd/!(changes|connectivity|page-ranges),promises}.test.ts',
  'test/model/etcd.test.ts',
  'test/support/daemon-process.test.ts'
]

const daemonFiles = new Set(globSync(withDaemons, { cwd: root }))

/** Relative to the root, and sorted. */
export function allTestFiles(): string[] {
  return globSync('test/**/*.test.ts', { cwd: root }).sort()
}

export function sourceOf(file: string): string {
  return readFileSync(resolve(root, file), 'utf8')
}

export function runsDaemons(file: string): boolean {
  return daemonFiles.has(file)
}

/**
 * The value of `TEST_CLOCK` for a test file. Daemons and browsers cannot share the virtual time of a test. Any other file opts out of it by
 * a comment that gives the reason.
 */
export function clockFor(file: string): 'real' | 'virtual' {
  return runsDaemons(file) || /^\/\/ Real time: \S/m.test(sourceOf(file)) ? 'real' : 'virtual'
}

/** Such a file also gets a new process for each peer. One that measures the heap or changes how modules are loaded needs no comment. */
export function needsOwnProcess(file: string): boolean {
  return /^\/\/ Own process: \S|\b(memoryUsage|registerHooks)\b/m.test(sourceOf(file))
}

/** Such a file runs at the end, with nothing beside it. */
export function isExclusive(file: string): boolean {
  return /^\/\/ Exclusive: \S/m.test(sourceOf(file))
}

/** The folders and files whose changes a file with daemons is meant to test, as its line `// Covers: PATH, PATH` names them. */
export function pathsCoveredBy(file: string): string[] {
  return [...sourceOf(file).matchAll(/^\/\/ Covers: (.+)$/gm)].flatMap(([, paths = '']) => paths.split(', '))
}
