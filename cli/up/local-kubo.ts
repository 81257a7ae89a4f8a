/** A private Kubo for `flotilla up`, without bootstrap nodes and public routing, and with its own ports. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, open, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { KuboRPCClient } from 'kubo-rpc-client'
import { applySync } from '../../src/kubo/datastore.ts'
import { missingSettings } from '../../src/kubo/recommended-settings.ts'
import { writeAtomically } from '../../src/runtime/files.ts'
import { put } from '../config/parse.ts'
import { variablesFor } from './program-variables.ts'

const run = promisify(execFile)

interface KuboPorts {
  readonly rpc: number
  readonly gateway: number
  readonly swarm: number
}

/** Makes the repository if it does not exist, and sets its ports and the recommended settings. */
export async function prepareKubo(binary: string, folder: string, { rpc, gateway, swarm }: KuboPorts): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const file = join(folder, 'config')
  const isNew = !existsSync(file)
  if (isNew) await createRepository(binary, folder)
  const config = JSON.parse(await readFile(file, 'utf8')) as Record<string, Record<string, unknown>>
  config.Addresses = {
    ...config.Addresses,
    API: `/ip4/127.0.0.1/tcp/${rpc}`,
    Gateway: `/ip4/127.0.0.1/tcp/${gateway}`,
    Swarm: [`/ip4/127.0.0.1/tcp/${swarm}`]
  }
  config.Bootstrap = [] as never
  config.AutoConf = { ...config.AutoConf, Enabled: false }
  // Replaces the value "auto", which Kubo would look up at a public service.
  config.DNS = { ...config.DNS, Resolvers: {} }
  config.Routing = { ...config.Routing, Type: 'none', DelegatedRouters: [] }
  config.Ipns = { ...config.Ipns, DelegatedPublishers: [] }
  for (const { key, value } of missingSettings(config)) setSetting(config, key, value)
  applySync(config)
  if (isNew) config.Datastore = { ...config.Datastore, StorageMax: '100GB' }
  await writeAtomically(file, `${JSON.stringify(config, null, 2)}\n`)
}

/** Kubo does not sync a new repository, and never starts again if a power cut has emptied a file such as `version`. */
async function createRepository(binary: string, folder: string): Promise<void> {
  await run(binary, ['init', '--profile', 'test'], { env: { ...variablesFor('kubo'), IPFS_PATH: folder } as NodeJS.ProcessEnv })
  for (const name of [...(await readdir(folder, { recursive: true })), '.']) {
    await using entry = await open(join(folder, name))
    await entry.sync()
  }
}

/** Sets a key such as `Datastore.HashOnRead` in a configuration of Kubo, and adds the sections that are missing. */
export function setSetting(config: object, key: string, value: unknown): void {
  put(config as Record<string, unknown>, key.split('.'), value) // Kubo's configuration is a JSON object.
}

/** A client for the RPC API at a port of this machine. It ignores the trailer `X-Stream-Error`, so callers must check what it returns. */
export async function kuboClient(rpc: number, headers: Readonly<Record<string, string>> = {}): Promise<KuboRPCClient> {
  // Loaded here, because that takes longer than most commands run.
  const { create } = await import('kubo-rpc-client')
  return create({ url: `http://127.0.0.1:${rpc}`, headers })
}

/** Waits until Kubo answers. @returns its peer id */
export async function kuboIsUp(rpc: number, signal: AbortSignal, headers: Readonly<Record<string, string>> = {}): Promise<string> {
  const kubo = await kuboClient(rpc, headers)
  for (; ; await sleep(100)) {
    const answer = await kubo.id({ signal }).catch(() => signal.throwIfAborted())
    if (answer) return String(answer.id)
  }
}
