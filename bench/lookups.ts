/**
 * `npm run bench -- lookups`: pins of content outside the cluster, if a provider lookup takes 3 s, and a fruitless one 10 s. A router on loopback
 * stands in for the DHT. Bitswap's broadcasts are off, so each pin needs a lookup, as if each had another provider. The three cases mostly
 * wait, so they run at the same time.
 *
 * Environment: KUBO_BIN; ANCHORS, the folder with ipfs-cluster; PINS (default 300); DEAD (500); ROUNDS of a read and a new pin beside those (5).
 */
import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { DaemonProcess } from '../test/support/daemon-process.ts'
import { Daemons } from '../test/support/daemons.ts'
import { TestKubo } from '../test/support/kubo.ts'
import { ipfsClusterFolder, withoutIpfsCluster } from '../test/support/optional-programs.ts'
import { freeBase } from '../test/support/ports.ts'

const lookupMs = { found: 3_000, fruitless: 10_000 }
const provided = new Set<string>()
await using owned = new AsyncDisposableStack()
const provider = owned.use(await TestKubo.start())
const router = createServer(({ url = '' }, reply) => {
  const cid = /providers\/(\w+)/.exec(url)?.[1] ?? ''
  const record = { Schema: 'peer', ID: provider.id, Addrs: [`/ip4/127.0.0.1/tcp/${provider.swarm}`], Protocols: ['transport-bitswap'] }
  const [ms, body] = provided.has(cid) ? [lookupMs.found, `${JSON.stringify(record)}\n`] : [lookupMs.fruitless, '']
  setTimeout(() => reply.writeHead(200, { 'content-type': 'application/x-ndjson' }).end(body), ms).unref()
})
await once(router.listen(0, '127.0.0.1').unref(), 'listening')

if (withoutIpfsCluster) console.log(withoutIpfsCluster)
const [listing, besideDead] = [await startFlotilla(), await startFlotilla()]
const other = withoutIpfsCluster ? undefined : await startIpfsCluster()
await Promise.all([pinList('flotilla', listing), other && pinList('ipfs-cluster', other), useBesideDeadPins(besideDead)])

interface Member {
  readonly kubo: TestKubo
  readonly rest: string
  readonly daemon: DaemonProcess
}

async function pinList(system: string, member: Member): Promise<void> {
  const cids = await content(Number(process.env.PINS ?? 300), { isProvided: true })
  const took = await secondsOf(() => pinAndWait(member, cids))
  const failures = system === 'flotilla' ? `, ${member.daemon.output.split('"pin failed"').length - 1} failed attempts` : ''
  console.log(`${system}: ${cids.length} available pins in ${took} s${failures}`)
}

async function useBesideDeadPins(member: Member): Promise<void> {
  const dead = await content(Number(process.env.DEAD ?? 500), { isProvided: false })
  await pinAll(member, dead)
  for (let round = 0; round < Number(process.env.ROUNDS ?? 5); round++) {
    await sleep(20_000)
    const [read = '', pinned = ''] = await content(2, { isProvided: true })
    const took = await Promise.all([secondsOf(() => member.kubo.call(`cat?arg=${read}`)), secondsOf(() => pinAndWait(member, [pinned]))])
    console.log(`beside ${dead.length} dead pins: a read in ${took[0]} s, a new pin in ${took[1]} s`)
  }
}

async function pinAll({ rest }: Member, cids: readonly string[]): Promise<void> {
  for (const cid of cids) {
    const answer = await fetch(`http://127.0.0.1:${rest.split('/').at(-1)}/pins/${cid}`, { method: 'POST' })
    const text = await answer.text()
    if (!answer.ok) throw new Error(text)
  }
}

async function pinAndWait(member: Member, cids: readonly string[]): Promise<void> {
  const signal = AbortSignal.timeout(600_000)
  await pinAll(member, cids)
  for (const cid of cids)
    while ((await member.kubo.call(`pin/ls?type=recursive&arg=${cid}`)).status !== 200) await sleep(250, null, { signal })
}

async function secondsOf(work: () => Promise<unknown>): Promise<string> {
  const startMs = performance.now()
  await work()
  return ((performance.now() - startMs) / 1_000).toFixed(1)
}

async function content(count: number, { isProvided }: { readonly isProvided: boolean }): Promise<readonly string[]> {
  const form = new FormData()
  for (let number = 0; number < count; number++) form.append('file', new Blob([randomUUID()]), String(number))
  const cids = (await provider.call(`add?pin=false&cid-version=1&only-hash=${!isProvided}`, form)).text.match(/baf\w+/g) ?? []
  if (isProvided) for (const cid of cids) provided.add(cid)
  return cids
}

async function startKubo(): Promise<TestKubo> {
  const url = `http://127.0.0.1:${(router.address() as AddressInfo).port}/routing/v1/providers`
  const settings = {
    Routing: { Type: 'delegated', DelegatedRouters: [url] },
    Provide: { Enabled: false },
    Internal: { Bitswap: { BroadcastControl: { MaxPeers: 0 } } }
  }
  return owned.use(await TestKubo.start({ configure: config => Object.assign(config, settings) }))
}

async function startFlotilla(): Promise<Member> {
  const kubo = await startKubo()
  const daemons = owned.use(await Daemons.open({ peers: 1 }))
  const { process: daemon, rest } = await daemons.start(0, { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address, CLUSTER_MDNSINTERVAL: '0s' })
  await daemon.logs('ready')
  return { kubo, rest, daemon }
}

async function startIpfsCluster(): Promise<Member> {
  const kubo = await startKubo()
  const base = await freeBase(1)
  const at = (offset: number) => `/ip4/127.0.0.1/tcp/${base + offset}`
  const env = {
    IPFS_CLUSTER_PATH: join(kubo.folder, 'cluster'),
    HOME: kubo.folder,
    CLUSTER_MDNSINTERVAL: '0s',
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: at(0),
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at(1),
    CLUSTER_LISTENMULTIADDRESS: at(2),
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at(3),
    CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address
  }
  const service = join(ipfsClusterFolder, 'ipfs-cluster-service')
  await promisify(execFile)(service, ['init', '--consensus', 'raft'], { env })
  const daemon = new DaemonProcess([service, 'daemon'], { env })
  owned.defer(() => daemon.kill())
  await daemon.says('** IPFS Cluster is READY **')
  return { kubo, rest: at(0), daemon }
}
