/** A Kubo outside the cluster, without a DHT, that has only the address of a peer which holds nothing. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { after, before, test } from 'node:test'
import { parseCid, parsePeerId } from '../../src/text/codec.ts'
import { Caddy, findCaddy } from '../support/caddy.ts'
import { Daemons } from '../support/daemons.ts'
import { type KuboConfig, TestKubo } from '../support/kubo.ts'
import { freePorts } from '../support/ports.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: proxy/gateway, cluster/features/block-index, cluster/features/gateway

const caddyProgram = findCaddy() ?? ''
const large = randomBytes(5 << 20)
const hashOf = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex')
const owned = new AsyncDisposableStack()
/** Ports of the gateways of two peers that hold nothing. */
let plain: number
let listingKubos: number
let nonHolders: readonly TestKubo[]
let folder: string
let file: string
let name: string

before(async () => {
  // Without a router, Kubo stores no IPNS record.
  const configure = (config: KuboConfig) => (config.Routing = { ...config.Routing, Type: 'dhtserver' })
  const kubos = await Promise.all([0, 1, 2].map(async () => owned.use(await TestKubo.start({ configure }))))
  const daemons = owned.use(await Daemons.open({ peers: 3 }))
  const peers = await Promise.all(
    kubos.map((kubo, number) => {
      const variables = {
        CLUSTER_MDNSINTERVAL: '0s',
        CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address,
        CLUSTER_GATEWAY_PINNEDONLY: 'true',
        CLUSTER_GATEWAY_ROUTERLISTSKUBOS: String(number === 2)
      }
      return daemons.start(number, variables, { gateway: `/ip4/127.0.0.1/tcp/${kubo.gateway}` })
    })
  )
  const [holder, holderKubo, first] = [peers[0], kubos[0], kubos[1]]
  assert.ok(holder && holderKubo && first)
  ;[, plain = 0, listingKubos = 0] = peers.map(({ gateway }) => Number(gateway.split(':')[1]))
  nonHolders = kubos.slice(1)

  const form = new FormData()
  form.append('file', new Blob([large]), 'large')
  const added = await holderKubo.call('add?pin=false&cid-version=1&chunker=size-262144&wrap-with-directory=true', form)
  ;[file = '', folder = ''] = added.text.match(/(?<="Hash":")\w+/g) ?? []
  await settled(peers)
  const userAllocations = [parsePeerId((await holder.client.id()).id)]
  await holder.client.pin(parseCid(folder), { replicationMin: 1, replicationMax: 1, userAllocations })
  for (const port of [plain, listingKubos]) {
    const providers = () => fetch(`http://127.0.0.1:${port}/routing/v1/providers/${file}`).then(answer => answer.text())
    await until('the router knows the blocks', async () => (await providers().catch(() => '')).includes('gateway-http'), 60_000)
  }
  name = JSON.parse((await first.call(`name/publish?arg=/ipfs/${folder}&allow-offline=true&resolve=false`)).text).Name
})
after(() => owned.disposeAsync())

/** With the settings of docs/serving.md. */
function startOutsider(router: string, retrieval: object = {}): Promise<TestKubo> {
  return TestKubo.start({
    configure: config => {
      config.Routing = { ...config.Routing, Type: 'delegated', DelegatedRouters: [router] }
      config.Provide = { ...config.Provide, Enabled: false }
      config.HTTPRetrieval = { ...retrieval }
    }
  })
}

async function assertLoads(kubo: TestKubo, path: string): Promise<void> {
  const answer = await fetch(`${kubo.url}/api/v0/cat?arg=${path}&timeout=30s`, { method: 'POST' })
  assert.equal(answer.status, 200, answer.ok ? '' : await answer.text())
  assert.equal(hashOf(await answer.bytes()), hashOf(large))
  for (const kubo of nonHolders) assert.notEqual((await kubo.call(`block/stat?arg=${file}&offline=true`)).status, 200)
}

const swarmOf = async (kubo: TestKubo) => (await kubo.call('swarm/peers')).text.match(/"Peer":/g) ?? []

test('it resolves a name and loads a large file by HTTP alone', async () => {
  await using outsider = await startOutsider(`http://127.0.0.1:${plain}`)
  await assertLoads(outsider, `/ipns/${name}/large`)
  assert.deepEqual(await swarmOf(outsider), [])
})

test('it loads a file by its own CID through Caddy', { skip: caddyProgram === '' && 'Caddy is not installed' }, async () => {
  const ports = await freePorts()
  await using caddy = await Caddy.start(caddyProgram, { ports, gatewayPort: plain, name: '127.0.0.1' })
  // Kubo inherits it.
  process.env.SSL_CERT_FILE = caddy.authorityFile
  await using outsider = await startOutsider(`https://127.0.0.1:${ports[0]}`).finally(() => delete process.env.SSL_CERT_FILE)
  await assertLoads(outsider, file)
  assert.deepEqual(await swarmOf(outsider), [])
})

test('without HTTP retrieval it loads by Bitswap, if the router names the Kubos', async () => {
  await using outsider = await startOutsider(`http://127.0.0.1:${listingKubos}`, { Enabled: false })
  await assertLoads(outsider, `/ipfs/${folder}/large`)
  assert.equal((await swarmOf(outsider)).length, 1)
})
