/**
 * Programs that some tests need and `npm ci` does not install: the RocksDB binding and ipfs-cluster. Each takes minutes to compile, and is
 * cached outside the clone, beside Kubo. `node test/support/optional-programs.ts NAME` builds one unless it is cached.
 */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { access, mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import manifest from '../../package.json' with { type: 'json' }

const run = promisify(execFile)
export const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'flotilla')
const rocksDbVersion = manifest.peerDependencies.rocksdb
const ipfsClusterVersion = '1.1.6'

const optionalPrograms = {
  rocksdb: { folder: join(cache, 'rocksdb', rocksDbVersion), build: buildRocksDb },
  'ipfs-cluster': { folder: join(cache, 'ipfs-cluster', ipfsClusterVersion), build: buildIpfsCluster }
}

/** The folder of the `rocksdb` package. It may not exist. */
export const rocksDbFolder = process.env.FLOTILLA_ROCKSDB ?? join(optionalPrograms.rocksdb.folder, 'node_modules/rocksdb')
/** The folder with `ipfs-cluster-service` and `ipfs-cluster-ctl`. It may not exist. */
export const ipfsClusterFolder = process.env.ANCHORS || optionalPrograms['ipfs-cluster'].folder
/** The reason to skip the tests that need ipfs-cluster; `false` if it is there. */
export const withoutIpfsCluster =
  !['service', 'ctl'].every(name => existsSync(join(ipfsClusterFolder, `ipfs-cluster-${name}`))) &&
  `ipfs-cluster is not in ${ipfsClusterFolder}: "npm run test:all -- --build" builds it`

/**
 * From source, as in the Dockerfile, because the prebuilt binary aborts on this Node.js. Unlike there, it is compiled unoptimised and as
 * one translation unit (RocksDB's "unity build"), which takes two minutes of CPU time in place of fifteen.
 */
async function buildRocksDb(folder: string): Promise<void> {
  const project = { dependencies: { rocksdb: rocksDbVersion }, allowScripts: { rocksdb: true } }
  await writeFile(join(folder, 'package.json'), JSON.stringify(project))
  await run('npm', ['install', '--prefix', folder, '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: folder })

  const library = join(folder, 'node_modules/rocksdb/deps/rocksdb')
  const gyp = await readFile(join(library, 'rocksdb.gyp'), 'utf8')
  // The last list has the sources for all platforms.
  const sourcesAt = gyp.lastIndexOf("'sources'")
  const includes = [...gyp.slice(sourcesAt).matchAll(/^[\s,]*'(.+\.cc)'/gm)].map(([, file]) => `#include "${file}"\n`)
  await writeFile(join(library, 'unity.cc'), includes.join(''))
  await writeFile(join(library, 'rocksdb.gyp'), `${gyp.slice(0, sourcesAt)}'sources': ['unity.cc'] }]}\n`)

  // Node.js is installed with its headers, which node-gyp would otherwise download.
  const nodedir = resolve(process.execPath, '../..')
  const env = { ...process.env, CXXFLAGS: '-O0 -w', npm_config_build_from_source: 'true', npm_config_nodedir: nodedir }
  await run('npm', ['rebuild', '--prefix', folder, 'rocksdb'], { cwd: folder, env, maxBuffer: 64 << 20 })
  await run(process.execPath, ['-e', 'require("rocksdb")'], { cwd: folder })
}

async function buildIpfsCluster(folder: string): Promise<void> {
  const module = 'github.com/ipfs-cluster/ipfs-cluster'
  // "require" in place of "go install", which needs the list of versions, and not every module proxy has it.
  // The version of swiss that ipfs-cluster asks for does not compile with Go 1.27.
  const required = [`${module} v${ipfsClusterVersion}`, 'github.com/cockroachdb/swiss v0.0.0-20260820225851-333444432258']
  await writeFile(join(folder, 'go.mod'), ['module build', 'go 1.27', ...required.map(line => `require ${line}`), ''].join('\n'))
  const commands = ['service', 'ctl'].map(name => `${module}/cmd/ipfs-cluster-${name}`)
  await run('go', ['build', '-mod=mod', '-o', '.', ...commands], { cwd: folder })
}

/** Builds in a temporary folder and renames it, so that an interrupted build is never taken for a finished one. */
export async function buildOnce(folder: string, build: (folder: string) => Promise<void>): Promise<void> {
  if (existsSync(folder)) return
  await mkdir(dirname(folder), { recursive: true })
  const temporary = await mkdtemp(`${folder}-`)
  try {
    await build(temporary)
    // If another process was faster, its folder is used.
    await rename(temporary, folder).catch(() => access(folder))
  } finally {
    await rm(temporary, { recursive: true, force: true })
  }
}

if (import.meta.main) {
  const [, program] = Object.entries(optionalPrograms).find(([name]) => name === process.argv[2]) ?? []
  if (program === undefined) throw new Error(`expected one of: ${Object.keys(optionalPrograms).join(', ')}`)
  await buildOnce(program.folder, program.build)
}
