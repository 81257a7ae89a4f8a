/**
 * `npm run bench -- etcd-failover`: for how long pinning pauses if one of three members of etcd fails. A client pins through each of three peers, one pin
 * after the other, while each member in turn is cut off from the others, frozen, or out of reach of the peers. Then new peers start with a learner
 * among their endpoints. There are no Kubos: pins are agreed, and wait. Exits with 1 if a pause is longer than 5 s, or a pin fails or is missing.
 *
 * Environment: ROUNDS (default 3); FAULTS, some of `cut off,frozen,unreachable` (default all).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { inline } from '../test/support/cids.ts'
import { bin } from '../test/support/command.ts'
import { type Daemon, Daemons } from '../test/support/daemons.ts'
import { EtcdServers, memberFaults } from '../test/support/etcd.ts'
import { freeBase } from '../test/support/ports.ts'
import { until } from '../test/support/until.ts'

const rounds = Number(process.env.ROUNDS ?? 3)
const limitMs = 5_000
const waitMs = 60_000

await using servers = await EtcdServers.start({ members: 3, hasRelays: true })
await using daemons = await Daemons.open({ peers: 3 + 3 * rounds, command: [bin, 'daemon'] })
const noKubo = `/ip4/127.0.0.1/tcp/${await freeBase(1)}`
const counts = { pins: 0, failed: 0, longestMs: 0 }
const peers = await Promise.all([0, 1, 2].map(number => start(number, servers.endpoints)))

for (let round = 1; round <= rounds; round++) {
  for (const fault of memberFaults.filter(fault => process.env.FAULTS?.includes(fault) ?? true)) {
    for (const [at, endpoint] of servers.endpoints.entries()) {
      const role = (await servers.leader()) === at ? 'leader' : 'follower'
      const stop = new AbortController()
      const pauses = Promise.all(peers.map(peer => longestPauseMs(peer, stop.signal)))
      // Not always at the same moment of the peers' timers.
      await sleep(200 + 700 * Math.random())
      const beganMs = performance.now()
      const heal = await servers.fail(at, fault)
      const problem = await until('health names the member', () => problemWith(endpoint), waitMs)
      const namedMs = performance.now() - beganMs
      stop.abort()
      console.log(`round ${round}, member ${at} (${role}) ${fault}: pauses ${seconds(await pauses)}; in health after ${seconds([namedMs])}`)
      if (round === 1 && at === 0) console.log(`  ${problem}`)
      await heal()
      await servers.whole()
      for (const peer of peers) await pinAfterReturn(peer)
      await until('health is silent about it', async () => (await problemWith(endpoint)) === undefined, waitMs)
    }
  }
}

const voters = servers.endpoints
const learner = await servers.addLearner()
for (let number = 3; number < 3 + 3 * rounds; number++) {
  // A peer begins with an endpoint at random. With one voter beside it, that is the learner every other time.
  const peer = await start(number, [learner, voters[number % 3] ?? ''])
  await pin(peer)
  const refusal = peer.process.output.split('\n').find(line => line.includes('is a learner'))
  if (refusal === undefined) console.log('new peer: began with the voter')
  else {
    const pauseMs = Date.now() - new Date(JSON.parse(refusal).time).getTime()
    counts.longestMs = Math.max(counts.longestMs, pauseMs)
    console.log(`new peer: began with the learner; from its refusal to the first pin ${seconds([pauseMs])}`)
  }
  if (number === 3) console.log(`  ${await until('health names the learner', () => problemWith(learner), waitMs)}`)
  await peer.process.kill()
}

await Promise.all(peers.map(pin))
await Promise.all(peers.map(({ client }) => client.allocation(inline('pin 1'), { consistency: 'linearizable' })))
const stored = await Promise.all(peers.map(async ({ client }) => (await client.overview()).pins))
console.log(
  `longest pause ${seconds([counts.longestMs])}; ${counts.pins} pins, ${counts.failed} failed; the peers have ${stored.join(', ')}`
)
process.exitCode = counts.longestMs > limitMs || counts.failed > 0 || stored.some(pins => pins !== counts.pins) ? 1 : 0

async function start(number: number, endpoints: readonly string[]): Promise<Daemon> {
  const peer = await daemons.start(number, {
    CLUSTER_ETCD_ENDPOINTS: endpoints.join(),
    CLUSTER_IPFSHTTP_NODEMULTIADDRESS: noKubo,
    CLUSTER_MDNSINTERVAL: '0s'
  })
  await peer.process.logs('ready')
  return peer
}

async function pin({ client }: Daemon): Promise<void> {
  await client.pin(inline(`pin ${++counts.pins}`)).catch(error => {
    counts.failed++
    console.log(`  a pin failed: ${error.message}`)
  })
}

/** A leader of etcd that wakes from a long pause can revoke the lease of a peer, which then refuses one change. */
async function pinAfterReturn({ client }: Daemon): Promise<void> {
  const cid = inline(`pin ${++counts.pins}`)
  const refused = (error: Error) => console.log(`  refused after the member came back, and sent again: ${error.message}`)
  await until('a pin', () => client.pin(cid).catch(error => sleep(100).then(() => refused(error))), waitMs)
}

/** The longest time that a pin took. */
async function longestPauseMs(peer: Daemon, stop: AbortSignal): Promise<number> {
  let longestMs = 0
  while (!stop.aborted) {
    const beganMs = performance.now()
    await pin(peer)
    longestMs = Math.max(longestMs, performance.now() - beganMs)
    await sleep(50)
  }
  counts.longestMs = Math.max(counts.longestMs, longestMs)
  return longestMs
}

async function problemWith(endpoint: string): Promise<string | undefined> {
  return (await peers[0]?.client.overview())?.problems.find(problem => problem.startsWith(`The member of etcd at ${endpoint}`))
}

function seconds(times: readonly number[]): string {
  return `${times.map(ms => (ms / 1_000).toFixed(1)).join(', ')} s`
}
