/** Every call of the npm clients of ipfs-cluster: played to any cluster, they give the answers as programs see them. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { linesOf, normaliser } from '../support/answers.ts'
import type { RunningCluster } from '../support/go-cluster.ts'
import { archiveOf, content, lost, pinned } from './ipfs-cluster-ctl-calls.ts'

/** The last two are missing among the dependencies of the second. */
export const packages = ['@nftstorage/ipfs-cluster@5.0.1', 'ipfs-cluster-api@0.0.9', 'debug@4.4.3', 'is-stream@1.1.0'] as const

type Call = (...words: readonly unknown[]) => Promise<unknown>
type Client = { readonly [name: string]: Call }

/** @param modules the folder `node_modules` that has the packages */
export async function playClients(cluster: RunningCluster, modules: string): Promise<ReadonlyMap<string, readonly string[]>> {
  const answers = new Map<string, readonly string[]>()
  const normalise = normaliser(cluster)
  const [first, second] = cluster.machines
  if (first === undefined || second === undefined) throw new Error('there are three machines')
  const port = /\d+$/.exec(first.rest)?.[0]

  const ask = async (name: string, run: () => Promise<unknown>) => {
    let lines: readonly string[]
    try {
      lines = linesOf(sorted(await run()))
    } catch (error) {
      lines = [`failed: ${String(error instanceof Error ? error.message : error).replace(/ at position.*/, '')}`]
    }
    answers.set(normalise(name), lines.map(normalise))
  }

  const { Cluster } = (await import(pathToFileURL(join(modules, '@nftstorage/ipfs-cluster/src/index.js')).href)) as {
    Cluster: new (url: string) => Client
  }
  const [a = '', b = '', c = ''] = await Promise.all(['client a', 'client b', 'client c'].map(text => content(first, text)))
  const nft = new Cluster(`http://127.0.0.1:${port}`)
  const call = (name: string, ...words: readonly unknown[]) =>
    ask(`@nftstorage/ipfs-cluster ${name} ${words.map(described).join(' ')}`, async () => nft[name]?.(...words))
  await call('version')
  await call('info')
  await call('peerList')
  await call('metricNames')
  await call('add', new File(['nft'], 'nft.txt'))
  await call('add', new Blob(['blob']), { name: 'blob', metadata: { k: 'v' }, replicationFactorMin: 1, replicationFactorMax: 3 })
  await call('add', new File(['nft'], 'nft.txt'), { streamChannels: true, cidVersion: 0, rawLeaves: false })
  await call('addDirectory', [new File(['1'], '1.txt'), new File(['2'], 'sub/2.txt')], { name: 'folder' })
  await call('addCAR', new Blob([await archiveOf(first, a)]))
  await call('pin', a, { name: 'a', metadata: { owner: 'ann' }, expireAt: new Date('2099-01-01') })
  await call('pin', `/ipfs/${b}`, { replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [second.id] })
  await call('pin', c, { pinUpdate: a, origins: [`/ip4/127.0.0.1/tcp/${first.kubo.swarm}/p2p/${first.kubo.id}`] })
  await call('pin', 'nonsense')
  await pinned(first, [a, b, c])
  await call('status', a)
  await call('status', b, { local: true })
  await call('status', lost)
  await call('statusAll', { cids: [a, b] })
  await call('statusAll', { filter: ['pinned'], local: true })
  await call('allocation', a)
  await call('allocation', lost)
  await call('recover', a)
  await call('recover', a, { local: true })
  await call('unpin', a)
  await call('unpin', `/ipfs/${b}`)
  await call('unpin', a)

  const create = createRequire(join(modules, 'x.js'))('ipfs-cluster-api') as (address: string) => Client & Readonly<Record<string, Client>>
  const old = create(first.rest)
  const callOld = (path: string, ...words: readonly unknown[]) =>
    ask(`ipfs-cluster-api ${path} ${words.map(described).join(' ')}`, async () => {
      const [group = '', name] = path.split('.')
      const run = name === undefined ? old[group] : (old[group] as unknown as Client)[name]
      // Some of its calls never end if the answer has no body.
      return Promise.race([run?.(...words), sleep(10_000, 'no answer within 10 s', { ref: false })])
    })
  await callOld('id')
  await callOld('version')
  await callOld('add', Buffer.from('old'))
  await callOld('add', [{ path: 'folder/1.txt', content: Buffer.from('1') }], { name: 'old', 'wrap-with-directory': true })
  await callOld('pin.add', a, { name: 'old', replication: -1 })
  await pinned(first, [a])
  await callOld('pin.ls', { filter: 'pin' })
  await callOld('status', a, {})
  await callOld('status', {})
  await callOld('recover', a, {})
  await callOld('recover')
  await callOld('sync', a, {})
  await callOld('pin.rm', a)
  await callOld('pin.rm', a)
  await callOld('peers.ls')
  await callOld('health.graph')
  await callOld('health.metrics', 'freespace')
  await callOld('health.metrics')
  return answers
}

function described(argument: unknown): string {
  if (argument instanceof File) return `(file ${argument.name})`
  if (argument instanceof Blob) return '(blob)'
  if (Array.isArray(argument)) return `[${argument.map(described).join(', ')}]`
  return typeof argument === 'string' ? argument : JSON.stringify(argument)
}

/** Lists whose order nobody promises. */
function sorted(value: unknown): unknown {
  if (!Array.isArray(value)) return value
  return value.toSorted((a, b) => (linesOf(a).join() < linesOf(b).join() ? -1 : 1))
}
