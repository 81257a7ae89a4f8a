/** The random faults of a soak. Each has healed before the next one begins. */
import { readFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cid } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { blockFile, damageBlock } from '../support/block-files.ts'
import { beginLongCollection } from '../support/sicknesses.ts'
import { type Cluster, copies, type Machine } from './cluster.ts'
import type { Customers } from './customers.ts'
import { bytesOf, type Content } from './ledger.ts'
import type { Kubo, Service } from './programs.ts'
import { places, type Run, waitFor } from './run.ts'

interface Victims {
  readonly cluster: Cluster
  readonly others: readonly Service[]
  readonly spared: () => Service | undefined
  readonly random: Random
}

/** Kills a peer, a Kubo, both, all peers or a part of the follower; mostly for seconds, sometimes until its copies are replaced. */
export function kill(run: Run, { cluster, others, spared, random }: Victims): Promise<void> {
  return run.fault(async begin => {
    const peers = cluster.machines.map(({ peer }) => peer).filter(peer => peer !== spared())
    const { peer, kubo } = random.any(cluster.machines) as Machine
    const [onePeer, other] = [[random.any(peers)], [random.any(others)]]
    const chosen = random.pick([onePeer, onePeer, onePeer, [kubo.service], [kubo.service], [peer, kubo.service], peers, other])
    const victims = chosen.filter((service): service is Service => service !== spared())
    const downMs = random.chance(0.15) ? 25_000 : random.between(0, 4_000)
    const faulty = cluster.machines.flatMap((one, place) => (victims.includes(one.peer) || victims.includes(one.kubo.service) ? place : []))
    begin(`kill -9 of ${victims.map(({ name }) => name).join(', ')} for ${Math.round(downMs / 1_000)} s`, faulty)
    await Promise.all(victims.map(service => service.end('SIGKILL')))
    await sleep(downMs)
    for (const service of victims) service.start()
    await cluster.isWhole()
    run.count('kills')
  })
}

/** Each returns what ends it. */
const sicknesses = [
  ['it is frozen', ({ peer }: Machine) => peer.freeze()],
  ['its Kubo is frozen', ({ kubo }: Machine) => kubo.service.freeze()],
  ['its Kubo is in a long collection', ({ kubo }: Machine) => beginLongCollection(kubo.repository)]
] as const

/** Leaves one machine running but unable to work, sometimes until its copies are replaced. The sicknesses take turns. */
export function sicken(run: Run, cluster: Cluster, random: Random): Promise<void> {
  return run.fault(async begin => {
    const [what, start] = sicknesses[(run.counts.get('sick members') ?? 0) % sicknesses.length] ?? sicknesses[0]
    const [place, sickMs] = [random.pick(places), random.between(5_000, 25_000)]
    const machine = cluster.machines[place] as Machine
    begin(`${machine.peer.name} is sick for ${Math.round(sickMs / 1_000)} s: ${what}`, [place])
    const end = await start(machine)
    await sleep(sickMs)
    await end()
    await cluster.isWhole()
    run.count('sick members')
  })
}

/** Flips a byte in one copy of a customer's file, and waits until the cluster has healed it unasked. That excuses no failed call. */
export function flipByte(
  run: Run,
  { cluster, customers }: { readonly cluster: Cluster; readonly customers: Customers },
  random: Random
): Promise<void> {
  const flip = async (content: Content) => {
    const holders = await holdersOf(cluster, content)
    if (holders.length < copies) return
    const kubo = random.any(holders) as Kubo
    const links = String(await kubo.call(`refs?arg=${content.cid}&encoding=text`)).match(/\w+/g) ?? []
    const block = random.pick([content.cid, ...links]) as Cid
    const file = blockFile(kubo.repository, block)
    const intact = await readFile(file)
    run.say(`a byte of ${block} of ${content.cid} is flipped in ${kubo.service.name}`)
    await damageBlock(kubo.repository, block, 'flip', random.between(0, 99) / 100)
    run.count('flipped bytes')
    await run.check(customers.read(content))
    await waitFor(`${block} is healed in ${kubo.service.name}`, async () => {
      // A drain or a balance may take the copy away first.
      if (!(await kubo.pins()).has(content.cid)) return
      if (!intact.equals(await readFile(file))) return 'it is still corrupt'
      run.count('healed blocks')
    })
  }
  return run.fault(async () => {
    await run.afterGrace()
    await customers.withStoredFile(random, flip)
  })
}

async function holdersOf({ machines }: Cluster, content: Content): Promise<readonly Kubo[]> {
  const holders: Kubo[] = []
  for (const { kubo } of machines)
    if ((await kubo.pins()).has(content.cid) && (await kubo.has(content.cid, bytesOf(content)))) holders.push(kubo)
  return holders
}
