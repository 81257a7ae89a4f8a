/**
 * `npm run bench -- backup-get`: `flotilla backup get` beside `restic restore`, by turns, from folders. A real Kubo and a peer make the backup,
 * and are stopped before it is read. Each run has an empty home, so no cache; its time includes the program's start, and its result is compared
 * with the original.
 *
 * Needs restic and diff. Environment: KUBO_BIN; TREE (default: installed packages, until they have FILES files, default 5000); ROUNDS (default 5).
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempDisposableSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { bin } from '../test/support/command.ts'
import { Daemons } from '../test/support/daemons.ts'
import { killOnExit } from '../test/support/kill-on-exit.ts'
import { kuboProgram, prepareTestKubo } from '../test/support/kubo.ts'
import { freePorts } from '../test/support/ports.ts'
import { until } from '../test/support/until.ts'
import { median } from './processes.ts'

using scratch = mkdtempDisposableSync(join(tmpdir(), 'flotilla-bench-get-'))
const [backup, repository] = [join(scratch.path, 'backup'), join(scratch.path, 'kubo')]
const env = { PATH: process.env.PATH, IPFS_PATH: repository, RESTIC_REPOSITORY: join(scratch.path, 'restic'), RESTIC_PASSWORD: 'bench' }
const tree = resolve(process.env.TREE ?? copyPackages(Number(process.env.FILES ?? 5_000)))

async function run(program: string, words: readonly string[], home = scratch.path): Promise<string> {
  return (await promisify(execFile)(program, words, { cwd: tree, env: { ...env, HOME: home } })).stdout.trim()
}

function copyPackages(filesMin: number): string {
  const [from, to] = [join(import.meta.dirname, '../node_modules'), join(scratch.path, 'tree')]
  let files = 0
  for (const name of readdirSync(from).filter(name => !name.startsWith('.'))) {
    if (files >= filesMin) break
    cpSync(join(from, name), join(to, name), { recursive: true, verbatimSymlinks: true })
    files += readdirSync(join(to, name), { recursive: true, withFileTypes: true }).filter(entry => entry.isFile()).length
  }
  return to
}

/** @returns the CID of the tree */
async function backUp(): Promise<string> {
  await using owned = new AsyncDisposableStack()
  const [program, [rpc, gateway, swarm]] = await Promise.all([kuboProgram(), freePorts()])
  // Pebble does not sync a file for each block.
  await run(program, ['init', '--profile', 'test,pebbleds'])
  await prepareTestKubo(program, repository, { rpc, gateway, swarm })
  const cid = await run(program, ['add', '-Qr', '--hidden', '--pin=false', tree])
  const kubo = killOnExit(spawn(program, ['daemon'], { env, stdio: 'ignore' }))
  owned.defer(async () => void (kubo.kill() && (await once(kubo, 'exit'))))
  const daemons = owned.use(await Daemons.open({ peers: 1 }))
  const peer = await daemons.start(0, { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: `/ip4/127.0.0.1/tcp/${rpc}` })
  await peer.process.logs('ready')
  await until('the peer has its Kubo', async () => (await peer.client.overview()).peers[0]?.freeBytes != null)
  await run(bin, ['pin', 'add', '--wait', cid, '--host', peer.rest])
  await run(bin, ['backup', 'create', backup, '--host', peer.rest])
  return cid
}

/** @param words are followed by the output folder @returns seconds */
async function timed(program: string, words: readonly string[]): Promise<number> {
  using home = mkdtempDisposableSync(join(scratch.path, 'home-'))
  const output = join(home.path, 'output')
  const startMs = performance.now()
  const printed = await run(program, [...words, output], home.path)
  const seconds = (performance.now() - startMs) / 1_000
  await run('diff', ['-rq', '--no-dereference', tree, output])
  console.log(`${seconds.toFixed(2)} s, identical: ${printed.slice(0, 70)}`)
  return seconds
}

console.log(await run('restic', ['version']))
await run(process.execPath, [join(import.meta.dirname, '../cli/bundle.js')])
await run('restic', ['init'])
await run('restic', ['backup', '.'])
const cid = await backUp()
const [ours, theirs]: [number[], number[]] = [[], []]
for (let round = 0; round < Number(process.env.ROUNDS ?? 5); round++) {
  ours.push(await timed(bin, ['backup', 'get', backup, cid, '-o']))
  theirs.push(await timed('restic', ['restore', 'latest', '--target']))
}
const [get, restore] = [median(ours), median(theirs)]
console.log(`medians: backup get ${get.toFixed(2)} s, restic restore ${restore.toFixed(2)} s, ratio ${(get / restore).toFixed(2)}`)
