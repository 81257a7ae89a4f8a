/** Real causes on three peers with real Kubos: a real Prometheus has an alert for each, which ends with it, and a webhook hears of it. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { rm, statfs, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { alertRules } from '../docs/alert-rules.ts'
import { metricsPage } from '../docs/metrics-page.ts'
import { testCid } from '../support/cids.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { findProgram, Prometheus } from '../support/prometheus.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: proxy/metrics, cluster/health, cluster/reports, docs/production

const program = findProgram('prometheus')
const mebibyte = 2 ** 20
const timeoutMs = 60_000

test('alerts begin and end with what happens to peers, Kubos and disks', {
  skip: program === undefined && 'Prometheus is not installed'
}, async context => {
  assert.ok(program)
  const disk = await smallDisk(context)
  if (disk === undefined) return
  const messages: { readonly problems: readonly { readonly code: string; readonly status: string }[] }[] = []
  const receiver = createServer(async (request, reply) => {
    messages.push(JSON.parse(await text(request)))
    reply.end()
  }).listen(0, '127.0.0.1')
  await once(receiver, 'listening')
  context.after(() => receiver.close())
  await using world = await KuboWorld.open({
    peers: 3,
    hasGateways: true,
    configure: (config, number) => number === 1 && Object.assign(config.Datastore ?? {}, { StorageMax: '20MB' }),
    variables: {
      CLUSTER_METRICS_ENABLESTATS: 'true',
      CLUSTER_DISK_METRICTTL: '2s',
      CLUSTER_IPFSHTTP_PINTIMEOUT: '5s',
      CLUSTER_FLOTILLA_NOTIFYURL: `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`
    },
    ownVariables: number => (number === 0 ? { FLOTILLA_PATH: join(disk, 'peer') } : {})
  })
  await using prometheus = await Prometheus.start(program, {
    rules: alertRules({ afterSeconds: 2, forSeconds: 2 }),
    targets: world.daemons.map(({ metrics }) => metrics)
  })
  const alerts = async () =>
    (await prometheus.firing()).map(({ labels }) => `${labels.alertname?.replace('Flotilla', '')} ${labels.peer ?? ''}`.trim())
  const fire = (...wanted: readonly string[]) =>
    Promise.all(wanted.map(alert => until(`${alert} fires`, async () => (await alerts()).includes(alert), timeoutMs)))
  const remain = (...wanted: readonly string[]) =>
    until(`only these fire: ${wanted}`, async () => JSON.stringify(await alerts()) === JSON.stringify(wanted), timeoutMs)
  await until('a peer is read', async () => (await prometheus.query('flotilla_problems')).length > 0, timeoutMs)
  await remain()
  const metrics = await (await fetch(`http://${world.peer(0).metrics}/metrics`)).text()
  assert.deepEqual(
    [...metrics.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name).toSorted(),
    [...metricsPage().matchAll(/^\| `(\w+_\w+)`/gm)].map(([, name]) => name).toSorted()
  )

  // A disk that is nearly full, a Kubo that is full, one that is down, and a pin that fails because only that one may have it.
  const { bavail, bsize } = await statfs(disk)
  await writeFile(join(disk, 'filler'), Buffer.alloc(bavail * bsize - 12 * mebibyte))
  const form = new FormData()
  form.append('file', new Blob([randomBytes(22 * mebibyte)]))
  await world.kubo(1).call('add?pin=false', form)
  await world.kubo(0).stop()
  await fire('KuboUnreachable peer-0')
  const { client } = world.peer(0)
  const onlyOnLast = { userAllocations: [await world.idOf(2)], replicationMin: 1, replicationMax: 1 }
  await client.pin(testCid(1), onlyOnLast)
  await fire('DiskNearlyFull peer-0', 'KuboFull peer-1', 'KuboUnreachable peer-0', 'PinsFailed peer-2')
  await world.kubo(1).call('repo/gc')
  await world.kubo(0).run()
  await client.unpin(testCid(1))
  await remain('DiskNearlyFull peer-0')

  // A peer that is lost with the only copy of a pin, and comes back with a mistake in its configuration.
  const [cid] = await world.content(1)
  assert.ok(cid)
  await client.pin(cid, onlyOnLast)
  await until('it has a copy', async () => (await world.holders(cid)).includes(2), timeoutMs)
  await world.kill(2)
  await fire('PeerUnreachable peer-2', 'PinsUnreachable')
  await world.start(2, { CLUSTER_IPFSPROXY_NODEMULTIADDRESS: '/ip4/127.0.0.1/tcp/9' })
  await fire('IpfsProxyBroken peer-2')

  // The majority.
  await world.kill(2)
  await world.kill(1)
  await fire('NoLeader peer-1, peer-2')
  await Promise.all([world.start(1), world.start(2)])
  await remain('DiskNearlyFull peer-0')
  // No notification is sent for a problem that ends within half a minute, and a fast machine is here sooner.
  await until('the webhook hears of the disk', () => JSON.stringify(messages).includes('disk-nearly-full'), timeoutMs)
  await rm(join(disk, 'filler'))
  await remain()

  const heard = messages.flatMap(({ problems }) => problems.map(({ code, status }) => `${code} ${status}`))
  assert.deepEqual(
    heard.filter(line => line.startsWith('disk')),
    ['disk-nearly-full begins']
  )
})
