/**
 * `npm run bench -- continents`, as root: members with round trips of 150 to 300 ms between them, and the profile `wan`. Small files that
 * one Kubo has are pinned on all. Then the leader is killed, and started again, several times. It exits with 1 if a copy is missing.
 *
 * Environment: MEMBERS (default 10); PINS (2000); ROUNDS of the failover (5); LIMIT of each wait in seconds (900); KUBO_BIN.
 */
import { randomBytes } from 'node:crypto'
import { testCid } from '../test/support/cids.ts'
import { until } from '../test/support/until.ts'
import { Member } from './links-member.ts'
import { Host, isolate } from './links-network.ts'
import { median, settled } from './processes.ts'

interface Overview {
  readonly leader: string | null
  readonly term: number
  readonly problems: readonly unknown[]
}

const memberCount = Number(process.env.MEMBERS ?? 10)
const pinCount = Number(process.env.PINS ?? 2_000)
const rounds = Number(process.env.ROUNDS ?? 5)
const limitMs = 1_000 * Number(process.env.LIMIT ?? 900)
const clients = 50

await isolate()
await using opened = new AsyncDisposableStack()
const members: Member[] = []
for (let at = 0; at < memberCount; at++) {
  // The round trip between two hosts is the mean of their own. A delay is a quarter of that, in whole milliseconds.
  const host = await Host.open(at + 1, { mbit: 0, roundTripMs: 4 * Math.round((150 + (150 * at) / (memberCount - 1)) / 4) })
  const member = opened.use(new Member(host, { system: 'flotilla', replication: -1, isInMemory: false, profile: 'wan' }))
  await member.init()
  // The peers connect the other Kubos.
  await member.start(members.slice(0, 1))
  members.push(member)
  console.log(`member ${host.number} has joined`)
}
const first = members[0] as Member // there is at least one
await untilHealthy()
await pinOnAll(await addFiles())

const outagesMs: number[] = []
for (let round = 0; round < rounds; round++) outagesMs.push(await failover(round))
console.log(`median outage: ${seconds(median(outagesMs))} s`)

async function addFiles(): Promise<string[]> {
  const form = new FormData()
  for (let at = 0; at < pinCount; at++) form.append('file', new Blob([randomBytes(1_024)]), String(at))
  const answer = await fetch(`http://${first.host.controlAddress}:5001/api/v0/add?pin=false&progress=false`, { method: 'POST', body: form })
  const lines = (await answer.text()).trim().split('\n')
  return lines.map(line => JSON.parse(line).Hash)
}

async function pinOnAll(cids: readonly string[]): Promise<void> {
  const { term } = await overviewOf(first)
  const startedMs = performance.now()
  const left = cids.values()
  const client = async () => {
    for (const cid of left) if (!(await pin(first, cid))) throw new Error(`${cid} was refused`)
  }
  await Promise.all(Array.from({ length: clients }, client))
  console.log(`${cids.length} pins are agreed after ${seconds(performance.now() - startedMs)} s`)
  const hasAll = async (member: Member) => {
    const { Keys = {} } = JSON.parse(await member.askKubo('pin/ls?type=recursive'))
    return cids.every(cid => cid in Keys)
  }
  for (const member of members) await until(`member ${member.host.number} has all copies`, () => hasAll(member), limitMs)
  console.log(`all copies exist after ${seconds(performance.now() - startedMs)} s`)
  console.log(`elections meanwhile: ${(await overviewOf(first)).term - term}`)
}

/** @returns milliseconds from the kill until a pin through another member is acknowledged */
async function failover(round: number): Promise<number> {
  await untilHealthy()
  const before = await overviewOf(first)
  const leader = members.find(({ peerId }) => peerId === before.leader)
  const others = members.filter(member => member !== leader)
  const asked = others[(2 * round) % others.length]
  if (!leader || !asked) throw new Error('no member leads')
  const killedMs = performance.now()
  await leader.kill()
  await until('a pin is acknowledged', () => pin(asked, testCid(round)), limitMs)
  const outageMs = performance.now() - killedMs
  const terms = (await overviewOf(asked)).term - before.term
  console.log(`member ${leader.host.number} killed: member ${asked.host.number} writes after ${seconds(outageMs)} s and ${terms} terms`)
  await leader.start(others.slice(0, 1))
  return outageMs
}

async function untilHealthy(): Promise<void> {
  await until('health has no problem', async () => (await overviewOf(first)).problems.length === 0, limitMs)
  const pids = members.flatMap(({ daemons }) => daemons.map(({ pid }) => pid))
  await settled(pids, 20_000, { share: 0.5 })
}

function overviewOf(member: Member): Promise<Overview> {
  return member.askPeer<Overview>('/health/overview')
}

async function pin({ host }: Member, cid: string): Promise<boolean> {
  const answer = await fetch(`http://${host.controlAddress}:9094/pins/${cid}`, { method: 'POST' })
  await answer.text()
  return answer.ok
}

function seconds(ms: number): string {
  return (ms / 1_000).toFixed(1)
}
