/** Which test files run real daemons, and which run on virtual time. */
import { readFileSync } from 'node:fs'
import { matchesGlob, resolve } from 'node:path'

/** These run real daemons or a browser. In a run of all tests they come last, and get processor time to spare. */
export const withDaemons = [
  'test/e2e/**',
  'test/gc-stress/**',
  'test/cli/*.test.ts',
  'test/cli/{commands/secret,daemon/disk-space,daemon/timing,daemon/uncaught-errors}.test.ts',
  'test/cli/{install,state,up}/**',
  'test/docs/{backup-unit,client,https,import,operations,outputs,serving,sites}.test.ts',
  'test/{docker-entrypoint,package}.test.ts',
  'test/proxy/dashboard/**',
  'test/cluster/consensus/{etcd/**,promises.test.ts}',
  'test/model/etcd.test.ts'
]

/**
 * The value of `TEST_CLOCK` for a test file. Daemons and browsers cannot share the virtual time of a test. Any other file opts out of it by
 * a comment that gives the reason.
 */
export function clockFor(file: string): 'real' | 'virtual' {
  const source = readFileSync(resolve(import.meta.dirname, '../..', file), 'utf8')
  return /^\/\/ Real time: \S/m.test(source) || withDaemons.some(glob => matchesGlob(file, glob)) ? 'real' : 'virtual'
}
