/**
 * What is measured, each three members on this machine: flotilla as its package is published, Go ipfs-cluster, etcd. Flotilla and etcd are asked at the
 * member that leads at that moment; of Go ipfs-cluster nobody can tell which one that is.
 */
import { execFile, execFileSync, spawn } from 'node:child_process'
import { existsSync, globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { killPidOnExit } from '../test/support/kill-on-exit.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { installPackage } from '../test/support/package.ts'
import { checkout } from '../test/support/releases.ts'

const run = promisify(execFile)

export interface LoadOptions {
  readonly clients: number
  /** Where a pin is asked for, with `{cid}` in it. Default: the REST API, on all peers. */
  readonly path?: string
  readonly seconds?: number
  /** Ends after so many. */
  readonly count?: number
}

export interface Load {
  readonly perSecond: number
  readonly done: number
}

export interface System extends AsyncDisposable {
  readonly name: string
  /** Those that agree; the Kubos are not among them. */
  readonly pids: readonly number[]
  /** REST API of one of them, the first. */
  readonly rest: string
  /** What it pins on. */
  readonly kubos: readonly number[]
  load(options: LoadOptions): Promise<Load>
}

let loads = 0

/** Every load pins CIDs of its own. A failed pin is reported, and does not count. */
export async function pins(name: string, url: string, { clients, path, seconds, count }: LoadOptions): Promise<Load> {
  const words = ['--url', url, '--clients', String(clients), '--tag', `${name}-${process.pid}-${loads++}`]
  if (path !== undefined) words.push('--path', path)
  if (seconds !== undefined) words.push('--seconds', String(seconds))
  if (count !== undefined) words.push('--count', String(count))
  const { stdout } = await run(process.execPath, [join(import.meta.dirname, 'load.ts'), ...words])
  const { perSecond, pinned, failed, firstFailure } = JSON.parse(stdout)
  if (failed > 0) console.log(`${name}, ${clients} clients: ${failed} failed (${firstFailure})`)
  return { perSecond, done: pinned }
}

/** The installed package of this checkout, or of an earlier commit. */
export async function packageOf(commit?: string): Promise<AsyncDisposable & { readonly program: string }> {
  if (commit === undefined) return installPackage()
  await using opened = new AsyncDisposableStack()
  const { folder } = opened.use(await checkout(commit, { withTools: true }))
  const { program } = opened.use(await installPackage(folder))
  const owned = opened.move()
  return { program, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

export async function flotilla(commit?: string): Promise<System> {
  await using opened = new AsyncDisposableStack()
  const { program } = opened.use(await packageOf(commit))
  const cluster = opened.use(await LocalCluster.start({ program }))
  const pids = cluster.peers.map(({ pid }) => pid)
  const kubos = cluster.peers.map(({ kuboDir }) => pidIn(join(kuboDir, 'pid')))
  const owned = opened.move()
  return {
    name: commit ?? 'flotilla',
    pids,
    rest: cluster.peer(0).rest,
    kubos,
    load: async options => pins('flotilla', cluster.peer(await cluster.leader()).rest, options),
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

export interface Anchors {
  /** Folder with the binaries `ipfs-cluster-service` and `etcdload`. */
  readonly binaries: string
  /** Folder with the scripts `kubos`, `gocluster` and `etcds`. */
  readonly scripts: string
  readonly kubo: string
}

const goRest = 'http://127.0.0.1:9204'

/** @returns `undefined` where its binary or the scripts that start it are not there */
export function goCluster({ binaries, scripts, kubo }: Anchors): System | undefined {
  const service = join(binaries, 'ipfs-cluster-service')
  if (!existsSync(service) || !existsSync(join(scripts, 'gocluster'))) return undefined
  const dir = mkdtempSync(join(tmpdir(), 'bench-go-'))
  const env = { ...process.env, IPFS: kubo, S: service, ANCHORS: binaries }
  execFileSync(join(scripts, 'kubos'), [join(dir, 'kubos'), '3'], { env, stdio: 'ignore' })
  execFileSync(join(scripts, 'gocluster'), [join(dir, 'go'), '3'], { env, stdio: 'ignore' })
  const pids = pidsIn(join(dir, 'go/*/pid'))
  const kubos = pidsIn(join(dir, 'kubos/*/pid'))
  return {
    name: 'Go ipfs-cluster',
    pids,
    kubos,
    rest: goRest,
    load: options => pins('go', goRest, options),
    [Symbol.asyncDispose]: ending([...pids, ...kubos], dir)
  }
}

/** @returns `undefined` where its load generator or the script that starts it is not there */
export async function etcd({ binaries, scripts }: Anchors): Promise<System | undefined> {
  const program = join(binaries, 'etcdload')
  if (!existsSync(program) || !existsSync(join(scripts, 'etcds'))) return undefined
  const dir = mkdtempSync(join(tmpdir(), 'bench-etcd-'))
  spawn(join(scripts, 'etcds'), [dir], { stdio: 'ignore' })
  await sleep(4_000)
  const pids = pidsIn(join(dir, '*.pid'))
  return {
    name: 'etcd (puts)',
    pids,
    rest: '',
    kubos: [],
    async load({ clients, seconds = 5 }) {
      const { stdout } = await run(program, ['--ep', await leadingEtcd(), '--clients', String(clients), '--seconds', String(seconds)])
      const perSecond = Math.round(Number(/: (\d+)\/s/.exec(stdout)?.[1]))
      return { perSecond, done: perSecond * seconds }
    },
    [Symbol.asyncDispose]: ending(pids, dir)
  }
}

/** Address of the member that leads. The script starts three, with clients on these ports. */
async function leadingEtcd(): Promise<string> {
  for (const port of [12379, 12381, 12383]) {
    const answer = await fetch(`http://127.0.0.1:${port}/v3/maintenance/status`, { method: 'POST', body: '{}' })
    const { header, leader } = (await answer.json()) as { header: { member_id: string }; leader: string }
    if (leader === header.member_id) return `127.0.0.1:${port}`
  }
  throw new Error('no member of etcd leads')
}

function pidsIn(pattern: string): number[] {
  return globSync(pattern).map(pidIn)
}

export function pidIn(file: string): number {
  return Number.parseInt(readFileSync(file, 'utf8'), 10)
}

/** What ends processes that scripts have started, and removes their folder. They end with this process, too. */
function ending(pids: readonly number[], dir: string): () => Promise<void> {
  const guards = pids.map(killPidOnExit)
  return async () => {
    for (const pid of pids) process.kill(pid, 'SIGKILL')
    for (const guard of guards) guard[Symbol.dispose]()
    rmSync(dir, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }
}
