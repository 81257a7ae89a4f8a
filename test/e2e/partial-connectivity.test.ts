/** Five machines of which two pairs cannot reach each other, neither their peers nor their Kubos. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { messageOf } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import { isLongRun } from '../support/long-run.ts'
import { MachineKubo } from '../support/machine-kubo.ts'
import { type Machine, Machines, whyNoMachines } from '../support/machines.ts'
import { until } from '../support/until.ts'

// Covers: cluster/net, cluster/content

const hasFilter = spawnSync('nft', ['--version']).status === 0
const skip = whyNoMachines() ?? (hasFilter ? false : 'nft is missing: it cuts machines off from each other')

const variables = {
  CLUSTER_SECRET: 'cd'.repeat(32),
  CLUSTER_IPFSHTTP_NODEMULTIADDRESS: '/ip4/127.0.0.1/tcp/5001',
  CLUSTER_MDNSINTERVAL: '0'
}
/** Each Kubo is the source of a pin with one, two and three copies. */
const pinsPerRound = isLongRun ? 45 : 15
const addressOf = (at: number) => `10.6.0.${at + 1}`

/** Lets no packet pass between two machines. */
function cut(machines: readonly Machine[], one: number, other: number): void {
  for (const [at, from] of [
    [one, other],
    [other, one]
  ] as const) {
    const nft = (...words: string[]) => execFileSync('ip', ['netns', 'exec', machines[at]?.namespace ?? '', 'nft', ...words])
    nft('add', 'table', 'ip', 'gap')
    nft('add', 'chain', 'ip', 'gap', 'in', '{ type filter hook input priority 0; }')
    nft('add', 'rule', 'ip', 'gap', 'in', 'ip', 'saddr', addressOf(from), 'drop')
  }
}

test('pins get their copies under three leaders, while peers are killed', { skip, timeout: 900_000 }, async () => {
  await using world = await Machines.open()
  const machines = [0, 1, 2, 3, 4].map(at => world.add(`${addressOf(at)}/24`))
  cut(machines, 0, 1)
  cut(machines, 2, 3)
  await using stack = new AsyncDisposableStack()
  const kubos = await Promise.all(machines.map(async (machine, at) => stack.use(await MachineKubo.start(machine, addressOf(at)))))
  const clients = machines.map(machine => stack.use(machine.client()))
  const [first] = machines as [Machine, ...Machine[]]
  await first.start(variables)
  await first.daemon.logs('ready')
  // Peer 1 joins through peer 4, as it does not reach peer 0.
  const contacts = [0, 4, 0, 0, 0]
  for (const at of [4, 1, 2, 3]) await machines[at]?.start(variables, '--bootstrap', `/ip4/${addressOf(contacts[at] ?? 0)}/tcp/9096`)
  const overviewOf = (at: number) => clients[at]?.overview().catch(() => undefined)
  const untilWhole = async () => {
    for (const at of machines.keys())
      await until(`peer ${at} reaches all`, async () => (await overviewOf(at))?.votersReached === 5, 120_000)
  }
  await untilWhole()

  const running = () => [...machines.keys()].filter(at => machines[at]?.daemon.isRunning)
  const killLeader = async () => {
    const leading = await until('a running peer leads', async () => {
      const { leader, peers = [] } = (await overviewOf(running()[0] ?? 0)) ?? {}
      const machine = machines[Number(peers.find(({ id }) => id === leader)?.name.at(-1))]
      return machine?.daemon.isRunning ? machine : undefined
    })
    await leading.daemon.kill()
    return leading
  }
  const acknowledged = new Map<Cid, number>()
  const pinOne = async (number: number) => {
    const cid = (await kubos[number % 5]?.add()) as Cid // there are five
    const copies = 1 + (number % 3)
    const client = clients[running()[number % running().length] ?? 0]
    // Until there is a leader again, clients are told to come back.
    await until(`pin ${number}`, () => client?.pin(cid, { replicationMin: copies, replicationMax: copies }).catch(() => undefined), 60_000)
    acknowledged.set(cid, copies)
  }
  const pinRound = () => Promise.all(Array.from({ length: pinsPerRound }, (_, number) => pinOne(number)))

  await pinRound()
  // The first leader stays down, so a third peer must follow the second.
  const killed: Machine[] = []
  while (killed.length < 2) {
    killed.push(await killLeader())
    await pinRound()
  }
  for (const machine of killed) await machine.start(variables)
  await untilWhole()
  for (const machine of isLongRun ? machines.filter(one => !killed.includes(one)) : []) {
    await machine.daemon.kill()
    await pinRound()
    await machine.start(variables)
    await untilWhole()
  }

  const missing = async () => {
    const held = await Promise.all(kubos.map(kubo => kubo.pins()))
    return [...acknowledged].filter(([cid, copies]) => held.filter(pins => pins.has(cid)).length < copies).length
  }
  let short = -1
  await until('every copy', async () => (short = await missing()) === 0, 180_000).catch(error => {
    throw new Error(`${messageOf(error)}; ${short} of ${acknowledged.size} pins lack copies`)
  })
  for (const client of clients) {
    const known = new Set<string>()
    // The peer that was started last may still be catching up.
    for await (const { cid } of client.allocations({ consistency: 'linearizable' })) known.add(cid)
    assert.deepEqual(
      [...acknowledged.keys()].filter(cid => !known.has(cid)),
      []
    )
  }
  const pairs = ['machine-0 and machine-1', 'machine-2 and machine-3']
  await until('health names both pairs, and who is between them', async () => {
    const { problems = [] } = (await overviewOf(4)) ?? {}
    return pairs.every(pair => problems.some(problem => problem.includes(pair) && problem.includes('connected through machine-')))
  })
})
